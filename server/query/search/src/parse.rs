//! The parser for filters, sort orders and pages. Every error names the property that caused it.

use serde_json::{Map, Value as Json};
use tidemill_record::pattern::matches;

use crate::limits::*;
use crate::schema::{Comparison, VARIABLE_VALUE};
use crate::value::{decode_cursor, parse_date};
use crate::{
    Condition, Entity, Field, Kind, Operator, Order, PageRequest, Query, SearchError, Start, Test, Value,
};

type Parsed<T> = Result<T, SearchError>;

/// Values of Camunda's enumerations that no item has here, by field. Filters may name them.
const UNUSED_CHOICES: [(&str, &str); 5] = [
    ("errorType", "SECRET_RESOLUTION_ERROR"),
    ("listenerEventType", "BEFORE_ALL"),
    ("listenerEventType", "CANCEL"),
    ("state", "PRIORITY_UPDATED"),
    ("state", "TIMEOUT_UPDATED"),
];

impl Query {
    /// Parses the body of a request. An empty body matches everything.
    ///
    /// # Errors
    /// [`SearchError::Unreadable`] or [`SearchError::Invalid`].
    pub fn parse(entity: &'static Entity, body: &[u8]) -> Parsed<Self> {
        let body = read(body)?;
        check_members(&body, "", &["filter", "sort", "page"])?;
        let sort = parse_sort(entity, &body["sort"])?;
        let page = parse_page(&body["page"], sort.len() + 1)?;
        Ok(Self { sort, page, ..Self::with_filter(entity, &body["filter"], "filter")? })
    }

    /// Parses only a filter. `path` is its position in the request, for error messages.
    ///
    /// # Errors
    /// As for [`Self::parse`].
    pub fn with_filter(entity: &'static Entity, filter: &Json, path: &str) -> Parsed<Self> {
        let mut parser = FilterParser { entity, conditions: 0, keys: 0, parameters: Vec::new() };
        let filter = parser.parse(filter, path, 0)?;
        let page = PageRequest { start: Start::Offset(0), limit: SEARCH_PAGE_DEFAULT };
        Ok(Self { entity, filter, parameters: parser.parameters, sort: Vec::new(), page })
    }
}

/// Parses a key. `name` is its name in the request.
///
/// # Errors
/// [`SearchError::Invalid`].
pub fn parse_key(name: &str, text: &str) -> Parsed<i64> {
    text.parse().or_else(|_| {
        invalid(format!(
            "The provided {name} '{text:.100}' is not a valid key. Expected a numeric value. Did you pass an entity id \
             instead of an entity key?"
        ))
    })
}

/// Reads a JSON object; null for an empty body.
pub(crate) fn read(body: &[u8]) -> Parsed<Json> {
    // Editors and shells put a byte-order mark at the start of files.
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    match serde_json::from_slice(body) {
        _ if body.trim_ascii().is_empty() => Ok(Json::Null),
        Ok(object @ Json::Object(_)) => Ok(object),
        Ok(_) => Err(SearchError::Unreadable("Failed to read request: expected a JSON object".into())),
        Err(error) => Err(SearchError::Unreadable(format!("Failed to read request: {error}"))),
    }
}

/// Checks that `json` is null, or an object with only known members.
pub(crate) fn check_members(json: &Json, path: &str, known: &[&str]) -> Parsed<()> {
    match members(json, path)?.find(|(name, _)| !known.contains(&name.as_str())) {
        Some((name, _)) => Err(unknown(&child(path, name))),
        None => Ok(()),
    }
}

fn child(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

fn unreadable(path: &str, reason: &str) -> SearchError {
    SearchError::Unreadable(format!("Request property [{path:.200}] cannot be parsed: {reason}"))
}

fn unknown(path: &str) -> SearchError {
    SearchError::Unreadable(format!("Request property [{path:.200}] cannot be parsed"))
}

fn unexpected<'a>(value: &str, field: &str, known: impl Iterator<Item = &'a str>) -> SearchError {
    let known = known.collect::<Vec<_>>().join(", ");
    SearchError::Unreadable(format!(
        "Unexpected value '{value:.100}' for enum field '{field}'. Use any of the following values: [{known}]"
    ))
}

fn invalid<T>(detail: String) -> Parsed<T> {
    Err(SearchError::Invalid(detail))
}

/// The members of an object; none for null.
fn members<'j>(json: &'j Json, path: &str) -> Parsed<impl Iterator<Item = (&'j String, &'j Json)> + use<'j>> {
    match json {
        Json::Null | Json::Object(_) => Ok(json.as_object().into_iter().flatten()),
        _ => Err(unreadable(path, "expected an object")),
    }
}

fn list<'j>(json: &'j Json, path: &str) -> Parsed<&'j Vec<Json>> {
    json.as_array().ok_or_else(|| unreadable(path, "expected an array"))
}

/// An operator of a filter with its operand, which has not been converted to the type of a field yet.
#[derive(Clone, Copy, Debug)]
pub enum Clause<'j> {
    /// `$eq`, `$neq`, `$gt`, `$gte`, `$lt` or `$lte`.
    Compare(Operator, &'j Json),
    /// `$in` (true) or `$notIn` (false).
    In(bool, &'j [Json]),
    /// `$exists`.
    Exists(bool),
    /// `$like`.
    Like(&'j str),
}

impl<'j> Clause<'j> {
    /// Parses the member of a filter at `path`.
    ///
    /// # Errors
    /// The operator is unknown, or the operand has the wrong type or is too long.
    pub fn parse(operator: &str, operand: &'j Json, path: &str) -> Parsed<Self> {
        Ok(match operator {
            "$eq" => Self::Compare(Operator::Eq, operand),
            "$neq" => Self::Compare(Operator::Ne, operand),
            "$gt" => Self::Compare(Operator::Gt, operand),
            "$gte" => Self::Compare(Operator::Ge, operand),
            "$lt" => Self::Compare(Operator::Lt, operand),
            "$lte" => Self::Compare(Operator::Le, operand),
            "$in" | "$notIn" => Self::In(operator == "$in", list(operand, path)?),
            "$exists" => {
                Self::Exists(operand.as_bool().ok_or_else(|| unreadable(path, "expected true or false"))?)
            }
            "$like" => match operand.as_str().ok_or_else(|| unreadable(path, "expected a string"))? {
                pattern if pattern.chars().count() <= SEARCH_PATTERN_LENGTH_MAX => Self::Like(pattern),
                _ => {
                    return invalid(format!(
                        "The value for {path} is longer than {SEARCH_PATTERN_LENGTH_MAX} characters"
                    ));
                }
            },
            _ => return Err(unknown(path)),
        })
    }
}

/// Parses a filter and counts its conditions.
struct FilterParser {
    entity: &'static Entity,
    conditions: usize,
    keys: usize,
    parameters: Vec<(&'static str, Value)>,
}

impl FilterParser {
    fn parse(&mut self, json: &Json, path: &str, depth: usize) -> Parsed<Condition> {
        if depth > SEARCH_DEPTH_MAX {
            return invalid(format!("The filter at {path} is nested deeper than {SEARCH_DEPTH_MAX} levels"));
        }
        let mut all = Vec::new();
        for (name, json) in members(json, path)? {
            let path = child(path, name);
            if name == "$or" {
                let mut any = Vec::new();
                for (at, filter) in list(json, &path)?.iter().enumerate() {
                    let (path, before) = (format!("{path}[{at}]"), self.conditions);
                    any.push(self.parse(filter, &path, depth + 1)?);
                    self.count_if_empty(before, &path)?;
                }
                // Camunda's Java client sends an empty `$or` when it has no alternatives.
                all.extend((!any.is_empty()).then_some(Condition::Any(any)));
                continue;
            }
            let field = self
                .entity
                .field(name)
                .filter(|field| field.is_filterable && !(field.is_parameter && depth > 0));
            match field.ok_or_else(|| unknown(&path))? {
                _ if json.is_null() => {}
                // Camunda's Java client sends such a list even if it is not used.
                field if field.is_list && json.as_array().is_some_and(Vec::is_empty) => {}
                field if field.is_parameter => self.parameters.push((field.name, value(field, json, &path)?)),
                field => self.conditions(field, json, &path, &mut all)?,
            }
        }
        Ok(Condition::All(all))
    }

    fn conditions(
        &mut self,
        field: &'static Field,
        json: &Json,
        path: &str,
        all: &mut Vec<Condition>,
    ) -> Parsed<()> {
        if let Kind::Variables(owner) = field.kind {
            for (at, variable) in list(json, path)?.iter().enumerate() {
                let (path, before) = (format!("{path}[{at}]"), self.conditions);
                all.push(self.variable(owner, variable, &path)?);
                self.count_if_empty(before, &path)?;
            }
            return Ok(());
        }
        if let Kind::Json(_) = field.kind {
            let entries = list(json, path)?;
            self.count(entries.len(), path)?;
            for (at, entry) in entries.iter().enumerate() {
                let text = entry
                    .as_str()
                    .ok_or_else(|| unreadable(&format!("{path}[{at}]"), "expected a string"))?;
                all.push(Condition::Is(field, Test::Compare(Operator::Eq, Value::Text(text.to_owned()))));
            }
            return Ok(());
        }
        let tests = self.tests(field, json, path)?;
        all.extend(tests.into_iter().map(|test| Condition::Is(field, test)));
        Ok(())
    }

    fn variable(&mut self, owner: &'static str, json: &Json, path: &str) -> Parsed<Condition> {
        check_members(json, path, &["name", "value"])?;
        let (Json::String(name), Some(value)) = (&json["name"], json.get("value")) else {
            return invalid(format!("No {path}.name or {path}.value provided."));
        };
        Ok(Condition::Variable(
            owner,
            name.clone(),
            self.tests(&VARIABLE_VALUE, value, &format!("{path}.value"))?,
        ))
    }

    fn tests(&mut self, field: &Field, json: &Json, path: &str) -> Parsed<Vec<Test>> {
        let Json::Object(operators) = json else {
            self.count(1, path)?;
            // A list is short for `$in`. The value of a variable is JSON as text, so a list there is a mistake.
            return Ok(vec![match json {
                Json::Array(values) if field.name != VARIABLE_VALUE.name => {
                    Test::In(true, self.values(field, values, path)?)
                }
                _ => Test::Compare(Operator::Eq, value(field, json, path)?),
            }]);
        };
        let mut tests = Vec::new();
        for (operator, operand) in operators {
            let path = format!("{path}.{operator}");
            let is_ordered = matches!(field.kind, Kind::Integer | Kind::Date);
            let test = match Clause::parse(operator, operand, &path)? {
                Clause::Compare(operator, operand)
                    if operator.is_ordering() && field.comparison == Comparison::Json =>
                {
                    Test::Compare(operator, variable_bound(operand, &path)?)
                }
                Clause::Compare(operator, _) if operator.is_ordering() && !is_ordered => {
                    return Err(unknown(&path));
                }
                Clause::Compare(operator, operand) => Test::Compare(operator, value(field, operand, &path)?),
                Clause::In(is_in, []) if !is_in || is_in_unused(field, operators) => continue,
                Clause::In(is_in, operands) => Test::In(is_in, self.values(field, operands, &path)?),
                Clause::Exists(exists) => Test::Exists(exists),
                Clause::Like(pattern) => like(field, pattern, &path)?,
            };
            self.count(1, &path)?;
            tests.push(test);
        }
        Ok(tests)
    }

    fn values(&mut self, field: &Field, values: &[Json], path: &str) -> Parsed<Vec<Value>> {
        match field.kind {
            Kind::Key => self.count_keys(values.len(), path)?,
            // The caller has counted the test itself.
            _ => self.count(values.len().saturating_sub(1), path)?,
        }
        values.iter().map(|json| value(field, json, path)).collect()
    }

    fn count(&mut self, more: usize, path: &str) -> Parsed<()> {
        self.conditions += more;
        if self.conditions <= SEARCH_CONDITIONS_MAX {
            return Ok(());
        }
        invalid(format!("The filter has more than {SEARCH_CONDITIONS_MAX} values (exceeded at {path})"))
    }

    /// Counts a node as one value if no value was counted in it.
    fn count_if_empty(&mut self, before: usize, path: &str) -> Parsed<()> {
        self.count(usize::from(self.conditions == before), path)
    }

    fn count_keys(&mut self, more: usize, path: &str) -> Parsed<()> {
        self.keys += more;
        if self.keys <= SEARCH_KEYS_MAX {
            return Ok(());
        }
        invalid(format!("The filter has more than {SEARCH_KEYS_MAX} keys (exceeded at {path})"))
    }
}

/// Whether an empty `$in` is only a placeholder. Otherwise it matches nothing.
///
/// Camunda's Java client sends every list operator of a field, empty unless it is used: `$in` and `$notIn` for keys and
/// texts, only `$in` for the other kinds. Some fields that are text here are enumerations there, hence `$eq`.
fn is_in_unused(field: &Field, operators: &Map<String, Json>) -> bool {
    let has_other_test =
        operators.values().any(|operand| operand.as_array().is_none_or(|list| !list.is_empty()));
    let has_both_lists = matches!(field.kind, Kind::Key | Kind::Text(_));
    has_other_test && (!has_both_lists || operators.contains_key("$notIn") || operators.contains_key("$eq"))
}

/// One end of a range of variable values. Like every value of a variable, it is JSON in a string.
fn variable_bound(operand: &Json, path: &str) -> Parsed<Value> {
    let has_order = |json: &&str| matches!(serde_json::from_str(json), Ok(Json::Number(_) | Json::String(_)));
    let bound = operand.as_str().filter(has_order).map(|json| Value::Text(json.to_owned()));
    bound.ok_or_else(|| unreadable(path, "expected a string that contains a JSON number or a JSON string"))
}

/// The JSON of a variable has escaped surrogate pairs for characters outside the basic multilingual plane, such as emoji.
fn with_surrogate_pairs(pattern: &str) -> String {
    let spell = |character: char| match *character.encode_utf16(&mut [0; 2]) {
        [high, low] => format!(r"\\u{high:04X}\\u{low:04X}"),
        _ => character.to_string(),
    };
    pattern.chars().map(spell).collect()
}

fn like(field: &Field, pattern: &str, path: &str) -> Parsed<Test> {
    match field.kind {
        Kind::Text(_) if field.comparison == Comparison::Json => {
            Ok(Test::Like(with_surrogate_pairs(pattern)))
        }
        Kind::Text(_) => Ok(Test::Like(pattern.to_owned())),
        Kind::Choice(names) => {
            let pattern = pattern.to_ascii_uppercase();
            let matching = names.iter().filter(|(_, name)| matches(&pattern, name));
            Ok(Test::In(true, matching.map(|(number, _)| Value::Integer(*number)).collect()))
        }
        _ => Err(unknown(path)),
    }
}

fn key_value(field: &Field, json: &Json, path: &str) -> Parsed<i64> {
    let key = match (json.as_i64(), json.as_str()) {
        (Some(key), _) => key,
        // Camunda allows any string as the id of a batch operation. Ours are numeric, so other ids match nothing.
        (None, Some(text)) if field.name.starts_with("batchOperation") => text.parse().unwrap_or(-1),
        (None, Some(text)) => parse_key(field.name, text)?,
        (None, None) => return Err(unreadable(path, "expected a key as a numeric string")),
    };
    Ok(if field.has_placeholder && key == -1 { 0 } else { key })
}

/// Converts a value to the form in which it is stored.
fn value(field: &Field, json: &Json, path: &str) -> Parsed<Value> {
    let text = |reason| json.as_str().ok_or_else(|| unreadable(path, reason));
    Ok(Value::Integer(match field.kind {
        Kind::Text(_) => return Ok(Value::Text(text("expected a string")?.to_owned())),
        Kind::Key => key_value(field, json, path)?,
        Kind::Date => {
            let (text, name) = (text("expected a date as a string")?, field.name);
            let reason = "cannot be parsed as a date according to RFC 3339, section 5.6";
            parse_date(text)
                .ok_or_else(|| SearchError::Invalid(format!("The provided {name} '{text:.100}' {reason}")))?
        }
        Kind::Integer => json.as_i64().ok_or_else(|| unreadable(path, "expected an integer"))?,
        Kind::Flag => json.as_bool().ok_or_else(|| unreadable(path, "expected true or false"))?.into(),
        Kind::Choice(names) => {
            let text = text("expected a string")?;
            let known = names.iter().find(|(_, name)| name.eq_ignore_ascii_case(text));
            let number = known
                .map(|(number, _)| *number)
                .or(UNUSED_CHOICES.contains(&(field.name, text)).then_some(-1));
            number.ok_or_else(|| unexpected(text, field.name, names.iter().map(|(_, name)| *name)))?
        }
        Kind::Json(_) | Kind::Variables(_) | Kind::Constant(_) => return Err(unknown(path)),
    }))
}

fn parse_sort(entity: &'static Entity, json: &Json) -> Parsed<Vec<(&'static Field, Order)>> {
    let items = if json.is_null() { &Vec::new() } else { list(json, "sort")? };
    if items.len() > SEARCH_SORTS_MAX {
        return invalid(format!("The value for sort has more than {SEARCH_SORTS_MAX} fields"));
    }
    let parse_one = |(at, item): (usize, &Json)| {
        let path = format!("sort[{at}]");
        check_members(item, &path, &["field", "order"])?;
        let order = match item["order"].as_str().unwrap_or_default() {
            order if item["order"].is_null() || order.eq_ignore_ascii_case("asc") => Order::Ascending,
            order if order.eq_ignore_ascii_case("desc") => Order::Descending,
            order => return Err(unexpected(order, "order", ["ASC", "DESC"].into_iter())),
        };
        let Some(name) = item["field"].as_str() else { return invalid(format!("No {path}.field provided.")) };
        let sortable = || entity.fields.iter().filter(|field| field.is_sortable);
        let field = sortable().find(|field| field.name == name);
        Ok((field.ok_or_else(|| unexpected(name, "field", sortable().map(|field| field.name)))?, order))
    };
    items.iter().enumerate().map(parse_one).collect()
}

/// `key_length` is the number of values in a cursor.
fn parse_page(json: &Json, key_length: usize) -> Parsed<PageRequest> {
    check_members(json, "page", &["limit", "from", "after", "before"])?;
    let number = |name: &str, first: usize, last: usize| {
        let path = format!("page.{name}");
        let number = json[name].as_i64().ok_or_else(|| unreadable(&path, "expected an integer"))?;
        let valid = usize::try_from(number).ok().filter(|number| (first..=last).contains(number));
        valid.map_or_else(
            || invalid(format!("The value for {path} is '{number}' but must be between {first} and {last}")),
            Ok,
        )
    };
    let cursor = |name: &str| {
        let path = format!("page.{name}");
        let values = decode_cursor(
            json[name].as_str().ok_or_else(|| unreadable(&path, "expected a cursor as a string"))?,
            key_length,
        );
        values.map_or_else(
            || invalid(format!("The value for {path} is not a valid cursor for this sort order")),
            Ok,
        )
    };
    let limit =
        if json["limit"].is_null() { SEARCH_PAGE_DEFAULT } else { number("limit", 1, SEARCH_PAGE_MAX)? };
    // Generated clients send an empty cursor for the first page.
    let has_cursor = |name: &str| !json[name].is_null() && json[name] != "";
    let start = match [!json["from"].is_null(), has_cursor("after"), has_cursor("before")] {
        [false, false, false] => Start::Offset(0),
        [true, false, false] => Start::Offset(number("from", 0, SEARCH_OFFSET_MAX)?),
        [false, true, false] => Start::After(cursor("after")?),
        [false, false, true] => Start::Before(cursor("before")?),
        _ => return invalid("Only one of [from, after, before] is allowed".into()),
    };
    Ok(PageRequest { start, limit })
}
