//! Replays the log of a random instance as `tidemill replay` does, which must find no difference.

use std::collections::BTreeSet;

use tidemill_analysis::replay::{Options, Outcome, Page, Recorder, Replay, definition};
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
use crate::common::harness::Cause;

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
        let options = Options {
            zone: Zone::UTC,
            ignored_variables: Vec::new(),
            masks: Default::default(),
            examples_max: 0,
        };
        let (mut replay, mut recorder) = (
            Replay::new(Vec::new(), Vec::new(), options).map_err(|error| error.to_string())?,
            Recorder::default(),
        );
        let mut take = |record: &RecordView<'_>| {
            definition(record).into_iter().for_each(|(key, file)| replay.define(key, file));
            recorder.push(record).unwrap();
        };
        for record in runs.undisturbed.home().log.iter().flat_map(|entry| records(&entry.bytes)).flatten() {
            if self.is_exported {
                let mut line = String::new();
                print_record(PartitionId::FIRST, &record, &mut line).unwrap();
                Page::decode(line.as_bytes()).records().for_each(|(_, event)| take(&event));
            } else {
                take(&record);
            }
        }
        // A command from another partition can arrive in the middle of a chain of steps that exceeds one batch, and change the
        // order of those that race. A replay cannot reproduce that, but must not blame the models for it.
        let log = &runs.undisturbed.home().log;
        let may_race = self.has_partitions && log.iter().any(|entry| matches!(entry.cause, Cause::Pending));
        // The instance also continues while a message waits for a rival that is on another partition or is never received.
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
        for recording in recorder.finish() {
            let verdict = replay.run(&recording, &mut |_| None);
            let may_race =
                may_race || has_unknown_rival && verdict.summary.ends_with("raced with another event");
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
