//! A backtracking matcher that charges the budget for each instruction.
//!
//! Without backreferences, the outcome of a split depends only on the position. The matcher then tries each split at
//! most once per position, so that a search takes linear time in the length of the text, apart from lookaround and
//! atomic groups.

use super::class::Folding;
use super::compile::{Instruction, Nested, Pattern, is_accent};
use crate::budget;
use fancy_regex::Assertion;
use std::ops::Range;

/// The cost of an instruction, units of work.
const INSTRUCTION_COST: usize = 6;
/// The content of a slot that was not set.
const UNSET: u32 = u32::MAX;
/// Marks a frame that restores a slot.
const RESTORE: u32 = 1 << 31;

/// An instruction and a position to try later, or a slot with [`RESTORE`] and its previous content.
type Frame = (u32, u32);

/// Finds the matches of a pattern in a text, from left to right.
pub(crate) struct Matcher<'m> {
    pattern: &'m Pattern,
    text: &'m str,
    /// The start of the next search; `None` after the last one.
    from: Option<usize>,
    /// The position of `\G`.
    previous_end: usize,
    slots: Vec<u32>,
    stack: Vec<Frame>,
    /// One bit for each split and each position from `visited_from` on.
    visited: Vec<u64>,
    visited_from: usize,
}

/// The groups of a match. Group 0 is the whole match.
pub(crate) struct Captures<'c>(&'c [u32]);

impl Captures<'_> {
    /// The number of groups.
    pub fn len(&self) -> usize {
        self.0.len() / 2
    }

    /// The bytes of the whole match.
    pub fn whole(&self) -> Range<usize> {
        self.0[0] as usize..self.0[1] as usize
    }

    /// The bytes of a group, if it took part in the match.
    pub fn get(&self, group: usize) -> Option<Range<usize>> {
        let (start, end) = (self.0[2 * group], self.0[2 * group + 1]);
        (start <= end && end != UNSET).then_some(start as usize..end as usize)
    }
}

impl<'m> Matcher<'m> {
    pub fn new(pattern: &'m Pattern, text: &'m str) -> Matcher<'m> {
        assert!(text.len() < UNSET as usize, "strings are far shorter than 4 GiB");
        let (slots, stack, visited) = (Vec::new(), Vec::new(), Vec::new());
        Matcher { pattern, text, from: Some(0), previous_end: 0, slots, stack, visited, visited_from: 0 }
    }

    /// The next match. After an empty match the search continues one character later.
    pub fn next_match(&mut self) -> Option<Captures<'_>> {
        let from = self.from?;
        budget::charge(40 + self.pattern.slots as usize);
        self.slots.clear();
        self.slots.resize(self.pattern.slots as usize, UNSET);
        self.stack.clear();
        self.visited.clear();
        let mut next = Some(from);
        while let Some(start) = next {
            if self.visited.is_empty() || self.bit(start, 0) >= 64 * self.visited.len() {
                self.visited.clear();
                self.visited_from = start;
            }
            if let Some(end) = self.run(0, start, !self.pattern.has_backreferences) {
                (self.slots[0], self.slots[1]) = (start as u32, end as u32);
                self.previous_end = end;
                self.from = if start < end { Some(end) } else { self.after(end) };
                return Some(Captures(&self.slots[..2 * self.pattern.groups]));
            }
            next = self.after(start).map(|at| self.candidate(at));
        }
        self.from = None;
        None
    }

    #[inline]
    fn char_at(&self, at: usize) -> Option<char> {
        let byte = *self.text.as_bytes().get(at)?;
        if byte.is_ascii() { Some(char::from(byte)) } else { self.text[at..].chars().next() }
    }

    fn after(&self, at: usize) -> Option<usize> {
        self.char_at(at).map(|c| at + c.len_utf8())
    }

    /// Skips characters with which no match starts.
    fn candidate(&self, from: usize) -> usize {
        let is_useless = |byte: &&u8| byte.is_ascii() && self.pattern.first >> **byte & 1 == 0;
        let skipped = self.text.as_bytes()[from..].iter().take_while(is_useless).count();
        budget::charge(2 * INSTRUCTION_COST + skipped);
        from + skipped
    }

    fn bit(&self, at: usize, split: u32) -> usize {
        (at - self.visited_from) * self.pattern.splits as usize + split as usize
    }

    /// Marks a split as tried at a position. Returns whether it was tried before.
    #[inline]
    fn visit(&mut self, at: usize, split: u32) -> bool {
        let bit = self.bit(at, split);
        if bit / 64 >= self.visited.len() {
            let added = bit / 64 + 1 - self.visited.len();
            budget::charge(INSTRUCTION_COST + added);
            reserve(&mut self.visited, added);
            self.visited.resize(bit / 64 + 1, 0);
        }
        let (word, mask) = (&mut self.visited[bit / 64], 1 << (bit % 64));
        std::mem::replace(word, *word | mask) & mask != 0
    }

    #[inline]
    fn push(&mut self, frame: Frame) {
        budget::charge(INSTRUCTION_COST);
        reserve(&mut self.stack, 1);
        self.stack.push(frame);
    }

    /// Runs the program up to an `Accept`, and returns the position there. A run that fails leaves the slots and the
    /// stack unchanged. The recursion is bounded by the depth of the pattern.
    fn run(&mut self, mut next: u32, mut at: usize, remembers: bool) -> Option<usize> {
        let (pattern, base) = (self.pattern, self.stack.len());
        loop {
            budget::charge(INSTRUCTION_COST);
            let instruction = pattern.program[next as usize];
            next += 1;
            let past = |c: char| at + c.len_utf8();
            let reached = match instruction {
                Instruction::Accept => return Some(at),
                Instruction::Char(expected) => self.char_at(at).filter(|c| *c == expected).map(past),
                Instruction::Class(class) => {
                    self.char_at(at).filter(|c| pattern.classes[class as usize].contains(*c)).map(past)
                }
                Instruction::Any { newline } => {
                    self.char_at(at).filter(|c| newline || !is_line_terminator(*c)).map(past)
                }
                Instruction::Assert(assertion) => self.holds(assertion, at).then_some(at),
                Instruction::PreviousEnd => (at == self.previous_end).then_some(at),
                Instruction::Split { index, .. } if remembers && self.visit(at, index) => None,
                Instruction::Split { first, second, .. } => {
                    self.push((second, at as u32));
                    next = first;
                    Some(at)
                }
                Instruction::Jump(target) => {
                    next = target;
                    Some(at)
                }
                Instruction::Save(slot) => {
                    let previous = std::mem::replace(&mut self.slots[slot as usize], at as u32);
                    self.push((slot | RESTORE, previous));
                    Some(at)
                }
                Instruction::ExitIfEmpty { slot, exit } => {
                    next = if self.slots[slot as usize] as usize == at { exit } else { next };
                    Some(at)
                }
                Instruction::Backreference { group, folding } => self.repeated(group, folding, at),
                Instruction::Back(count) => {
                    budget::charge(2 * at.min(count as usize));
                    let starts = self.text[..at].char_indices().rev().map(|(start, _)| start);
                    std::iter::once(at).chain(starts).nth(count as usize)
                }
                Instruction::At(slot) => (self.slots[slot as usize] as usize == at).then_some(at),
                Instruction::Nested { kind, next: after } => {
                    let body = std::mem::replace(&mut next, after);
                    self.nested(kind, body, at)
                }
            };
            (next, at) = match reached {
                Some(at) => (next, at),
                None => self.backtrack(base).map(|(next, at)| (next, at as usize))?,
            };
        }
    }

    /// Returns the latest alternative above `base`, and restores the slots as they were there.
    #[inline]
    fn backtrack(&mut self, base: usize) -> Option<Frame> {
        while self.stack.len() > base {
            let (target, value) = self.stack.pop().expect("the stack is not empty");
            if target & RESTORE == 0 {
                return Some((target, value));
            }
            self.slots[(target & !RESTORE) as usize] = value;
        }
        None
    }

    fn nested(&mut self, kind: Nested, body: u32, at: usize) -> Option<usize> {
        budget::charge(2 * INSTRUCTION_COST);
        let base = self.stack.len();
        let Some(end) = self.run(body, at, false) else {
            return (kind == Nested::NegativeLook).then_some(at);
        };
        // The alternatives of the body are discarded. Its groups are restored when the matcher backtracks further.
        budget::charge(2 * (self.stack.len() - base));
        let mut kept = base;
        for index in base..self.stack.len() {
            if self.stack[index].0 & RESTORE != 0 {
                self.stack[kept] = self.stack[index];
                kept += 1;
            }
        }
        self.stack.truncate(kept);
        match kind {
            Nested::Atomic => Some(end),
            Nested::Look => Some(at),
            Nested::NegativeLook => None,
        }
    }

    /// The end of a repetition of the text that a group has matched.
    fn repeated(&self, group: u32, folding: Folding, at: usize) -> Option<usize> {
        let earlier = &self.text[Captures(&self.slots).get(group as usize)?];
        let here = self.text.get(at..at + earlier.len())?;
        budget::charge(earlier.len() / 8);
        let same_letter = |(a, b): (char, char)| {
            budget::charge(60);
            a.to_lowercase().eq(b.to_lowercase())
        };
        let is_same = match folding {
            Folding::None => here == earlier,
            Folding::Ascii => here.eq_ignore_ascii_case(earlier),
            Folding::Unicode => here == earlier || here.chars().zip(earlier.chars()).all(same_letter),
        };
        is_same.then_some(at + earlier.len())
    }

    fn holds(&self, assertion: Assertion, at: usize) -> bool {
        budget::charge(INSTRUCTION_COST);
        let (before, after) = (self.text[..at].chars().next_back(), self.char_at(at));
        // As in Java, CRLF is one line terminator, and no line starts at the end of the text.
        let is_line_edge =
            |c: Option<char>| c.is_none_or(is_line_terminator) && (before, after) != (Some('\r'), Some('\n'));
        let is_boundary = || self.ends_word(at) != self.after(at).is_some_and(|end| self.ends_word(end));
        match assertion {
            Assertion::StartText => before.is_none(),
            Assertion::EndText => after.is_none(),
            Assertion::EndTextIgnoreTrailingNewlines { .. } => {
                let rest = &self.text[at..];
                is_line_edge(after) && (rest == "\r\n" || rest.chars().nth(1).is_none())
            }
            Assertion::StartLine { .. } => after.is_some() && is_line_edge(before),
            Assertion::EndLine { .. } => is_line_edge(after),
            Assertion::WordBoundary => is_boundary(),
            Assertion::NotWordBoundary => !is_boundary(),
            _ => unreachable!("the compiler refuses other assertions"),
        }
    }

    /// Whether the character before a position is one of `\w`, or an accent on a letter or digit.
    fn ends_word(&self, end: usize) -> bool {
        let mut before = self.text[..end].chars().rev();
        match before.next() {
            Some(c) if is_accent(c) => before.find(|c| !is_accent(*c)).is_some_and(char::is_alphanumeric),
            c => c.is_some_and(|c| c.is_ascii_alphanumeric() || c == '_'),
        }
    }
}

pub(super) fn is_line_terminator(c: char) -> bool {
    matches!(c, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

/// Makes room for more items and accounts for the memory.
#[inline]
fn reserve<T>(items: &mut Vec<T>, added: usize) {
    if items.capacity() - items.len() < added {
        let more = added.max(items.len() / 4).max(32);
        budget::allocate(more * size_of::<T>());
        items.reserve_exact(more);
    }
}
