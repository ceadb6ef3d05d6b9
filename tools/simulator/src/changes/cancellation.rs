//! Operations that cancel a change or a growth at a random step.

use tidemill_cluster::Topic;
use tidemill_dispatch::commands::{DeleteTopic, ExtendTopic};
use tidemill_record::TopicStage;
use tidemill_shard::ClusterRequest;

use super::operator::Operator;
use super::topics;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

/// How long the operator watches a growth for the stage in which to cancel it.
const WATCH_NS: u64 = 15 * SECOND_NS;

/// Starts a change and cancels it, sometimes after an added broker has failed.
pub fn cancel_change(
    operator: &mut Operator<'_>,
    start: fn(&mut Operator<'_>) -> Result<(), String>,
) -> Result<(), String> {
    operator.wait_for_completion()?;
    let (before, old) = (operator.expected.clone(), operator.world.oracle.catalog.placement.clone());
    start(operator)?;
    let change = operator.world.oracle.catalog.placement.last_layout_change();
    // As the manual demands, the operator does not reduce redundancy while a disk is being restored.
    if operator.faults.has_lost_disk || change == old.last_layout_change() {
        return Ok(());
    }
    let added = operator.expected.brokers.iter().find(|it| !before.brokers.contains(it)).map(|it| it.index());
    let failed = added.filter(|host| {
        operator.world.rng.permille(700) && operator.faults.may_lose_disk(operator.world, *host)
    });
    if let Some(host) = failed {
        operator.faults.lose_disk(operator.world, host);
        operator.switch_off(host);
    }
    operator.faults.has_lost_disk = true;
    let pause_ns = operator.world.rng.pick(&[0, 100 * MS_NS, SECOND_NS]);
    operator.run_for(pause_ns)?;
    operator.retry(try_rollback)?;
    let catalog = &operator.world.oracle.catalog;
    let (placement, factors) = (&catalog.placement, catalog.factors());
    let outcome = if placement.last_layout_change() == change {
        if let Some(remaining) = placement.moves_left(factors.into_iter()).first() {
            return Err(format!("nothing was cancelled, although the move {remaining:?} is incomplete"));
        }
        failed.into_iter().for_each(|host| operator.switch_on(host));
        "too late"
    } else {
        if factors.iter().any(|&(id, factor)| placement.wanted(id, factor) != old.wanted(id, factor)) {
            return Err(format!("the cancellation has led to {placement:?} instead of {old:?}"));
        }
        operator.expected = before;
        if failed.is_some() { "with a failed broker" } else { "in time" }
    };
    operator.world.counts.add_named(format!("change cancelled: {outcome}"), 1);
    operator.wait_for_completion()
}

/// Does what `tidemill cluster change --cancel` does. It succeeds when a repetition has nothing left to cancel.
fn try_rollback(operator: &mut Operator<'_>) -> Result<(), String> {
    let world = &mut *operator.world;
    let host = world.rng.pick(&operator.expected.brokers).index();
    let view = &world.hosts[host].process.as_ref().ok_or("the broker is down")?.view;
    let (placement, catalog) = (view.catalog().placement(), &world.oracle.catalog);
    if placement.change() != catalog.placement.change() || view.catalog().len() != catalog.rows.len() {
        return Err(format!("machine {host} has an old catalog"));
    }
    let Some(row) = view.plan_rollback(&placement).map_err(|error| error.to_string())? else { return Ok(()) };
    operator.submit(host, ClusterRequest::Change(row))?;
    Err("the cancellation is not committed".to_owned())
}

/// Starts a growth, and requests its cancellation as soon as it has reached a random stage.
pub fn cancel_growth(operator: &mut Operator<'_>) -> Result<(), String> {
    operator.wait_for_completion()?;
    let Topic { name, tenant, .. } = topics::choose(operator, 0);
    let added_count = operator.world.rng.pick(&[1, 2]);
    let partition_count = operator.expected.topics[&name].partition_count + added_count;
    let (index, default_factor) =
        (operator.world.oracle.catalog.rows.len(), operator.world.swarm.replication_factor);
    let range = |world: &World| world.oracle.catalog.rows.get(index).cloned();
    let stage = |world: &World| range(world).map(|range| range.stage);
    // The request is sent once, because a delayed repetition would start another growth after the cancellation.
    let world = &mut *operator.world;
    let host = world.rng.pick(&operator.expected.brokers).index();
    let process = world.hosts[host].process.as_mut().ok_or("a broker of a complete cluster is down")?;
    let command = ExtendTopic { name: name.clone(), tenant, partition_count, default_factor };
    process.gateway_ns = world.now_ns;
    process.gateway.start_call(command.into(), process.monotonic_ns()).map_err(|error| error.to_string())?;
    let stages = [TopicStage::Creating, TopicStage::Announcing, TopicStage::Copying, TopicStage::Moving];
    let (awaited, end_ns) = (stages[world.rng.weighted(&[2, 4, 4, 1])], world.now_ns + WATCH_NS);
    while stage(operator.world) < Some(awaited) && operator.world.now_ns < end_ns {
        operator.run_for(MS_NS)?;
    }
    let Some(added) = range(operator.world) else {
        // The request was lost, or is still waiting for a leader.
        return topics::extend_by(operator, &name, added_count);
    };
    operator.send_until(
        |_| Ok(DeleteTopic(added.clone()).into()),
        |world| stage(world) >= Some(TopicStage::Moving),
    )?;
    let is_cancelled = stage(operator.world) == Some(TopicStage::Deleted);
    if is_cancelled && added.stage >= TopicStage::Moving {
        return Err(format!("{added:?} was deleted, although it was in use"));
    }
    if !is_cancelled {
        operator.expected.topics.get_mut(&name).expect("the topic was requested").partition_count =
            partition_count;
    }
    let outcome = if is_cancelled { added.stage.name().to_lowercase() } else { "too late".to_owned() };
    operator.world.counts.add_named(format!("growth cancelled: {outcome}"), 1);
    Ok(())
}
