//! Internal limits change nothing.
//!
//! One run has no limits, and finishes each request before the next. The other has limits of 1, 2 and 3, and gets each request
//! soon after the response to the previous one, between its batches. It is also preempted, spills its rows, and changes
//! its leader.

use serde_json::json;
use tidemill_engine::{EngineConfig, WorkLimits};
use tidemill_record::{RejectionType, ValueType};

use super::run::{Action, Checked, Run};
use super::{Disturbance, Runs, check};
use crate::common::cold_file::ColdFile;
use crate::common::harness::{Cause, Harness};
use crate::common::random_numbers::Random;
use crate::random_processes::case::Case;
use crate::random_processes::generator::Profile;
use crate::random_processes::graph::Graph;
use crate::random_processes::observer::node_of;
use crate::random_processes::xml::shared_signal;

const UNLIMITED: usize = 1 << 30;
const ENTRIES_PER_REQUEST_MAX: usize = 200_000;
/// The distance between the correlation keys of two instances.
const KEY_OFFSET: u64 = 3;

struct ShrunkLimits {
    random: Random,
    instance_count: u64,
}

impl Default for ShrunkLimits {
    fn default() -> Self {
        Self { random: Random::new(1), instance_count: 1 }
    }
}

/// The outcome of a partition's last request, once it has one.
fn response(partition: &Harness) -> Option<RejectionType> {
    let answer = partition.answers.iter().rfind(|answer| answer.request_id == partition.last_request());
    answer.map(|answer| answer.rejection_type)
}

fn is_due(partition: &Harness) -> bool {
    partition.engine.next_due_ms().is_some_and(|due_ms| due_ms <= partition.now_ms)
}

impl ShrunkLimits {
    /// Processes one entry. Returns false if all partitions are idle.
    fn step(&mut self, run: &mut Run<'_>) -> Result<bool, String> {
        let has_pending = |it: &Harness| it.engine.next_pending(false).is_some();
        if let Some(partition) = run.cluster.partitions.iter_mut().find(|it| is_due(it) || has_pending(it)) {
            let sweeps = is_due(partition) && (!has_pending(partition) || self.random.below(2) == 0);
            partition.engine.set_preemption((self.random.below(8) == 0).then(|| 1 + self.random.below(3)));
            partition.run(if sweeps { Cause::Due } else { Cause::Pending });
            partition.engine.set_preemption(None);
        } else if run.deliver_next() {
            run.delivered_count += 1;
        } else {
            return Ok(false);
        }
        run.observer.update(&run.cluster.partitions[0]).map(|()| true)
    }

    /// Processes entries until the condition holds or all partitions are idle.
    fn run_until(&mut self, run: &mut Run<'_>, is_done: impl Fn(&Run<'_>) -> bool) -> Checked {
        for _ in 0..ENTRIES_PER_REQUEST_MAX {
            if is_done(run) || !self.step(run)? {
                return Ok(());
            }
        }
        Err("the partitions never become idle with shrunk limits".to_owned())
    }

    /// Sends a request in both runs, and compares the responses.
    fn request(&mut self, runs: &mut Runs<'_>, send: impl Fn(&mut Run<'_>) -> Checked) -> Checked {
        let jobs = runs.undisturbed.observer.work.values().filter(|work| work.value_type == ValueType::Job);
        let mut ended_jobs: Vec<String> = jobs.map(|work| work.serial.clone()).collect();
        (runs.undisturbed.delivered_count, runs.disturbed.delivered_count) = (0, 0);
        send(&mut runs.undisturbed)?;
        runs.undisturbed.settle(&mut |_| Ok(()))?;
        let responses = |run: &Run<'_>| run.partitions().iter().map(response).collect::<Vec<_>>();
        let (expected, delivered_count) = (responses(&runs.undisturbed), runs.undisturbed.delivered_count);
        let run = &mut runs.disturbed;
        runs.disturbance_count += usize::from(run.home().engine.has_pending());
        send(run)?;
        // The first command from another partition arrives between the batches too.
        if run.home().sent.is_empty() && run.deliver_next() {
            run.delivered_count += 1;
        }
        run.observer.update(&run.cluster.partitions[0])?;
        // Commands between partitions and due timers are concurrent with later requests, so those have to wait for them.
        self.run_until(run, |run| {
            let home = &run.partitions()[0];
            responses(run) == expected
                && !home.holds_last_request()
                && run.delivered_count >= delivered_count
                && run
                    .observer
                    .work
                    .values()
                    .all(|work| work.due_ms.is_none_or(|due_ms| due_ms > home.now_ms))
        })?;
        if responses(run) != expected {
            return Err(format!("the responses are {:?} instead of {expected:?}", responses(run)));
        }
        for _ in 0..self.random.below(4) {
            self.step(run)?;
        }
        if delivered_count == 0 && run.partitions().len() == 1 && self.random.below(16) == 0 {
            let home = run.home();
            home.engine.lose_leadership(home.entry_index, |_| {});
        }
        ended_jobs
            .retain(|serial| runs.undisturbed.observer.work.values().all(|work| work.serial != *serial));
        self.complete_too_late(runs, &ended_jobs)
    }

    /// A worker completes a job that the last request is about to cancel.
    fn complete_too_late(&mut self, runs: &mut Runs<'_>, ended_jobs: &[String]) -> Checked {
        let open = runs.disturbed.observer.work.iter().find(|(_, work)| ended_jobs.contains(&work.serial));
        let Some((&key, job)) = open.filter(|_| self.random.below(2) == 0) else { return Ok(()) };
        runs.history.push(format!("  {} completed too late", job.serial));
        runs.undisturbed.command("JOB", "COMPLETE", 1, &json!({}))?;
        runs.disturbed.command("JOB", "COMPLETE", key, &json!({}))?;
        self.run_until(&mut runs.disturbed, |run| response(&run.partitions()[0]).is_some())?;
        match response(runs.disturbed.home()) {
            Some(RejectionType::NotFound) => Ok(()),
            other => Err(format!("the completion of a canceled job has the response {other:?}")),
        }
    }

    /// Waits until a client could know the element instance or the work at this path.
    fn await_path(&mut self, runs: &mut Runs<'_>, path: &str) -> Checked {
        let serial = |run: &Run<'_>| {
            run.find(path).map(|(key, _)| run.observer.work.get(&key).map(|work| work.serial.clone()))
        };
        let expected = serial(&runs.undisturbed);
        self.run_until(&mut runs.disturbed, |run| serial(run) == expected)
    }

    fn request_for_root(
        &mut self,
        runs: &mut Runs<'_>,
        send: impl Fn(&mut Run<'_>, i64) -> Checked,
    ) -> Checked {
        let mut roots = runs.undisturbed.observer.elements_by_path("PROCESS");
        roots.retain(|(path, _)| !path.contains('/'));
        let Some((path, _)) = self.random.pick(&roots) else { return Ok(()) };
        self.await_path(runs, path)?;
        self.request(runs, |run| send(run, run.find(path).ok_or("the instance has ended too early")?.0))
    }
}

impl Disturbance for ShrunkLimits {
    const PROFILES: &[Profile] = &[Profile::EVERYTHING, Profile::SIGNALS, Profile::RACES];
    const SKIPS_TIME: bool = true;

    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        self.random = Random::new(case.seed);
        self.instance_count = 1 + self.random.below(3);
        // A small limit can hide another one, so some cases keep most defaults.
        let choices = [3, 6, 12][self.random.below(3) as usize];
        let mut shrink =
            |default| Some(1 + self.random.below(choices) as usize).filter(|it| *it <= 3).unwrap_or(default);
        let mut limits = [
            (UNLIMITED, WorkLimits::DEFAULT.map(|_| UNLIMITED)),
            (shrink(7), WorkLimits::DEFAULT.map(shrink)),
        ];
        let throws_signals = self.random.below(3) > 0;
        if throws_signals {
            // Other instances do not wait for one that exceeds this limit, so the order of their signals would change.
            limits[1].1.timers_per_instance = WorkLimits::DEFAULT.timers_per_instance;
        }
        let mut runs = Runs::of(limits.map(|(max_commands_in_batch, work)| {
            Run::configured(graph, case.partition_count, |config| EngineConfig {
                max_commands_in_batch,
                work,
                ..config
            })
        }));
        runs.history.push(format!(
            "{} instances, throws signals: {throws_signals}, {:?}",
            self.instance_count, limits[1]
        ));
        for run in [&mut runs.undisturbed, &mut runs.disturbed] {
            run.throws_signals = throws_signals;
            run.deploy(false)?;
        }
        if self.random.below(8) == 0 {
            runs.disturbed.home().cold_file = Some(ColdFile::default());
        }
        Ok(runs)
    }

    fn disturb(&mut self, runs: &mut Runs<'_>, pick: u64, _: u64) -> Checked {
        let intent = match pick % 8 {
            0 => "SUSPEND",
            1..5 => "RESUME",
            _ => return self.finish(runs),
        };
        runs.history.push(intent.to_owned());
        self.request_for_root(runs, |run, root| run.command("PROCESS_INSTANCE", intent, root, &json!({})))
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        match action {
            Action::Create => (0..self.instance_count).try_for_each(|number| {
                let variables = json!({"x": number, "y": 0, "sum": 0, "offset": number * KEY_OFFSET});
                let creation = json!({"bpmnProcessId": "n0", "variables": variables});
                self.request(runs, |run| run.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &creation))
            }),
            Action::SetVariables(variables) => self.request_for_root(runs, |run, root| {
                let update = json!({"scopeKey": root, "updateSemantics": "LOCAL", "variables": variables});
                run.command("VARIABLE_DOCUMENT", "UPDATE", -1, &update)
            }),
            Action::Cancel => self.request_for_root(runs, |run, root| {
                run.command("PROCESS_INSTANCE", "CANCEL", root, &json!({}))
            }),
            Action::Publish { name, key, is_buffered, variables } => {
                let key = key.parse::<u64>().unwrap() + self.random.below(self.instance_count) * KEY_OFFSET;
                let (name, variables) = (name.clone(), variables.clone());
                let is_buffered = *is_buffered && self.random.below(3) > 0;
                let action = Action::Publish { name, key: key.to_string(), is_buffered, variables };
                self.request(runs, |run| run.begin(&action))
            }
            Action::Broadcast(name) => {
                let shared = node_of(name).filter(|_| runs.disturbed.throws_signals).map(shared_signal);
                let signal = json!({"signalName": shared.as_ref().unwrap_or(name)});
                let partition = self.random.below(runs.disturbed.partitions().len() as u64) as usize;
                self.request(runs, |run| {
                    run.cluster.partitions[partition].command_only("SIGNAL", "BROADCAST", -1, &signal);
                    Ok(())
                })
            }
            Action::Command { path, .. } => {
                self.await_path(runs, path)?;
                self.request(runs, |run| run.begin(action))
            }
            // A timer counts from the time at which its token arrives.
            Action::AdvanceTo(_) => {
                self.finish(runs).and_then(|()| self.request(runs, |run| run.begin(action)))
            }
            Action::Break(_) => self.request(runs, |run| run.begin(action)),
        }
    }

    fn finish(&mut self, runs: &mut Runs<'_>) -> Checked {
        self.run_until(&mut runs.disturbed, |_| false)?;
        runs.compare_facts().map(drop)
    }
}

#[test]
fn shrunk_limits_change_nothing() {
    check::<ShrunkLimits>("requests between batches", &[166, 216, 1703, 3775, 5096, 6836, 12_334], 100);
}
