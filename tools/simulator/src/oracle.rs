//! The committed log of each partition as observed from outside. It only grows, its entries never change, and a replay
//! gives the state of the brokers.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_engine::positions::is_recovery;
use tidemill_engine::{Engine, EngineConfig};
use tidemill_journal::{ENTRY_HEADER_BYTES, EntryHeader, JournalHandle, ReadError, Reader};
use tidemill_raft::Role;
use tidemill_record::compact;
use tidemill_record::{RecordView, records};
use tidemill_sinks::SinkPosition;

use super::catalog::CommittedCatalog;
use super::copies::Copies;
use super::ledger::Ledger;
use super::report::Counts;
use super::swarm::Swarm;
use tidemill_partition::Partition;

/// The committed log of one partition.
struct CommittedLog {
    partition: PartitionId,
    /// Chain value of each entry, starting at index 1.
    chains: Vec<u64>,
    /// Digest of the state after each entry.
    digests: Vec<u64>,
    /// An engine that replays the committed log.
    shadow: Engine,
    next_position: i64,
    /// Whether the records of all entries are kept.
    keeps_entries: bool,
    entries: Vec<(Vec<u8>, SinkPosition)>,
    commit_order: Rc<RefCell<Vec<PartitionId>>>,
}

/// Reads the journal of one replica.
pub struct Follower {
    reader: Reader,
    /// Last compared entry.
    seen: u64,
    /// The last entry whose read was repeated after damage.
    retried: u64,
    /// Its disk was damaged intentionally.
    pub is_damaged: bool,
}

impl Follower {
    /// A follower of a journal that was just opened.
    pub fn new(journal: &JournalHandle) -> Self {
        Self { reader: journal.reader(), seen: 0, retried: 0, is_damaged: false }
    }

    /// Last compared entry.
    pub fn seen(&self) -> u64 {
        self.seen
    }
}

/// Last observed state of a replica.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    term: u64,
    leads: bool,
    is_candidate: bool,
    last: u64,
    applied: u64,
    committed: u64,
    /// How often the replica was replaced.
    beginnings: u64,
}

/// Observes all partitions.
pub struct Oracle {
    logs: BTreeMap<PartitionId, CommittedLog>,
    /// Whether each partition has a single replica throughout the run.
    is_unreplicated: bool,
    keeps_entries: bool,
    /// The partition of each kept entry, in the order in which the entries were committed.
    pub commit_order: Rc<RefCell<Vec<PartitionId>>>,
    /// The wall time at which each of these entries was seen to be committed, epoch ms.
    commit_times_ms: Vec<i64>,
    max_commands_in_batch: usize,
    /// The topics and the placement according to the log of partition 1.
    pub catalog: CommittedCatalog,
    /// By machine and partition, since the start of the process.
    seen: BTreeMap<(usize, PartitionId), Seen>,
    /// The leader of each term of each partition.
    leaders: BTreeMap<(PartitionId, u64), usize>,
    /// The terms that unobserved machines have led, with those machines.
    unobserved_leaders: BTreeSet<(PartitionId, u64, usize)>,
    /// The machines that have stored each uncommitted entry.
    pub copies: Copies,
    /// Chain values of last entries, by partition, index and term.
    ends: BTreeMap<(PartitionId, u64, u64), u64>,
    /// The numbers of elections, rollbacks, truncations and compared states.
    pub counts: Counts,
    /// Number of term changes of replicas.
    pub term_count: u64,
    /// State according to the records.
    pub ledger: Ledger,
}

impl Oracle {
    /// Observes the partitions of a run.
    pub fn new(swarm: &Swarm) -> Self {
        let Swarm { partition_count, replication_factor, max_commands_in_batch, .. } = *swarm;
        let mut oracle = Self {
            logs: BTreeMap::new(),
            is_unreplicated: replication_factor == 1 && !swarm.has_changes,
            keeps_entries: swarm.sinks.is_some() || swarm.has_backups,
            max_commands_in_batch,
            commit_order: Rc::default(),
            commit_times_ms: Vec::new(),
            catalog: CommittedCatalog::new(swarm),
            seen: BTreeMap::new(),
            leaders: BTreeMap::new(),
            unobserved_leaders: BTreeSet::new(),
            copies: Copies::default(),
            ends: BTreeMap::new(),
            counts: Counts::default(),
            term_count: 0,
            ledger: Ledger::default(),
        };
        PartitionId::up_to(partition_count)
            .for_each(|it| oracle.add_log(EngineConfig::new(it, partition_count)));
        oracle
    }

    fn add_log(&mut self, config: EngineConfig) {
        let (partition, max_commands_in_batch) = (config.partition_id, self.max_commands_in_batch);
        self.logs.entry(partition).or_insert_with(|| CommittedLog {
            partition,
            chains: Vec::new(),
            digests: Vec::new(),
            shadow: Engine::new(EngineConfig { max_commands_in_batch, ..config }),
            next_position: 1,
            keeps_entries: self.keeps_entries,
            entries: Vec::new(),
            commit_order: Rc::clone(&self.commit_order),
        });
    }

    /// Starts to observe a replica that a machine has opened. Its partition may be new.
    pub fn add_replica(&mut self, host: usize, config: EngineConfig) {
        self.seen.remove(&(host, config.partition_id));
        self.add_log(config);
    }

    /// Updates the catalog, and returns the events of changes that were committed since the last call.
    pub fn take_change_events(&mut self) -> Vec<(String, PartitionId)> {
        let events = std::mem::take(&mut self.ledger.change_events);
        if !events.is_empty() {
            self.catalog.read(&self.logs[&PartitionId::FIRST].shadow);
        }
        events
    }

    /// Number of known committed entries of a partition.
    pub fn known(&self, partition: PartitionId) -> u64 {
        self.logs.get(&partition).map_or(0, |log| log.chains.len() as u64)
    }

    /// The committed entries of a partition.
    ///
    /// # Panics
    /// When they are not kept.
    pub fn entries(&self, partition: PartitionId) -> &[(Vec<u8>, SinkPosition)] {
        let log = &self.logs[&partition];
        assert!(log.keeps_entries, "the run keeps entries");
        &log.entries
    }

    /// Dates the kept entries that were committed since the last call.
    pub fn note_commit_time(&mut self, now_ms: i64) {
        self.commit_times_ms.resize(self.commit_order.borrow().len(), now_ms);
    }

    /// The number of kept entries of a partition that were committed before a time.
    pub fn committed_before(&self, partition: PartitionId, time_ms: i64) -> u64 {
        let count = self.commit_times_ms.partition_point(|ms| *ms < time_ms);
        self.commit_order.borrow()[..count].iter().filter(|other| **other == partition).count() as u64
    }

    /// The state of partition 1 after a replay of its committed log.
    pub fn catalog_engine(&self) -> &Engine {
        &self.logs[&PartitionId::FIRST].shadow
    }

    /// Adds an entry that a restore has brought back, before any replica is observed.
    ///
    /// # Errors
    /// A violation.
    pub fn add_restored(&mut self, partition: PartitionId, chain: u64, records: &[u8]) -> Result<(), String> {
        let index = self.known(partition) + 1;
        self.logs.get_mut(&partition).expect("it is observed").append(index, chain, records, &mut self.ledger)
    }

    /// Number of known committed records of a partition. A leader's first entry has none.
    pub fn record_count(&self, partition: PartitionId) -> u64 {
        self.logs[&partition].next_position as u64 - 1
    }

    /// Number of committed entries of all partitions.
    pub fn entry_count(&self) -> u64 {
        self.logs.values().map(|log| log.chains.len() as u64).sum()
    }

    /// Reads the whole journal of a replica again.
    ///
    /// # Errors
    /// A violation.
    pub fn read_again(&mut self, partition: &Partition, follower: &mut Follower) -> Result<(), String> {
        let first = partition.journal().first_index().get();
        let told = |error| format!("partition {}: cannot read it all: {error}", partition.id());
        follower.reader.seek_index(first).map_err(told)?;
        follower.seen = first - 1;
        self.reading_again(partition, follower)
    }

    /// Reads the journal of a machine's replica up to its commit index.
    ///
    /// # Errors
    /// A violation.
    pub fn follow(
        &mut self,
        host: usize,
        partition: &Partition,
        follower: &mut Follower,
    ) -> Result<(), String> {
        let before = self.known(partition.id());
        self.read_on(partition, follower)?;
        let new = &self.logs[&partition.id()].chains[before as usize..];
        let mut numbered = (before + 1..).zip(new);
        numbered.try_for_each(|(index, chain)| self.copies.check(host, partition, index, *chain))
    }

    fn read_on(&mut self, partition: &Partition, follower: &mut Follower) -> Result<(), String> {
        let log = self.logs.get_mut(&partition.id()).expect("it is observed");
        let gone = partition.journal().first_index().get() > follower.seen + 1;
        if gone || follower.seen == 0 && !log.chains.is_empty() {
            if partition.journal().first_index().get() > log.chains.len() as u64 + 1 {
                // The replica has a snapshot of entries that were committed elsewhere and not observed yet.
                return Ok(());
            }
            // After a restart, the last known entry covers all earlier ones.
            let first = (log.chains.len() as u64).min(partition.committed_index());
            let first = first.max(partition.journal().first_index().get()).max(1);
            let told = |error| format!("partition {}: cannot read again: {error}", log.partition);
            follower.reader.seek_index(first).map_err(told)?;
            follower.seen = first - 1;
        }
        self.reading_again(partition, follower)
    }

    fn reading_again(&mut self, partition: &Partition, follower: &mut Follower) -> Result<(), String> {
        let log = self.logs.get_mut(&partition.id()).expect("it is observed");
        while follower.seen < partition.committed_index() {
            let next = follower.seen + 1;
            let told = |error| format!("partition {}: cannot read what is committed: {error}", log.partition);
            if next > partition.journal().durable_index().get() {
                // A quorum of other replicas has the entry. The local disk is behind.
                if !log.take_recent(partition, next, &mut self.ledger)? {
                    return Ok(());
                }
                follower.seen = next;
                continue;
            }
            if follower.reader.next_index() != next || follower.retried == next {
                follower.reader.seek_index(next).map_err(told)?;
            }
            let entry = match follower.reader.next() {
                // The segment may have been rebuilt, while the reader still has the old file open.
                Err(ReadError::Damaged(_)) if follower.retried != next => {
                    follower.retried = next;
                    continue;
                }
                // Other replicas have the entry. This one will get it from them, or has a snapshot that covers it.
                Err(ReadError::Damaged(_)) if follower.is_damaged => {
                    let is_known = log.chains.len() as u64 >= next;
                    if !is_known && !log.take_recent(partition, next, &mut self.ledger)? {
                        return Ok(());
                    }
                    follower.seen = next;
                    continue;
                }
                entry => entry.map_err(told)?,
            };
            let Some(entry) = entry else {
                return Err(format!("partition {}: entry {next} is committed and not there", log.partition));
            };
            log.take(&entry.header, entry.records(), &mut self.ledger)?;
            follower.seen = entry.header.index;
        }
        Ok(())
    }

    /// Compares a replica's state with the replay, if only committed entries were applied.
    ///
    /// # Errors
    /// The states differ.
    pub fn compare(&mut self, partition: &Partition) -> Result<(), String> {
        let (committed, applied) = (partition.committed_index(), partition.applied_index());
        let log = &self.logs[&partition.id()];
        if applied > committed || applied == 0 {
            return Ok(());
        }
        let Some(expected) = log.digests.get(applied as usize - 1) else { return Ok(()) };
        self.counts.digests += 1;
        let found = partition.engine().digest();
        if found == *expected {
            return Ok(());
        }
        Err(format!(
            "partition {}: the state at index {applied} has digest {found:016x}, replay gives {expected:016x}",
            log.partition
        ))
    }

    /// Checks that a replica that claims to be complete has all committed entries.
    ///
    /// # Errors
    /// An entry is missing.
    pub fn check_complete(&self, partition: &Partition) -> Result<(), String> {
        if !self.is_unreplicated {
            // The group may have continued without this replica.
            return Ok(());
        }
        let known = self.known(partition.id());
        let last = partition.journal().last_index().get();
        if last >= known {
            return Ok(());
        }
        Err(format!(
            "partition {}: entries {} to {known} were committed and are lost",
            partition.id(),
            last + 1
        ))
    }
}

impl Oracle {
    /// Forgets the observations of a machine whose process has ended.
    pub fn forget(&mut self, host: usize) {
        self.seen.retain(|(of, _), _| *of != host);
    }

    /// Observes a replica. Checks that each term has one leader with all earlier committed entries, that logs with the
    /// same last entry are equal, and that the commit index never decreases.
    ///
    /// # Errors
    /// A violation.
    pub fn watch(&mut self, host: usize, partition: &Partition) -> Result<(), String> {
        self.copies.note(host, partition, self.known(partition.id()));
        let (id, journal, leadership) = (partition.id(), partition.journal(), partition.leadership());
        let now = Seen {
            term: leadership.term.get(),
            leads: leadership.role == Role::Leader,
            is_candidate: leadership.role == Role::Candidate,
            last: journal.last_index().get(),
            applied: partition.applied_index(),
            committed: partition.committed_index(),
            beginnings: partition.restart_count(),
        };
        let before = self.seen.insert((host, id), now);
        let before = before.filter(|before| before.beginnings == now.beginnings).unwrap_or_default();
        let told = |what: String| Err(format!("partition {id} on machine {host}: {what}"));
        if now.committed < before.committed || now.term < before.term {
            return told(format!("went back from {before:?} to {now:?}"));
        }
        self.term_count += u64::from(before.term > 0 && now.term > before.term);
        self.counts.undos += u64::from(now.applied < before.applied);
        self.counts.truncations += u64::from(now.last < before.last);
        if now.leads && (!before.leads || now.term != before.term) {
            let first = *self.leaders.entry((id, now.term)).or_insert(host);
            if first != host {
                return told(format!("leads in term {}, as machine {first} does", now.term));
            }
            let is_latest =
                self.leaders.range((id, 0)..=(id, u64::MAX)).all(|((_, term), _)| *term <= now.term);
            let log = &self.logs[&id];
            let known = log.chains.len() as u64;
            if is_latest && now.last < known {
                return told(format!(
                    "leads term {} with {} of {known} committed entries",
                    now.term, now.last
                ));
            }
            self.counts.elections += 1;
        }
        if now.last != before.last || now.term != before.term {
            let end = (id, now.last, journal.last_term().get());
            let chain = *self.ends.entry(end).or_insert(journal.last_chain());
            if now.last > 0 && chain != journal.last_chain() {
                return told(format!("entry {} of term {} is another one elsewhere", end.1, end.2));
            }
        }
        Ok(())
    }

    /// Notes the leadership of a replica whose log is going to be discarded, because other machines may hear of it.
    pub fn watch_unobserved(&mut self, host: usize, partition: &Partition) {
        let leadership = partition.leadership();
        if leadership.role == Role::Leader {
            self.unobserved_leaders.insert((partition.id(), leadership.term.get(), host));
        }
    }

    /// Notes that a replica was closed. A candidate may have won its election in the same turn.
    pub fn note_closed(&mut self, host: usize, partition: PartitionId) {
        let last = self.seen.get(&(host, partition)).filter(|it| it.is_candidate);
        self.unobserved_leaders.extend(last.map(|it| (partition, it.term, host)));
    }

    /// Checks that the broker that a machine considers the leader has led the partition in that term.
    ///
    /// # Errors
    /// It has not.
    pub fn watch_view(
        &self,
        host: usize,
        partition: PartitionId,
        told: Option<(BrokerId, u64)>,
    ) -> Result<(), String> {
        let Some((leader, term)) = told else { return Ok(()) };
        let led = self.leaders.get(&(partition, term)).copied();
        if led == Some(leader.index()) || self.unobserved_leaders.contains(&(partition, term, leader.index()))
        {
            return Ok(());
        }
        Err(format!(
            "machine {host} takes machine {leader} for the leader of partition {partition} in term {term}, which was {led:?}"
        ))
    }
}

impl CommittedLog {
    /// Reads an entry from a replica's memory; `false` when it is no longer there.
    fn take_recent(
        &mut self,
        partition: &Partition,
        index: u64,
        ledger: &mut Ledger,
    ) -> Result<bool, String> {
        let Some(bytes) = partition.recent_entry(index) else { return Ok(false) };
        let header = EntryHeader::read(bytes);
        let records = if header.record_count == 0 { &[] } else { &bytes[ENTRY_HEADER_BYTES..] };
        let records = &records[..records.len().min(header.length as usize - ENTRY_HEADER_BYTES)];
        self.take(&header, records, ledger)?;
        Ok(true)
    }

    fn take(&mut self, header: &EntryHeader, bytes: &[u8], ledger: &mut Ledger) -> Result<(), String> {
        let (partition, index, chain) = (self.partition, header.index, header.checksum);
        let before = self.chains.get((index as usize).wrapping_sub(2));
        if before.is_some_and(|before| *before != header.chain_before) {
            return Err(format!("partition {partition}: entry {index} goes on from another log"));
        }
        if let Some(known) = self.chains.get(index as usize - 1) {
            if *known == chain {
                return Ok(());
            }
            return Err(format!(
                "partition {partition}: committed entry {index} has changed: chain {known:016x} is now {header:?}"
            ));
        }
        self.append(index, chain, bytes, ledger)
    }

    /// Adds the next committed entry, with the records `bytes`.
    fn append(&mut self, index: u64, chain: u64, bytes: &[u8], ledger: &mut Ledger) -> Result<(), String> {
        let partition = self.partition;
        if index != self.chains.len() as u64 + 1 {
            return Err(format!("partition {partition}: entry {index} follows {}", self.chains.len()));
        }
        let bytes = &*compact::expand(bytes);
        for record in records(bytes) {
            let record: RecordView<'_> =
                record.map_err(|error| format!("partition {partition} entry {index}: {error}"))?;
            if is_recovery(record.header.value_type, record.header.intent) {
                self.next_position = self.next_position.max(record.header.position);
            }
            if record.header.position != self.next_position {
                return Err(format!(
                    "partition {partition} entry {index}: position {} where {} is next",
                    record.header.position, self.next_position
                ));
            }
            self.next_position += 1;
            ledger.take(partition, &record);
        }
        let applied = self.shadow.apply(index, bytes);
        applied
            .map_err(|error| format!("partition {partition} entry {index} cannot be replayed: {error}"))?;
        self.shadow.release(index);
        self.shadow
            .state()
            .validate()
            .map_err(|error| format!("partition {partition} entry {index}: {error}"))?;
        if self.keeps_entries {
            self.commit_order.borrow_mut().push(partition);
            self.entries.push((
                bytes.to_vec(),
                SinkPosition { index, next_position: self.next_position, chain: Some(chain) },
            ));
        }
        self.chains.push(chain);
        self.digests.push(self.shadow.digest());
        Ok(())
    }
}
