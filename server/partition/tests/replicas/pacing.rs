//! An overloaded leader paces new instances, and throttles large ones first.

use tidemill_journal::LogHold;
use tidemill_record::frame::encoded;
use tidemill_record::value::ProcessInstanceCreationValue;
use tidemill_record::{ProcessInstanceCreationIntent, ValueType};

use super::fairness::refusal_codes;
use super::loops::{GATEWAY, watch, world};
use super::world::World;

const RESOURCE_EXHAUSTED: i32 = 8;
const UNAVAILABLE: i32 = 14;
const LAG_MAX: i64 = 1 << 40;

/// A strict consumer that has used this percentage of its permitted lag.
fn lagging(world: &World, percent: i64) -> LogHold {
    let hold = world.replicas[0].partition.as_ref().expect("it runs").journal().handle().hold(
        u64::MAX,
        u64::MAX,
        true,
    );
    hold.limit_lag(LAG_MAX);
    hold.admit_up_to(LAG_MAX / 100 * (100 - percent));
    hold
}

fn run_for(world: &mut World, ms: u64) {
    let end_ns = world.now_ns + ms * 1_000_000;
    while world.now_ns < end_ns {
        world.now_ns += 5_000_000;
        world.turn(0);
    }
}

fn limit(world: &World) -> Option<f64> {
    world.replicas[0].partition.as_ref().expect("it runs").start_rate_limit()
}

/// The process does not exist, so each creation is one small entry with a rejection.
fn create(world: &mut World, count: usize) {
    let value = encoded(&ProcessInstanceCreationValue { bpmn_process_id: "missing", ..Default::default() });
    for _ in 0..count {
        let (request, intent) = (world.next_request(), ProcessInstanceCreationIntent::Create.into());
        assert!(world.command(0, ValueType::ProcessInstanceCreation, intent, -1, &value, request));
        // This makes the clients accept a refusal.
        world.clients.questions.insert(request);
    }
}

#[test]
fn creations_wait_for_the_limit_and_only_the_excess_is_refused() {
    let mut world = World::new(7, 1);
    world.heal();
    let hold = lagging(&world, 90);
    run_for(&mut world, 3_000);
    assert_eq!(limit(&world), Some(50.0));

    create(&mut world, 150);
    assert!(world.publish(0, None));
    let message = world.clients.next;
    run_for(&mut world, 1_000);
    assert!(world.clients.done.contains(&message), "other commands do not wait");
    let processed = world.clients.rejected.len();
    assert!((50..=60).contains(&processed), "{processed} were processed in a second");
    run_for(&mut world, 1_500);
    let (processed, refusals) = (world.clients.rejected.len(), refusal_codes(&world));
    assert!((100..=110).contains(&processed), "{processed} could wait for two seconds");
    assert_eq!(refusals, vec![RESOURCE_EXHAUSTED; 150 - processed]);

    drop(hold);
    run_for(&mut world, 10_000);
    assert_eq!(limit(&world), None);
}

#[test]
fn a_leader_that_stops_refuses_the_waiting_creations() {
    let mut world = World::new(7, 1);
    world.heal();
    let _hold = lagging(&world, 90);
    run_for(&mut world, 3_000);
    create(&mut world, 80);
    world.replicas[0].partition.as_mut().expect("it runs").prepare_stop();
    run_for(&mut world, 100);
    let processed = world.clients.rejected.len();
    assert!(
        processed < 10 && refusal_codes(&world) == vec![UNAVAILABLE; 80 - processed],
        "{:?}",
        refusal_codes(&world)
    );
}

#[test]
fn a_throttled_instance_waits_for_a_lagging_sink() {
    let mut world = world(GATEWAY);
    let is_throttled = |world: &World| {
        world.replicas[0]
            .partition
            .as_ref()
            .expect("it runs")
            .engine()
            .next_pending(false)
            .expect("it continues")
            .is_throttled
    };
    while !is_throttled(&world) {
        world.calm_round();
    }
    let (usual, ..) = watch(&mut world);
    let _hold = lagging(&world, 30);
    let (slowed, ..) = watch(&mut world);
    assert!(slowed > 0 && 10 * slowed < usual, "{slowed} records instead of {usual}");
    assert_eq!(limit(&world), None, "other instances are not affected");
}
