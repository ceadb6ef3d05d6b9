//! Conditions that need an operator. `/health`, the metrics and `tidemill status` report them.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tidemill_core::background::locked;

/// The kinds of problems. A broker has at most one of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// The broker belongs to no cluster yet.
    Bootstrap,
    /// Brokers with the same settings belong to another cluster.
    ForeignBrokers,
    /// The only replica of a partition has lost its files.
    LostPartitions,
    /// A setting that must be the same on all brokers is not.
    Settings,
    /// The backup store is unusable, or backups are overdue.
    Backups,
    /// The log archive does not reach a recent time.
    LogArchive,
    /// The document store belongs to another cluster.
    DocumentStore,
    /// A TLS certificate expires soon or has expired, or its replacement is invalid.
    Certificates,
    /// The snapshots that a partition needs for its recovery were deleted.
    LostSnapshots,
    /// The host name that the broker advertises to its peers does not resolve.
    AdvertisedName,
    /// The clocks of the brokers differ.
    Clock,
    /// A partition's log is ahead of the clock, so its timers do not fire.
    LogAhead,
    /// A broker is reachable only through a relay.
    Links,
    /// Another process has this broker's node ID.
    DuplicateNode,
    /// Committed data was lost.
    DataLoss,
    /// The history of a partition that has moved away is kept, because its replicas lack a part of it.
    LeftoverHistory,
    /// The history has lost instances that neither the log nor a replica can restore.
    HistoryLoss,
    /// The history's size limit deletes instances, or will soon.
    HistorySize,
    /// The engine's clock is pinned or shifted, although the broker does not allow that.
    ControlledClock,
    /// The users file is invalid, or conflicts with the users of the cluster.
    UsersFile,
}

impl Problem {
    /// All kinds.
    pub const ALL: [Self; 20] = [
        Self::Bootstrap,
        Self::ForeignBrokers,
        Self::LostPartitions,
        Self::Settings,
        Self::Backups,
        Self::LogArchive,
        Self::DocumentStore,
        Self::Certificates,
        Self::LostSnapshots,
        Self::AdvertisedName,
        Self::Clock,
        Self::LogAhead,
        Self::Links,
        Self::DuplicateNode,
        Self::DataLoss,
        Self::LeftoverHistory,
        Self::HistoryLoss,
        Self::HistorySize,
        Self::ControlledClock,
        Self::UsersFile,
    ];

    /// The name in JSON and in metric labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bootstrap => "bootstrap",
            Self::ForeignBrokers => "foreign-brokers",
            Self::LostPartitions => "lost-partitions",
            Self::Settings => "settings",
            Self::Backups => "backups",
            Self::LogArchive => "log-archive",
            Self::DocumentStore => "document-store",
            Self::Certificates => "certificates",
            Self::LostSnapshots => "lost-snapshots",
            Self::AdvertisedName => "advertised-name",
            Self::Clock => "clock",
            Self::LogAhead => "log-ahead",
            Self::Links => "links",
            Self::DuplicateNode => "duplicate-node",
            Self::DataLoss => "data-loss",
            Self::LeftoverHistory => "leftover-history",
            Self::HistoryLoss => "history-loss",
            Self::HistorySize => "history-size",
            Self::ControlledClock => "controlled-clock",
            Self::UsersFile => "users-file",
        }
    }
}

/// The current problems of a broker.
#[derive(Debug, Default)]
pub struct Problems(Mutex<BTreeMap<Problem, String>>);

impl Problems {
    /// Sets or clears a problem, and logs the change. The message should not change while its cause lasts.
    pub fn set(&self, problem: Problem, message: Option<String>) {
        let (mut problems, kind) = (locked(&self.0), problem.name());
        match message {
            Some(message) if problems.get(&problem) != Some(&message) => {
                tracing::warn!(problem = kind, "{message}");
                problems.insert(problem, message);
            }
            None if problems.remove(&problem).is_some() => tracing::info!(problem = kind, "resolved"),
            _ => {}
        }
    }

    /// The problems with their messages.
    pub fn list(&self) -> BTreeMap<Problem, String> {
        locked(&self.0).clone()
    }
}
