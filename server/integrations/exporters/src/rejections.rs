//! Tells a record that a target rejects from a target that rejects everything.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidemill_sinks::Failure;

use crate::limits::REJECTION_STREAK_MAX;

/// Why a write failed as a whole.
#[derive(Debug)]
pub enum WriteError {
    /// A retry may succeed.
    Unavailable(Failure),
    /// The request is too large, or contains an invalid item. It is split until the cause is isolated.
    Rejected(String),
}

impl From<Failure> for WriteError {
    fn from(failure: Failure) -> Self {
        Self::Unavailable(failure)
    }
}

/// An item that the target rejected: its index in the write, and the reason.
pub type Rejection = (usize, String);

fn target_at_fault(evidence: &str) -> Failure {
    Failure::from(format!(
        "{evidence}; repair the target, or set check-target = false if the records really are invalid"
    ))
}

/// Counts the consecutive records that a target has rejected on one partition. Clones share the count, so it survives a
/// retry. The default counts nothing, and turns the checks of the target off.
#[derive(Clone, Default)]
pub struct Streak(Option<Arc<AtomicUsize>>);

impl Streak {
    /// The setting `check-target`.
    pub fn new(checks_target: bool) -> Self {
        Self(checks_target.then(Arc::default))
    }

    pub fn length(&self) -> usize {
        self.0.as_ref().map_or(0, |length| length.load(Ordering::Relaxed))
    }

    /// Returns a target failure if `length` consecutive rejections reach [`REJECTION_STREAK_MAX`].
    fn check(&self, length: usize) -> Result<(), Failure> {
        match self.0.is_some() && length >= REJECTION_STREAK_MAX {
            true => Err(target_at_fault(&format!(
                "the target has rejected {REJECTION_STREAK_MAX} consecutive records"
            ))),
            false => Ok(()),
        }
    }

    /// Stores a length, unless it is too long.
    pub fn set(&self, length: usize) -> Result<(), Failure> {
        self.check(length)?;
        self.0.iter().for_each(|stored| stored.store(length, Ordering::Relaxed));
        Ok(())
    }
}

/// Writes items in order, and returns those that were rejected. A rejected write is split in half until its cause is found.
///
/// An item is blamed only if the target accepts a write without items and then rejects the item again, and only while the
/// streak is short.
pub fn write_splitting<T>(
    items: &[T],
    streak: &Streak,
    mut write: impl FnMut(&[T]) -> Result<Vec<Rejection>, WriteError>,
) -> Result<Vec<Rejection>, Failure> {
    // A stack, so that the halves of a rejected write stay in order. The flag is set if no check is needed.
    let mut writes: Vec<(Range<usize>, bool)> = vec![(0..items.len(), streak.0.is_none())];
    // The length of the latest streak, and the index that would continue it.
    let (mut rejections, mut length, mut next) = (Vec::new(), streak.length(), 0);
    while let Some((range, is_checked)) = writes.pop().filter(|(range, _)| !range.is_empty()) {
        let known_count = rejections.len();
        match write(&items[range.clone()]) {
            Ok(some) => {
                rejections.extend(some.into_iter().map(|(index, reason)| (range.start + index, reason)))
            }
            Err(WriteError::Unavailable(failure)) => return Err(failure),
            Err(WriteError::Rejected(_)) if range.len() > 1 => {
                let middle = range.start + range.len() / 2;
                writes.extend([(middle..range.end, is_checked), (range.start..middle, is_checked)]);
            }
            Err(WriteError::Rejected(reason)) if is_checked => rejections.push((range.start, reason)),
            Err(WriteError::Rejected(_)) => match write(&[]) {
                Ok(_) => writes.push((range, true)),
                Err(WriteError::Unavailable(failure)) => return Err(target_at_fault(&failure.to_string())),
                Err(WriteError::Rejected(_)) => {
                    return Err(target_at_fault("the target rejects even an empty request"));
                }
            },
        }
        for (index, _) in &rejections[known_count..] {
            (length, next) = (if *index == next { length + 1 } else { 1 }, index + 1);
            streak.check(length)?;
        }
    }
    streak.set(if next == items.len() { length } else { 0 })?;
    Ok(rejections)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes the numbers below `count`, and returns the rejected ones. `rejects` gets each write and its number.
    fn run(
        count: usize,
        checks_target: bool,
        rejects: impl Fn(&[usize], usize) -> bool,
    ) -> Option<Vec<usize>> {
        let (items, mut stored, mut attempts) = (Vec::from_iter(0..count), Vec::<usize>::new(), 0..);
        let rejections = write_splitting(&items, &Streak::new(checks_target), |part| {
            if rejects(part, attempts.next().unwrap()) {
                return Err(WriteError::Rejected(String::new()));
            }
            stored.extend(part);
            Ok(Vec::new())
        });
        let rejected: Vec<usize> = rejections.ok()?.into_iter().map(|(index, _)| index).collect();
        assert_eq!(stored, Vec::from_iter(items.into_iter().filter(|item| !rejected.contains(item))));
        Some(rejected)
    }

    #[test]
    fn only_bad_items_are_blamed() {
        assert_eq!(run(50, true, |part, _| part.contains(&0) || part.contains(&31)), Some(vec![0, 31]));
        assert_eq!(run(400, true, |part, _| part.iter().any(|it| it % 2 == 0)).unwrap().len(), 200);
        assert_eq!(run(400, true, |part, _| part.iter().any(|it| (7..106).contains(it))).unwrap().len(), 99);
    }

    #[test]
    fn a_streak_spans_writes_and_ends_with_an_accepted_item() {
        let streak = Streak::new(true);
        let write = |items: &[bool]| {
            let rejected = |part: &[bool]| {
                (0..part.len()).filter(|at| part[*at]).map(|at| (at, String::new())).collect()
            };
            write_splitting(items, &streak, |part| Ok(rejected(part))).is_ok()
        };
        assert!((1..REJECTION_STREAK_MAX).all(|_| write(&[true])));
        assert!(!write(&[true]) && !write(&[true, false]));
        assert!(write(&[false, true]) && write(&[true]));
    }

    #[test]
    fn a_bad_target_costs_no_item() {
        assert_eq!(run(3, true, |_, _| true), None);
        assert_eq!(run(400, true, |part, _| part.iter().any(|it| (7..107).contains(it))), None);
        for repaired_at in 0..12 {
            let rejected = run(8, true, |_, attempt| attempt < repaired_at);
            assert!(rejected.is_none_or(|it| it.is_empty()), "{repaired_at}");
        }
        assert_eq!(run(3, false, |_, _| true), Some(vec![0, 1, 2]));
    }
}
