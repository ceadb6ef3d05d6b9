//! Connects the history with the broker: its mode, searches, and copies between brokers.

mod mode;
mod peers;
mod search;

pub(crate) use mode::{choose_mode, store_mode};
pub(crate) use peers::{HistoryPeers, serve_copies};
pub(crate) use search::BrokerHistory;

/// The name of the history's sink and of its directory.
pub(crate) const HISTORY: &str = "history";
/// The directory of the audit log.
pub(crate) const AUDIT: &str = "audit";
