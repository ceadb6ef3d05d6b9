//! Replays the log of a random instance as `tidemill replay` does, which must find no difference.

use std::collections::BTreeSet;

use serde_json::json;
use tidemill_analysis::replay::{Options, Outcome, Page, Recorder, Replay, Verdict, definition};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;
use tidemill_feel::Zone;
use tidemill_record::print::print_record;
use tidemill_record::value::{MessageSubscriptionValue, Value};
use tidemill_record::{MessageSubscriptionIntent, RecordView, ValueType, records};

use super::super::case::Case;
use super::super::graph::Graph;
use super::run::{Action, Checked};
use super::{Disturbance, Runs, check};
use crate::common::bpmn::gateway;
use crate::common::harness::{Cause, Entry, Harness, config, overtaking};
use crate::common::paths::{element, file, mappings, path, task};

fn verdicts(log: &[Entry], is_exported: bool) -> Vec<Verdict> {
    let options = Options {
        zone: Zone::UTC,
        ignored_variables: Vec::new(),
        masks: Default::default(),
        examples_max: 0,
    };
    let (mut replay, mut recorder) =
        (Replay::new(Vec::new(), Vec::new(), options).unwrap(), Recorder::default());
    let mut take = |record: &RecordView<'_>| {
        definition(record).into_iter().for_each(|(key, file)| replay.define(key, file));
        recorder.push(record).unwrap();
    };
    for record in log.iter().flat_map(|entry| records(&entry.bytes)).flatten() {
        if is_exported {
            let mut line = String::new();
            print_record(PartitionId::FIRST, &record, &mut line).unwrap();
            Page::decode(line.as_bytes()).records().for_each(|(_, event)| take(&event));
        } else {
            take(&record);
        }
    }
    recorder.finish().iter().map(|recording| replay.run(recording, &mut |_| None)).collect()
}

#[derive(Default)]
struct Replayed {
    /// Whether the records are converted to JSON and back.
    is_exported: bool,
    has_partitions: bool,
}

impl Disturbance for Replayed {
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        self.is_exported = case.steps.len().is_multiple_of(4);
        self.has_partitions = case.partition_count > 1;
        // The size of a batch affects the order of concurrent steps, and a replay uses the default.
        let mut runs = Runs::without_definitions(
            graph,
            case.partition_count,
            [EngineConfig::single().max_commands_in_batch; 2],
            0,
        );
        runs.undisturbed.deploy(false).map(|()| runs)
    }

    fn disturb(&mut self, _: &mut Runs<'_>, _: u64, _: u64) -> Checked {
        Ok(())
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        runs.comparison_count += 1;
        runs.undisturbed.perform(action)
    }

    fn finish(&mut self, runs: &mut Runs<'_>) -> Checked {
        let log = &runs.undisturbed.home().log;
        // The instance continues while a message waits for a rival that is on another partition or is never received. A replay
        // cannot reproduce that, but must not blame the models for it.
        let messages = |intent: MessageSubscriptionIntent| {
            let all = log.iter().flat_map(|entry| records(&entry.bytes)).flatten();
            all.filter(|it| {
                (it.header.value_type, it.header.intent) == (ValueType::MessageSubscription, intent.into())
            })
            .map(|it| MessageSubscriptionValue::take(it.body).unwrap().message_key)
            .collect::<BTreeSet<_>>()
        };
        let has_unknown_rival = self.has_partitions
            || messages(MessageSubscriptionIntent::Correlating)
                != messages(MessageSubscriptionIntent::Correlated);
        for verdict in verdicts(log, self.is_exported) {
            let may_race = has_unknown_rival && verdict.summary.ends_with("raced with another event");
            if verdict.outcome != Outcome::Same && !(may_race && verdict.outcome == Outcome::NotDecidable) {
                return Err(format!("{verdict:?}"));
            }
            runs.disturbance_count += 1 + runs.comparison_count;
        }
        Ok(())
    }
}

#[test]
fn a_replay_with_unchanged_models_finds_no_difference() {
    check::<Replayed>("replayed starts and steps", &[688, 3838, 8183, 12469], 200);
}

/// A job sets a variable, which the end of a long chain in another branch reads.
fn interrupted_chain(config: EngineConfig) -> Harness {
    let steps = Vec::from_iter((0..200).map(|index| format!("step{index}")));
    let mut parts = Vec::from_iter(steps.iter().map(|id| element("manualTask", id, "", "")));
    parts.extend([
        path(&format!("start fork first {} read end1", steps.join(" "))),
        path("fork second end2"),
        gateway("parallel", "fork"),
        task("first", ""),
        task("second", ""),
        element("intermediateThrowEvent", "read", &mappings(&[], &["=x -> y"]), ""),
    ]);
    let mut harness = Harness::with(config);
    harness.deploy_bytes(&[file("p", &parts)]);
    let instance = harness.create("p", json!({"x": 1}));
    let [first, second] = ["first", "second"].map(|job_type| harness.activate(job_type, 1)[0]);
    harness.command_only("JOB", "COMPLETE", first, &json!({}));
    harness.run(Cause::Pending);
    harness.complete(second, json!({"x": 2}));
    assert!(harness.is_completed(instance));
    harness
}

#[test]
fn an_input_that_has_overtaken_a_chain_of_steps_is_not_decidable() {
    for is_exported in [false, true] {
        let [waited, overtook] =
            [config(), overtaking()].map(|it| verdicts(&interrupted_chain(it).log, is_exported).remove(0));
        assert_eq!(waited.outcome, Outcome::Same, "{waited:?}");
        assert_eq!(overtook.outcome, Outcome::NotDecidable, "{overtook:?}");
        assert!(overtook.summary.ends_with("within a long chain of steps"), "{overtook:?}");
    }
}
