//! An overloaded leader paces new instances, and throttles large ones first.

use tidemill_journal::LogHold;
use tidemill_record::frame::encoded;
use tidemill_record::value::{JobBatchValue, JobValue, ProcessInstanceCreationValue};
use tidemill_record::{JobBatchIntent, JobIntent, ProcessInstanceCreationIntent, ValueType};

use super::fairness::refusal_codes;
use super::loops::{self, GATEWAY, measure, world};
use super::world::World;

const RESOURCE_EXHAUSTED: i32 = 8;
const UNAVAILABLE: i32 = 14;
const LAG_MAX: i64 = 1 << 40;
const TIMER: &str = r#"<intermediateCatchEvent id="second"><incoming>on</incoming><outgoing>back</outgoing>
    <timerEventDefinition><timeDuration>PT0S</timeDuration></timerEventDefinition></intermediateCatchEvent>"#;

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
        world.clients.refusable.insert(request);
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
        world.reliable_round();
    }
    let (usual, ..) = measure(&mut world);
    let _hold = lagging(&world, 30);
    let (slowed, ..) = measure(&mut world);
    assert!(slowed > 0 && 10 * slowed < usual, "{slowed} records instead of {usual}");
    assert_eq!(limit(&world), None, "other instances are not affected");
}

fn records_per_second(world: &mut World) -> i64 {
    let position =
        |world: &World| world.replicas[0].partition.as_ref().expect("it runs").engine().next_position();
    let before = position(world);
    for _ in 0..2_000 {
        world.now_ns += 500_000;
        world.turn(0);
    }
    position(world) - before
}

#[test]
fn a_stalled_sink_slows_timers_down_but_does_not_stop_them_or_job_activations() {
    let mut world = world(TIMER);
    (0..600).for_each(|_| loops::create(&mut world));
    let usual = records_per_second(&mut world);
    let hold = lagging(&world, 100);
    run_for(&mut world, 2_000);
    let slowed = records_per_second(&mut world);
    assert!((40_000..60_000).contains(&slowed) && usual > 80_000, "{slowed} records instead of {usual}");

    let poll = JobBatchValue {
        job_type: "work",
        worker: "w",
        timeout: 1_000,
        max_jobs_to_activate: 1,
        ..Default::default()
    };
    let request = world.next_request();
    while !world.command(
        0,
        ValueType::JobBatch,
        JobBatchIntent::Activate.into(),
        -1,
        &encoded(&poll),
        request,
    ) {
        run_for(&mut world, 1);
    }
    run_for(&mut world, 200);
    assert!(world.clients.done.contains(&request));

    drop(hold);
    run_for(&mut world, 5_000);
    assert!(records_per_second(&mut world) > 80_000);
}

#[test]
fn only_an_instance_with_very_many_timers_is_throttled() {
    let is_ever_throttled = |mut world: World| {
        (0..3_000).any(|_| {
            world.now_ns += 500_000;
            world.turn(0);
            let engine = world.replicas[0].partition.as_ref().expect("it runs").engine();
            engine.next_pending(false).is_some_and(|pending| pending.is_throttled)
        })
    };
    // Each timer starts two more.
    let doubling = TIMER.replace("</outgoing>", "</outgoing><outgoing>again</outgoing>")
        + r#"<sequenceFlow id="again" sourceRef="second" targetRef="first"/>"#;
    assert!(is_ever_throttled(world(&doubling)));
    let mut many_instances = world(TIMER);
    (0..100).for_each(|_| loops::create(&mut many_instances));
    assert!(!is_ever_throttled(many_instances));
}

#[test]
fn a_long_instance_is_throttled_earlier_while_a_sink_lags() {
    let records_until_throttled = |percent| {
        let mut world = world(GATEWAY);
        let _hold = lagging(&world, percent);
        loop {
            let engine = world.replicas[0].partition.as_ref().expect("it runs").engine();
            if engine.next_pending(false).expect("it continues").is_throttled {
                return engine.next_position();
            }
            world.reliable_round();
        }
    };
    let (usual, congested) = (records_until_throttled(0), records_until_throttled(30));
    assert!(4 * congested < usual, "{congested} records instead of {usual}");
}

#[test]
fn a_timer_beyond_the_share_still_wins_against_a_later_completion() {
    let mut world = world(
        r#"<subProcess id="second" xmlns:z="http://camunda.org/schema/zeebe/1.0">
      <incoming>on</incoming><outgoing>back</outgoing>
      <multiInstanceLoopCharacteristics><extensionElements>
        <z:loopCharacteristics inputCollection="=for i in 1..600 return i"/></extensionElements>
      </multiInstanceLoopCharacteristics>
      <startEvent id="item"/><sequenceFlow id="a" sourceRef="item" targetRef="task"/>
      <serviceTask id="task"><extensionElements><z:taskDefinition type="work"/></extensionElements></serviceTask>
      <boundaryEvent id="late" attachedToRef="task">
        <timerEventDefinition><timeDuration>PT1H</timeDuration></timerEventDefinition></boundaryEvent>
      <sequenceFlow id="b" sourceRef="late" targetRef="manual"/><userTask id="manual"><extensionElements><z:userTask/>
      </extensionElements></userTask></subProcess>"#,
    );
    run_for(&mut world, 10_000);
    let jobs = |world: &World| -> Vec<i64> {
        let state = world.replicas[0].partition.as_ref().expect("it runs").engine().state();
        (1..10_000).map(|counter| (1 << 51) | counter).filter(|key| state.job(*key).is_some()).collect()
    };
    assert_eq!(jobs(&world).len(), 600);
    world.now_ns += 3_600_000_000_000;
    while world.replicas[0].partition.as_ref().expect("it runs").engine().next_due_ms().is_some() {
        run_for(&mut world, 1);
    }
    let (job, request) = (jobs(&world).pop().expect("its timer is throttled"), world.next_request());
    let value = encoded(&JobValue::default());
    assert!(world.command(0, ValueType::Job, JobIntent::Complete.into(), job, &value, request));
    run_for(&mut world, 2_000);
    assert!(world.clients.rejected.contains(&request) && jobs(&world).is_empty());
}
