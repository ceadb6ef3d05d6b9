//! Queries that fail.

use tidemill_record::frame::{FrameKind, QueryAnswerFrame, QueryFrame, RefusalFrame};
use tidemill_record::value::Value;

use super::world::{BROKEN, World};

/// gRPC's INTERNAL.
const INTERNAL: i32 = 13;

/// Regression test: a failing query for an instance used to crash the broker.
#[test]
fn a_failing_query_is_refused_and_the_partition_keeps_serving() {
    let mut world = World::new(32_000, 1);
    world.heal();
    let ask = |world: &mut World, question: &str| {
        let request_id = world.next_request();
        world.clients.refusable.insert(request_id);
        let now_ns = world.now().monotonic_ns;
        let partition = world.replicas[0].partition.as_mut().expect("it runs");
        let question = QueryFrame { request_id, question, ..QueryFrame::default() };
        partition.query(&question, now_ns).expect("it leads");
        (0..20).for_each(|_| world.reliable_round());
        let (_, kind, bytes) = world.clients.other_frames.pop().expect("a response");
        (request_id, kind, bytes)
    };
    let (request_id, kind, bytes) = ask(&mut world, BROKEN);
    assert_eq!(kind, FrameKind::Refusal as u32);
    let refusal = RefusalFrame::take(&bytes).expect("a valid refusal");
    assert_eq!((refusal.request_id, refusal.code), (request_id, INTERNAL));
    assert!(refusal.message.starts_with("reading the state failed"), "{}", refusal.message);
    let (request_id, kind, bytes) = ask(&mut world, "digest");
    assert_eq!(kind, FrameKind::QueryAnswer as u32);
    let answer = QueryAnswerFrame::take(&bytes).expect("a valid response");
    assert!(answer.found && answer.request_id == request_id, "{answer:?}");
    assert!(world.publish(0, None), "it still accepts commands");
}
