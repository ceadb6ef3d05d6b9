//! A standby cluster with one mirror per machine. The mirrors, their updates and the promotion protocol are the product's
//! code. Standby brokers crash between any two changes of their mirror and around any request, lose their disks, and lose
//! access to the store. Two operators may promote at the same time.
//!
//! Checks, in addition to those of every restore:
//! - a broker's recovery point never decreases, even across crashes;
//! - all brokers accept the same promotion;
//! - the promoted cluster has everything that was committed before the reported point, although it reads only mirrors.

use std::sync::Arc;

use tempfile::TempDir;
use tidemill_backup::standby::{
    Layout, Member, Mirror, Plan, Promotion, RecoveryPoint, Status, Updater, common_point,
};
use tidemill_backup::{BackupError, Location, Store};
use tidemill_core::ids::BrokerId;

use super::{Backups, failed};
use crate::temporary_directory;
use crate::world::World;

/// The failure of a request whose broker has crashed.
const CRASHED: &str = "the standby broker crashed";
/// Attempts at a promotion during which brokers crash.
const FAULTY_ATTEMPT_COUNT: usize = 4;

pub(super) struct StandbyBroker {
    node_id: BrokerId,
    broker_count: u32,
    mirror: Arc<Mirror>,
    updater: Updater,
    now_ms: i64,
    /// The latest recovery point that it has reported.
    reported_ms: Option<i64>,
    /// It crashes after this many steps. A request has one step before its effect and one after.
    crash_in: Option<u64>,
    folder: TempDir,
}

impl StandbyBroker {
    fn new(node_id: BrokerId, broker_count: u32) -> Result<Self, String> {
        let folder = temporary_directory();
        let mirror = Arc::new(Mirror::open(folder.path(), None).map_err(failed)?);
        let updater = Updater::new(Arc::clone(&mirror));
        Ok(Self {
            node_id,
            broker_count,
            mirror,
            updater,
            now_ms: 0,
            reported_ms: None,
            crash_in: None,
            folder,
        })
    }

    fn restart(&mut self) -> Result<(), String> {
        self.mirror = Arc::new(Mirror::open(self.folder.path(), None).map_err(failed)?);
        self.updater = Updater::new(Arc::clone(&self.mirror));
        Ok(())
    }

    fn report(&mut self) -> Result<Status, String> {
        let status = self.mirror.status(self.node_id, self.now_ms);
        let (before, now) = (self.reported_ms, status.latest().map(|point| point.time_ms));
        if now < before {
            return Err(format!(
                "the recovery point of standby broker {} fell from {before:?} to {now:?}",
                self.node_id
            ));
        }
        self.reported_ms = now;
        Ok(status)
    }

    fn update(&mut self, store: &Store) -> Result<(), BackupError> {
        while self.updater.update(store, self.now_ms, u64::MAX)? {}
        Ok(())
    }

    fn request<T>(&mut self, serve: impl FnOnce(&mut Self) -> Result<T, String>) -> Result<T, String> {
        self.step()?;
        let response = serve(self);
        self.step().and(response)
    }

    fn step(&mut self) -> Result<(), String> {
        let crashes = self.crash_in == Some(0);
        self.crash_in = self.crash_in.and_then(|count| count.checked_sub(1));
        if crashes { self.restart().and(Err(CRASHED.to_owned())) } else { Ok(()) }
    }
}

impl Member for StandbyBroker {
    type Error = String;

    fn refusal(reason: String) -> String {
        reason
    }

    fn status(&mut self) -> Result<Status, String> {
        self.request(Self::report)
    }

    fn check(&mut self, point: RecoveryPoint) -> Result<Layout, String> {
        self.request(|broker| {
            broker.mirror.restore_point(point).map_err(failed)?;
            Ok(Layout { brokers: BrokerId::below(broker.broker_count).collect(), ..Layout::default() })
        })
    }

    fn accept(&mut self, promotion: &Promotion) -> Result<(), String> {
        self.request(|broker| broker.mirror.accept(promotion).map_err(failed))
    }
}

impl Backups {
    /// Lets the standby brokers update their mirrors. A new standby starts when the current cluster has a backup.
    pub fn follow(&mut self, world: &mut World) -> Result<(), String> {
        let count = world.hosts.len() as u32;
        if self.standby.is_empty() && self.has_own_backup {
            self.standby =
                BrokerId::below(count).map(|id| StandbyBroker::new(id, count)).collect::<Result<_, _>>()?;
        }
        let has_faults = world.now_ns < world.swarm.faults_ns;
        for broker in &mut self.standby {
            broker.now_ms = world.agreed_wall_ms();
            if broker.reported_ms.is_none() && !self.has_own_backup {
                continue;
            }
            match if has_faults { world.rng.weighted(&[10, 8, 3, 1]) } else { 0 } {
                0 => broker.update(&self.store).map_err(failed)?,
                1 => {
                    let change_count_max = world.rng.pick(&[4, 10, 30]);
                    broker.mirror.stop_after(world.rng.between(0, change_count_max));
                    match broker.update(&self.store) {
                        Err(BackupError::Cancelled) => world.counts.standby_crashes += 1,
                        updated => updated.map_err(failed)?,
                    }
                    broker.report()?;
                    broker.restart()?;
                }
                2 => {
                    let unmounted = Location::Folder(broker.folder.path().join("unmounted"));
                    let updated = broker.update(&Store::open(&unmounted, None).map_err(failed)?);
                    if updated.is_ok() || broker.report()?.is_store_reachable {
                        return Err("a standby broker has not noticed that its store is missing".to_owned());
                    }
                }
                _ => *broker = StandbyBroker::new(broker.node_id, count)?,
            }
            broker.report()?;
            let numbers = [broker.node_id.get().into(), broker.reported_ms.unwrap_or(-1)];
            world.trace.event(world.now_ns, "standby", &numbers, String::new);
        }
        Ok(())
    }

    /// The time that `tidemill standby status` would report, epoch ms.
    pub fn standby_ms(&mut self) -> Result<Option<i64>, String> {
        let statuses = self.standby.iter_mut().map(StandbyBroker::report).collect::<Result<Vec<_>, _>>()?;
        Ok(common_point(&statuses).map(|point| point.time_ms))
    }

    /// Replaces the cluster by its standby, as with `--force`. Returns whether the standby could be promoted.
    pub fn promote(&mut self, world: &mut World) -> Result<bool, String> {
        let Some(reported_ms) = self.standby_ms()? else { return Ok(false) };
        let mut brokers = std::mem::take(&mut self.standby);
        let point = agree(&mut brokers, world)?.point;
        if point.time_ms < reported_ms {
            return Err(format!("the standby reported {reported_ms}, but was promoted to {point:?}"));
        }
        let mut sources = Vec::new();
        for broker in &mut brokers {
            broker.restart()?;
            // An update that is still running must not change a mirror that has accepted a promotion.
            let before = broker.report()?.recovery_points;
            let _ = broker.update(&self.store);
            if broker.report()?.recovery_points != before {
                return Err(format!("the mirror of broker {} changed after its promotion", broker.node_id));
            }
            sources.push((broker.mirror.store(), broker.mirror.restore_point(point).map_err(failed)?));
        }
        world.counts.promotions += 1;
        let sources: Vec<_> = sources.iter().map(|(store, restore_point)| (*store, restore_point)).collect();
        self.replace_cluster(world, &sources, Some(point.time_ms))
            .map_err(|what| format!("{point:?}: {what}"))?;
        Ok(true)
    }
}

/// Repeats the promotion until it succeeds. A second operator has made another plan, and lists the brokers in reverse.
fn agree(brokers: &mut [StandbyBroker], world: &mut World) -> Result<Promotion, String> {
    brokers.reverse();
    let rival = Plan::make(brokers, u64::MAX)?;
    brokers.reverse();
    for attempt in 0.. {
        let has_faults = attempt < FAULTY_ATTEMPT_COUNT;
        brokers.iter_mut().for_each(|broker| broker.crash_in = None);
        brokers[world.rng.below(brokers.len())].crash_in = has_faults.then(|| world.rng.between(0, 7));
        let outcome = Plan::make(brokers, attempt as u64).and_then(|plan| {
            if has_faults && world.rng.permille(300) {
                brokers.reverse();
                let _ = rival.execute(brokers);
                brokers.reverse();
            }
            plan.execute(brokers)
        });
        match outcome {
            Ok(()) => break,
            Err(reason) if has_faults => world.counts.standby_crashes += u64::from(reason == CRASHED),
            Err(reason) => return Err(format!("the promotion cannot be completed: {reason}")),
        }
    }
    let accepted: Vec<Option<Promotion>> = brokers.iter().map(|broker| broker.mirror.promotion()).collect();
    let agreed = accepted[0].clone().filter(|_| accepted.iter().all(|other| *other == accepted[0]));
    agreed.ok_or_else(|| format!("the standby brokers accepted different promotions: {accepted:?}"))
}
