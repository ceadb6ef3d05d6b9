//! Checks that no job is left waiting while a poll for it is open.
//!
//! Only long polls on one broker activate jobs. Each round ends with a fault, and the clients then pause, so that no later
//! notification can make up for a lost one. The simulated gateway does not probe.

use std::collections::BTreeSet;

use tidemill_core::ids::Key;
use tidemill_dispatch::commands::ActivateJobs;
use tidemill_dispatch::simulated::{CallId, CallResult, ClientCall};
use tidemill_engine::state::JobState;

use crate::models::JOB_TYPES;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

const POLLS_PER_TYPE: usize = 2;
/// The time for elections, gossip and new connections after a fault.
const RECOVERY_NS: u64 = 12 * SECOND_NS;

/// The open calls of the workers, which use the first machine.
struct Workers(Vec<Option<CallId>>);

pub(super) fn run(world: &mut World) -> Result<(), String> {
    let mut workers = Workers(vec![None; POLLS_PER_TYPE * JOB_TYPES.len()]);
    world.other_results = Some(Vec::new());
    for _ in 0..(world.swarm.faults_ns / SECOND_NS / 4).max(2) {
        workers.run_for(world, 2 * SECOND_NS)?;
        let (host, duration_ns) =
            (1 + world.rng.below(world.hosts.len() - 1), world.rng.between(MS_NS, 3 * SECOND_NS));
        match world.rng.below(3) {
            0 => world.stop_process(host, false),
            1 => world.cut_off(host, &[0], true, false),
            _ => world.cut_off(0, &Vec::from_iter(1..world.hosts.len()), true, true),
        }
        world.ask_for_transfer(host);
        workers.run_for(world, duration_ns)?;
        world.common.is_paused = true;
        world.reset(host);
        world.heal();
        workers.run_for(world, RECOVERY_NS + world.swarm.request_timeout_ms * MS_NS)?;
        let mut waiting = available_jobs(world);
        for _ in 0..20 {
            workers.run_for(world, 50 * MS_NS)?;
            waiting = &waiting & &available_jobs(world);
        }
        if let Some(key) = waiting.first() {
            return Err(format!(
                "job {key} has been available for a second while polls were open{}",
                world.describe()
            ));
        }
        world.common.is_paused = false;
    }
    let gateway = &mut world.hosts[0].process.as_mut().expect("it is not stopped").gateway;
    workers.0.into_iter().flatten().for_each(|call| gateway.forget(call));
    Ok(())
}

/// The jobs that their leaders would activate now.
fn available_jobs(world: &World) -> BTreeSet<i64> {
    let is_available = |key: i64| {
        let partition = Key::from_raw(key).partition()?;
        let state = world.hosts[world.leader_of(partition)?].replica(partition)?.engine().state();
        let job = state.job(key).filter(|row| row.job_state() == JobState::Activatable)?.job;
        let hold = state.job_gate(job.job_type).and_then(|policy| state.job_hold(&policy, job.policy_key()));
        (hold.is_none() && !state.is_suspended(job.process_instance_key)).then_some(key)
    };
    world.oracle.ledger.jobs.keys().copied().filter_map(is_available).collect()
}

impl Workers {
    /// Runs the world, reopens the polls that end, and passes their jobs to the clients.
    fn run_for(&mut self, world: &mut World, duration_ns: u64) -> Result<(), String> {
        let end_ns = world.now_ns + duration_ns;
        while world.now_ns < end_ns {
            self.open_polls(world);
            world.run_until(world.now_ns + 10 * MS_NS)?;
            for (_, call, result) in
                world.other_results.replace(Vec::new()).into_iter().flatten().filter(|(host, ..)| *host == 0)
            {
                let CallResult::Jobs(jobs) = result else {
                    self.0.iter_mut().for_each(|open| _ = open.take_if(|open| *open == call));
                    continue;
                };
                for job in jobs {
                    world.history.got_job(job.key, &world.oracle.ledger);
                    let client = world.rng.below(world.clients.len());
                    world.clients[client].jobs_held.push_back(job);
                }
            }
        }
        Ok(())
    }

    fn open_polls(&mut self, world: &mut World) {
        let Some(process) = &mut world.hosts[0].process else { return };
        for (call, job_type) in
            self.0.iter_mut().zip(JOB_TYPES.iter().cycle()).filter(|(call, _)| call.is_none())
        {
            let request = ActivateJobs {
                job_type: (*job_type).to_owned(),
                timeout: 60_000,
                max_jobs_to_activate: world.rng.pick(&[1, 1, 2, 8]),
                request_timeout: 3_600_000,
                ..Default::default()
            };
            *call = process.gateway.start_call(ClientCall::Activate(request), process.monotonic_ns()).ok();
        }
        process.wake_readers(world.now_ns, &mut world.rng);
    }
}
