//! Statistics. Each partition computes [`Aggregates`]; this module turns their total into a response.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{Span, SpanRelativeTo};
use serde_json::{Value as Json, json};

use crate::analytics::{Analytics, Figures};
use crate::limits::SEARCH_PAGE_MAX;
use crate::responses::*;
use crate::{Aggregates, Coverage, Query, SearchError, Usage, Value, rfc3339, rows_of};

/// Element counts are stored per hour.
pub const HOUR_MS: i64 = 3_600_000;

/// The default resolution of a time series.
const STEP_MS_DEFAULT: i64 = 60_000;

/// A statistic over all partitions. The brackets list the names and the numbers of its aggregates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statistic {
    /// Running instances by process: `[process, tenant, key, name, version]`, `[without incident, with incident]`.
    ByProcess,
    /// Running instances of this process by version, from the same aggregates as `ByProcess`.
    ByVersion(String),
    /// Running instances by incident message: `[hash, message]`, `[instances]`.
    ByError,
    /// Running instances with this message hash by definition: `[process, key, name, version, tenant]`, `[instances]`.
    ByDefinition(i64),
    /// Element instances of this definition: `[element]`, `[active, canceled, incidents, completed]`.
    Elements(i64),
    /// Passes through the elements of a definition since a time: `["element" or "hour", its id or number]`,
    /// `[activated, completed, canceled, incidents, total duration]`.
    Durations {
        /// The definition's key.
        definition: i64,
        /// In epoch milliseconds.
        since_ms: i64,
    },
    /// Variable names in instances of this definition: `[name]`, and a number that is ignored.
    VariableNames(i64),
    /// Open message subscriptions by definition: `[process, tenant, key]`, `[instances, subscriptions]`.
    Subscriptions,
    /// Jobs in a time span. The numbers are `[created, completed, failed]`.
    Jobs(JobStatistic, TimeSpan),
    /// Usage in a period: `[tenant, assignee or ""]`, `[root instances, decisions]`.
    Usage(Usage),
    /// The analytics of a process. They consist of [`Figures`] instead of aggregates.
    Analytics(Box<Analytics>),
}

/// The grouping of a job statistic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobStatistic {
    /// No grouping: `[""]`.
    Global,
    /// By `[type, worker]`.
    Types,
    /// Jobs of one type by `[worker]`.
    Workers,
    /// Jobs of one type by `[step number]`.
    Series,
    /// Jobs of one type by `[error code, message, worker]`.
    Errors,
}

/// A time span in epoch milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    /// The start, inclusive.
    pub from: i64,
    /// The end, exclusive.
    pub to: i64,
    /// The resolution of a time series.
    pub step_ms: i64,
}

impl TimeSpan {
    /// Validates the parameters of a job statistic.
    pub(crate) fn of(query: &Query, statistic: JobStatistic) -> Result<Self, SearchError> {
        let missing = |name: &str| SearchError::Invalid(format!("No {name} provided."));
        let date = |name: &str, default: i64| match query.parameter(name) {
            Some(Value::Integer(time_ms)) => Ok(*time_ms),
            _ if statistic == JobStatistic::Global => Ok(default),
            _ => Err(missing(name)),
        };
        let (from, to) = (date("from", 0)?, date("to", i64::MAX)?);
        if !matches!(statistic, JobStatistic::Global | JobStatistic::Types) {
            query.filter.required_value("jobType").ok_or_else(|| missing("jobType"))?;
        }
        let mut step_ms = STEP_MS_DEFAULT;
        if let Some(Value::Text(text)) = query.parameter("resolution") {
            let step =
                text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
            let step = step.ok().and_then(|step| i64::try_from(step.as_millis()).ok());
            let detail = format!(
                "The value for resolution is '{text:.100}' but must be an ISO 8601 duration of at least 1 s"
            );
            step_ms = step.filter(|step| *step >= 1_000).ok_or(SearchError::Invalid(detail))?;
        }
        let steps = to.saturating_sub(from) / step_ms;
        if statistic == JobStatistic::Series && steps > SEARCH_PAGE_MAX as i64 {
            return Err(SearchError::Invalid(format!(
                "The time series would have {steps} steps, but at most {SEARCH_PAGE_MAX} are allowed; use a coarser resolution"
            )));
        }
        Ok(Self { from, to, step_ms })
    }
}

impl Statistic {
    /// Returns an array of items that are still to be paged, or an object that is the complete response.
    ///
    /// # Errors
    /// Analytics have too many groups.
    pub fn render(
        &self,
        aggregates: Aggregates,
        figures: &Figures,
        coverage: &Coverage,
    ) -> Result<Json, SearchError> {
        Ok(match self {
            Self::ByProcess => by_process(aggregates),
            Self::ByVersion(process) => {
                let versions = rows_of(aggregates).filter(|([id, ..], _): &([String; 5], _)| id == process);
                Json::from_iter(versions.map(|([id, tenant, key, name, version], [healthy, stopped])| {
                    json!(VersionCount {
                        process_definition_id: id,
                        process_definition_key: key,
                        process_definition_name: non_empty(name),
                        process_definition_version: number(&version),
                        tenant_id: tenant,
                        active_instances_without_incident_count: healthy,
                        active_instances_with_incident_count: stopped,
                    })
                }))
            }
            Self::ByError => Json::from_iter(rows_of(aggregates).map(|([hash, message], [count])| {
                json!({"errorHashCode": number(&hash), "errorMessage": message, "activeInstancesWithErrorCount": count})
            })),
            Self::ByDefinition(_) => Json::from_iter(rows_of(aggregates).map(|([id, key, name, version, tenant], [count])| {
                json!({"processDefinitionId": id, "processDefinitionKey": key, "tenantId": tenant,
                       "processDefinitionName": if name.is_empty() { &id } else { &name },
                       "processDefinitionVersion": number(&version), "activeInstancesWithErrorCount": count})
            })),
            Self::Elements(_) => {
                let items = rows_of(aggregates).map(|([element_id], [active, canceled, incidents, completed])| {
                    ElementCount { element_id, active, canceled, incidents, completed }
                });
                json!(ElementCounts { items: items.collect() })
            }
            Self::Durations { .. } => durations(aggregates),
            Self::VariableNames(_) => Json::from_iter(rows_of(aggregates).map(|([name], [_])| json!(VariableName { name }))),
            Self::Subscriptions => Json::from_iter(rows_of(aggregates).map(|([process, tenant, key], [instances, count])| {
                json!({"processDefinitionId": process, "tenantId": tenant, "processDefinitionKey": key,
                       "processInstancesWithActiveSubscriptions": instances, "activeSubscriptions": count})
            })),
            Self::Jobs(statistic, span) => jobs(*statistic, *span, aggregates, coverage),
            Self::Usage(usage) => usage.render(aggregates),
            Self::Analytics(analytics) => json!(analytics.render(figures)?),
        })
    }
}

fn number(text: &str) -> i64 {
    text.parse().unwrap_or(0)
}

fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

fn by_process(aggregates: Aggregates) -> Json {
    let mut processes: BTreeMap<_, Vec<(i64, String, [i64; 2])>> = BTreeMap::new();
    for ([id, tenant, _, name, version], counts) in rows_of(aggregates) {
        processes.entry([id, tenant]).or_default().push((number(&version), name, counts));
    }
    Json::from_iter(processes.into_iter().map(|([id, tenant], versions)| {
        let [healthy, stopped] = [0, 1].map(|at| versions.iter().map(|(.., counts)| counts[at]).sum::<i64>());
        let name = versions
            .iter()
            .max_by_key(|(version, ..)| version)
            .and_then(|(_, name, _)| non_empty(name.clone()));
        json!(ProcessCount {
            process_definition_id: id,
            tenant_id: tenant,
            latest_process_definition_name: name,
            has_multiple_versions: versions.len() > 1,
            active_instances_without_incident_count: healthy,
            active_instances_with_incident_count: stopped,
        })
    }))
}

fn durations(aggregates: Aggregates) -> Json {
    let (mut items, mut hours) = (Vec::new(), Vec::new());
    for ([kind, name], [activated, completed, canceled, incidents, total_duration]) in rows_of(aggregates) {
        let executions = Executions { activated, completed, canceled, incidents, total_duration };
        if kind == "element" {
            items.push(ElementExecutions { element_id: name, executions });
        } else {
            hours.push(HourlyExecutions { hour: rfc3339(number(&name) * HOUR_MS), executions });
        }
    }
    json!(ExecutionStatistics { items, hours })
}

fn jobs(statistic: JobStatistic, span: TimeSpan, aggregates: Aggregates, coverage: &Coverage) -> Json {
    let item = |name: &str, value: Json, counts: [i64; 3]| {
        let [created, completed, failed] = counts.map(|count| json!({"count": count, "lastUpdatedAt": null}));
        json!({name: value, "created": created, "completed": completed, "failed": failed})
    };
    match statistic {
        JobStatistic::Global => item(
            "isIncomplete",
            (!coverage.is_complete_since(span.from)).into(),
            rows_of(aggregates).next().map_or([0; 3], |([_], counts)| counts),
        ),
        JobStatistic::Types => {
            let mut types: BTreeMap<String, ([i64; 3], i64)> = BTreeMap::new();
            for ([job_type, worker], counts) in rows_of(aggregates).filter(|(_, counts)| *counts != [0; 3]) {
                let (sums, workers) = types.entry(job_type).or_default();
                sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
                *workers += i64::from(!worker.is_empty());
            }
            Json::from_iter(types.into_iter().map(|(job_type, (counts, workers))| {
                let mut item = item("jobType", job_type.into(), counts);
                item["workers"] = workers.into();
                item
            }))
        }
        JobStatistic::Workers => {
            let workers = rows_of(aggregates).filter(|([worker], _)| !worker.is_empty());
            Json::from_iter(workers.map(|([worker], counts)| item("worker", worker.into(), counts)))
        }
        JobStatistic::Series => {
            let steps: BTreeMap<i64, _> =
                rows_of(aggregates).map(|([step], counts)| (number(&step), counts)).collect();
            Json::from_iter(
                steps.into_iter().map(|(step, counts)| {
                    item("time", rfc3339(span.from + step * span.step_ms).into(), counts)
                }),
            )
        }
        JobStatistic::Errors => {
            let mut errors: BTreeMap<[String; 2], BTreeSet<String>> = BTreeMap::new();
            for ([code, message, worker], _) in rows_of::<3, 3>(aggregates) {
                errors.entry([code, message]).or_default().insert(worker);
            }
            Json::from_iter(errors.into_iter().map(|([code, message], workers)| {
                json!({"errorCode": code, "errorMessage": message, "workers": workers.len()})
            }))
        }
    }
}
