//! Finds the timers, subscriptions or other items of the element instances around and inside one element instance.

use super::State;

/// The bounds of a search.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// The element instance.
    pub top: i64,
    /// With fewer element instances inside it, the rows of other process instances are not read.
    pub small_count: usize,
    /// The maximum number of results.
    pub count_max: usize,
}

impl State {
    /// The smallest wanted items of an element instance, its ancestors and its descendants.
    ///
    /// `all` lists the candidates on the partition, in ascending order if the count is limited. `of_element` lists those of one
    /// element instance. The time is linear in the number of candidates or that of descendants, whichever is smaller.
    pub fn related<T: Copy + Ord, I: Iterator<Item = T>>(
        &self,
        Search { top, small_count, count_max }: Search,
        mut all: impl Iterator<Item = T>,
        of_element: impl Fn(i64) -> I,
        owner_if_wanted: impl Fn(T) -> Option<i64>,
    ) -> Vec<T> {
        let is_inside = |item: &T| {
            owner_if_wanted(*item)
                .is_some_and(|owner| owner > top && self.ancestry(owner).any(|key| key == top))
        };
        let mut found = Vec::new();
        let is_complete = self.subtree(top).skip(small_count).any(|_| {
            let next = all.next();
            found.extend(next.filter(is_inside));
            next.is_none() || found.len() == count_max
        });
        let inside = (!is_complete).then(|| self.subtree(top).skip(1)).into_iter().flatten();
        found.extend(
            self.ancestry(top)
                .chain(inside)
                .flat_map(of_element)
                .filter(|item| owner_if_wanted(*item).is_some()),
        );
        found.sort_unstable();
        found.dedup();
        found.truncate(count_max);
        found
    }
}
