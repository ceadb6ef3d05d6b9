//! A point of wall-clock time.

use std::fmt;

/// Milliseconds since 1970-01-01T00:00Z; negative before. Arithmetic saturates: due dates come from users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The number of milliseconds.
    pub const fn ms(self) -> i64 {
        self.0
    }

    /// Milliseconds since `earlier`; negative when it is later.
    pub const fn ms_since(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, formatter)
    }
}
