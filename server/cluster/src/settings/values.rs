//! The types of the cluster's settings, and their text forms.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::num::NonZeroU32;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidemill_feel::Zone;
use tidemill_model::timer::units::{Days, Seconds};

/// The longest retention of documents and the history: a hundred years.
pub const DAYS_MAX: usize = 36_500;
/// The size limit of a list of patterns.
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// How clients log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthChoice {
    /// No authentication. Every client has full access.
    None,
    /// User names and passwords.
    Basic,
    /// Access tokens from the OpenID Connect provider at --oidc-issuer.
    Oidc,
}

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAuthChoice {
    /// Clients without a certificate can use another authentication method.
    Optional,
    /// Clients without a certificate are refused.
    Required,
}

/// How much the history retains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HistoryChoice {
    /// No history. Searches are refused.
    Off,
    /// Active instances, and only counts of finished ones.
    Counts,
    /// Active instances, unusual finished instances, and a sample of the rest. This mode never applies backpressure.
    Sampled,
    /// Every instance, until the retention limits remove it.
    Full,
}

/// When a caller without an assigned tenant gets the default tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TenantFallback {
    /// Always.
    True,
    /// Until a second tenant exists.
    Auto,
    /// Never.
    False,
}

macro_rules! display_as_flag {
    ($($choice:ty),*) => {$(
        impl Display for $choice {
            fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
                out.write_str(self.to_possible_value().expect("no value is hidden").get_name())
            }
        }
    )*};
}

display_as_flag!(AuthChoice, ClientAuthChoice, HistoryChoice, TenantFallback);

/// Patterns for the names of variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patterns(pub BTreeSet<String>);

impl Patterns {
    /// Splits a list at its commas.
    pub(super) fn of(text: &str) -> Self {
        Self(text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect())
    }
}

impl Display for Patterns {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.0.iter().map(String::as_str)).join(","))
    }
}

// The error of each parser completes the sentence "The setting has to be ...".

pub(super) fn choice<T: ValueEnum + Display>(text: &str) -> Result<T, String> {
    let names = || Vec::from_iter(T::value_variants().iter().map(T::to_string)).join(", ");
    T::from_str(text, true).map_err(|_| format!("one of: {}", names()))
}

pub(super) fn switch(text: &str) -> Result<bool, String> {
    text.to_lowercase().parse().map_err(|_| "true or false".to_owned())
}

pub(super) fn seconds(text: &str) -> Result<u32, String> {
    Seconds::parse(text).map_err(|_| "a number of seconds, or a duration such as 7d".to_owned())
}

pub(super) fn positive_seconds(text: &str) -> Result<NonZeroU32, String> {
    Seconds::parse(text).map_err(|_| "a positive number of seconds".to_owned())
}

pub(super) fn days(text: &str) -> Result<u32, String> {
    let days = Days::parse(text).ok().filter(|days| (1..=DAYS_MAX as u32).contains(days));
    days.ok_or_else(|| format!("between 1 and {DAYS_MAX}"))
}

pub(super) fn zone(text: &str) -> Result<Zone, String> {
    Zone::from_setting(text)
        .ok_or_else(|| "a region such as Europe/Berlin, or an offset such as +01:00".to_owned())
}

pub(super) fn patterns(text: &str) -> Result<Patterns, String> {
    Ok(Patterns::of(text))
}

/// Checks one list as an operator has given it. The union of several lists may be longer.
pub(super) fn check_patterns(text: &str) -> Result<(), String> {
    match text.trim_start().starts_with(['[', '"']) || text.len() > PATTERN_BYTES_MAX {
        true => Err(format!(
            "at most {PATTERN_BYTES_MAX} bytes of names that are separated by commas, without brackets or quotes"
        )),
        false => Ok(()),
    }
}
