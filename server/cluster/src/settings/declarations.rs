//! Declares each setting of the cluster once: its flag, its type, when it can change, and how the members agree on it.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use tidemill_core::InvalidValue;
use tidemill_feel::Zone;
use tidemill_model::timer::units::{Days, Seconds};
use tidemill_record::masks::{Masks, RemovedMasks};

use super::values::{
    self, AuthChoice, ClientAuthChoice, HistoryChoice, Patterns, TenantFallback, choice, days, patterns,
    positive_seconds, seconds, switch, zone,
};

const RESOURCES: &str = "Partitions, threads and memory";
const SECURITY: &str = "Authentication and TLS";
const HISTORY: &str = "History and search";
const BACKUP: &str = "Backups";

/// How the members' values become the cluster's value.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rule {
    /// Each broker uses its own value, and reports a difference.
    Compared,
    /// The value with the highest rank applies and is stored. Among equals, the stored one stays.
    Safest(fn(&str) -> u32),
    /// All patterns apply and are stored.
    Union,
}

/// The declaration of a setting.
#[derive(Debug)]
pub struct Setting {
    field: &'static str,
    /// The text of the value that applies if nothing else does.
    pub(super) default: &'static str,
    /// Whether it can change while a broker runs. The others protect its endpoints.
    pub is_online: bool,
    pub(super) rule: Rule,
    canonical: fn(&str) -> Result<String, String>,
}

impl Setting {
    /// Finds a setting by the name of its flag.
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::ALL.iter().find(|it| it.name() == name)
    }

    /// The name of its flag.
    pub fn name(&self) -> String {
        self.field.replace('_', "-")
    }

    /// The metadata entry with its override.
    pub fn entry(&self) -> String {
        format!("settings/{}", self.name())
    }

    /// Whether the cluster stores it, so that a broker without the flag inherits it.
    pub fn is_stored(&self) -> bool {
        !matches!(self.rule, Rule::Compared)
    }

    /// Validates what an operator has given. Returns the text that brokers exchange.
    ///
    /// # Errors
    /// The description of the valid values.
    pub fn canonical(&self, text: &str) -> Result<String, InvalidValue> {
        if matches!(self.rule, Rule::Union) {
            values::check_patterns(text).map_err(InvalidValue)?;
        }
        (self.canonical)(text.trim()).map_err(InvalidValue)
    }

    /// Whether `one` loses or exposes less than `other`.
    pub(super) fn is_safer(&self, one: &str, other: &str) -> bool {
        match self.rule {
            Rule::Compared => false,
            Rule::Safest(rank) => rank(one) > rank(other),
            Rule::Union => one != other && Patterns::of(one).0.is_superset(&Patterns::of(other).0),
        }
    }
}

/// An entry has a flag as in [`tidemill_core::settings!`]. After the arrow follow the type in [`ClusterSettings`], its parser,
/// its default, and the [`Rule`].
macro_rules! cluster_settings {
    (@is_online online) => { true };
    (@is_online at_start) => { false };
    ($(
        $(#[$attribute:meta])*
        $change:ident $isolation:ident $name:ident: $flag:ty $(= $shown:literal)?
            => $value:ty, $parse:ident, $default:literal, $rule:expr;
    )*) => {
        tidemill_core::settings! {
            /// The flags for the settings of the cluster.
            #[serde(default)]
            pub struct ClusterFlags {
                $($(#[$attribute])* cluster $isolation $name: $flag $(= $shown)?,)*
            }
        }

        /// The settings that are in effect on a broker at one time.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct ClusterSettings {
            $(#[doc = concat!("See [`ClusterFlags::", stringify!($name), "`].")] pub $name: $value,)*
            /// The variables to hide.
            pub masks: Masks,
            /// The variables to hide when older records are stored or exported.
            pub removed_masks: RemovedMasks,
            /// Whether the cluster may have safer values. No variable may be shown or stored then, and nothing may expire.
            pub is_pending: bool,
            /// The names of the settings on which the members disagree.
            pub differences: BTreeSet<String>,
        }

        impl ClusterSettings {
            /// Parses the text of each setting. A missing or unknown value gives the default.
            pub fn of(texts: &super::SettingValues) -> Self {
                Self {
                    $($name: texts
                        .get(&stringify!($name).replace('_', "-"))
                        .and_then(|text| $parse(text).ok())
                        .unwrap_or_else(|| $parse($default).expect("the default is valid")),)*
                    masks: Masks::default(),
                    removed_masks: RemovedMasks::default(),
                    is_pending: false,
                    differences: BTreeSet::new(),
                }
            }

            /// The text of each setting.
            pub fn texts(&self) -> super::SettingValues {
                [$((stringify!($name).replace('_', "-"), self.$name.to_string())),*].into()
            }
        }

        impl Setting {
            /// All settings.
            pub const ALL: &[Self] = &[$(Self {
                field: stringify!($name),
                default: $default,
                is_online: cluster_settings!(@is_online $change),
                rule: $rule,
                canonical: |text| $parse(text).map(|value: $value| value.to_string()),
            }),*];
        }
    };
}

fn position<T: clap::ValueEnum + PartialEq>(text: &str) -> u32 {
    let value = T::from_str(text, false).ok();
    T::value_variants().iter().position(|it| Some(it) == value.as_ref()).map_or(u32::MAX, |at| at as u32)
}

cluster_settings! {
    /// Authentication method for clients. The cluster stores it, so only another value changes it [default: that of the
    /// cluster, else none]
    ///
    /// A broker that serves the network or a proxy needs a method, client certificates, or an explicit `none`.
    #[arg(help_heading = SECURITY)]
    at_start kept auth: AuthChoice => AuthChoice, choice, "none", Rule::Safest(|it| u32::from(it != "none"));
    /// Whether clients must present a certificate. The cluster stores it [default: required with --tls-client-ca and no
    /// --auth method, else that of the cluster, else optional]
    #[arg(help_heading = SECURITY)]
    at_start kept tls_client_auth: ClientAuthChoice
        => ClientAuthChoice, choice, "optional", Rule::Safest(position::<ClientAuthChoice>);
    /// Give the default tenant to callers who are assigned to no tenant [default: until a second tenant exists]
    #[arg(help_heading = SECURITY)]
    online kept default_tenant_fallback: bool
        => TenantFallback, choice, "auto", Rule::Safest(position::<TenantFallback>);
    /// Reject a process instance whose business ID an active instance of the same process has. Use the same value on all
    /// brokers
    #[arg(help_heading = RESOURCES)]
    online kept unique_business_ids: bool = false => bool, switch, "false", Rule::Compared;
    /// Write the variables of polled jobs to JOB_BATCH ACTIVATED records, even if no sink exports them. Use the same value on
    /// all brokers
    #[arg(help_heading = RESOURCES)]
    online kept log_job_variables: bool = false => bool, switch, "false", Rule::Compared;
    /// How long a repeated request with the same idempotency key returns the first process instance. Use the same value
    /// on all brokers
    #[arg(value_name = "SECONDS", help_heading = RESOURCES, value_parser = Seconds::parse::<NonZeroU32>)]
    #[serde(default, deserialize_with = "Seconds::deserialize")]
    online kept idempotency_seconds: NonZeroU32 = 86400 => NonZeroU32, positive_seconds, "86400", Rule::Compared;
    /// What the history stores. If this is not set, the broker keeps its previous mode, or inherits that of its cluster
    /// [default: full]
    #[arg(help_heading = HISTORY)]
    online kept history: HistoryChoice => HistoryChoice, choice, "full", Rule::Safest(position::<HistoryChoice>);
    /// Number of days for which the history is retained [default: that of the cluster, else 36500]
    #[arg(value_name = "DAYS", help_heading = HISTORY, value_parser = Days::parse::<u32>)]
    #[serde(default, deserialize_with = "Days::deserialize")]
    online kept history_days: u32 => u32, days, "36500", Rule::Safest(|it| it.parse().unwrap_or(u32::MAX));
    /// Accept that --history-bytes deletes the oldest instances. Otherwise, a history that is 80% full is a problem
    #[arg(help_heading = HISTORY)]
    online kept history_rolling: bool = false => bool, switch, "false", Rule::Compared;
    /// Variables whose values are hidden from the history, sinks and people. `*` matches any text
    #[arg(value_name = "NAME,...", help_heading = HISTORY)]
    online kept history_mask: Vec<String> => Patterns, patterns, "", Rule::Union;
    /// Variables that are omitted from the history entirely, including their names. `*` matches any text
    #[arg(value_name = "NAME,...", help_heading = HISTORY)]
    online kept history_leave_out: Vec<String> => Patterns, patterns, "", Rule::Union;
    /// Archive the log and new documents to the backup store every few seconds, which enables point-in-time recovery. It must
    /// be the same on all brokers [default: true with --backup-store]
    #[arg(help_heading = BACKUP)]
    online off backup_log: bool => bool, switch, "false", Rule::Compared;
    /// Create a backup whenever the newest one is this old, or never with 0. It must be the same on all brokers
    /// [default: 3600 with --backup-store]
    #[arg(value_name = "SECONDS", help_heading = BACKUP, value_parser = Seconds::parse::<u32>)]
    #[serde(default, deserialize_with = "Seconds::deserialize")]
    online off backup_interval_seconds: u32 => u32, seconds, "0", Rule::Compared;
    /// Delete the backups and the archived log that no restore to this many seconds ago or later needs. It must be the same
    /// on all brokers [default: disabled]
    #[arg(value_name = "SECONDS", help_heading = BACKUP, value_parser = Seconds::parse::<NonZeroU32>)]
    #[serde(default, deserialize_with = "Seconds::deserialize")]
    online off backup_retention_seconds: NonZeroU32 => u32, seconds, "0", Rule::Compared;
    /// Time zone for `now()`, `today()` and timers: a region such as `Europe/Berlin`, or a UTC offset. The cluster stores it,
    /// and changes it when all brokers have the new value [default: that of the cluster, else the system time zone]
    #[arg(value_name = "ZONE", allow_hyphen_values = true)]
    online kept time_zone: String => Zone, zone, "Z", Rule::Safest(|_| 0);
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self::of(&super::SettingValues::new())
    }
}
