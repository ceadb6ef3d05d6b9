//! Boundary events without an outgoing sequence flow.

use serde_json::json;

use crate::common::bpmn::node;
use crate::common::harness::Harness;
use crate::common::paths::{file, message, path, scope, task, timer};
use crate::common::scenario::check;

#[test]
fn a_token_ends_at_a_boundary_event_without_an_outgoing_flow() {
    type Trigger = fn(&mut Harness);
    let wait: Trigger = |harness| drop(harness.wait(2_000));
    let publish: Trigger = |harness| drop(harness.publish("stop", "k", 0, json!({})));
    let throw: Trigger = |harness| {
        let job = *harness.keys_of("JOB", "CREATED").last().unwrap();
        harness.throw(job, "any");
    };
    for (definition, trigger, modes) in [
        (timer("Duration", "PT1S"), wait, &[true, false][..]),
        (message("stop", r#"="k""#), publish, &[true, false]),
        ("<bpmn:errorEventDefinition/>".to_owned(), throw, &[true]),
    ] {
        for interrupts in modes {
            let attributes = format!(r#"attachedToRef="a" cancelActivity="{interrupts}""#);
            let inner =
                [path("start1 a end1"), task("a", ""), node("boundaryEvent", "b", &attributes, &definition)];
            let parts = [path("start s after end"), scope("s", "", &inner), task("after", "")];
            check(&[file("p", &parts)], &json!({}), |harness, _| {
                trigger(harness);
                assert!(
                    harness
                        .keys_of("PROCESS_INSTANCE", "ELEMENT_COMPLETED")
                        .contains(&harness.instance_of("b"))
                );
                assert_eq!(harness.complete_jobs("a"), usize::from(!interrupts));
                assert_eq!(harness.complete_jobs("after"), 1);
            });
        }
    }
}
