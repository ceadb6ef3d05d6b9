//! Reports the instances that a history has lost, until an operator acknowledges that or the history is repaired. It also
//! warns before the size limit deletes any.
//!
//! The last loss of each partition is a metadata entry, so that all brokers report it. Its content is `TIME BROKER TEXT`.
//! An acknowledgement leaves only the time, which covers every loss that was found up to then.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::time_text;
use tidemill_cluster::{ClusterView, HistoryChoice, Metadata, MetadataError, MetadataWriter, Problem};
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_history::{Divergence, History, Losses};
use tidemill_record::value::RECOVERY_ENTRY;
use tidemill_shard::has_later_generation;
use tidemill_sinks::Sinks;

const ENTRIES: &str = "history-losses/";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The size of the history is checked once in this many polls.
const SIZE_POLL_COUNT: u32 = 8;
/// The part of its size limit at which a history is a problem.
const FULL_PERCENT: u64 = 80;
/// How long all other replicas must have been reachable without repairing a loss.
const REPAIR_NS: u64 = 5_000_000_000;
/// The number of losses that the problem describes.
const DESCRIBED_COUNT_MAX: usize = 5;

/// The content of an entry.
#[derive(Default)]
struct Entry<'a> {
    found_ms: i64,
    /// The broker and the description, until the loss is acknowledged.
    report: Option<(&'a str, &'a str)>,
}

impl<'a> Entry<'a> {
    fn parse(content: &'a str) -> Self {
        let (time, rest) = content.split_once(' ').unwrap_or((content, ""));
        Self { found_ms: time.parse().unwrap_or(0), report: rest.split_once(' ') }
    }

    fn of(metadata: &'a Metadata, name: &str) -> Self {
        metadata.get(name).map(Self::parse).unwrap_or_default()
    }
}

/// Watches this broker's history, and reports the losses of all brokers.
pub struct HistoryLosses {
    view: Arc<ClusterView>,
    writer: MetadataWriter,
    history: Option<History>,
    sinks: Sinks,
    clock: Clock,
    /// Since when the other replicas have been able to repair the loss of each partition, monotonic ns.
    since_ns: Mutex<BTreeMap<PartitionId, u64>>,
    /// The new contents of entries that the metadata store does not have yet.
    unsaved: Mutex<BTreeMap<String, String>>,
}

impl HistoryLosses {
    /// Starts the task that watches.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn start(
        (view, writer): (Arc<ClusterView>, MetadataWriter),
        (history, sinks): (Option<History>, Sinks),
        clock: Clock,
    ) -> std::io::Result<Arc<Self>> {
        let (since_ns, unsaved) = Default::default();
        let losses = Arc::new(Self { view, writer, history, sinks, clock, since_ns, unsaved });
        let mut turns = (0..SIZE_POLL_COUNT).cycle();
        Task::start_for("history-losses", &losses, move |losses| {
            losses.poll();
            if turns.next() == Some(0) {
                losses.check_size();
            }
            Next::After(POLL_INTERVAL)
        })?;
        Ok(losses)
    }

    fn poll(&self) {
        let (map, catalog) = (self.view.map(), self.view.catalog());
        if let Some(history) = &self.history {
            let held = map.partitions().filter(|it| map.is_held(*it));
            history.track_mode(held.map(|it| (it, self.sinks.journal(it).map(|log| log.first_index()))));
        }
        // An unconfirmed catalog may lack an acknowledgement.
        let history = self.history.as_ref().filter(|_| catalog.is_confirmed());
        let (metadata, mut changes) = (catalog.metadata(), BTreeMap::new());
        let before_ns = std::mem::take(&mut *locked(&self.since_ns));
        for (partition, losses) in history.map(History::losses).unwrap_or_default() {
            let name = format!("{ENTRIES}{partition}");
            let change =
                self.change(partition, losses, &Entry::of(&metadata, &name), before_ns.get(&partition));
            changes.extend(change.map(|content| (name, content)));
        }
        locked(&self.unsaved).clone_from(&changes);
        self.report();
        for (name, content) in changes {
            // If another broker has changed the entry, the next poll decides again.
            if self.replace(&name, metadata.get(&name), &content).is_err() {
                break;
            }
        }
    }

    fn check_size(&self) {
        let settings = self.view.settings().current();
        let is_watched = settings.history == HistoryChoice::Full && !settings.history_rolling;
        // The history reports the errors of its disk itself.
        let Ok(percent) =
            self.history.as_ref().filter(|_| is_watched).map_or(Ok(0), History::fullest_percent)
        else {
            return;
        };
        let message = (percent >= FULL_PERCENT).then(|| {
            format!(
                "the history has reached {FULL_PERCENT}% of its size limit, at which it deletes the oldest instances; raise \
                 --history-bytes, set history-days, or accept that with `tidemill config set history-rolling true`"
            )
        });
        self.view.problems().set(Problem::HistorySize, message);
    }

    fn replace(&self, name: &str, old: Option<&str>, new: &str) -> Result<(), MetadataError> {
        self.writer.update(name, |current| {
            Ok(if current.get(name) == old { new } else { current.get(name).unwrap_or_default() }.to_owned())
        })
    }

    /// The new content of a partition's entry, if it must change.
    fn change(
        &self,
        partition: PartitionId,
        Losses { gap_ms, divergence }: Losses,
        entry: &Entry<'_>,
        since_ns: Option<&u64>,
    ) -> Option<String> {
        let own = self.view.broker_id();
        let gap = gap_ms
            .map(|ms| (ms, "has a gap or a corrupt file that neither the log nor a replica can repair"));
        let ahead =
            divergence.filter(|it| it.found_ms > entry.found_ms && self.is_lost(partition, it)).map(|it| {
                (
                    it.found_ms,
                    "was ahead of the log, and was rebuilt without the records that the log has lost",
                )
            });
        let Some((found_ms, what)) = gap.max(ahead).filter(|(ms, _)| *ms > entry.found_ms) else {
            let is_repaired = entry.report.is_some_and(|(broker, _)| broker.parse() == Ok(own.get()))
                && ![gap_ms, divergence.map(|it| it.found_ms)].contains(&Some(entry.found_ms));
            return is_repaired.then(String::new);
        };
        let (members, now_ns) = (self.view.map().members(partition), self.clock.monotonic_ns());
        if !members.iter().all(|it| self.view.is_reachable_broker(*it)) {
            return None;
        }
        let since_ns = since_ns.copied().unwrap_or(now_ns);
        locked(&self.since_ns).insert(partition, since_ns);
        (members.len() == 1 || now_ns - since_ns >= REPAIR_NS).then(|| {
            let time = time_text(found_ms);
            format!("{found_ms} {own} the history of partition {partition} on broker {own} {what} (found at {time})")
        })
    }

    /// Whether the records that a history was ahead by will not return, although no operator has given them up.
    fn is_lost(&self, partition: PartitionId, divergence: &Divergence) -> bool {
        let metadata = self.view.catalog().metadata();
        let recovery_ms = metadata.get(RECOVERY_ENTRY).and_then(|it| it.parse::<i64>().ok());
        let is_explained = has_later_generation(&self.view, partition)
            .is_none_or(|is_later| is_later && recovery_ms.is_none_or(|ms| ms >= divergence.last_ms));
        // A leader has every committed entry.
        let log = self.sinks.journal(partition).filter(|_| self.view.own_term(partition).is_some());
        let is_short = log.is_some_and(|log| log.record_count_from(divergence.last_position) == 0);
        !is_explained && (divergence.is_rewritten || is_short)
    }

    fn report(&self) {
        let unsaved = locked(&self.unsaved);
        let metadata = self.view.catalog().metadata();
        let mut entries =
            BTreeMap::from_iter(metadata.with_prefix(ENTRIES).map(|(name, it)| (name, Entry::parse(it))));
        for (name, content) in &*unsaved {
            let entry = Entry::parse(content);
            if entry.found_ms > Entry::of(&metadata, name).found_ms {
                entries.insert(name, entry);
            }
        }
        let all = Vec::from_iter(entries.values().filter_map(|it| Some(it.report?.1)));
        let message = (!all.is_empty()).then(|| {
            let more = all.len().checked_sub(DESCRIBED_COUNT_MAX).filter(|it| *it > 0);
            format!(
                "searches and new backups may lack instances: {}{}; keep the earlier backups if you need those, and then run \
                 `tidemill cluster acknowledge-loss`",
                all[..all.len().min(DESCRIBED_COUNT_MAX)].join("; "),
                more.map(|count| format!("; and {count} more")).unwrap_or_default()
            )
        });
        self.view.problems().set(Problem::HistoryLoss, message);
    }

    /// Ends the reports of the current losses, and returns their descriptions.
    pub(crate) fn acknowledge(&self) -> Result<Vec<String>, MetadataError> {
        let (metadata, unsaved) = (self.view.catalog().metadata(), locked(&self.unsaved).clone());
        let unsaved = unsaved.iter().filter(|(_, it)| !it.is_empty()).map(|(name, it)| (&**name, &**it));
        let mut descriptions = Vec::new();
        for (name, content) in BTreeMap::from_iter(metadata.with_prefix(ENTRIES).chain(unsaved)) {
            let Entry { found_ms, report: Some((_, text)) } = Entry::parse(content) else { continue };
            self.writer.update(name, |current| {
                let later = current.get(name).filter(|it| Entry::parse(it).found_ms > found_ms);
                Ok(later.map_or_else(|| found_ms.to_string(), str::to_owned))
            })?;
            descriptions.push(text.to_owned());
        }
        self.report();
        Ok(descriptions)
    }
}
