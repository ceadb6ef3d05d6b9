//! Pieces of the archived log. All metadata of a piece is encoded in its object name.

use std::fmt::Write;

use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, LogPosition};

/// An archived range of consecutive entries of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) identity: Identity,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Chain value of the entry before the first one.
    pub(crate) before: u64,
    /// Chain value of the last entry.
    pub(crate) after: u64,
    /// Timestamp of the first record, epoch ms. A piece without records uses that of the preceding record.
    pub(crate) from_ms: i64,
    /// Time of the last record.
    pub(crate) to_ms: i64,
}

/// The directory of a cluster's archived log.
pub(crate) fn log_directory(cluster_id: u64) -> String {
    format!("log/{cluster_id:016x}")
}

impl Piece {
    pub(crate) fn partition(&self) -> PartitionId {
        PartitionId::of(self.identity.partition)
    }

    pub(crate) fn object(&self) -> String {
        let Self { identity, first, last, before, after, from_ms, to_ms } = self;
        assert!(first <= last && *from_ms >= 0 && *to_ms >= 0, "the name can be parsed again");
        let mut name = format!("{}/{}/", log_directory(identity.cluster), identity.partition);
        let _ = write!(name, "{first:016x}-{last:016x}-{before:016x}-{after:016x}-{from_ms}-{to_ms}");
        name
    }

    /// Parses an object name; `None` if it is not that of a piece.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix("log/")?.split('/');
        let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
        let partition = PartitionId::new(parts.next()?.parse().ok()?)?.get();
        let mut fields = parts.next()?.split('-');
        let mut number = || u64::from_str_radix(fields.next()?, 16).ok();
        let [first, last, before, after] = [number()?, number()?, number()?, number()?];
        let mut time = || fields.next()?.parse::<i64>().ok().filter(|ms| *ms >= 0);
        let (from_ms, to_ms) = (time()?, time()?);
        let is_valid = parts.next().is_none() && fields.next().is_none() && (1..=last).contains(&first);
        let identity = Identity { cluster, partition };
        is_valid.then_some(Self { identity, first, last, before, after, from_ms, to_ms })
    }

    /// Whether the piece may contain the entry after `at`, judging only by its name.
    pub(crate) fn may_continue(&self, at: &LogPosition) -> bool {
        let next = at.index + 1;
        let fits = self.first < next || at.chain.is_none_or(|chain| chain == self.before);
        self.first <= next && next <= self.last && fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_round_trips_through_its_name() {
        let identity = Identity { cluster: 0xabc, partition: 12 };
        let piece = Piece { identity, first: 17, last: 30, before: 1, after: u64::MAX, from_ms: 5, to_ms: 9 };
        let name = piece.object();
        assert_eq!(Piece::of_object(&name), Some(piece), "{name}");
        let others = ["log/0000000000000abc/reached-1", "log/x", "", "log/1/2/3-4", "log/1/2/5-4-1-1-0-0"];
        assert!(others.iter().all(|name| Piece::of_object(name).is_none()));
        assert_eq!(Piece::of_object(&format!("{name}-1")), None);
        let at = |index, chain| LogPosition { index, chain: Some(chain), term: 1, next_position: 1 };
        assert!(piece.may_continue(&at(16, 1)) && piece.may_continue(&at(20, 7)));
        assert!(
            !piece.may_continue(&at(16, 2))
                && !piece.may_continue(&at(30, 7))
                && !piece.may_continue(&at(15, 1))
        );
    }
}
