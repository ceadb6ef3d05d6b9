//! Pieces of archived log, and what their names tell.

use std::fmt::Write;

use tidemill_journal::{Identity, LogPosition};

/// Entries of one partition that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) identity: Identity,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Chain value of the entry before the first one.
    pub(crate) before: u64,
    /// Chain value of the last one.
    pub(crate) after: u64,
    /// Time of the first record, epoch ms; that of the record before where it has none.
    pub(crate) from_ms: i64,
    /// Time of the last record.
    pub(crate) to_ms: i64,
}

/// The folder of a cluster's log.
pub(crate) fn folder(cluster_id: u64) -> String {
    format!("log/{cluster_id:016x}")
}

impl Piece {
    pub(crate) fn object(&self) -> String {
        let Self { identity, first, last, before, after, from_ms, to_ms } = self;
        assert!(first <= last && *from_ms >= 0 && *to_ms >= 0, "a name that can be read again");
        let mut name = format!("{}/{}/", folder(identity.cluster), identity.partition);
        let _ = write!(name, "{first:016x}-{last:016x}-{before:016x}-{after:016x}-{from_ms}-{to_ms}");
        name
    }

    /// The piece of this name; `None` for another object.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix("log/")?.split('/');
        let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
        let partition = parts.next()?.parse().ok()?;
        let mut fields = parts.next()?.split('-');
        let mut number = || u64::from_str_radix(fields.next()?, 16).ok();
        let [first, last, before, after] = [number()?, number()?, number()?, number()?];
        let mut time = || fields.next()?.parse::<i64>().ok().filter(|ms| *ms >= 0);
        let (from_ms, to_ms) = (time()?, time()?);
        let is_whole = parts.next().is_none() && fields.next().is_none() && (1..=last).contains(&first);
        let identity = Identity { cluster, partition };
        is_whole.then_some(Self { identity, first, last, before, after, from_ms, to_ms })
    }

    /// Whether it may have the entry behind this place, as far as its name tells.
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
    fn names_tell_all_of_a_piece() {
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
