//! Losses of committed data. Each is a metadata entry, so all brokers report it until an operator acknowledges it.

use tidemill_core::ids::BrokerId;

use crate::Metadata;

/// The common prefix of the entries. Their content describes the loss.
pub const LOSS_ENTRIES: &str = "losses/";

/// The entry for a loss on a broker. `subject` distinguishes it from its others.
pub fn loss_entry(broker: BrokerId, subject: impl std::fmt::Display) -> String {
    format!("{LOSS_ENTRIES}{broker}/{subject}")
}

impl Metadata {
    /// The entry and the description of each loss that is not acknowledged.
    pub fn losses(&self) -> impl Iterator<Item = (&str, &str)> {
        self.with_prefix(LOSS_ENTRIES)
    }

    /// The name and the content of each entry whose name has this prefix.
    pub fn with_prefix(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &str)> {
        self.values().filter(move |it| it.name.starts_with(prefix)).map(|it| (it.name, it.content))
    }
}
