//! A bounded table of what happened lately, by a keyed hash: what was hashed cannot be found out from it.

use std::collections::HashMap;

use ring::hmac;
use ring::rand::SystemRandom;

/// What stands for a secret or a name in tables.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Mark(pub(crate) [u8; 32]);

/// Makes marks; its key never leaves the process.
pub(crate) struct Marker(hmac::Key);

impl Marker {
    pub(crate) fn new() -> Self {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        Self(key.expect("the system gives random numbers"))
    }

    /// The mark of some parts. Their lengths count, so that no two lists of parts give the same bytes.
    pub(crate) fn mark(&self, parts: &[&[u8]]) -> Mark {
        let mut context = hmac::Context::with_key(&self.0);
        for part in parts {
            context.update(&(part.len() as u64).to_le_bytes());
            context.update(part);
        }
        Mark(context.sign().as_ref().try_into().expect("SHA-256 gives 32 bytes"))
    }
}

/// Values that are forgotten at their time.
pub(crate) struct Recent<V> {
    entries: HashMap<Mark, (V, u64)>,
    count_max: usize,
}

impl<V> Recent<V> {
    pub(crate) fn new(count_max: usize) -> Self {
        assert!(count_max > 0, "a table has room for something");
        Self { entries: HashMap::new(), count_max }
    }

    pub(crate) fn get(&self, mark: &Mark, now_ns: u64) -> Option<&V> {
        self.entries.get(mark).filter(|(_, until_ns)| *until_ns > now_ns).map(|(value, _)| value)
    }

    /// Keeps a value until its time. Where there is no room, what is over goes first, then the earliest to end.
    pub(crate) fn insert(&mut self, mark: Mark, value: V, until_ns: u64, now_ns: u64) {
        if self.entries.len() >= self.count_max && !self.entries.contains_key(&mark) {
            self.make_room(now_ns);
        }
        self.entries.insert(mark, (value, until_ns));
        assert!(self.entries.len() <= self.count_max, "the table is bounded");
    }

    /// Frees an eighth of the table at least, so that it is gone through seldom.
    fn make_room(&mut self, now_ns: u64) {
        self.entries.retain(|_, (_, until_ns)| *until_ns > now_ns);
        let kept_max = self.count_max - self.count_max.div_ceil(8);
        if self.entries.len() > kept_max {
            let mut ends: Vec<u64> = self.entries.values().map(|(_, until_ns)| *until_ns).collect();
            let surplus = ends.len() - kept_max;
            let (_, last_to_go, _) = ends.select_nth_unstable(surplus - 1);
            let last_to_go = *last_to_go;
            let mut left = surplus;
            self.entries.retain(|_, (_, until_ns)| {
                let goes = left > 0 && *until_ns <= last_to_go;
                left -= usize::from(goes);
                !goes
            });
        }
    }

    pub(crate) fn remove(&mut self, mark: &Mark) {
        self.entries.remove(mark);
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut V) -> bool) {
        self.entries.retain(|_, (value, _)| keep(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_forgets_what_ends_first() {
        let marker = Marker::new();
        let mark = |number: u64| marker.mark(&[&number.to_le_bytes()]);
        let mut recent = Recent::new(16);
        for number in 0..40 {
            recent.insert(mark(number), number, 100 + number, 0);
            assert!(recent.entries.len() <= 16);
        }
        assert_eq!(recent.get(&mark(39), 0), Some(&39));
        assert_eq!(recent.get(&mark(0), 0), None, "it made room");
        assert_eq!(recent.get(&mark(39), 139), None, "its time is over");
    }

    #[test]
    fn marks_tell_parts_apart() {
        let marker = Marker::new();
        assert!(marker.mark(&[b"ab", b"c"]) != marker.mark(&[b"a", b"bc"]));
        assert!(marker.mark(&[b"a"]) == marker.mark(&[b"a"]));
        assert!(marker.mark(&[b"a"]) != Marker::new().mark(&[b"a"]), "each process has its key");
    }
}
