//! A clock that was ahead delays nothing once the time of the log is set back.

use serde_json::json;
use tidemill_engine::EngineConfig;

use crate::common::bpmn::{Resource, boundary};
use crate::common::cold_file::ColdFile;
use crate::common::harness::{Cause, Harness, START_MS, config};
use crate::common::paths::{element, file, path, task, timer};

const MINUTE_MS: i64 = 60_000;

fn waits(id: &str, kind: &str, text: &str) -> Resource {
    file(
        id,
        &[
            path(&format!("start {id}_timer end")),
            element("intermediateCatchEvent", &format!("{id}_timer"), "", &timer(kind, text)),
        ],
    )
}

fn repeats(id: &str, cycle: &str) -> Resource {
    let event = boundary(&format!("{id}_timer"), "a", false, &timer("Cycle", cycle), "end");
    file(id, &[path("start a end"), task("a", ""), event])
}

/// At minute 10, the clock is two hours ahead. At minute 11, it is corrected.
fn run(config: EngineConfig, cold_file: Option<ColdFile>) -> Harness {
    let mut harness = Harness::with(config);
    harness.cold_file = cold_file;
    // The clock starts at 22:13:20.
    harness.deploy_bytes(&[
        waits("earlier", "Duration", "PT4H"),
        waits("duration", "Duration", "PT10M"),
        waits("date", "Date", "2023-11-15T01:33:20Z"),
        waits("computed", "Date", r#"=now() + duration("PT10M")"#),
        waits("remaining", "Duration", r#"=date and time("2023-11-15T01:33:20Z") - now()"#),
        repeats("hourly", "R/PT1H"),
        repeats("twice", "R2/PT30M"),
        file("work", &[path("start work_task end"), task("work_task", "")]),
        file(
            "cron",
            &[
                element("startEvent", "cron_timer", "", &timer("Cycle", "0 0 * * * *")),
                path("cron_timer end"),
            ],
        ),
    ]);
    for process in ["earlier", "hourly", "work", "work"] {
        harness.create(process, json!({}));
    }
    harness.wait(10 * MINUTE_MS);
    harness.now_ms += 120 * MINUTE_MS;
    harness.wait(0);
    for process in ["duration", "date", "computed", "remaining", "twice"] {
        harness.create(process, json!({}));
    }
    let jobs = harness.activate("work_task", 2);
    harness.fail(jobs[1], 1, 5 * MINUTE_MS);
    harness.publish("m", "k", 10 * MINUTE_MS, json!({}));
    harness.now_ms = START_MS + 11 * MINUTE_MS;
    harness.command("CLOCK", "RESET", -1, &json!({}));
    // The next leader has only the state.
    harness.run(Cause::Due);
    harness.engine.start_upgrade_scans();
    harness.wait(240 * MINUTE_MS);
    harness.check_replay();
    harness
}

#[test]
fn whatever_started_during_the_error_starts_again_at_the_reset() {
    let tiny = EngineConfig { work: config().work.map(|_| 1), ..config() };
    for mut harness in [run(config(), None), run(tiny, None), run(config(), Some(ColdFile::default()))] {
        let minutes = |value_type: &str, intent: &str, element: Option<&str>| -> Vec<i64> {
            let records =
                harness.records.iter().filter(|it| it["valueType"] == value_type && it["intent"] == intent);
            let records = records.filter(|it| element.is_none_or(|id| it["value"]["targetElementId"] == id));
            records.map(|it| (it["timestamp"].as_i64().unwrap() - START_MS) / MINUTE_MS).collect()
        };
        let firings = |process: &str| minutes("TIMER", "TRIGGERED", Some(&format!("{process}_timer")));
        assert_eq!(firings("earlier"), [240]);
        assert_eq!(firings("duration"), [21]);
        assert_eq!(firings("date"), [200]);
        assert_eq!(firings("computed"), [21]);
        assert_eq!(firings("remaining"), [200]);
        assert_eq!(firings("twice"), [41, 71]);
        // The occurrences of the minutes 60 and 46 have fired during the error.
        assert_eq!(firings("hourly"), [130, 120, 180, 240]);
        assert_eq!(firings("cron"), [130, 106, 166, 226]);
        assert_eq!(minutes("JOB", "TIMED_OUT", None), [21]);
        assert_eq!(minutes("JOB", "RECURRED_AFTER_BACKOFF", None), [11]);
        assert_eq!(minutes("MESSAGE", "EXPIRED", None), [21]);

        harness.engine.start_upgrade_scans();
        assert!(harness.wait(0).is_empty(), "a later leader does not repeat the repair");
    }
}
