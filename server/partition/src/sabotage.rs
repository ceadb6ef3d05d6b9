//! Fault injection, to check that the simulator detects bugs. The module exists only with the feature `sabotage`, which
//! `tidemill --version` reports. Release builds do not have it.

use std::cell::Cell;

/// An injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedFault {
    /// Votes are sent before they are durable.
    SkipDurableVote,
    /// The leader commits entries without a quorum.
    AcknowledgeBeforeQuorum,
    /// Chain values of appended entries are not checked.
    DropChainCheck,
    /// A replica that loses leadership keeps uncommitted changes in its tables.
    SkipUndo,
    /// A forwarded command with an unknown outcome is reported as refused, so that gateways retry it.
    RetryAfterHandOver,
    /// A command of another partition that arrives twice is processed twice.
    ApplyTwice,
    /// Waiting polls do not learn that notifications may have been lost.
    SkipInvalidation,
    /// Brokers do not compare the epochs of disks.
    AdmitOutdatedDisk,
    /// A second process may connect with the node ID of a running one.
    AdmitDuplicate,
    /// A replica discards committed entries without reporting it.
    HideLoss,
    /// A broker keeps the topics of a discarded log.
    KeepLostCatalog,
    /// A broker uses its clock although the others disagree.
    TrustOwnClock,
    /// A log that is ahead of a confirmed clock stays ahead.
    SkipRewind,
    /// No frames are relayed around a broken link.
    SkipRelay,
    /// Messages expire while subscriptions are in transit.
    ExpireEarly,
    /// An event does not ask the partitions of its rivals.
    SkipRivals,
    /// A replica votes although its newest segment is missing.
    IgnoreLostSegment,
    /// A replica votes although its newest segment is truncated.
    IgnoreShortSegment,
    /// A replica votes although its log ends before its commit index.
    IgnoreCommitIndex,
    /// Replicas vote before the peers have reported, and after their disk was recognized as an old copy.
    VoteAtOnce,
}

/// All faults with their names.
pub const ALL: [(&str, InjectedFault); 20] = [
    ("skip-durable-vote", InjectedFault::SkipDurableVote),
    ("acknowledge-before-quorum", InjectedFault::AcknowledgeBeforeQuorum),
    ("drop-chain-check", InjectedFault::DropChainCheck),
    ("skip-undo", InjectedFault::SkipUndo),
    ("retry-after-hand-over", InjectedFault::RetryAfterHandOver),
    ("apply-twice", InjectedFault::ApplyTwice),
    ("skip-invalidation", InjectedFault::SkipInvalidation),
    ("admit-outdated-disk", InjectedFault::AdmitOutdatedDisk),
    ("admit-duplicate", InjectedFault::AdmitDuplicate),
    ("hide-loss", InjectedFault::HideLoss),
    ("keep-lost-catalog", InjectedFault::KeepLostCatalog),
    ("trust-own-clock", InjectedFault::TrustOwnClock),
    ("skip-rewind", InjectedFault::SkipRewind),
    ("skip-relay", InjectedFault::SkipRelay),
    ("expire-early", InjectedFault::ExpireEarly),
    ("skip-rivals", InjectedFault::SkipRivals),
    ("ignore-lost-segment", InjectedFault::IgnoreLostSegment),
    ("ignore-short-segment", InjectedFault::IgnoreShortSegment),
    ("ignore-commit-index", InjectedFault::IgnoreCommitIndex),
    ("vote-at-once", InjectedFault::VoteAtOnce),
];

thread_local! {
    // A simulator run uses only one thread.
    static PLANTED: Cell<Option<InjectedFault>> = const { Cell::new(None) };
}

/// Injects a fault on this thread. `None` removes it.
pub fn inject(fault: Option<InjectedFault>) {
    PLANTED.set(fault);
}

/// Whether this fault is injected on this thread.
pub fn is_injected(fault: InjectedFault) -> bool {
    PLANTED.get() == Some(fault)
}

/// The fault to inject into Raft.
pub fn of_consensus() -> tidemill_raft::Sabotage {
    match PLANTED.get() {
        Some(InjectedFault::SkipDurableVote) => tidemill_raft::Sabotage::SkipDurableVote,
        Some(InjectedFault::AcknowledgeBeforeQuorum) => tidemill_raft::Sabotage::AcknowledgeBeforeQuorum,
        Some(InjectedFault::DropChainCheck) => tidemill_raft::Sabotage::DropChainCheck,
        _ => tidemill_raft::Sabotage::None,
    }
}
