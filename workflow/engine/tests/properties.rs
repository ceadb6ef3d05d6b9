//! Properties that hold for random commands: a replay leads to the same state, undo restores previous states, and the
//! engine does not panic.

use crate::common::golden::value_types;
use crate::common::harness::{Cause, Harness, overtaking};
use crate::common::random_commands::{CALLS, DECISION_FILES, FILES, repeat, step};
use crate::common::random_numbers::Random;
use serde_json::{Value, json};
use tidemill_engine::{Engine, EngineConfig};
use tidemill_record::frame::StreamOpenFrame;
use tidemill_record::json_reader::put_json_value;
use tidemill_record::{Intent, ValueType};

fn deployed() -> Harness {
    let mut harness = Harness::new();
    harness.deploy(&FILES);
    harness.deploy(&DECISION_FILES);
    harness
}

/// A setting from the environment. `./test release` sets `SEEDS=25`.
fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().map_or(default, |text| text.parse().expect("a number"))
}

fn check_no_panics(harness: &Harness, seed: u64) {
    let bad = harness
        .records
        .iter()
        .find(|record| record["valueType"] == "ERROR" || record["rejectionType"] == "PROCESSING_ERROR");
    assert_eq!(bad, None, "seed {seed}");
}

/// Job streams are not stored. A replay only has the resulting records.
fn open_streams(harness: &mut Harness) {
    for (stream_id, (job_type, credit)) in
        [("one_task", 64), ("two_tasks", 3), ("parallel_gateway", 1)].into_iter().enumerate()
    {
        let stream_id = stream_id as i64 + 1;
        let timeout = 700;
        let frame = StreamOpenFrame { stream_id, job_type, timeout, credit, ..StreamOpenFrame::default() };
        assert!(harness.engine.open_stream(&frame));
    }
}

#[test]
fn replay_ends_in_the_same_state() {
    for seed in 1..=number("SEEDS", 2).min(8) {
        let mut harness = deployed();
        harness.deploy(&CALLS);
        let mut random = Random::new(seed);
        if seed % 2 == 0 {
            open_streams(&mut harness);
        }
        for number in 0..150 {
            step(&mut harness, &mut random);
            if number % 30 == 0 {
                harness.check_replay();
            }
        }
        harness.check_replay();
        check_no_panics(&harness, seed);
    }
}

/// Entries end after random commands, and client commands arrive in between. All instances can still end.
#[test]
fn instances_end_although_commands_arrive_between_entries() {
    for seed in number("FIRST_SEED", 1)..=number("SEEDS", 4) {
        let mut random = Random::new(1000 + seed);
        let max_commands_in_batch = 1 + random.below(4) as usize;
        let mut harness = Harness::with(EngineConfig { max_commands_in_batch, ..overtaking() });
        harness.deploy(&FILES);
        harness.deploy(&CALLS);
        harness.deploy(&DECISION_FILES);
        harness.random_draining = Some(Random::new(seed));
        (0..200).for_each(|_| step(&mut harness, &mut random));
        harness.random_draining = None;
        harness.drain();
        let instances: Vec<i64> = harness
            .records
            .iter()
            .filter(|record| {
                record["valueType"] == "PROCESS_INSTANCE_CREATION" && record["intent"] == "CREATED"
            })
            .map(|record| record["value"]["processInstanceKey"].as_i64().expect("a key"))
            .collect();
        assert!(instances.len() > 10, "seed {seed}");
        for instance in instances {
            let has_ended = |harness: &Harness| {
                ["ELEMENT_COMPLETED", "ELEMENT_TERMINATED"]
                    .iter()
                    .any(|intent| harness.keys_of("PROCESS_INSTANCE", intent).contains(&instance))
            };
            if !has_ended(&harness) {
                harness.cancel(instance);
            }
            assert!(has_ended(&harness), "seed {seed}: instance {instance} hangs");
        }
        check_no_panics(&harness, seed);
        check_no_rows_left(&harness, seed);
        harness.check_replay();
    }
}

/// Checks that the tables of process instances are empty.
fn check_no_rows_left(harness: &Harness, seed: u64) {
    const OF_INSTANCES: [&str; 20] = [
        "elements",
        "children",
        "variables",
        "list_items",
        "triggers",
        "taken_flows",
        "multi_instances",
        "listener_indexes",
        "compensations",
        "compensations_of",
        "jobs",
        "user_tasks",
        "user_task_of",
        "timers",
        "incidents",
        "element_incidents",
        "process_subscriptions",
        "message_subscriptions",
        "signal_subscriptions",
        "running",
    ];
    let counts = harness.row_counts();
    for name in OF_INSTANCES {
        let (_, count) = counts.iter().find(|(table, _)| *table == name).expect("a table");
        assert_eq!(*count, 0, "seed {seed}: {name}");
    }
}

/// A push after new credit has no source command, but uses a key.
#[test]
fn keys_of_pushes_after_new_credit_are_replayed() {
    let mut harness = deployed();
    let frame = StreamOpenFrame { stream_id: 1, job_type: "one_task", ..StreamOpenFrame::default() };
    assert!(harness.engine.open_stream(&frame));
    harness.create("one_task", json!({}));
    assert!(harness.pushes.is_empty(), "without credit");
    harness.engine.add_credit(1, 1);
    harness.run(Cause::Streams);
    assert_eq!(harness.pushes.len(), 1);
    harness.check_replay();
}

#[test]
fn a_new_leader_continues_like_the_old_one() {
    let mut harness = deployed();
    let mut random = Random::new(77);
    (0..80).for_each(|_| step(&mut harness, &mut random));
    let tail_start = harness.log.len();
    let mut follower: Engine = harness.replayed();
    (0..80).for_each(|_| step(&mut harness, &mut random));
    let tail: Vec<_> = harness.log[tail_start..].to_vec();
    std::mem::swap(&mut harness.engine, &mut follower);
    harness.log.truncate(tail_start);
    harness.entry_index = harness.log.last().expect("entries").index;
    repeat(&mut harness, &tail);
    assert_eq!(harness.engine.digest(), follower.digest());
}

/// Undo can restore the state after any entry. Repeating the commands then writes the same bytes.
#[test]
fn undo_restores_the_state_after_any_entry() {
    for seed in 1..=number("SEEDS", 1).min(4) {
        let mut harness = deployed();
        let mut random = Random::new(100 + seed);
        let mut digests = vec![Harness::new().engine.digest()];
        while harness.log.len() < 90 {
            step(&mut harness, &mut random);
        }
        let mut replayed = Harness::new().engine;
        for entry in &harness.log {
            replayed.apply(entry.index, &entry.bytes).expect("own records");
            digests.push(replayed.digest());
        }
        let end = harness.engine.digest();
        for keep in (0..harness.log.len()).rev().step_by(if seed == 1 { 1 } else { 13 }) {
            let undone = harness.undo_to(keep);
            assert_eq!(harness.engine.digest(), digests[keep], "seed {seed}, {keep} entries kept");
            repeat(&mut harness, &undone);
            assert_eq!(harness.engine.digest(), end, "seed {seed}, repeated from {keep}");
        }
    }
}

#[test]
fn entries_can_be_released_continuously() {
    let mut harness = deployed();
    let mut random = Random::new(5);
    for _ in 0..200 {
        step(&mut harness, &mut random);
        harness.engine.release(harness.entry_index);
    }
    harness.check_replay();
}

/// A random JSON value.
fn random_json(random: &mut Random, depth: u32) -> Value {
    const TEXTS: [&str; 8] =
        ["", "one_task", "task", "\u{0}", "= 1 +", "ä\"\\", "<default>", "a.very-long_name/with?signs"];
    const NUMBERS: [i64; 8] = [-1, 0, 1, i64::MAX, i64::MIN, 1 << 51, (1 << 51) + 5, 2_147_483_648];
    match random.below(if depth > 3 { 5 } else { 8 }) {
        0 => Value::Null,
        1 => json!(random.below(2) == 0),
        2 => json!(*random.pick(&NUMBERS).unwrap()),
        3 => json!(*random.pick(&TEXTS).unwrap()),
        4 => json!(random.below(1000) as f64 / 7.0),
        5 => (0..random.below(4)).map(|_| random_json(random, depth + 1)).collect(),
        _ => (0..random.below(4)).map(|at| (format!("{at}"), random_json(random, depth + 1))).collect(),
    }
}

/// The value of a previous record with some random fields.
fn changed_value(harness: &Harness, random: &mut Random, value_type: ValueType) -> Value {
    let start = random.below(harness.records.len() as u64) as usize;
    let (before, behind) = harness.records.split_at(start);
    let mut around = behind.iter().chain(before.iter().rev()).take(500);
    let same = around.find(|record| record["valueType"] == value_type.name());
    let Some(record) = same else { return random_json(random, 0) };
    let mut value = record["value"].clone();
    let names: Vec<String> = value.as_object().expect("an object").keys().cloned().collect();
    for name in names {
        if random.below(4) == 0 {
            value[name] = random_json(random, 1);
        }
    }
    value
}

#[test]
fn no_command_makes_the_engine_panic() {
    for seed in 1..=number("SEEDS", 1).min(4) {
        let mut harness = deployed();
        let mut random = Random::new(seed * 31);
        let types = value_types();
        for _ in 0..600 {
            if random.below(4) == 0 {
                step(&mut harness, &mut random);
                continue;
            }
            let span = if random.below(3) == 0 { types.len() } else { 24 };
            let value_type = *random.pick(&types[..span]).unwrap();
            let intent = Intent(random.below(26) as u8);
            let record = random.pick(&harness.records).expect("records");
            let key = match random.below(4) {
                0 => random_json(&mut random, 9).as_i64().unwrap_or(-1),
                _ => record["key"].as_i64().expect("a key"),
            };
            let mut bytes = Vec::new();
            let bad_bytes = random.below(4) == 0;
            if bad_bytes {
                bytes.extend((0..random.below(60)).map(|_| random.next() as u8));
            } else {
                let value = changed_value(&harness, &mut random, value_type);
                if put_json_value(value_type, &value, &mut bytes).is_err() {
                    bytes.truncate(bytes.len() / 2);
                }
            }
            if matches!(value_type, ValueType::Error) {
                continue;
            }
            harness.raw_command(value_type, intent, key, bytes);
            check_no_panics(&harness, seed);
        }
        harness.check_replay();
    }
}

#[test]
fn damaged_entries_are_rejected_without_a_panic() {
    let harness = deployed();
    let bytes = &harness.log[0].bytes;
    let mut random = Random::new(9);
    for _ in 0..300 {
        let mut damaged = bytes[..random.below(bytes.len() as u64) as usize].to_vec();
        for _ in 0..random.below(3) {
            let at = random.below(damaged.len().max(1) as u64) as usize;
            if let Some(byte) = damaged.get_mut(at) {
                *byte = random.next() as u8;
            }
        }
        let mut engine = Harness::new().engine;
        let whole = tidemill_record::records(&damaged).all(|record| record.is_ok());
        let applied = engine.apply(1, &damaged);
        assert!(whole || applied.is_err(), "a torn entry is refused");
    }
}

#[test]
fn every_request_gets_one_answer() {
    let mut harness = deployed();
    let mut random = Random::new(21);
    (0..300).for_each(|_| step(&mut harness, &mut random));
    let mut answered: Vec<i64> = harness.answers.iter().map(|answer| answer.request_id).collect();
    answered.sort_unstable();
    assert!(answered.into_iter().eq(1..=harness.last_request()), "each request is answered once");
}
