//! `tidemill search`: finds active and ended entities by the fields of Camunda's API.

mod conditions;

pub use conditions::filter;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tidemill_api::Page;
use tidemill_search::Coverage;

use super::connection::Connection;
use super::output::entity_table;
use super::{CliError, json, output};

/// Maximum number of items per request.
const PAGE: usize = 1_000;

/// The kind of entity to search for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Process instances
    Instances,
    /// Open and resolved incidents
    Incidents,
    /// Jobs
    Jobs,
    /// User tasks
    Tasks,
}

impl Kind {
    fn path(self) -> &'static str {
        match self {
            Self::Instances => "/v2/process-instances/search",
            Self::Incidents => "/v2/incidents/search",
            Self::Jobs => "/v2/jobs/search",
            Self::Tasks => "/v2/user-tasks/search",
        }
    }

    fn print(self, items: &[Value]) {
        match self {
            Self::Instances => entity_table!(PROCESS_INSTANCES, items, "KEY": "processInstanceKey",
                "PROCESS": "processDefinitionId", "VERSION": "processDefinitionVersion", "STATE": "state",
                "INCIDENT": "hasIncident", "STARTED": "startDate", "ENDED": "endDate", "STUCK": "stuckReason"),
            Self::Incidents => {
                entity_table!(INCIDENTS, items, "KEY": "incidentKey", "TYPE": "errorType", "STATE": "state",
                "PROCESS": "processDefinitionId", "INSTANCE": "processInstanceKey", "ELEMENT": "elementId",
                "CREATED": "creationTime", "MESSAGE": "errorMessage")
            }
            Self::Jobs => {
                entity_table!(JOBS, items, "KEY": "jobKey", "TYPE": "type", "STATE": "state", "WORKER": "worker",
                "RETRIES": "retries", "INSTANCE": "processInstanceKey", "CREATED": "creationTime", "ERROR": "errorMessage")
            }
            Self::Tasks => {
                entity_table!(USER_TASKS, items, "KEY": "userTaskKey", "NAME": "name", "STATE": "state",
                "ASSIGNEE": "assignee", "DUE": "dueDate", "PRIORITY": "priority", "PROCESS": "processDefinitionId",
                "INSTANCE": "processInstanceKey")
            }
        }
    }
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// What to search for
    #[arg(value_enum)]
    kind: Kind,
    /// Conditions that must all match, each written as a REST API field name, an operator and a value
    ///
    /// The operators are `=`, `!=`, `>`, `>=`, `<`, `<=`, and `~` for a pattern with the wildcards `*` and `?`. Use
    /// `var.NAME=VALUE` to match a variable. Write numbers without separators, and put a text that resembles a number in
    /// double quotes, as in `'var.code="1,500"'`.
    #[arg(value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Additional REST API filter in JSON
    #[arg(long, value_name = "JSON")]
    filter: Option<String>,
    /// Field to sort by. Prefix it with `-` for descending order
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Maximum number of results
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,
    /// Repeat the search every N seconds (2 if N is omitted), and print the results when they change
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "2")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    watch: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

/// Search results.
#[derive(Debug, PartialEq)]
struct Found<T = Value> {
    items: Vec<T>,
    /// Number of matches; the API stops counting at a limit.
    total: Option<u64>,
    /// Notes on missing or incomplete data.
    limits: BTreeSet<String>,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let filter = filter(arguments.filter.as_deref(), &arguments.conditions);
    let filter = filter.map_err(CliError::invalid)?;
    let found = find(arguments, &filter)?;
    show(arguments, &found);
    let Some(seconds) = arguments.watch else { return Ok(()) };
    let mut last = found;
    loop {
        std::thread::sleep(Duration::from_secs(seconds));
        let found = find(arguments, &filter)?;
        if found != last {
            output::text_only("");
            show(arguments, &found);
            last = found;
        }
    }
}

fn find(arguments: &Arguments, filter: &Map<String, Value>) -> Result<Found, CliError> {
    let sort = arguments.sort.iter().map(|field| match field.strip_prefix('-') {
        Some(field) => json!({"field": field, "order": "DESC"}),
        None => json!({"field": field}),
    });
    let request = json!({"filter": filter, "sort": Vec::from_iter(sort)});
    read_pages(&arguments.connection, arguments.kind.path(), request, Some(arguments.limit))
}

/// Reads all pages of a search, and warns if results are missing.
pub fn all<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    request: &Value,
) -> Result<Vec<T>, CliError> {
    let found = read_pages(connection, path, request.clone(), None)?;
    found.limits.iter().for_each(|note| output::note(&format!("warning: {note}")));
    Ok(found.items)
}

/// Requests pages until the limit or the end. Lists have no limit, and get no notes about ended instances.
fn read_pages<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    mut request: Value,
    limit: Option<usize>,
) -> Result<Found<T>, CliError> {
    let mut found = Found { items: Vec::new(), total: None, limits: BTreeSet::new() };
    while limit.is_none_or(|limit| found.items.len() < limit) {
        if let Some(limit) = limit {
            request["page"]["limit"] = (limit - found.items.len()).min(PAGE).into();
        }
        let Page { items, page } = connection.post_body(path, &request)?;
        let is_past_end = items.is_empty();
        found.items.extend(items);
        found.total = Some(page.total_items);
        found.limits.extend(limits(&Coverage { history: limit.and(page.coverage.history), ..page.coverage }));
        if is_past_end || (!page.has_more_total_items && found.items.len() as u64 >= page.total_items) {
            break;
        }
        let Some(cursor) = page.end_cursor else {
            found.limits.insert(format!(
                "only {} of {} results are used",
                found.items.len(),
                page.total_items
            ));
            break;
        };
        request["page"]["after"] = cursor.into();
    }
    Ok(found)
}

/// Returns a note for each reason why a page may be incomplete.
fn limits(coverage: &Coverage) -> impl Iterator<Item = String> + use<> {
    let [missing, lagging] = [&coverage.missing_partitions, &coverage.incomplete_partitions]
        .map(|it| (!it.is_empty()).then(|| output::cell(it)));
    let history = coverage.history.unwrap_or_default();
    let since = (history.since_ms > 0).then(|| tidemill_search::rfc3339(history.since_ms));
    let notes = [
        missing.map(|list| {
            format!("results from partitions {list} are missing, because their brokers are unreachable")
        }),
        lagging.map(|list| {
            format!("the history of partitions {list} is catching up, so results may be missing")
        }),
        history.is_sampled.then(|| {
            "the history does not keep every ended instance; see the broker's --history setting".to_owned()
        }),
        since.map(|time| format!("the history is complete only for instances that started after {time}")),
    ];
    notes.into_iter().flatten()
}

/// Prints the results as a table or as JSON.
fn show(arguments: &Arguments, found: &Found) {
    let Found { items, total, limits } = found;
    limits.iter().for_each(|limit| output::note(limit));
    if json::is_requested() {
        let data = json!({"items": items, "totalItems": total, "warnings": limits});
        return if arguments.watch.is_some() { json::print_event(data) } else { json::print(data) };
    }
    arguments.kind.print(items);
    if let Some(total) = total.filter(|total| *total > items.len() as u64) {
        output::note(&format!(
            "showing {} of at least {total} results; use --limit to see more",
            items.len()
        ));
    }
}
