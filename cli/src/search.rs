//! `tidemill search`: finds active and ended entities by the fields of Camunda's API.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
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
/// Operators of conditions and their names in the API. Longer operators come first, so that they match first.
const OPERATORS: [(&str, &str); 7] = [
    ("!=", "$neq"),
    (">=", "$gte"),
    ("<=", "$lte"),
    ("=", "$eq"),
    (">", "$gt"),
    ("<", "$lt"),
    ("~", "$like"),
];
/// Fields with numbers.
const NUMBERS: [&str; 5] =
    ["processDefinitionVersion", "priority", "retries", "incidentErrorHashCode", "version"];
/// Boolean fields.
const FLAGS: [&str; 5] =
    ["isStuck", "hasIncident", "hasElementInstanceIncident", "hasFailedWithRetriesLeft", "hasRetriesLeft"];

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

/// Combines conditions and a JSON filter. A condition that begins with `{` is a JSON filter as well.
///
/// # Errors
/// One of them is neither.
pub fn filter(json: Option<&str>, conditions: &[String]) -> Result<Map<String, Value>, String> {
    let (filters, conditions): (Vec<&str>, Vec<&str>) =
        conditions.iter().map(String::as_str).partition(|condition| condition.starts_with('{'));
    let mut filter = Map::new();
    for text in json.into_iter().chain(filters) {
        match serde_json::from_str(text) {
            Ok(Value::Object(members)) => {
                members.iter().try_for_each(|(name, value)| require(&mut filter, name, value))?;
            }
            Ok(_) => return Err("--filter must be a JSON object".into()),
            Err(error) => return Err(format!("--filter is not valid JSON: {error}")),
        }
    }
    for condition in conditions {
        add(condition, &mut filter)?;
    }
    Ok(filter)
}

fn add(condition: &str, filter: &mut Map<String, Value>) -> Result<(), String> {
    let places = OPERATORS.iter().filter_map(|(sign, name)| Some((condition.find(sign)?, *sign, *name)));
    let first = places.min_by_key(|(place, sign, _)| (*place, usize::MAX - sign.len()));
    let Some((place, sign, operator)) = first.filter(|(place, ..)| *place > 0) else {
        return Err(format!(
            "invalid condition '{condition}': expected FIELD=VALUE, or one of the operators != > >= < <= ~"
        ));
    };
    let (field, text) = (condition[..place].trim(), condition[place + sign.len()..].trim());
    if operator != "$like" && text.starts_with(['=', '<', '>']) {
        return Err(format!("invalid condition '{condition}': the operators are = != > >= < <= ~"));
    }
    if let Some(name) = field.strip_prefix("var.") {
        let as_text = json!(text).to_string();
        let test = match (serde_json::from_str::<Value>(text), operator) {
            // The shell has removed any quotes, so `12345` can mean the number or the text.
            (Ok(Value::Number(_) | Value::Bool(_)), "$eq") => json!({"$in": [text, as_text]}),
            (Ok(Value::Number(_) | Value::Bool(_)), "$neq") => json!({"$notIn": [text, as_text]}),
            (Ok(_), _) | (_, "$like") => json!({operator: text}),
            (Err(_), _) if is_ambiguous(text, operator) => {
                return Err(format!(
                    "the value in '{condition}' is ambiguous: write a number as in 10000.5, or a text in double quotes, as in \
                     '{field}{sign}{as_text}'"
                ));
            }
            (Err(_), _) => json!({operator: as_text}),
        };
        return require(filter, "variables", &json!([{"name": name, "value": test}]));
    }
    let value = match field {
        _ if NUMBERS.contains(&field) => {
            json!(text.parse::<i64>().map_err(|_| format!("{field} must be a number"))?)
        }
        _ if FLAGS.contains(&field) => {
            json!(text.parse::<bool>().map_err(|_| format!("{field} must be true or false"))?)
        }
        _ => json!(text),
    };
    // Next to another operator, an empty `$in` would be taken for a placeholder.
    let tests =
        filter.get_mut(field).and_then(Value::as_object_mut).filter(|tests| !tests.contains_key("$in"));
    match tests {
        Some(tests) if !tests.contains_key(operator) => drop(tests.insert(operator.to_owned(), value)),
        Some(tests) if operator == "$neq" => {
            let excluded = tests.entry("$notIn").or_insert_with(|| json!([]));
            excluded.as_array_mut().ok_or("$notIn must be a list")?.push(value);
        }
        _ => require(filter, field, &json!({operator: value}))?,
    }
    Ok(())
}

/// Whether a value that is not JSON could be meant as a number, although it would be compared as text.
fn is_ambiguous(text: &str, operator: &str) -> bool {
    let digits = |part: &str, count: RangeInclusive<usize>| {
        count.contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    if !["$eq", "$neq"].contains(&operator) {
        // Dates and times of day have the same order as their texts.
        let begins = |separator: char, count: usize| {
            text.split_once(separator).is_some_and(|(it, _)| digits(it, count..=count))
        };
        let is_text = text.chars().find(|it| it.is_alphanumeric()).is_some_and(|it| !it.is_numeric());
        return !(is_text || begins('-', 4) || begins(':', 2));
    }
    // Other texts of digits, such as postal codes and versions, are common in tests for equality.
    let unsigned = text.trim_start_matches(['-', '+']);
    let parts = Vec::from_iter(unsigned.split(|it: char| it.is_whitespace() || ",.'\u{2019}_".contains(it)));
    let [first, middle @ .., last] = &parts[..] else { return false };
    let is_decimal = middle.is_empty() && unsigned.contains(',');
    let is_grouped = digits(first, 1..=3)
        && !first.starts_with('0')
        && middle.iter().all(|part| digits(part, 3..=3))
        && (!middle.is_empty() || last.len() == 3);
    // An IPv4 address is more likely than billions with periods.
    let is_address = parts.len() == 4 && unsigned.matches('.').count() == 3;
    parts.iter().all(|part| digits(part, 1..=usize::MAX)) && (is_decimal || is_grouped && !is_address)
}

/// Adds a member to a filter so that it holds in addition to everything that is there.
fn require(filter: &mut Map<String, Value>, name: &str, value: &Value) -> Result<(), String> {
    let is_unset = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    match (filter.get_mut(name), value) {
        (None, _) => drop(filter.insert(name.to_owned(), value.clone())),
        (Some(present), _) if is_unset(present) => *present = value.clone(),
        (Some(present), _) if present == value || is_unset(value) => {}
        // All entries of a list of variables or tags must match.
        (Some(Value::Array(present)), Value::Array(more)) if name != "$or" => present.extend_from_slice(more),
        // The API has no `$and`, but a member can be added to each alternative of `$or`.
        _ => {
            let alternatives = filter.entry("$or").or_insert(Value::Null);
            if is_unset(alternatives) {
                *alternatives = json!([{}]);
            }
            for alternative in alternatives.as_array_mut().ok_or("$or must be a list")? {
                require(alternative.as_object_mut().ok_or("$or must be a list of objects")?, name, value)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(conditions: &[&str], expected: Value) {
        let mut filter = Map::new();
        conditions.iter().for_each(|condition| add(condition, &mut filter).unwrap());
        assert_eq!(Value::Object(filter), expected);
    }

    /// Evaluates a filter in the simplest way.
    fn matches(filter: &Value, item: &Value) -> bool {
        filter.as_object().unwrap().iter().all(|(name, tests)| match tests {
            Value::Array(any) => any.is_empty() || any.iter().any(|filter| matches(filter, item)),
            Value::Object(tests) => tests.iter().all(|(operator, operand)| {
                let (value, bound) = (&item[name], operand.as_i64());
                match operator.as_str() {
                    "$eq" => value == operand,
                    "$neq" => value != operand,
                    "$gt" => value.as_i64() > bound,
                    "$lt" => value.as_i64() < bound,
                    "$in" => operand.as_array().unwrap().contains(value),
                    "$notIn" => !operand.as_array().unwrap().contains(value),
                    other => panic!("{other}"),
                }
            }),
            value => value.is_null() || item[name] == *value,
        })
    }

    #[test]
    fn combined_conditions_match_what_each_of_them_matches() {
        let parts = [
            "priority!=1",
            "priority!=2",
            "priority!=3",
            "priority=2",
            "priority=3",
            "priority>0",
            "priority>1",
            "priority<3",
            "retries=1",
            r#"{"priority": 2}"#,
            r#"{"priority": null}"#,
            r#"{"priority": {"$notIn": [0]}}"#,
            r#"{"priority": {"$in": [1, 2]}}"#,
            r#"{"$or": []}"#,
            r#"{"$or": [{"priority": 1}, {"retries": 0}]}"#,
            r#"{"$or": [{"priority": 3}, {"retries": 1}]}"#,
        ];
        let parse = |parts: &[&str]| {
            let parts: Vec<String> = parts.iter().map(|part| (*part).to_owned()).collect();
            Value::Object(filter(None, &parts).unwrap())
        };
        let items: Vec<Value> = (0..8).map(|n| json!({"priority": n % 4, "retries": n / 4})).collect();
        let count = parts.len();
        for n in 0..count.pow(3) {
            let chosen = [parts[n % count], parts[n / count % count], parts[n / count / count]];
            let (combined, each) = (parse(&chosen), chosen.map(|part| parse(&[part])));
            for item in &items {
                let expected = each.iter().all(|filter| matches(filter, item));
                assert_eq!(matches(&combined, item), expected, "{chosen:?} became {combined}; {item}");
            }
        }
    }

    #[test]
    fn what_could_be_a_number_is_not_compared_as_text() {
        let sent = |condition: &str| {
            let mut filter = Map::new();
            add(condition, &mut filter).map(|()| filter["variables"][0].clone())
        };
        let numbers =
            ["10,000", "1.000.000", "999,50", "10 000", "10\u{a0}000", "1'000", "-1,000.50", "1.000,5"];
        for (number, sign) in numbers.iter().flat_map(|it| ["=", "!=", ">", "<="].map(|sign| (it, sign))) {
            assert!(
                sent(&format!("var.a{sign}{number}")).unwrap_err().contains("ambiguous"),
                "{sign}{number}"
            );
            assert!(sent(&format!("var.a{sign}\"{number}\"")).is_ok(), "{sign}{number}");
        }
        for bound in ["", "10k", "$100", "100 EUR", "+5", ".5", "007", "31.1.2026"] {
            assert!(sent(&format!("var.a>{bound}")).unwrap_err().contains("ambiguous"), "{bound}");
        }
        for text in ["01234", "1.2.3", "192.168.100.200", "030 123", "+49301234", "A-1,000", ""] {
            assert_eq!(sent(&format!("var.a={text}")).unwrap()["value"]["$eq"], json!(text).to_string());
        }
        for text in ["2026-01-31", "09:30", "M", "A-17"] {
            assert_eq!(sent(&format!("var.a>{text}")).unwrap()["value"]["$gt"], json!(text).to_string());
        }
        assert_eq!(sent(" var.a > 1000 "), Ok(json!({"name": "a", "value": {"$gt": "1000"}})));
        for condition in ["var.a==5", "var.a<>5", "var.a=>5", "state!==ACTIVE"] {
            assert!(sent(condition).unwrap_err().contains("the operators are"), "{condition}");
        }
    }

    #[test]
    fn conditions_become_the_filter_of_the_api() {
        check(
            &["state=ACTIVE", "hasIncident=true"],
            json!({"state": {"$eq": "ACTIVE"}, "hasIncident": {"$eq": true}}),
        );
        let dates = json!({"startDate": {"$gte": "2026-01-01T00:00:00Z", "$lt": "2026-02-01T00:00:00Z"}});
        check(&["startDate>=2026-01-01T00:00:00Z", "startDate<2026-02-01T00:00:00Z"], dates);
        let variables = json!({"variables": [
            {"name": "orderId", "value": {"$eq": "\"A=17\""}}, {"name": "total", "value": {"$in": ["12", "\"12\""]}}
        ]});
        check(&["var.orderId=A=17", "var.total=12"], variables);
        check(
            &["priority>50", "processDefinitionId~or*"],
            json!({
                "priority": {"$gt": 50}, "processDefinitionId": {"$like": "or*"}
            }),
        );
        for wrong in ["state", "=ACTIVE", "priority=high", "hasIncident=1"] {
            assert!(add(wrong, &mut Map::new()).is_err(), "{wrong}");
        }
    }
}
