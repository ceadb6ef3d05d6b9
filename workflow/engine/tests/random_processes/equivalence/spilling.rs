//! Moving all rows to the disk after every log entry changes nothing.

use super::super::case::Case;
use super::super::graph::Graph;
use super::run::{Action, Checked};
use super::{Disturbance, Runs, check};
use crate::common::cold_file::ColdFile;

#[derive(Default)]
struct Spilling;

impl Disturbance for Spilling {
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        let mut runs = Runs::new(graph, 1, [case.commands_in_batch; 2], 0)?;
        runs.disturbed.home().cold_file = Some(ColdFile::default());
        Ok(runs)
    }

    fn disturb(&mut self, _: &mut Runs<'_>, _: u64, _: u64) -> Checked {
        Ok(())
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        runs.undisturbed.perform(action)?;
        runs.disturbed.perform(action)?;
        runs.compare()
    }

    fn finish(&mut self, runs: &mut Runs<'_>) -> Checked {
        let (expected, actual) = (runs.undisturbed.home(), runs.disturbed.home());
        runs.disturbance_count = actual.cold_file.as_ref().expect("it was set").thawed_count;
        if expected.engine.digest() == actual.engine.digest() {
            Ok(())
        } else {
            Err("the states differ".to_owned())
        }
    }
}

#[test]
fn spilling_changes_nothing() {
    check::<Spilling>("rows read from the disk", &[], 24);
}
