//! Reads the archived log in order, and verifies the checksum chain across pieces.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use tidemill_journal::{EntryHeader, LogPosition};

use super::{Piece, list_pieces};
use crate::content::{StoredEntry, end_of, entries};
use crate::{BackupError, Progress, Store};

/// The maximum number of consecutive relistings after a running broker has merged the next piece into a longer one.
const RELIST_COUNT_MAX: u32 = 8;

/// Where reading stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// After the last archived entry.
    End,
    /// After the entry with this index.
    Index(u64),
    /// Before the first entry after this index that has a timestamp later than this time, epoch ms.
    Time(u64, i64),
}

impl Until {
    fn is_before(self, index: u64, entry: &StoredEntry<'_>) -> bool {
        match self {
            Self::End => false,
            Self::Index(last) => last < index,
            Self::Time(after, ms) => after < index && entry.time_ms().is_some_and(|time_ms| ms < time_ms),
        }
    }

    /// Sort key for pieces that continue the log. The newest comes first, because it has more entries. One that starts
    /// after the target time comes last, because it may belong to a cluster recreated with the same name.
    fn preference(self, piece: &Piece) -> (bool, Reverse<(i64, u64)>) {
        let is_late = matches!(self, Self::Time(_, ms) if ms < piece.from_ms);
        (is_late, Reverse((piece.to_ms, piece.last)))
    }
}

/// The result of reading one piece.
enum Outcome {
    /// It had entries that continue the log.
    Entries,
    /// The end was reached: the next entry is beyond [`Until`].
    EndReached,
    /// It belongs to another log.
    OtherLog,
    /// It was removed after it was listed.
    Removed,
}

/// Passes the entries after `at` to `take`, and advances `at`. Returns `true` if `until` was reached, and `false` if
/// the archive ends earlier.
pub(crate) fn follow(
    store: &Store,
    pieces: &[Piece],
    at: &mut LogPosition,
    until: Until,
    take: &mut dyn FnMut(&EntryHeader, StoredEntry<'_>) -> Result<(), BackupError>,
    progress: &Progress,
) -> Result<bool, BackupError> {
    let (mut pieces, mut relist_count) = (Cow::Borrowed(pieces), 0);
    loop {
        if until == Until::Index(at.index) {
            return Ok(true);
        }
        let mut found: Vec<&Piece> = pieces.iter().filter(|piece| piece.may_continue(at)).collect();
        found.sort_by_key(|piece| until.preference(piece));
        let (mut outcome, mut corruption, mut removed) = (Outcome::OtherLog, None, None);
        for piece in found {
            progress.check()?;
            match read(store, piece, at, until, take, progress) {
                Ok(Outcome::OtherLog) => {}
                Ok(Outcome::Removed) => removed = Some(piece.identity),
                Ok(some) => {
                    outcome = some;
                    break;
                }
                // Another piece may have the same entries.
                Err(error @ BackupError::Corrupt { .. }) => drop(corruption.get_or_insert(error)),
                Err(error) => return Err(error),
            }
        }
        match (outcome, removed, corruption) {
            (Outcome::Entries, ..) => relist_count = 0,
            (Outcome::EndReached, ..) => return Ok(true),
            (_, Some(identity), _) if relist_count < RELIST_COUNT_MAX => {
                relist_count += 1;
                pieces = Cow::Owned(list_pieces(store, identity)?);
            }
            (.., Some(corruption)) => return Err(corruption),
            (.., None) => return Ok(false),
        }
    }
}

/// The entries of a piece, verified against its name.
pub(crate) fn decode<'a>(
    piece: &Piece,
    bytes: &'a [u8],
) -> Result<Vec<(EntryHeader, StoredEntry<'a>)>, BackupError> {
    let corrupt = |what: &str| BackupError::corrupt(&piece.object(), what);
    let (mut chain, mut index, mut found) = (piece.before, piece.first - 1, Vec::new());
    for entry in entries(bytes) {
        let entry = entry.ok_or_else(|| corrupt("it contains an invalid log entry"))?;
        index += 1;
        let header = entry.header(piece.identity, index, chain);
        chain = header.checksum;
        found.push((header, entry));
    }
    if (index, chain) != (piece.last, piece.after) {
        return Err(corrupt("its entries do not match its name"));
    }
    Ok(found)
}

fn read(
    store: &Store,
    piece: &Piece,
    at: &mut LogPosition,
    until: Until,
    take: &mut dyn FnMut(&EntryHeader, StoredEntry<'_>) -> Result<(), BackupError>,
    progress: &Progress,
) -> Result<Outcome, BackupError> {
    let name = piece.object();
    let Some(bytes) = store.get(&name)? else { return Ok(Outcome::Removed) };
    let found = decode(piece, &bytes)?;
    progress.read_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    let mut outcome = Outcome::OtherLog;
    let known = at.index;
    for (header, entry) in found.into_iter().skip_while(|(header, _)| header.index <= known) {
        if at.chain != Some(header.chain_before) {
            return Ok(Outcome::OtherLog);
        }
        if until.is_before(header.index, &entry) {
            return Ok(Outcome::EndReached);
        }
        let end = end_of(&name, &header)?;
        take(&header, entry)?;
        *at = end;
        outcome = Outcome::Entries;
    }
    Ok(outcome)
}
