//! The log size and memory allocations of a multi-instance activity grow linearly with its items.

use crate::common::bpmn::{flows, multi_instance_of, node, process, start};
use crate::common::minimal_engine::{MinimalEngine, encoded};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tidemill_base::alloc_counter::allocated_bytes;
use tidemill_record::{Intent, ValueType};

/// Log size and allocated memory for a multi-instance activity with this number of items.
fn cost(attributes: &str, is_sequential: bool, condition: &str, count: usize) -> (u64, u64) {
    let script = r#"<bpmn:extensionElements><zeebe:script expression="=i * 2" resultVariable="r"/>
        </bpmn:extensionElements>"#;
    let inside = format!("{script}{}", multi_instance_of(attributes, is_sequential, condition));
    let parts = [start(), node("scriptTask", "double", "", &inside), flows(&["start", "double"])];
    let (name, resource) = process("doubles", &parts);
    let mut bare = MinimalEngine::new();
    let deployment = json!({"resources": [{"resourceName": name, "resource": STANDARD.encode(resource)}]});
    bare.process(ValueType::Deployment, Intent(0), -1, &encoded(ValueType::Deployment, deployment));
    let variables = json!({"items": (0..count).collect::<Vec<_>>()});
    let create = json!({"bpmnProcessId": "doubles", "variables": variables});
    let create = encoded(ValueType::ProcessInstanceCreation, create);
    let before = (bare.byte_count, allocated_bytes());
    bare.process(ValueType::ProcessInstanceCreation, Intent(0), -1, &create);
    assert!(bare.engine.state().elements.is_empty(), "the instance is over");
    (bare.byte_count - before.0, allocated_bytes() - before.1)
}

#[test]
fn costs_grow_linearly_with_the_items() {
    const ITEMS: &str = r#"inputCollection="=items" inputElement="i""#;
    const COMPUTED: &str = r#"inputCollection="=for i in 1..count(items) return i" inputElement="i""#;
    const RESULTS: &str = r#"outputCollection="out" outputElement="=r""#;
    let condition = "<bpmn:completionCondition>=numberOfCompletedInstances &lt; 0</bpmn:completionCondition>";
    for (items, results, is_sequential, condition) in [
        (ITEMS, RESULTS, false, ""),
        (ITEMS, RESULTS, true, ""),
        (COMPUTED, RESULTS, true, ""),
        (ITEMS, "", true, ""),
        (ITEMS, RESULTS, false, condition),
    ] {
        let attributes = format!("{items} {results}");
        let few = cost(&attributes, is_sequential, condition, 1_000);
        let many = cost(&attributes, is_sequential, condition, 4_000);
        assert!(many.0 < few.0 * 5, "{attributes} {is_sequential}: {few:?} and {many:?} bytes");
        assert!(many.1 < few.1 * 6, "{attributes} {is_sequential}: {few:?} and {many:?} bytes");
    }
}
