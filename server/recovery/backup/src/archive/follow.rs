//! Reads archived log in order, and checks the chain over all pieces.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use tidemill_journal::{EntryHeader, LogPosition};

use super::{Piece, list_pieces};
use crate::content::{KeptEntry, entries};
use crate::{BackupError, Progress, Store};

/// How often in a row the pieces are listed again because a running broker has merged the next one into a longer one.
const RELIST_COUNT_MAX: u32 = 8;

/// Where reading ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// With the last entry that there is.
    End,
    /// With this entry.
    Index(u64),
    /// Before the first entry that is later, epoch ms.
    Time(i64),
}

impl Until {
    fn is_before(self, index: u64, entry: &KeptEntry<'_>) -> bool {
        match self {
            Self::End => false,
            Self::Index(last) => last < index,
            Self::Time(ms) => entry.time_ms().is_some_and(|time_ms| ms < time_ms),
        }
    }

    /// The piece to try first: of two that go on here, the one that was written last holds more of the log. One that is
    /// too late as a whole may belong to a cluster that was founded anew under the same name.
    fn preference(self, piece: &Piece) -> (bool, Reverse<(i64, u64)>) {
        let is_late = matches!(self, Self::Time(ms) if ms < piece.from_ms);
        (is_late, Reverse((piece.to_ms, piece.last)))
    }
}

/// What a piece has given.
enum Given {
    /// Entries that go on from the place.
    Entries,
    /// All that is wanted: the next entry lies behind it.
    All,
    /// Nothing: it is of another log.
    Nothing,
    /// Nothing: it was removed after it was listed.
    Removed,
}

/// Hands over the entries behind `at`, which moves along. `true` when an entry behind the end was seen, `false` when the
/// archive ends before.
pub(crate) fn follow(
    store: &Store,
    pieces: &[Piece],
    at: &mut LogPosition,
    until: Until,
    take: &mut dyn FnMut(&EntryHeader, KeptEntry<'_>) -> Result<(), BackupError>,
    progress: &Progress,
) -> Result<bool, BackupError> {
    let (mut pieces, mut relist_count) = (Cow::Borrowed(pieces), 0);
    loop {
        if until == Until::Index(at.index) {
            return Ok(true);
        }
        let mut found: Vec<&Piece> = pieces.iter().filter(|piece| piece.may_continue(at)).collect();
        found.sort_by_key(|piece| until.preference(piece));
        let (mut given, mut damage, mut removed) = (Given::Nothing, None, None);
        for piece in found {
            progress.check()?;
            match read(store, piece, at, until, take, progress) {
                Ok(Given::Nothing) => {}
                Ok(Given::Removed) => removed = Some(piece.identity),
                Ok(some) => {
                    given = some;
                    break;
                }
                // Another one may have the same entries.
                Err(error @ BackupError::Damaged { .. }) => drop(damage.get_or_insert(error)),
                Err(error) => return Err(error),
            }
        }
        match (given, removed, damage) {
            (Given::Entries, ..) => relist_count = 0,
            (Given::All, ..) => return Ok(true),
            (_, Some(identity), _) if relist_count < RELIST_COUNT_MAX => {
                relist_count += 1;
                pieces = Cow::Owned(list_pieces(store, identity)?);
            }
            (.., Some(damage)) => return Err(damage),
            (.., None) => return Ok(false),
        }
    }
}

/// The entries of a piece, verified against its name.
pub(crate) fn decode<'a>(
    piece: &Piece,
    bytes: &'a [u8],
) -> Result<Vec<(EntryHeader, KeptEntry<'a>)>, BackupError> {
    let damaged = |what: &str| BackupError::damaged(&piece.object(), what);
    let (mut chain, mut index, mut found) = (piece.before, piece.first - 1, Vec::new());
    for entry in entries(bytes) {
        let entry = entry.ok_or_else(|| damaged("it contains an invalid log entry"))?;
        index += 1;
        let header = entry.header(piece.identity, index, chain);
        chain = header.checksum;
        found.push((header, entry));
    }
    if (index, chain) != (piece.last, piece.after) {
        return Err(damaged("its entries do not match its name"));
    }
    Ok(found)
}

fn read(
    store: &Store,
    piece: &Piece,
    at: &mut LogPosition,
    until: Until,
    take: &mut dyn FnMut(&EntryHeader, KeptEntry<'_>) -> Result<(), BackupError>,
    progress: &Progress,
) -> Result<Given, BackupError> {
    let name = piece.object();
    let Some(bytes) = store.get(&name)? else { return Ok(Given::Removed) };
    let damaged = |what: &str| BackupError::damaged(&name, what);
    let found = decode(piece, &bytes)?;
    progress.read_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    let mut given = Given::Nothing;
    let known = at.index;
    for (header, entry) in found.into_iter().skip_while(|(header, _)| header.index <= known) {
        if at.chain != Some(header.chain_before) {
            return Ok(Given::Nothing);
        }
        if until.is_before(header.index, &entry) {
            return Ok(Given::All);
        }
        let next_position = header.next_position().ok_or_else(|| damaged("its record positions overflow"))?;
        take(&header, entry)?;
        *at = LogPosition {
            index: header.index,
            chain: Some(header.checksum),
            term: header.term,
            next_position,
        };
        given = Given::Entries;
    }
    Ok(given)
}
