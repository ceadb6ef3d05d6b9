//! Keeps the [epochs](tidemill_cluster::reports::epochs) of the data directory, and acts when peers refuse this process.

use std::sync::mpsc::{Receiver, channel};

use tidemill_cluster::Problem;
use tidemill_cluster::reports::Rival;
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_partition::RollbackNotice;

use super::{Environment, Reconciler};
use crate::{ShardError, ShardOrder};

/// The time between two epochs. A copy of the disk that is more recent than the last one is not recognized.
const EPOCH_INTERVAL_NS: u64 = 10_000_000_000;
/// Peers that are running recognize an old copy within this time after its start.
const RECOGNITION_NS_MAX: u64 = 5_000_000_000;
/// The pause after a failed write.
const RETRY_NS: u64 = 1_000_000_000;

/// The state of one process.
#[derive(Default)]
pub(super) struct Fencing {
    /// The record in the data directory, once this process has written one.
    stored: Option<EpochRecord>,
    next_epoch_ns: u64,
    retry_ns: u64,
    /// When the process first checked for a rollback.
    started_ns: Option<u64>,
    /// During a rollback: the confirmations of the shards, and how many are missing.
    confirmations: Option<(Receiver<()>, usize)>,
}

impl Reconciler {
    /// Stops this process if it is a duplicate.
    pub(super) fn watch_rival(&self, environment: &mut impl Environment) {
        let (rival, own) = (self.view.reports().rival(), self.view.broker_id());
        if self.view.reports().is_replaced() {
            return environment.stop(format!(
                "another data directory has replaced this one as broker {own} while this process was paused or cut off; \
                 do not start it again"
            ));
        }
        let message = rival.as_ref().map(|Rival { address, witness, .. }| {
            format!(
                "another process is running as broker {own}, at {address}, so broker {witness} refuses this one; check \
                 --node-id, and use `tidemill cluster isolate` for a copy of a data directory"
            )
        });
        match message {
            Some(message) if rival.is_some_and(|it| it.was_first) => environment.stop(message),
            message => self.view.problems().set(Problem::DuplicateNode, message),
        }
    }

    /// Tells the replicas if the disk is an old copy. Returns `false` until they have stored that.
    pub(super) fn handle_rollback(&mut self, environment: &mut impl Environment) -> Result<bool, ShardError> {
        let now_ns = environment.now_ns();
        let started_ns = *self.fencing.started_ns.get_or_insert(now_ns);
        let Some(term_count) = self.view.reports().rollback() else { return Ok(true) };
        if self.fencing.confirmations.is_none() {
            tracing::warn!(
                "this data directory is an old copy; its replicas do not vote until they have caught up or all others have \
                 responded"
            );
            // A later state of this disk may have bootstrapped the claimed replicas.
            self.store_claim(None, environment)?;
            let mut shards = Vec::from_iter(self.open.iter().map(|it| self.view.map().shard_of(*it)));
            shards.sort_unstable();
            shards.dedup();
            let notice = RollbackNotice { term_count, is_late: now_ns - started_ns > RECOGNITION_NS_MAX };
            let (sender, receiver) = channel();
            for shard in &shards {
                environment.send(*shard, ShardOrder::Rollback(notice, sender.clone()))?;
            }
            self.fencing.confirmations = Some((receiver, shards.len()));
        }
        let (receiver, missing_count) = self.fencing.confirmations.as_mut().expect("just set");
        *missing_count -= receiver.try_iter().count();
        if *missing_count > 0 {
            return Ok(false);
        }
        self.write_epochs(true, environment)?;
        self.fencing.confirmations = None;
        Ok(true)
    }

    /// Advances the epoch if that is due, and stores each new start of a peer. A failure only delays this.
    pub fn store_epochs(&mut self, environment: &mut impl Environment) {
        let now_ns = environment.now_ns();
        if !self.bootstrap.has_peers || self.candidacy.is_some() || now_ns < self.fencing.retry_ns {
            return;
        }
        let (record, _) = self.view.reports().record();
        let has_news = self.fencing.stored.as_ref().is_none_or(|stored| {
            record
                .peers
                .iter()
                .any(|(broker, it)| stored.peers.get(broker).is_none_or(|old| !old.has_start_of(*it)))
        });
        let has_first_vote = record.own.is_blank() && self.open.iter().any(|it| self.view.is_voting(*it));
        if (has_news || has_first_vote || now_ns >= self.fencing.next_epoch_ns)
            && let Err(error) = self.write_epochs(has_first_vote, environment)
        {
            tracing::debug!("cannot advance the epoch: {error}");
            self.fencing.retry_ns = now_ns + RETRY_NS;
        }
    }

    fn write_epochs(&mut self, renews: bool, environment: &mut impl Environment) -> Result<(), ShardError> {
        let reports = self.view.reports();
        let (mut record, token) = reports.record();
        if renews {
            reports.renew(&mut record.own);
        }
        record.own.advance(token);
        environment.save_epochs(&record)?;
        reports.announce(record.own.clone());
        (self.fencing.stored, self.fencing.next_epoch_ns) =
            (Some(record), environment.now_ns() + EPOCH_INTERVAL_NS);
        Ok(())
    }
}
