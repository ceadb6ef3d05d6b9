//! Process analytics: the volume, durations, outcomes and steps of one process.
//!
//! Each broker returns [`Figures`], which contain only sums and histograms. Percentiles are computed from their total.

mod calendar;
mod figures;
mod report;

use std::ops::Range;

pub use figures::{Durations, Figures, Groups, Label, OTHER_VALUES, Step, Tally, Volume, entry};
use jiff::tz::TimeZone;

use crate::{Query, SearchError, Value};

/// Volumes are counted per quarter hour, because the days of every time zone start on one.
pub const QUARTER_MS: i64 = 15 * 60_000;

/// The parameters of a request for analytics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Analytics {
    /// The ID of the process.
    pub process_id: String,
    /// `None` for all versions.
    pub version: Option<i64>,
    /// `None` for all tenants of the caller.
    pub tenant: Option<String>,
    /// The period in epoch milliseconds, widened to quarter hours. An open end is the limit of the type.
    pub period: Range<i64>,
    /// The name of a variable in the scope of the process.
    pub group_by: Option<String>,
    zone: TimeZone,
}

impl Analytics {
    /// Validates the parameters.
    pub(crate) fn of(query: &Query) -> Result<Self, SearchError> {
        let text = |name| query.parameter(name).and_then(Value::as_text).map(str::to_owned);
        let number = |name| query.parameter(name).and_then(Value::as_integer);
        let invalid = |detail: &str| SearchError::Invalid(detail.to_owned());
        if !query.filter.is_empty() {
            return Err(invalid("Analytics do not support $or."));
        }
        let (from, to) = (number("from"), number("to"));
        if from.zip(to).is_some_and(|(from, to)| to <= from) {
            return Err(invalid("The value for to must be later than the value for from."));
        }
        let floor = |time_ms: i64| time_ms - time_ms.rem_euclid(QUARTER_MS);
        Ok(Self {
            process_id: text("processDefinitionId")
                .ok_or_else(|| invalid("No processDefinitionId provided."))?,
            version: number("processDefinitionVersion"),
            tenant: text("tenantId"),
            period: from.map_or(i64::MIN, floor)..to.map_or(i64::MAX, |to| floor(to + QUARTER_MS - 1)),
            group_by: text("groupBy").filter(|name| !name.is_empty()),
            zone: text("timeZone").map_or(Ok(TimeZone::UTC), |name| calendar::zone(&name))?,
        })
    }

    /// The error for a variable that has too many values to be grouped.
    pub fn too_many_groups(&self) -> SearchError {
        SearchError::Invalid(format!(
            "Cannot group by the variable '{:.100}', because it has more than {} values. Choose another variable or a \
             shorter period.",
            self.group_by.as_deref().unwrap_or_default(),
            crate::limits::ANALYTICS_GROUPS_MAX
        ))
    }
}
