//! Counting of waiting jobs over several looks.

use tidemill_record::value::JobValue;

use super::*;

/// A state in which so many jobs of each type wait.
fn state_with(types: &[(&str, usize)]) -> Box<State> {
    let mut state = Box::new(State::new());
    state.undo.begin_entry(1);
    let mut key = 0;
    for (job_type, count) in types {
        for _ in 0..*count {
            key += 1;
            let job = JobValue { job_type, ..JobValue::default() };
            let row = tidemill_engine::state::JobRow { state: 0, job };
            state.jobs.put(&mut state.undo, key, &row);
            let hash = tidemill_engine::table::text_hash_wide(job_type);
            state.activatable.insert(&mut state.undo, (hash, key));
        }
    }
    state
}

fn own(job_type: &str) -> Box<str> {
    job_type.into()
}

fn shown(registry: &Registry, name: &str, job_type: &str) -> i64 {
    registry.gauge(name, "", &[("partition", "1"), ("type", job_type)]).get()
}

#[test]
fn waiting_jobs_are_counted_by_type_over_several_looks() {
    let (registry, mut jobs) = (Registry::new(), WaitingJobs::default());
    let second = 1_000_000_000;
    let state = state_with(&[("pay", 3), ("ship", 2 * COUNTED_IN_LOOK_MAX)]);
    let mut looks = 1;
    while jobs.count(&state, own) == Ok(false) {
        looks += 1;
    }
    assert_eq!(looks, 3, "each look is short");
    jobs.publish(1, &registry, 5 * second);
    assert_eq!(shown(&registry, WAITING, "pay"), 3);
    assert_eq!(shown(&registry, WAITING, "ship"), 2 * COUNTED_IN_LOOK_MAX as i64);

    // The same ones wait on; later all of one type are gone.
    assert_eq!(jobs.count(&state_with(&[("pay", 4)]), own), Ok(true));
    jobs.publish(1, &registry, 65 * second);
    assert_eq!((shown(&registry, WAITING, "pay"), shown(&registry, WAITING_SECONDS, "pay")), (4, 60));
    assert_eq!((shown(&registry, WAITING, "ship"), shown(&registry, WAITING_SECONDS, "ship")), (0, 0));
}

#[test]
fn instances_of_all_definitions_are_added_up() {
    let mut state = State::new();
    state.undo.begin_entry(1);
    let count = DEFINITIONS_IN_LOOK_MAX as i64 + 10;
    for definition in 1..=count {
        state.running.put(&mut state.undo, definition, &NumberRow { number: 2 });
    }
    let mut instances = Instances::default();
    assert_eq!((instances.look(&state), instances.look(&state)), (0, 2 * count));
    assert_eq!((instances.look(&state), instances.look(&state)), (2 * count, 2 * count));
}
