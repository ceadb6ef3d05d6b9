//! Filters on the metadata of cluster variables, whose values are strings or numbers.

use serde_json::Value as Json;
use tidemill_record::pattern::matches;
use tidemill_search::limits::SEARCH_CONDITIONS_MAX;
use tidemill_search::{Clause, Operator};

use crate::fields::shown;
use crate::problem::{ApiResult, Problem};

/// Conditions that must all hold: a key in the metadata, and a test of its value.
pub(super) struct MetadataFilter(Vec<(String, Test)>);

/// A [`Clause`] that metadata supports.
enum Test {
    Compare(Operator, Json),
    In(Vec<Json>),
    Exists(bool),
    Like(String),
}

fn is_scalar(json: &Json) -> bool {
    json.is_string() || json.is_number()
}

fn is_equal(value: &Json, operand: &Json) -> bool {
    value == operand || ((value.is_f64() || operand.is_f64()) && value.as_f64() == operand.as_f64())
}

impl MetadataFilter {
    /// Parses an object with a value or with operators for each key.
    pub(super) fn parse(json: &Json) -> ApiResult<Self> {
        let unreadable = |path: &str| {
            Problem::bad_request(format!("Request property [filter.metadata{path}] cannot be parsed"))
        };
        if !json.is_null() && !json.is_object() {
            return Err(unreadable(""));
        }
        let (mut conditions, mut count) = (Vec::new(), 0);
        for (key, filter) in json.as_object().into_iter().flatten() {
            let operators: Vec<(&str, &Json)> = match filter {
                Json::Object(operators) => {
                    operators.iter().map(|(name, operand)| (name.as_str(), operand)).collect()
                }
                value => vec![("$eq", value)],
            };
            for (operator, operand) in &operators {
                let test = match Clause::parse(operator, operand, "") {
                    // Camunda's Java client sends an empty `$in` beside the operators that it uses.
                    Ok(Clause::In(true, [])) if operators.len() > 1 => continue,
                    Ok(Clause::In(true, values)) if values.iter().all(is_scalar) => Test::In(values.to_vec()),
                    Ok(Clause::Compare(operator, value))
                        if value.is_number() || (value.is_string() && !operator.is_ordering()) =>
                    {
                        Test::Compare(operator, value.clone())
                    }
                    Ok(Clause::Exists(exists)) => Test::Exists(exists),
                    Ok(Clause::Like(pattern)) => Test::Like(pattern.to_owned()),
                    _ => return Err(unreadable(&format!(".{}.{}", shown(key), shown(operator)))),
                };
                conditions.push((key.clone(), test));
                count += operand.as_array().map_or(1, |values| values.len().max(1));
                if count > SEARCH_CONDITIONS_MAX {
                    return Err(Problem::invalid(format!(
                        "The metadata filter has more than {SEARCH_CONDITIONS_MAX} values"
                    )));
                }
            }
        }
        Ok(Self(conditions))
    }

    /// Whether the metadata of a variable meets all conditions.
    pub(super) fn holds(&self, metadata: &Json) -> bool {
        self.0.iter().all(|(key, test)| match (test, &metadata[key]) {
            (Test::Compare(Operator::Eq, operand), value) => is_equal(value, operand),
            (Test::Compare(Operator::Ne, operand), value) => !is_equal(value, operand),
            (Test::Compare(operator, operand), value) => value
                .as_f64()
                .zip(operand.as_f64())
                .and_then(|(a, b)| a.partial_cmp(&b))
                .is_some_and(|it| operator.accepts(it)),
            (Test::In(operands), value) => operands.iter().any(|operand| is_equal(value, operand)),
            (Test::Exists(exists), value) => value.is_null() != *exists,
            (Test::Like(pattern), value) => value.as_str().is_some_and(|text| matches(pattern, text)),
        })
    }
}
