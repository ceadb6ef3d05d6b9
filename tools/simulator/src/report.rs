//! Statistics of runs.

use std::collections::BTreeMap;

use tidemill_core::exit::ExitCode;

macro_rules! counts {
    ($($(#[$meta:meta])* $name:ident),+ $(,)?) => {
        /// Counts of one or more runs.
        #[derive(Clone, Debug, Default)]
        pub struct Counts {
            $($(#[$meta])* pub $name: u64,)+
            /// Counts of a scenario's own events, by name.
            pub named: BTreeMap<String, u64>,
        }

        impl Counts {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)+
                other.named.iter().for_each(|(name, count)| self.add_named(name.clone(), *count));
            }

            /// Names and numbers.
            pub fn rows(&self) -> Vec<(&str, u64)> {
                let named = self.named.iter().map(|(name, count)| (name.as_str(), *count));
                [$((stringify!($name), self.$name)),+].into_iter().chain(named).collect()
            }
        }
    };
}

counts! {
    /// Executed events.
    steps,
    /// Acknowledged commands.
    acknowledged,
    /// Rejected commands.
    rejected,
    /// Refused commands.
    refused,
    /// Commands with an unknown outcome.
    unknown,
    /// Answered queries.
    answers,
    /// Jobs that clients received.
    jobs,
    /// Created instances.
    instances,
    /// Instances whose processing failed on purpose.
    poisoned,
    /// Committed entries.
    entries,
    /// Committed records.
    records,
    /// Comparisons of a replica's state with the replay.
    digests,
    /// Verified snapshots.
    snapshots,
    /// Snapshots installed from a leader.
    installed_snapshots,
    /// Compacted segments.
    compacted_segments,
    /// Checkpoints taken.
    checkpoints,
    /// Copies of spill files that were corrupted.
    damaged_spill_files,
    /// Starts of replicas from a checkpoint.
    checkpoint_starts,
    /// Variables that came back into memory.
    thawed_rows,
    /// Timers that fired.
    timers,
    /// Process starts.
    starts,
    /// Injected power losses.
    power_losses,
    /// Power losses during a disk operation.
    crashes_in_operation,
    /// Power losses of replicas that had just entered a new term.
    new_term_crashes,
    /// Proposed changes of a group's members.
    member_changes,
    /// Invalid connections to a peer port.
    hostile_sends,
    /// Killed processes.
    kills,
    /// Injected disk errors.
    io_errors,
    /// Processes that ended with an I/O error.
    io_error_exits,
    /// Full disks.
    full_disks,
    /// Processes that ended with a full disk.
    disk_full_exits,
    /// Bits flipped on a disk between two processes.
    rotten_bits,
    /// Disks replaced by empty ones.
    wiped_disks,
    /// Replicas that rejoined their groups after that.
    rejoined_replicas,
    /// Machines whose replicas were forced to continue alone.
    forced_machines,
    /// Replicas that were reset because their groups had continued without them.
    superseded_replicas,
    /// Completed backups.
    backups,
    /// Backups that failed or were abandoned.
    failed_backups,
    /// Restores of the whole cluster.
    restores,
    /// Point-in-time restores, which replay archived log.
    restores_to_time,
    /// Machines that were restored a second time into a cluster that had run.
    repeated_restores,
    /// Standby clusters that were promoted.
    promotions,
    /// Crashes of standby brokers during an update or a promotion.
    standby_crashes,
    /// Empty disks that adopted the id of a restored cluster.
    adopted_ids,
    /// Damaged blocks of logs.
    damaged_blocks,
    /// Entries in these blocks.
    damaged_entries,
    /// Damaged blocks that were rebuilt or removed.
    mended_blocks,
    /// Damaged entries that were repaired from other replicas.
    repaired_entries,
    /// Damaged snapshots.
    damaged_snapshots,
    /// Starts that failed because of damage.
    damage_exits,
    /// Slow disks.
    slow_disks,
    /// Jumps of wall clocks.
    clock_jumps,
    /// Stalled threads.
    stalls,
    /// Paused processes.
    pauses,
    /// Cut links.
    cuts,
    /// Connections reset explicitly.
    resets,
    /// Power losses of all machines.
    outages,
    /// Requested transfers of leadership.
    transfers,
    /// Elections won.
    elections,
    /// Rollbacks of a replica's state.
    undos,
    /// Truncations of a log.
    truncations,
    /// Bytes corrupted in the network.
    corruptions,
    /// Broken connections.
    broken_connections,
    /// Calls abandoned by clients.
    dropped_calls,
    /// Repeated commands between partitions.
    repeated_messages,
    /// Delayed commands between partitions.
    delayed_messages,
    /// Lost commands between partitions.
    lost_messages,
    /// Records that sinks were given.
    sink_records,
    /// Parts of a log that were gone before a sink had seen them.
    sink_gaps,
    /// Times that a sink began anew, because its log seemed to be another one.
    sink_restarts,
    /// Time from the last fault until everything has ended, ns.
    calm_ns,
    /// Simulated time, ns.
    simulated_ns,
}

impl Counts {
    /// Adds to one of a scenario's own counts.
    pub fn add_named(&mut self, name: impl Into<String>, count: u64) {
        if count > 0 {
            *self.named.entry(name.into()).or_default() += count;
        }
    }

    /// Records the exit code of a process.
    pub fn note_exit(&mut self, code: ExitCode) {
        match code {
            ExitCode::IoFailure => self.io_error_exits += 1,
            ExitCode::DiskFull => self.disk_full_exits += 1,
            ExitCode::Damage => self.damage_exits += 1,
            _ => {}
        }
    }
}

/// A kind of event: its name and its count in a run.
type Event = (&'static str, fn(&Counts) -> u64);

/// Events that about half of all cluster runs should contain.
const EVENTS: [Event; 6] = [
    ("elections", |counts| counts.elections),
    ("undos", |counts| counts.undos),
    ("truncations", |counts| counts.truncations),
    ("repairs", |counts| counts.repaired_entries),
    ("installed snapshots", |counts| counts.installed_snapshots),
    ("recycled segments", |counts| counts.compacted_segments),
];

/// The share of runs with each event.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    /// Number of runs with a simulated minute and a thousand acknowledged commands. Only these count.
    pub counted: u64,
    with: [u64; EVENTS.len()],
}

impl Shares {
    /// Minimum simulated time of a run that counts, ns.
    const SIMULATED_NS_MIN: u64 = 60_000_000_000;
    /// Minimum number of acknowledged commands.
    const ACKNOWLEDGED_MIN: u64 = 1_000;

    /// Adds a run.
    pub fn note(&mut self, run: &Counts) {
        if run.simulated_ns < Self::SIMULATED_NS_MIN || run.acknowledged < Self::ACKNOWLEDGED_MIN {
            return;
        }
        self.counted += 1;
        for ((_, count), with) in EVENTS.iter().zip(&mut self.with) {
            *with += u64::from(count(run) > 0);
        }
    }

    /// Adds the results of other runs.
    pub fn add(&mut self, other: &Self) {
        self.counted += other.counted;
        self.with.iter_mut().zip(other.with).for_each(|(with, more)| *with += more);
    }

    /// Names and numbers of runs.
    pub fn rows(&self) -> impl Iterator<Item = (String, u64)> {
        let counted = ("runs that count".to_owned(), self.counted);
        let events =
            EVENTS.iter().zip(self.with).map(|((name, _), with)| (format!("of these with {name}"), with));
        std::iter::once(counted).chain(events)
    }
}
