//! Time zones of timers and expressions, and timers whose date does not exist.

use crate::common::commands::find;
use crate::common::harness::Harness;
use serde_json::json;
use tidemill_engine::EngineConfig;
use tidemill_feel::Zone;
use tidemill_model::timer::parse_date_time;

fn in_zone(name: &str) -> Harness {
    let zone = Zone::parse(name).expect("it exists");
    Harness::with(EngineConfig { zone, ..EngineConfig::single() })
}

fn process(content: &str) -> (String, Vec<u8>) {
    let text = format!(
        "<definitions xmlns=\"http://www.omg.org/spec/BPMN/20100524/MODEL\" \
         xmlns:zeebe=\"http://camunda.org/schema/zeebe/1.0\" targetNamespace=\"t\">\
         <process id=\"p\" isExecutable=\"true\">{content}</process></definitions>"
    );
    ("p.bpmn".to_owned(), text.into_bytes())
}

fn started_by(timer: &str) -> (String, Vec<u8>) {
    process(&format!(
        "<startEvent id=\"s\"><timerEventDefinition>{timer}</timerEventDefinition></startEvent>"
    ))
}

/// The tests begin at 2023-11-14T22:13:20Z, which is the next day in Berlin.
#[test]
fn expressions_use_the_configured_zone() {
    let mut harness = in_zone("Europe/Berlin");
    harness.deploy_bytes(&[process(
        "<startEvent id=\"s\"><extensionElements><zeebe:ioMapping>\
         <zeebe:output source=\"=string(now())\" target=\"now\"/>\
         <zeebe:output source=\"=string(today() + duration(&quot;P1D&quot;))\" target=\"tomorrow\"/>\
         </zeebe:ioMapping></extensionElements></startEvent>",
    )]);
    harness.create("p", json!({}));
    let value = |name: &str| {
        let variables = harness.records.iter().filter(|record| record["valueType"] == "VARIABLE");
        let mut values = variables.filter(|record| record["value"]["name"] == name);
        values.next().map(|record| record["value"]["value"].clone())
    };
    assert_eq!(value("now"), Some(json!("\"2023-11-14T23:13:20@Europe/Berlin\"")));
    assert_eq!(value("tomorrow"), Some(json!("\"2023-11-15\"")));
}

#[test]
fn timers_use_the_configured_zone_and_a_replay_does_not_need_it() {
    let mut harness = in_zone("Europe/Berlin");
    let caused = harness.deploy_bytes(&[started_by("<timeCycle>0 0 9 * * *</timeCycle>")]);
    let due = |records: &[serde_json::Value]| {
        find(records, "TIMER", "CREATED").unwrap()["value"]["dueDate"].as_i64()
    };
    assert_eq!(due(&caused), parse_date_time("2023-11-15T09:00:00+01:00"));
    const DAY_MS: i64 = 86_400_000;
    let caused = harness.wait(DAY_MS);
    assert_eq!(due(&caused), parse_date_time("2023-11-16T09:00:00+01:00"));
    harness.config.zone = Zone::parse("America/New_York").expect("it exists");
    harness.check_replay();
}

#[test]
fn timers_without_a_valid_date_are_rejected() {
    let mut harness = Harness::new();
    for (timer, reason) in [
        ("<timeCycle>0 0 0 31 2 *</timeCycle>", "names a date that never comes"),
        ("<timeDate>2024-02-30T10:00:00Z</timeDate>", "Invalid date-time format '2024-02-30T10:00:00Z'"),
        ("<timeCycle>R/P300000000Y</timeCycle>", "it lies beyond all dates"),
    ] {
        let caused = harness.deploy_bytes(&[started_by(timer)]);
        let [_, rejection] = &caused[..] else { panic!("a command and its rejection: {caused:?}") };
        assert_eq!(rejection["rejectionType"], "INVALID_ARGUMENT", "{timer}");
        let message = rejection["rejectionReason"].as_str().unwrap();
        assert!(message.contains("- Element: s\n    - ERROR: ") && message.contains(reason), "{message}");
    }
    assert_eq!(harness.create("p", json!({})), -1, "nothing is left of a deployment that was refused");
    harness.check_replay();
}
