//! A list in a response, whose length and size are limited.

use tidemill_record::{Serialize, json_size};

use crate::limits::{ANSWER_BYTES_MAX, LISTED_MAX};

/// Collects items until their number or the size of their JSON array reaches a limit.
pub struct Entries<T> {
    pub items: Vec<T>,
    pub is_complete: bool,
    count_max: usize,
    pub remaining_bytes: usize,
}

impl<T: Serialize> Entries<T> {
    pub fn new(count_max: usize, bytes_max: usize) -> Self {
        Self {
            items: Vec::new(),
            is_complete: true,
            count_max,
            remaining_bytes: bytes_max.saturating_sub("[".len()),
        }
    }

    /// Appends an item. If it exceeds a limit, the list ends without it and the result is false.
    pub fn add(&mut self, item: T) -> bool {
        let bytes = json_size(&item) + ",".len();
        self.is_complete &= self.items.len() < self.count_max && bytes <= self.remaining_bytes;
        if self.is_complete {
            self.remaining_bytes -= bytes;
            self.items.push(item);
        }
        self.is_complete
    }

    /// Appends items until one exceeds a limit.
    pub fn with(mut self, items: impl IntoIterator<Item = T>) -> Self {
        items.into_iter().all(|item| self.add(item));
        self
    }
}

/// Takes the items that fit into one response. Also returns the position of the first one that does not.
pub fn page<T: Serialize>(items: impl IntoIterator<Item = (i64, T)>) -> (Vec<T>, Option<i64>) {
    let mut entries = Entries::new(LISTED_MAX, ANSWER_BYTES_MAX);
    let next = items.into_iter().find_map(|(position, item)| (!entries.add(item)).then_some(position));
    assert!(next.is_none() || !entries.items.is_empty(), "any single item fits into a response");
    (entries.items, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_ends_at_the_first_limit() {
        let check = |count_max, bytes_max, expected: &[i32], is_complete| {
            let entries = Entries::new(count_max, bytes_max).with([1, 22, 333, 4]);
            assert_eq!(
                (entries.is_complete, &entries.items[..]),
                (is_complete, expected),
                "{count_max} {bytes_max}"
            );
        };
        check(4, "[1,22,333,4]".len(), &[1, 22, 333, 4], true);
        check(2, 100, &[1, 22], false);
        check(4, "[1,22,333]".len() - 1, &[1, 22], false);
        check(4, 2, &[], false);
    }
}
