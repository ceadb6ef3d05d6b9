//! Compiles the syntax tree of a pattern into a program for the matcher.

use super::class::{self, Folding};
use crate::budget;
use crate::limits::REGEX_SIZE_BYTES_MAX;
use fancy_regex::{Assertion, Expr, LookAround};
use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};
use std::collections::HashMap;
use std::sync::LazyLock;

/// The cost of compiling a node, units of work.
const NODE_COST: usize = 40;

#[derive(Clone, Copy, Debug)]
pub(super) enum Instruction {
    Char(char),
    /// A character of the class with this index.
    Class(u32),
    Any {
        newline: bool,
    },
    Assert(Assertion),
    /// `\G`.
    PreviousEnd,
    /// Continues at `first`, and at `second` if that fails. `index` numbers the splits.
    Split {
        first: u32,
        second: u32,
        index: u32,
    },
    Jump(u32),
    /// Stores the position in a slot.
    Save(u32),
    /// Leaves a loop if the iteration that stored its start in `slot` has matched nothing.
    ExitIfEmpty {
        slot: u32,
        exit: u32,
    },
    Backreference {
        group: u32,
        folding: Folding,
    },
    /// Moves back by this many characters.
    Back(u32),
    /// Fails unless the position is the one in this slot.
    At(u32),
    /// Matches the instructions up to the next `Accept` on their own, then continues at `next`.
    Nested {
        kind: Nested,
        next: u32,
    },
    Accept,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nested {
    Atomic,
    Look,
    NegativeLook,
}

/// A set of characters.
#[derive(Debug)]
pub(super) struct Class {
    ascii: u128,
    ranges: Vec<ClassUnicodeRange>,
}

impl Class {
    fn new(class: &ClassUnicode) -> Class {
        let ascii = class.iter().flat_map(|range| u32::from(range.start())..=u32::from(range.end()).min(127));
        Class { ascii: ascii.fold(0, |bits, code| bits | 1 << code), ranges: class.ranges().to_vec() }
    }

    #[inline]
    pub fn contains(&self, c: char) -> bool {
        if c.is_ascii() {
            return self.ascii >> u32::from(c) & 1 == 1;
        }
        budget::charge(20);
        let at = self.ranges.partition_point(|range| range.end() < c);
        self.ranges.get(at).is_some_and(|range| range.start() <= c)
    }
}

/// Whether a character is a nonspacing mark.
pub(super) fn is_accent(c: char) -> bool {
    static MARKS: LazyLock<Class> =
        LazyLock::new(|| Class::new(&class::exact(r"\p{Mn}").expect("the Unicode tables are compiled in")));
    !c.is_ascii() && MARKS.contains(c)
}

/// A compiled pattern.
#[derive(Debug, Default)]
pub(crate) struct Pattern {
    pub(super) program: Vec<Instruction>,
    pub(super) classes: Vec<Class>,
    /// The number of groups, including the whole match. Group `n` has the slots `2n` and `2n + 1`.
    pub(super) groups: usize,
    pub(super) slots: u32,
    pub(super) splits: u32,
    pub(super) has_backreferences: bool,
    /// The ASCII characters with which a match can start after the start of the text.
    pub(super) first: u128,
    names: HashMap<String, usize>,
}

impl Pattern {
    /// Compiles a pattern in the dialect of `fancy_regex`; `None` if it is invalid or too large.
    pub(super) fn new(text: &str) -> Option<Pattern> {
        // The parser limits the depth of the tree, and with it the recursion here.
        let tree = Expr::parse_tree(text).ok()?;
        let groups = 1 + count_groups(&tree.expr);
        let names =
            tree.named_groups.into_iter().filter_map(|(name, all)| Some((name, *all.last()?))).collect();
        let pattern = Pattern { groups, slots: 2 * groups as u32, names, ..Pattern::default() };
        let mut compiler = Compiler {
            pattern,
            folding: Folding::Ascii,
            next_group: 1,
            known_classes: HashMap::new(),
            bytes: 0,
        };
        compiler.node(&tree.expr)?;
        compiler.push(Instruction::Accept)?;
        let mut pattern = compiler.pattern;
        pattern.first = pattern.first_characters();
        Some(pattern)
    }

    /// The number of the group with this name.
    pub(crate) fn group_named(&self, name: &str) -> Option<usize> {
        self.names.get(name).copied()
    }

    fn first_characters(&self) -> u128 {
        let (mut first, mut seen, mut open) = (0, vec![false; self.program.len()], vec![0_u32]);
        while let Some(at) = open.pop() {
            if std::mem::replace(&mut seen[at as usize], true) {
                continue;
            }
            match self.program[at as usize] {
                Instruction::Char(c) => first |= 1_u128.checked_shl(c.into()).unwrap_or(0),
                Instruction::Class(class) => first |= self.classes[class as usize].ascii,
                Instruction::Assert(Assertion::StartText) => {}
                Instruction::Assert(_) | Instruction::PreviousEnd | Instruction::Save(_) => open.push(at + 1),
                Instruction::Split { first, second, .. } => open.extend([first, second]),
                Instruction::Jump(next)
                | Instruction::Nested { kind: Nested::Look | Nested::NegativeLook, next } => {
                    open.push(next);
                }
                Instruction::ExitIfEmpty { exit, .. } => open.extend([at + 1, exit]),
                _ => return u128::MAX,
            }
        }
        first
    }
}

struct Compiler {
    pattern: Pattern,
    /// The effect of the flag `i` here. Nodes are compiled in the order of the text, and each group restores it.
    folding: Folding,
    next_group: u32,
    /// Indices of classes by their node, which a counted repetition compiles several times.
    known_classes: HashMap<*const Expr, u32>,
    /// The size of the program and its classes.
    bytes: usize,
}

impl Compiler {
    fn here(&self) -> u32 {
        self.pattern.program.len() as u32
    }

    fn push(&mut self, instruction: Instruction) -> Option<u32> {
        self.bytes += size_of::<Instruction>();
        self.pattern.program.push(instruction);
        (!budget::exceeds(self.bytes, REGEX_SIZE_BYTES_MAX, budget::Exceeded::Pattern))
            .then(|| self.here() - 1)
    }

    /// Reserves an instruction whose target is not known yet.
    fn reserve(&mut self) -> Option<u32> {
        self.push(Instruction::Accept)
    }

    /// Makes a reserved instruction a choice between the next instruction and the end of the program so far.
    fn split(&mut self, at: u32, prefers_next: bool) {
        let (first, second) = if prefers_next { (at + 1, self.here()) } else { (self.here(), at + 1) };
        self.pattern.program[at as usize] = Instruction::Split { first, second, index: self.pattern.splits };
        self.pattern.splits += 1;
    }

    fn node(&mut self, node: &Expr) -> Option<()> {
        budget::charge(NODE_COST);
        let own = self.folding;
        let folding = |ignores_case: &bool| if *ignores_case { own } else { Folding::None };
        let instruction = match node {
            Expr::Empty => return Some(()),
            Expr::Concat(parts) => return parts.iter().try_for_each(|part| self.node(part)),
            Expr::Alt(choices) => return self.alternatives(choices),
            Expr::Repeat { child, lo, hi, greedy } => return self.repeat(child, *lo, *hi, *greedy),
            Expr::AtomicGroup(inner) => return self.nested(Nested::Atomic, |this| this.node(inner)),
            Expr::LookAround(inner, look) => return self.look_around(inner, *look),
            Expr::Literal { val, casei: false } => {
                return val.chars().try_for_each(|c| self.push(Instruction::Char(c)).map(drop));
            }
            Expr::Literal { val, casei: true } => {
                self.class(node, || class::fold(class::single(val)?, own))?
            }
            Expr::Delegate { inner, casei } => self.class(node, || class::parse(inner, folding(casei)))?,
            Expr::Any { newline, crlf: false } => Instruction::Any { newline: *newline },
            Expr::Assertion(mark @ (Assertion::LeftWordBoundary | Assertion::RightWordBoundary)) => {
                let is_start = *mark == Assertion::LeftWordBoundary;
                self.folding = if is_start { Folding::Unicode } else { Folding::Ascii };
                return Some(());
            }
            Expr::Assertion(
                assertion @ (Assertion::StartText
                | Assertion::EndText
                | Assertion::EndTextIgnoreTrailingNewlines { crlf: false }
                | Assertion::StartLine { crlf: false }
                | Assertion::EndLine { crlf: false }
                | Assertion::WordBoundary
                | Assertion::NotWordBoundary),
            ) => Instruction::Assert(*assertion),
            Expr::ContinueFromPreviousMatchEnd => Instruction::PreviousEnd,
            Expr::Group(inner) => {
                let group = self.next_group;
                self.next_group += 1;
                self.push(Instruction::Save(2 * group))?;
                self.node(inner)?;
                Instruction::Save(2 * group + 1)
            }
            Expr::Backref { group, casei } if (1..self.pattern.groups).contains(group) => {
                self.pattern.has_backreferences = true;
                Instruction::Backreference { group: *group as u32, folding: folding(casei) }
            }
            // Java has no conditionals, subroutines or other assertions.
            _ => return None,
        };
        self.push(instruction).map(drop)
    }

    fn class(&mut self, node: &Expr, read: impl FnOnce() -> Option<ClassUnicode>) -> Option<Instruction> {
        if let Some(index) = self.known_classes.get(&std::ptr::from_ref(node)) {
            return Some(Instruction::Class(*index));
        }
        budget::charge(10 * NODE_COST);
        let (class, index) = (Class::new(&read()?), self.pattern.classes.len() as u32);
        self.bytes += size_of::<Class>() + size_of_val(&*class.ranges);
        self.pattern.classes.push(class);
        self.known_classes.insert(node, index);
        Some(Instruction::Class(index))
    }

    fn alternatives(&mut self, choices: &[Expr]) -> Option<()> {
        let (last, others) = choices.split_last()?;
        let mut jumps = Vec::new();
        for choice in others {
            let split = self.reserve()?;
            self.node(choice)?;
            jumps.push(self.reserve()?);
            self.split(split, true);
        }
        self.node(last)?;
        let end = self.here();
        jumps.into_iter().for_each(|at| self.pattern.program[at as usize] = Instruction::Jump(end));
        Some(())
    }

    /// Counted repetitions are unrolled. All copies of a group have the same number.
    fn repeat(&mut self, child: &Expr, least: usize, most: usize, greedy: bool) -> Option<()> {
        if least > most {
            return None;
        }
        let first_group = self.next_group;
        let copy = |this: &mut Self| {
            this.next_group = first_group;
            this.node(child)
        };
        (0..least).try_for_each(|_| copy(self))?;
        if most == usize::MAX {
            let split = self.reserve()?;
            if length(child).0 > 0 {
                copy(self)?;
            } else {
                let slot = self.pattern.slots;
                self.pattern.slots += 1;
                self.push(Instruction::Save(slot))?;
                copy(self)?;
                self.push(Instruction::ExitIfEmpty { slot, exit: self.here() + 2 })?;
            }
            self.push(Instruction::Jump(split))?;
            self.split(split, greedy);
        } else {
            let mut splits = Vec::new();
            for _ in least..most {
                splits.push(self.reserve()?);
                copy(self)?;
            }
            splits.into_iter().for_each(|split| self.split(split, greedy));
        }
        self.next_group = first_group + count_groups(child) as u32;
        Some(())
    }

    fn nested(&mut self, kind: Nested, body: impl FnOnce(&mut Self) -> Option<()>) -> Option<()> {
        let at = self.reserve()?;
        body(self)?;
        self.push(Instruction::Accept)?;
        self.pattern.program[at as usize] = Instruction::Nested { kind, next: self.here() };
        Some(())
    }

    fn look_around(&mut self, inner: &Expr, look: LookAround) -> Option<()> {
        let is_positive = matches!(look, LookAround::LookAhead | LookAround::LookBehind);
        let kind = if is_positive { Nested::Look } else { Nested::NegativeLook };
        let is_ahead = matches!(look, LookAround::LookAhead | LookAround::LookAheadNeg);
        self.nested(kind, |this| if is_ahead { this.node(inner) } else { this.behind(inner) })
    }

    /// Matches a node that ends at the current position. Its length must be bounded, and the shortest is tried first.
    fn behind(&mut self, node: &Expr) -> Option<()> {
        let ((least, most), slot) = (length(node), self.pattern.slots);
        if most == usize::MAX {
            return None;
        }
        self.pattern.slots += 1;
        self.push(Instruction::Save(slot))?;
        self.push(Instruction::Back(u32::try_from(least).ok()?))?;
        let mut splits = Vec::new();
        for _ in least..most {
            splits.push(self.reserve()?);
            self.push(Instruction::Back(1))?;
        }
        splits.into_iter().for_each(|split| self.split(split, false));
        self.node(node)?;
        self.push(Instruction::At(slot)).map(drop)
    }
}

fn count_groups(node: &Expr) -> usize {
    budget::charge(4);
    match node {
        Expr::Concat(parts) | Expr::Alt(parts) => parts.iter().map(count_groups).sum(),
        Expr::Group(inner) => 1 + count_groups(inner),
        Expr::LookAround(inner, _) | Expr::AtomicGroup(inner) | Expr::Repeat { child: inner, .. } => {
            count_groups(inner)
        }
        _ => 0,
    }
}

/// The minimal and the maximal number of characters that a node matches.
fn length(node: &Expr) -> (usize, usize) {
    budget::charge(6);
    match node {
        Expr::Any { .. } | Expr::Delegate { .. } => (1, 1),
        Expr::Literal { val, .. } => (val.chars().count(), val.chars().count()),
        Expr::Concat(parts) => {
            parts.iter().map(length).fold((0, 0), |a, b| (a.0.saturating_add(b.0), a.1.saturating_add(b.1)))
        }
        Expr::Alt(parts) => {
            parts.iter().map(length).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or((0, 0))
        }
        Expr::Group(inner) => length(inner),
        Expr::AtomicGroup(inner) => length(inner),
        Expr::Repeat { child, lo, hi, .. } => {
            let (least, most) = length(child);
            (least.saturating_mul(*lo), most.saturating_mul(*hi))
        }
        Expr::Backref { .. } => (0, usize::MAX),
        _ => (0, 0),
    }
}
