//! When rows in memory get copies on the disk, for the next start.
//!
//! A look for rows without a copy ends with a segment that is not full. So it begins when there are many new ones, and once
//! behind each checkpoint: rows that were too young at the last look would else be in all later checkpoints.

/// A look begins when there are so many new rows, bytes, or this part of all.
const NEW_BYTES_MIN: usize = 4 << 20;
const NEW_PART: usize = 1_024;

/// How the tables stand.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct RowUse {
    /// The memory of rows that may be copied, bytes.
    pub(super) bytes: usize,
    /// The bytes of all copies that were ever outdated.
    pub(super) outdated_bytes: u64,
    /// Snapshots and checkpoints that have begun.
    pub(super) snapshot_count: u32,
}

/// What is known of the rows in memory.
#[derive(Default, Debug)]
pub(super) struct Copies {
    is_looking: bool,
    /// After the last look.
    known: RowUse,
}

impl Copies {
    /// Whether rows are to be copied now. None are while they take no more than `above` bytes.
    pub(super) fn are_wanted(&mut self, now: RowUse, above: usize) -> bool {
        if now.bytes <= above {
            self.is_looking = false;
            return false;
        }
        self.known.bytes = self.known.bytes.min(now.bytes);
        let changed = usize::try_from(now.outdated_bytes.saturating_sub(self.known.outdated_bytes));
        let new = (now.bytes - self.known.bytes).saturating_add(changed.unwrap_or(usize::MAX));
        self.is_looking |= new > NEW_BYTES_MIN.min(above).max(now.bytes / NEW_PART);
        self.is_looking |= now.snapshot_count != self.known.snapshot_count;
        self.is_looking
    }

    /// So many bytes of rows have left memory: those that take their places are new.
    pub(super) fn note_room(&mut self, bytes: usize) {
        self.known.bytes = self.known.bytes.saturating_sub(bytes);
    }

    /// Whether a look goes on.
    pub(super) fn are_looked_for(&self) -> bool {
        self.is_looking
    }

    /// All rows have been looked at.
    pub(super) fn end(&mut self, known: RowUse) {
        *self = Self { is_looking: false, known };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABOVE: usize = 64 << 20;

    fn of_mib(mib: usize) -> RowUse {
        RowUse { bytes: mib << 20, ..RowUse::default() }
    }

    #[test]
    fn a_look_begins_when_many_rows_are_new_and_lasts_until_all_were_seen() {
        let mut copies = Copies::default();
        let just_above = RowUse { bytes: ABOVE + 1, ..RowUse::default() };
        assert!(!copies.are_wanted(of_mib(64), ABOVE) && copies.are_wanted(just_above, ABOVE));
        assert!(copies.are_wanted(just_above, ABOVE), "it goes on");
        copies.end(of_mib(100));
        assert!(!copies.are_wanted(of_mib(103), ABOVE) && copies.are_wanted(of_mib(105), ABOVE));
        copies.end(RowUse { outdated_bytes: 10 << 20, ..of_mib(20_000) });
        let grown = RowUse { outdated_bytes: 10 << 20, ..of_mib(20_015) };
        assert!(!copies.are_wanted(grown, ABOVE), "a small part is new");
        let changed = RowUse { outdated_bytes: 20 << 20, ..grown };
        assert!(copies.are_wanted(changed, ABOVE), "changed rows are new as well");
        copies.end(of_mib(2_000));
        assert!(!copies.are_wanted(of_mib(1_000), ABOVE) && copies.are_wanted(of_mib(1_005), ABOVE));
    }

    #[test]
    fn rows_are_new_when_others_have_made_room_for_them() {
        let mut copies = Copies::default();
        copies.end(of_mib(1_000));
        copies.note_room(3 << 20);
        assert!(!copies.are_wanted(of_mib(1_000), ABOVE));
        copies.note_room(2 << 20);
        assert!(copies.are_wanted(of_mib(1_000), ABOVE));
    }

    #[test]
    fn one_look_follows_each_checkpoint() {
        let (mut copies, behind) = (Copies::default(), RowUse { snapshot_count: 1, ..of_mib(1_000) });
        copies.end(of_mib(1_000));
        assert!(copies.are_wanted(behind, ABOVE));
        copies.end(behind);
        assert!(!copies.are_wanted(behind, ABOVE));
    }
}
