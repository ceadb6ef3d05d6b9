//! Converts conditions such as `state=ACTIVE` to a filter of the REST API.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};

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
    let is_misplaced =
        if operator == "$like" { field.ends_with('!') } else { text.starts_with(['=', '<', '>', '~']) };
    if is_misplaced {
        return Err(format!("invalid condition '{condition}': the operators are = != > >= < <= ~"));
    }
    if field == "var." || text.is_empty() || text.starts_with(['\'', '\u{2018}', '\u{201c}', '\u{201e}']) {
        return Err(format!(
            "invalid condition '{condition}': it needs a name and a value, and only \"double quotes\" can enclose a text"
        ));
    }
    if let Some(name) = field.strip_prefix("var.") {
        let test = variable_test(text, operator).ok_or_else(|| {
            format!(
                "the value in '{condition}' is ambiguous: write a number as in 10000 or 1.2500, true, false, null, \
                 or a text in double quotes, \
                 as in '{field}{sign}{}'",
                json!(text)
            )
        })?;
        return require(filter, "variables", &json!([{"name": name, "value": test}]));
    }
    let text = serde_json::from_str::<String>(text).unwrap_or_else(|_| text.to_owned());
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

/// The test for the JSON text of a variable. `None` if the value is ambiguous.
fn variable_test(text: &str, operator: &str) -> Option<Value> {
    let as_text = json!(text).to_string();
    if operator == "$like" {
        let is_open = text.starts_with('*') && text.ends_with('*');
        if is_open || text.starts_with(['"', '{', '[']) {
            return Some(json!({operator: text}));
        }
        let may_be_number = text.chars().all(|it| it.is_ascii_digit() || "*?-.".contains(it));
        return (!may_be_number).then(|| json!({operator: format!("\"{text}\"")}));
    }
    Some(match (serde_json::from_str::<Value>(text), operator) {
        // Many countries write five thousand as 5.000.
        (Ok(Value::Number(_)), _) if is_ambiguous(text, "$eq") => return None,
        // The shell has removed any quotes, so `12345` can mean the number or the text.
        (Ok(Value::Number(_) | Value::Bool(_)), "$eq") => json!({"$in": [text, as_text]}),
        (Ok(Value::Number(_) | Value::Bool(_)), "$neq") => json!({"$notIn": [text, as_text]}),
        (Ok(_), _) => json!({operator: text}),
        (Err(_), _) if is_ambiguous(text, operator) => return None,
        // Other languages write JSON's values like this. As an unequal text, they would match every instance.
        (Err(_), "$neq") if is_literal(text) => return None,
        // A telephone number or a postal code is more likely than a number with a plus sign or a leading zero.
        (Err(_), _) if is_literal(text) && (text.contains('.') || !text.starts_with(['+', '0'])) => {
            return None;
        }
        (Err(_), _) => json!({operator: as_text}),
    })
}

/// Whether a value is a number, a Boolean or null in another notation than JSON.
fn is_literal(text: &str) -> bool {
    let is_number = text.parse::<f64>().is_ok() && text.bytes().any(|byte| byte.is_ascii_digit());
    is_number || ["true", "false", "null", "none"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Whether a value could be meant as a number that is not written as in JSON.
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
        && (last.len() == 3
            || !middle.is_empty() && unsigned[..unsigned.len() - last.len()].ends_with([',', '.']));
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
        let numbers = [
            "10,000",
            "1.000.000",
            "999,50",
            "10 000",
            "10\u{a0}000",
            "1'000",
            "-1,000.50",
            "1.000,5",
            "5.000",
        ];
        for (number, sign) in numbers.iter().flat_map(|it| ["=", "!=", ">", "<="].map(|sign| (it, sign))) {
            assert!(
                sent(&format!("var.a{sign}{number}")).unwrap_err().contains("ambiguous"),
                "{sign}{number}"
            );
            assert!(sent(&format!("var.a{sign}\"{number}\"")).is_ok(), "{sign}{number}");
        }
        for condition in
            ["var.a!=+10", "var.a!=010", "var.a=.5", "var.a=5.", "var.a=True", "var.a!=FALSE", "var.a=None"]
        {
            assert!(sent(condition).unwrap_err().contains("ambiguous"), "{condition}");
        }
        for bound in ["10k", "$100", "100 EUR", "+5", ".5", "007", "31.1.2026"] {
            assert!(sent(&format!("var.a>{bound}")).unwrap_err().contains("ambiguous"), "{bound}");
        }
        for text in
            ["01234", "1.2.3", "192.168.100.200", "030 123", "+49301234", "A-1,000", "+49 170 1234567"]
        {
            assert_eq!(sent(&format!("var.a={text}")).unwrap()["value"]["$eq"], json!(text).to_string());
        }
        for text in ["2026-01-31", "09:30", "M", "A-17"] {
            assert_eq!(sent(&format!("var.a>{text}")).unwrap()["value"]["$gt"], json!(text).to_string());
        }
        assert_eq!(sent(" var.a > 1000 "), Ok(json!({"name": "a", "value": {"$gt": "1000"}})));
        for number in ["0.125", "1.25", "1.2500", "1000.125"] {
            assert_eq!(sent(&format!("var.a>{number}")).unwrap()["value"]["$gt"], number);
        }
        for (pattern, expected) in
            [("ac*", "\"ac*\""), ("*me", "\"*me\""), ("*1*", "*1*"), ("\"1*\"", "\"1*\"")]
        {
            assert_eq!(sent(&format!("var.a~{pattern}")).unwrap()["value"]["$like"], expected);
        }
        for condition in ["var.a~12*", "var.a!='b'", "var.=1", "businessId!=", "var.a!~b", "var.a=~b"] {
            assert!(sent(condition).is_err(), "{condition}");
        }
        check(&["businessId!=\"KEEP\""], json!({"businessId": {"$neq": "KEEP"}}));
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
