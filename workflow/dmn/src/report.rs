//! Formats evaluations as JSON.

use crate::audit::Outcome;
use tidemill_feel::{Context, Entries, List, Text, Value};

/// The result or failure and the evaluated decisions as a JSON object.
pub fn report(outcome: &Outcome<'_>) -> String {
    let (output, failure) = match &outcome.result {
        Ok(value) => (value.clone(), None),
        Err(failure) => (Value::Null, Some(failure)),
    };
    let mut entries = vec![("output", output)];
    if let Some(failure) = failure {
        entries.push(("failedDecisionId", string(&failure.failed_decision_id)));
        entries.push(("failureMessage", string(&failure.message)));
    }
    let evaluated = outcome.evaluated.iter().map(|element| {
        let inputs = element.inputs.iter().map(|evaluated| {
            let input = evaluated.input;
            object(vec![
                ("inputId", string(&input.id)),
                ("inputName", string(&input.name)),
                ("inputValue", evaluated.value.clone()),
            ])
        });
        let rules = element.matched_rules.iter().map(|matched| {
            let outputs = matched.outputs.iter().map(|evaluated| {
                object(vec![
                    ("outputId", string(&evaluated.output.id)),
                    ("outputName", string(&evaluated.output.label)),
                    ("outputValue", evaluated.value.clone()),
                ])
            });
            object(vec![
                ("ruleId", string(&matched.rule.id)),
                ("ruleIndex", Value::Number(i64::from(matched.index).into())),
                ("evaluatedOutputs", list(outputs)),
            ])
        });
        object(vec![
            ("decisionId", string(element.id)),
            ("decisionName", string(element.name)),
            ("decisionType", string(&element.kind.to_string())),
            ("decisionOutput", element.output.clone()),
            ("evaluatedInputs", list(inputs)),
            ("matchedRules", list(rules)),
        ])
    });
    entries.push(("evaluatedDecisions", list(evaluated)));
    json(&object(entries))
}

/// Formats a value as JSON. Temporal values have the same format as in variables.
pub fn json(value: &Value<'_>) -> String {
    Value::from_message_pack(&value.to_message_pack()).to_json()
}

fn string<'a>(text: &str) -> Value<'a> {
    Value::String(Text::Shared(text.into()))
}

fn list<'a>(items: impl Iterator<Item = Value<'a>>) -> Value<'a> {
    Value::List(List::from(items.collect::<Vec<_>>()))
}

fn object<'a>(named: Vec<(&'static str, Value<'a>)>) -> Value<'a> {
    let mut entries = Entries::in_order();
    for (name, value) in named {
        entries.insert(Text::Borrowed(name), value);
    }
    Value::Context(Context::from(entries))
}
