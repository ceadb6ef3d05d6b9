//! Reports of running instances are the same with and without age slots.

use serde_json::{Value as Json, json};
use tidemill_core::ids::PartitionId;
use tidemill_core::random::Random;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::History;
use tidemill_history::limits::RECENT_TIME_MAX;
use tidemill_record::compose_key;
use tidemill_sinks::OpenSink;

use crate::crowd::{Crowd, Size};
use crate::recent::{row_count, without_memory};
use crate::streams::{Folder, Log, START_MS, json_of, respond, search, settings, settle};

fn report(history: &History, process: &Json) -> Json {
    let body = json!({"processDefinitionId": process}).to_string();
    json_of(respond(history, "POST", "process-definitions/statistics/analytics", &body).unwrap())
}

/// An event of an instance's only task, and then one of the instance itself.
fn append(log: &mut Log, intent: &str, key: i64, definition: &Json) {
    let definition_key: i64 = definition["processDefinitionKey"].as_str().unwrap().parse().unwrap();
    for (own_key, element_type) in [(key + 1, "SERVICE_TASK"), (key, "PROCESS")] {
        let value = json!({
            "bpmnElementType": element_type, "elementId": format!("{element_type}{definition_key}"),
            "processDefinitionKey": definition_key, "processInstanceKey": key, "flowScopeKey": key,
        });
        log.append_event("PROCESS_INSTANCE", intent, own_key, value);
    }
}

#[test]
fn slots_follow_starts_ends_and_migrations() {
    for is_tiny in [false, true] {
        let folders = ["slots", "no-slots"].map(Folder::new);
        let (clock, time) = Clock::simulated(Timestamp(START_MS));
        let mut own = settings(&folders[0].0);
        own.is_tiny = is_tiny;
        let histories =
            [History::new(own, clock.clone()), History::new(without_memory(&folders[1]), clock.clone())];
        let mut stores = histories.each_ref().map(|it| it.open(PartitionId::FIRST).unwrap());
        let (mut log, mut random, mut running) = (Log::new(PartitionId::FIRST), Random::new(7), Vec::new());
        ["activate_many", "multi_large"].into_iter().for_each(|name| log.append(name));
        stores.iter_mut().for_each(|store| log.feed(store));
        let definitions = search(&histories[0], "process-definitions", json!({}))["items"].take();
        for round in 0..8 {
            for number in 0..400 {
                // Bursts and pauses. The clock sometimes goes back.
                log.time_ms += [0, 0, 30, 4_000, 200_000, -20_000][random.below(2 + round % 5) as usize];
                let definition = &definitions[random.below(2) as usize];
                let at = random.below(running.len().max(1) as u64) as usize;
                match random.below(if round == 5 { 2 } else { 8 }) {
                    0 if round > 1 => {
                        append(&mut log, "ELEMENT_TERMINATED", running.swap_remove(at), definition)
                    }
                    1 if round > 1 => append(&mut log, "ELEMENT_MIGRATED", running[at], definition),
                    _ => {
                        running.push(compose_key(1, 1_000_000 + 2 * (400 * round + number)));
                        append(&mut log, "ELEMENT_ACTIVATING", running[running.len() - 1], definition);
                    }
                }
            }
            log.feed(&mut stores[0]);
            // Only the maintenance appends slots.
            log.batches(stores[1].acknowledged(), 50).for_each(|batch| stores[1].deliver(&batch).unwrap());
            stores[1].flush().unwrap();
            let behind_ms = (log.time_ms - clock.wall().ms()).max(0).unsigned_abs();
            time.advance_ns(behind_ms * 1_000_000 + RECENT_TIME_MAX.as_nanos() as u64);
            // The first pass evicts the instances.
            (0..3).for_each(|_| settle(&mut stores[0]));
            for definition in definitions.as_array().unwrap() {
                let [with, without] =
                    histories.each_ref().map(|it| report(it, &definition["processDefinitionId"]));
                assert_eq!(with, without, "round {round}");
            }
            assert!(row_count(&folders[0], "age_slot") > 4 && row_count(&folders[1], "age_slot") == 0);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_report_reads_few_of_the_running_instances() {
    let (folder, (clock, time)) = (Folder::new("many-slots"), Clock::simulated(Timestamp(START_MS)));
    let history = History::new(settings(&folder.0), clock);
    Crowd::fill(&history, Size { ended: 0, span_ms: 0, running: 30_000, incidents: 0 }, START_MS);
    let mut store = history.open(PartitionId::FIRST).unwrap();
    time.advance_ns(10 * RECENT_TIME_MAX.as_nanos() as u64);
    (0..3).for_each(|_| settle(&mut store));
    let read_bytes = || -> u64 {
        std::fs::read_to_string("/proc/thread-self/io")
            .unwrap()
            .split_whitespace()
            .nth(1)
            .unwrap()
            .parse()
            .unwrap()
    };
    let before = read_bytes();
    assert_eq!(report(&history, &json!("process_0"))["running"], 15_300);
    // Its two indexes have more than 1 MB.
    assert!((1..300_000).contains(&(read_bytes() - before)), "{}", read_bytes() - before);
}
