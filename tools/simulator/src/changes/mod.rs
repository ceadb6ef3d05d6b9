//! The scenario `cluster-changes`: an operator changes the cluster and its topics while clients work.
//!
//! Planning, the catalog, the moves and the reconciler are the production code. `operations.rs` contains what the
//! operator can do, `steps.rs` detects the steps of a change, `aimed_faults.rs` injects faults at them, and
//! `expected.rs` compares the result with the operator's requests.

mod aimed_faults;
mod cancellation;
pub mod expected;
pub mod failover;
mod operations;
mod operator;
mod steps;
mod topics;
mod zone_steps;

use crate::rng::Rng;
use crate::swarm::{FaultTimes, MS_NS, SECOND_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;
use crate::{Outcome, Plan, run_world};
use operations::OPERATIONS;
use operator::Operator;
pub use steps::Steps;

/// A run has at least this many operations, however long they take.
const OPERATION_COUNT_MIN: usize = 4;

/// Runs the scenario. The plan's number of brokers is the initial one.
pub fn run(plan: &Plan, trace: Trace) -> Outcome {
    let mut world = World::new(plan.seed, swarm_of(plan).with_policies_of(plan), trace);
    for host in &mut world.hosts[world.swarm.broker_count..] {
        host.site.empty_directory(world.rng.next());
        (host.site.joined, host.site.has_peers) = (true, true);
    }
    run_world(world, |world| world.run_with(operate))
}

fn swarm_of(plan: &Plan) -> Swarm {
    let mut rng = Rng::new(plan.seed, 20);
    let broker_count = plan.brokers.unwrap_or(rng.pick(&[1, 1, 1, 2, 3, 3]));
    let machine_count = rng.pick(&[4, 4, 5]).max(broker_count + 1);
    let mut swarm = Swarm::of_seed(plan.seed, plan.seconds, Some(machine_count));
    (swarm.has_changes, swarm.broker_count, swarm.spare_count) =
        (true, broker_count, machine_count - broker_count);
    swarm.replication_factor = rng.pick(&[1, 3, 3]).min(broker_count as u32);
    swarm.partition_count = rng.pick(&[1, 2, 2]);
    swarm.shard_counts.fill_with(|| rng.pick(&[1, 1, 1, 2]));
    (swarm.client_count, swarm.think_ns, swarm.wake_ns) = (4, 200 * MS_NS, MS_NS);
    (swarm.request_timeout_ms, swarm.job_timeout_ms) = (1_000, 2_000);
    (swarm.segment_bytes_min, swarm.segment_bytes_max) = (64 << 10, 128 << 10);
    swarm.snapshot_log_bytes = rng.pick(&[32 << 10, 128 << 10, 1 << 40]);
    swarm.piece_bytes = rng.pick(&[4 << 10, 256 << 10]);
    swarm.max_commands_in_batch = rng.pick(&[2, 100, 100, 100, 100, 100]);
    swarm.loss_permille = rng.pick(&[0, 0, 0, 30]);
    // A quarantined instance would keep its correlation key locked.
    swarm.mix.poison_permille = 0;
    (swarm.mix.create, swarm.mix.work, swarm.mix.buffered_messages) = (15, 60, 80);
    // Most faults are aimed at steps. These ones hit the moments in between.
    let mut mean_ns = || rng.pick(&[0, 0, 0, 10]) * SECOND_NS;
    swarm.faults = FaultTimes {
        power_loss: mean_ns(),
        stall: mean_ns(),
        pause: mean_ns(),
        reset: mean_ns(),
        transfer: mean_ns() / 10,
        ..FaultTimes::default()
    };
    swarm
}

fn operate(world: &mut World) -> Result<(), String> {
    let mut operator = Operator::new(world);
    operator.wait_until("the first deployment", |it| it.world.common.is_deployed)?;
    operator.wait_for_completion()?;
    let mut count = 0;
    while count < OPERATION_COUNT_MIN || operator.world.now_ns < operator.world.swarm.faults_ns {
        let pause_ns = operator.world.rng.around(SECOND_NS / 2);
        operator.run_for(pause_ns)?;
        let weights: Vec<u32> = OPERATIONS.iter().map(|operation| (operation.weight)(&operator)).collect();
        let operation = &OPERATIONS[operator.world.rng.weighted(&weights)];
        operator.world.trace.event(operator.world.now_ns, "operation", &[], || operation.name.to_owned());
        operator.world.counts.add_named(format!("operation: {}", operation.name), 1);
        operator.faults.rearm();
        (operation.run)(&mut operator).map_err(|what| format!("{}: {what}", operation.name))?;
        // Sometimes the next operation redirects the moves of this one.
        if operator.world.rng.permille(750) {
            operator.wait_for_completion()?;
        }
        count += 1;
    }
    operator.wait_for_completion()
}
