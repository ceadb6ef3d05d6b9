//! When rows in memory get copies on the disk, for the next start.
//!
//! A look for rows without a copy visits all that are in memory. So it begins only when there are many new ones.

/// A look begins when there are so many new rows, bytes, or this part of all.
const NEW_BYTES_MIN: usize = 8 << 20;
const NEW_PART: usize = 64;

/// What is known of the rows in memory.
#[derive(Default, Debug)]
pub(super) struct Copies {
    is_looking: bool,
    /// The bytes of rows that were in memory after the last look, and of copies that were outdated then.
    known_bytes: usize,
    known_outdated: u64,
}

impl Copies {
    /// Whether rows are to be copied now: there are so many bytes of them in memory, and of copies that are outdated.
    pub(super) fn are_wanted(&mut self, bytes: usize, outdated: u64, above: usize) -> bool {
        if bytes <= above {
            self.is_looking = false;
            return false;
        }
        self.known_bytes = self.known_bytes.min(bytes);
        let changed = usize::try_from(outdated.saturating_sub(self.known_outdated)).unwrap_or(usize::MAX);
        let new = (bytes - self.known_bytes).saturating_add(changed);
        self.is_looking |= new > NEW_BYTES_MIN.min(above).max(bytes / NEW_PART);
        self.is_looking
    }

    /// So many bytes of rows have left memory: those that take their places are new.
    pub(super) fn note_room(&mut self, bytes: usize) {
        self.known_bytes = self.known_bytes.saturating_sub(bytes);
    }

    /// Whether a look goes on.
    pub(super) fn are_looked_for(&self) -> bool {
        self.is_looking
    }

    /// All rows have been looked at.
    pub(super) fn end(&mut self, bytes: usize, outdated: u64) {
        *self = Self { is_looking: false, known_bytes: bytes, known_outdated: outdated };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_look_begins_when_many_rows_are_new_and_lasts_until_all_were_seen() {
        const ABOVE: usize = 64 << 20;
        let mut copies = Copies::default();
        assert!(!copies.are_wanted(ABOVE, 0, ABOVE) && copies.are_wanted(ABOVE + 1, 0, ABOVE));
        assert!(copies.are_wanted(ABOVE + 1, 0, ABOVE), "it goes on");
        copies.end(100 << 20, 0);
        assert!(!copies.are_wanted(107 << 20, 0, ABOVE) && copies.are_wanted(109 << 20, 0, ABOVE));
        copies.end(2_000 << 20, 5);
        assert!(!copies.are_wanted(2_030 << 20, 5, ABOVE), "less than a 64th is new");
        assert!(copies.are_wanted(2_030 << 20, 10 << 20, ABOVE), "changed rows are new as well");
        copies.end(2_000 << 20, 0);
        assert!(!copies.are_wanted(1_000 << 20, 0, ABOVE) && copies.are_wanted(1_070 << 20, 0, ABOVE));
    }

    #[test]
    fn rows_are_new_when_others_have_made_room_for_them() {
        let mut copies = Copies::default();
        copies.end(1_000 << 20, 0);
        copies.note_room(10 << 20);
        assert!(!copies.are_wanted(1_000 << 20, 0, 64 << 20));
        copies.note_room(6 << 20);
        assert!(copies.are_wanted(1_000 << 20, 0, 64 << 20));
    }
}
