//! The settings of delayed flushes, with which a crash of the machine may lose acknowledged work.

use tidemill_journal::FlushPolicy;

use super::{ConfigError, Settings, out_of_range};

/// The log is flushed when either limit is reached. Both are 0 if every batch is durable before it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushDelay {
    /// The longest time between an acknowledgement and its flush.
    pub time_ms: u64,
    /// The most log data that is acknowledged but not flushed.
    pub kib: u64,
}

impl FlushDelay {
    pub(super) fn resolve(settings: &Settings) -> Result<Self, ConfigError> {
        let (time_ms, kib) = (settings.flush_may_lose_ms(), settings.flush_may_lose_kib().0);
        if kib == 0 {
            return Err(out_of_range("flush-may-lose-kib", 0, "1 or more"));
        }
        if settings.flush_may_lose_ms.is_none() && settings.flush_may_lose_kib.is_some() {
            return Err(ConfigError::BytesWithoutTime);
        }
        Ok(if time_ms == 0 { Self::default() } else { Self { time_ms, kib } })
    }

    /// Refuses a delay in a cluster, where a replica that loses acknowledged entries could help to elect a leader that is
    /// missing committed ones.
    ///
    /// # Errors
    /// [`ConfigError::ForgetfulReplica`].
    pub fn check(&self, is_one_of_several: bool) -> Result<(), ConfigError> {
        if self.time_ms > 0 && is_one_of_several { Err(ConfigError::ForgetfulReplica) } else { Ok(()) }
    }

    /// The journal's flush policy.
    pub fn flush_policy(&self) -> FlushPolicy {
        match self.time_ms {
            0 => FlushPolicy::EveryBatch,
            time_ms => FlushPolicy::DelayedLosesUpTo {
                bytes: self.kib.saturating_mul(1024),
                time_ns: time_ms.saturating_mul(1_000_000),
            },
        }
    }
}
