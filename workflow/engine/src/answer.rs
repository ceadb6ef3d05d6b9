//! The part of a record that goes back to the client whose command it answers.
//!
//! Large documents that came with the command are left out. The client has them already, and the answer would hold
//! megabytes until the commit.

use tidemill_record::value::{
    ConditionalEvaluationValue, MessageCorrelationValue, ProcessInstanceCreationValue, Value,
};
use tidemill_record::{Document, List, ValueType};

/// Values up to this size go back whole: a copy costs less than decoding them.
const WHOLE_BYTES_MAX: usize = 4 << 10;

/// The part of an answering record's value that its client reads; `scratch` may hold it.
pub fn value_for_client<'a>(value_type: ValueType, body: &'a [u8], scratch: &'a mut Vec<u8>) -> &'a [u8] {
    if body.len() <= WHOLE_BYTES_MAX {
        return body;
    }
    match value_type {
        ValueType::JobBatch
        | ValueType::Deployment
        | ValueType::DecisionEvaluation
        | ValueType::Topic
        | ValueType::JobPolicy
        | ValueType::ClusterVariable
        | ValueType::Cluster => body,
        ValueType::MessageCorrelation => {
            let value = MessageCorrelationValue::take(body).expect("a record that was just written");
            scratch.clear();
            MessageCorrelationValue { variables: Document::EMPTY, ..value }.put(scratch);
            scratch
        }
        ValueType::ProcessInstanceCreation => {
            let value = ProcessInstanceCreationValue::take(body).expect("a record that was just written");
            scratch.clear();
            let (variables, start_instructions) = (Document::EMPTY, List::EMPTY);
            ProcessInstanceCreationValue { variables, start_instructions, ..value }.put(scratch);
            scratch
        }
        ValueType::ConditionalEvaluation => {
            let value = ConditionalEvaluationValue::take(body).expect("a record that was just written");
            scratch.clear();
            ConditionalEvaluationValue { variables: Document::EMPTY, ..value }.put(scratch);
            scratch
        }
        // The client reads only the key, which is beside the value. An empty value decodes to its defaults.
        _ => &[],
    }
}

/// The same for a command that was rejected: the client reads only the reason.
pub fn rejected_for_client(value: &[u8]) -> &[u8] {
    if value.len() <= WHOLE_BYTES_MAX { value } else { &[] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::message_pack;
    use tidemill_record::value::JobValue;

    fn variables(length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        message_pack::put_map_header(&mut bytes, 1);
        message_pack::put_text(&mut bytes, "a");
        message_pack::put_text(&mut bytes, &"x".repeat(length));
        bytes
    }

    #[test]
    fn large_documents_are_left_out() {
        let (large, small, mut scratch) = (variables(10_000), variables(10), Vec::new());
        let mut body = Vec::new();
        let value = ProcessInstanceCreationValue {
            bpmn_process_id: "p",
            process_instance_key: 7,
            variables: Document(&large),
            ..Default::default()
        };
        value.put(&mut body);
        let kept = value_for_client(ValueType::ProcessInstanceCreation, &body, &mut scratch);
        let kept = ProcessInstanceCreationValue::take(kept).unwrap();
        assert_eq!((kept.bpmn_process_id, kept.process_instance_key), ("p", 7));
        assert!(kept.variables.is_empty());

        let job =
            |variables| JobValue { job_type: "t", variables: Document(variables), ..Default::default() };
        let (mut completed, mut short) = (Vec::new(), Vec::new());
        job(&large).put(&mut completed);
        job(&small).put(&mut short);
        assert!(value_for_client(ValueType::Job, &completed, &mut scratch).is_empty());
        assert_eq!(value_for_client(ValueType::Job, &short, &mut scratch), short);
        assert_eq!(value_for_client(ValueType::JobBatch, &completed, &mut scratch), completed);
    }
}
