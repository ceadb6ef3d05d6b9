//! Regular expressions, and a cache of compiled ones.
//!
//! The `fancy_regex` crate parses patterns and `regex_syntax` resolves character classes. The matcher is our own,
//! because it has to charge the budget while it runs. The libraries cannot be interrupted, and one of their searches
//! can take minutes.

mod class;
mod compile;
mod dialect;
mod matcher;

pub(super) use compile::Pattern;
pub(super) use matcher::{Captures, Matcher};

use crate::budget;
use crate::limits::REGEX_CACHE_MAX;
use std::rc::Rc;

/// The maximal length of a pattern, bytes.
const PATTERN_BYTES_MAX: usize = 64 * 1024;
/// The cost of translating and parsing a byte of a pattern, units of work.
const PATTERN_BYTE_COST: usize = 150;

/// A cache of compiled patterns.
#[derive(Debug, Default)]
pub(crate) struct RegexCache {
    /// Least recently used first.
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    source: String,
    flags: String,
    /// `None` for an invalid pattern.
    pattern: Option<Rc<Pattern>>,
    /// The cost of compiling, and the last period of the budget in which it was charged.
    cost: usize,
    period: u64,
}

impl RegexCache {
    /// Returns the compiled pattern, or `None` if it is invalid.
    pub(super) fn get(&mut self, source: &str, flags: &str) -> Option<Rc<Pattern>> {
        if budget::exceeds(source.len(), PATTERN_BYTES_MAX, budget::Exceeded::Pattern) {
            return None;
        }
        // The cost is that of a full cache, whatever it contains.
        budget::charge(REGEX_CACHE_MAX * (2 + source.len() / 16));
        let flags: String = ['s', 'm', 'i', 'x'].iter().filter(|flag| flags.contains(**flag)).collect();
        let is_same = |it: &Entry| it.source == source && it.flags == flags;
        let period = budget::period();
        let entry = match self.entries.iter().rposition(is_same) {
            Some(at) => {
                let entry = self.entries.remove(at);
                if entry.period != period {
                    budget::charge(entry.cost);
                }
                Entry { period, ..entry }
            }
            None => {
                let (pattern, cost) = budget::measured(|| compile(source, &flags));
                Entry { source: source.to_owned(), flags, pattern, cost, period }
            }
        };
        if self.entries.len() >= REGEX_CACHE_MAX {
            self.entries.remove(0);
        }
        let pattern = entry.pattern.clone();
        self.entries.push(entry);
        pattern
    }
}

fn compile(source: &str, flags: &str) -> Option<Rc<Pattern>> {
    budget::charge(source.len() * PATTERN_BYTE_COST);
    let text = dialect::translate(&format!("(?{flags}){source}"))?;
    budget::charge((text.len() + 10) * PATTERN_BYTE_COST);
    Pattern::new(&text).map(Rc::new)
}

#[cfg(test)]
mod tests;
