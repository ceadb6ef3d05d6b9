//! Tracks the usage of the store between two listings.
//!
//! A broker counts its own uploads and deletions exactly. It learns of expiries and of the uploads of other brokers only by
//! listing the store, so it lists the store more often as the free space shrinks.

use crate::limits::DOCUMENT_COUNT_MAX;

/// A number of documents and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

impl Usage {
    /// The usage of one document.
    pub(crate) fn of(bytes: u64) -> Self {
        Self { count: 1, bytes }
    }

    pub(crate) fn add(&mut self, other: Self) {
        *self = Self { count: self.count + other.count, bytes: self.bytes + other.bytes };
    }

    pub(crate) fn subtract(&mut self, other: Self) {
        *self = Self {
            count: self.count.saturating_sub(other.count),
            bytes: self.bytes.saturating_sub(other.bytes),
        };
    }
}

/// This broker's estimate of the usage.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) stored: Usage,
    /// Uploads in progress.
    pub(crate) reserved: Usage,
    /// All uploads since the broker started.
    pub(crate) uploaded: Usage,
    /// The value of `uploaded` at the start of the last listing; `None` before the first one.
    listed_at: Option<Usage>,
}

impl Ledger {
    /// Whether another document fits.
    pub(crate) fn has_space(&self, bytes: u64, quota_bytes: u64) -> bool {
        self.stored.bytes + self.reserved.bytes + bytes <= quota_bytes
            && self.stored.count + self.reserved.count < DOCUMENT_COUNT_MAX
    }

    /// Whether another document would fit even if each other broker had uploaded twice as much as this one.
    pub(crate) fn is_certain(&self, bytes: u64, quota_bytes: u64, broker_count: u64) -> bool {
        self.listed_at.is_some_and(|listed_at| {
            let own = self.uploaded.bytes - listed_at.bytes + bytes;
            self.has_space(bytes + own * 2 * (broker_count - 1), quota_bytes)
        })
    }

    /// Records the result of a listing. Uploads that finished while it ran may be counted twice until the next one.
    pub(crate) fn set_measured(&mut self, usage: Usage, uploaded_at_start: Usage) {
        let mut meanwhile = self.uploaded;
        meanwhile.subtract(uploaded_at_start);
        self.stored = usage;
        self.stored.add(meanwhile);
        self.listed_at = Some(uploaded_at_start);
    }
}
