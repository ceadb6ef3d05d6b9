//! `/sinks`: the progress of sinks, and their dead letters.

use tidemill_core::ids::BrokerId;
use tidemill_core::responses;
pub use tidemill_exporters::{LetterCount, ListedLetter, SinkReport};
pub use tidemill_sinks::SinkState;

responses! {
    #![serde(default, rename_all = "camelCase")]
    SinkList {
        /// This broker's built-in sinks, and each exporter as the partition's leader reports it.
        sinks: Vec<SinkReport>,
        /// The built-in sinks of the other brokers.
        peer_sinks: Vec<SinkReport>,
        dead_letters: Vec<LetterCount>,
        /// Null without a history.
        history: Option<HistoryUsage>,
    }
    HistoryUsage { bytes: u64, bytes_max: u64, days: usize, days_max: u32 }
    SinkTest { sink: String, result: String }
    /// `errors` has the brokers whose records are missing.
    DeadLetterList { items: Vec<DeadLetter>, total: u64, errors: Vec<BrokerError> }
    DeadLetter { broker: BrokerId, #[serde(flatten)] letter: ListedLetter }
    BrokerError { broker: BrokerId, error: String }
    ReplayProgress { delivered: u64, kept: u64, has_more: bool, errors: Vec<BrokerError> }
}

impl SinkList {
    /// The reports of all brokers.
    pub fn all(&self) -> impl Iterator<Item = &SinkReport> {
        self.sinks.iter().chain(&self.peer_sinks)
    }
}
