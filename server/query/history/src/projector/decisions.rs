//! DECISION_EVALUATION: each decision that was evaluated is a row.

use tidemill_record::value::{DecisionEvaluationValue, EvaluatedDecisionValue, Value};
use tidemill_record::{DecisionEvaluationIntent as Intent, RecordView, escape_json, packed_to_json};

use super::{Projected, Projector, some};
use crate::draft::{Ended, Stored};
use crate::row::{Row, Text};
use crate::sampling::Level;
use crate::settings::Mode;
use crate::tables::DecisionInstance;

/// States as they are stored.
const EVALUATED: i64 = 0;
const FAILED: i64 = 1;

impl Projector {
    pub(super) fn decision_evaluation(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let intent = Intent::from_intent(header.intent);
        if !matches!(intent, Some(Intent::Evaluated | Intent::Failed)) {
            return Ok(());
        }
        let value = DecisionEvaluationValue::take(record.body)?;
        let mut decisions = Vec::new();
        for (at, decision) in value.evaluated_decisions.iter().enumerate() {
            let has_failed = value.failed_decision_id == decision.decision_id;
            decisions.push(DecisionInstance {
                key: self.key_of(header, at),
                instance: some(value.process_instance_key),
                definition: some(value.process_definition_key),
                element: some(value.element_instance_key),
                evaluation: header.key,
                number: at as i64 + 1,
                decision: some(decision.decision_key),
                decision_id: decision.decision_id.into(),
                name: decision.decision_name.into(),
                decision_type: decision.decision_type.into(),
                version: i64::from(decision.decision_version.max(0)),
                root_decision: value.decision_key,
                evaluated: header.timestamp,
                failure: if has_failed { value.evaluation_failure_message.into() } else { Text::default() },
                result: packed_to_json(decision.decision_output.0).into(),
                state: if has_failed { FAILED } else { EVALUATED },
                inputs: inputs(&decision),
                rules: rules(&decision),
            });
        }
        if value.process_instance_key <= 0 {
            let level = if self.mode == Mode::Counts { Level::Counts } else { Level::Full };
            self.draft.ended.push(Ended {
                position: header.position,
                time_ms: header.timestamp,
                level,
                instance: 0,
                decisions,
            });
        } else if let Some(owner) = self.draft.running(value.process_instance_key, stored)? {
            owner.bytes += (decisions.len() * DecisionInstance::own_bytes() + record.body.len()) as i64;
            decisions.into_iter().for_each(|decision| self.draft.decisions.put(decision));
        }
        Ok(())
    }
}

fn quoted(text: &str) -> String {
    let mut json = String::new();
    escape_json(text, &mut json);
    json
}

fn list(items: impl Iterator<Item = String>) -> Text {
    format!("[{}]", items.collect::<Vec<_>>().join(",")).into()
}

fn inputs(decision: &EvaluatedDecisionValue<'_>) -> Text {
    list(decision.evaluated_inputs.iter().map(|input| {
        let value = packed_to_json(input.input_value.0);
        let [id, name, value] = [input.input_id, input.input_name, &value].map(quoted);
        format!(r#"{{"inputId":{id},"inputName":{name},"inputValue":{value}}}"#)
    }))
}

fn rules(decision: &EvaluatedDecisionValue<'_>) -> Text {
    list(decision.matched_rules.iter().map(|rule| {
        let of_rule = format!(r#""ruleId":{},"ruleIndex":{}"#, quoted(rule.rule_id), rule.rule_index);
        let outputs = list(rule.evaluated_outputs.iter().map(|output| {
            let value = packed_to_json(output.output_value.0);
            let [id, name, value] = [output.output_id, output.output_name, &value].map(quoted);
            format!(r#"{{"outputId":{id},"outputName":{name},"outputValue":{value},{of_rule}}}"#)
        }));
        format!(r#"{{{of_rule},"evaluatedOutputs":{outputs}}}"#)
    }))
}
