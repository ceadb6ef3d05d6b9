//! Parses character classes.
//!
//! `regex_syntax` folds the case of a range by visiting each of its characters, which takes milliseconds for a range
//! such as `\p{Any}`. This module follows the same rules, but visits only the few thousand characters that have a case.

use crate::budget;
use regex_syntax::ast::{self, Ast, ClassBracketed, ClassSet, ClassSetBinaryOpKind, ClassSetItem};
use regex_syntax::hir::{self, ClassUnicode, ClassUnicodeRange, HirKind};
use std::sync::LazyLock;

/// Costs in units of work: of parsing a byte, of loading a Unicode property, of folding a class, and of folding one
/// character that has a case.
const BYTE_COST: usize = 200;
const PROPERTY_COST: usize = 40_000;
const FOLDING_COST: usize = 3_000;
const FOLDED_CHARACTER_COST: usize = 100;

/// All characters that case folding maps to other characters.
static CASED: LazyLock<ClassUnicode> =
    LazyLock::new(|| exact(r"\p{Changes_When_Casemapped}").expect("the Unicode tables are compiled in"));

/// The letters whose case is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Folding {
    None,
    Ascii,
    Unicode,
}

/// Parses a pattern that matches one character; `None` if it is invalid.
pub(super) fn parse(text: &str, folding: Folding) -> Option<ClassUnicode> {
    let properties = text.matches("\\p").count() + text.matches("\\P").count();
    // Each item is merged into the sorted ranges before it.
    budget::charge((text.len() + 10) * (BYTE_COST + text.len() + 1_000 * properties.min(10)));
    budget::charge(properties * PROPERTY_COST);
    if folding == Folding::None {
        return exact(text);
    }
    match &ast::parse::Parser::new().parse(text).ok()? {
        Ast::ClassBracketed(class) => bracketed(text, class, folding),
        Ast::ClassUnicode(class) => named(text, class.is_negated()),
        Ast::ClassPerl(_) => exact(text),
        _ => fold(exact(text)?, folding),
    }
}

/// The class that contains the only character of `text`.
pub(super) fn single(text: &str) -> Option<ClassUnicode> {
    let c: char = text.parse().ok()?;
    Some(range(c, c))
}

/// Adds the other cases of all characters.
pub(super) fn fold(mut class: ClassUnicode, folding: Folding) -> Option<ClassUnicode> {
    let letters = if folding == Folding::Ascii { &range('A', 'z') } else { &*CASED };
    let mut cased = class.clone();
    cased.intersect(letters);
    let count = class.ranges().len() + cased.iter().map(ClassUnicodeRange::len).sum::<usize>();
    budget::charge(FOLDING_COST + count * FOLDED_CHARACTER_COST);
    cased.try_case_fold_simple().ok()?;
    cased.intersect(letters);
    class.union(&cased);
    Some(class)
}

fn range(start: char, end: char) -> ClassUnicode {
    ClassUnicode::new([ClassUnicodeRange::new(start, end)])
}

/// Parses a case-sensitive class.
pub(super) fn exact(text: &str) -> Option<ClassUnicode> {
    match regex_syntax::parse(text).ok()?.into_kind() {
        HirKind::Class(hir::Class::Unicode(class)) => Some(class),
        HirKind::Class(hir::Class::Bytes(class)) => class.to_unicode_class(),
        HirKind::Literal(literal) => single(std::str::from_utf8(&literal.0).ok()?),
        _ => None,
    }
}

fn negated_if(is_negated: bool, mut class: ClassUnicode) -> ClassUnicode {
    if is_negated {
        class.negate();
    }
    class
}

/// A Unicode property or a POSIX class. Its case is folded before it is negated.
fn named(text: &str, is_negated: bool) -> Option<ClassUnicode> {
    Some(negated_if(is_negated, fold(negated_if(is_negated, exact(text)?), Folding::Unicode)?))
}

/// The parser limits the nesting of brackets, and with it the recursion here.
fn bracketed(text: &str, class: &ClassBracketed, folding: Folding) -> Option<ClassUnicode> {
    Some(negated_if(class.negated, set(text, &class.kind, folding)?))
}

fn set(text: &str, class: &ClassSet, folding: Folding) -> Option<ClassUnicode> {
    let operation = match class {
        ClassSet::Item(inner) => return fold(item(text, inner, folding)?, folding),
        ClassSet::BinaryOp(operation) => operation,
    };
    let (mut left, right) = (set(text, &operation.lhs, folding)?, set(text, &operation.rhs, folding)?);
    match operation.kind {
        ClassSetBinaryOpKind::Intersection => left.intersect(&right),
        ClassSetBinaryOpKind::Difference => left.difference(&right),
        ClassSetBinaryOpKind::SymmetricDifference => left.symmetric_difference(&right),
    }
    Some(left)
}

fn item(text: &str, class: &ClassSetItem, folding: Folding) -> Option<ClassUnicode> {
    let source = &text[class.span().start.offset..class.span().end.offset];
    match class {
        ClassSetItem::Empty(_) => Some(ClassUnicode::empty()),
        ClassSetItem::Literal(literal) => Some(range(literal.c, literal.c)),
        ClassSetItem::Range(bounds) => Some(range(bounds.start.c, bounds.end.c)),
        ClassSetItem::Ascii(posix) => named(&format!("[{source}]"), posix.negated),
        ClassSetItem::Unicode(property) => named(source, property.is_negated()),
        ClassSetItem::Perl(_) => exact(source),
        ClassSetItem::Bracketed(inner) => bracketed(text, inner, folding),
        ClassSetItem::Union(union) => union.items.iter().try_fold(ClassUnicode::empty(), |mut all, inner| {
            all.union(&item(text, inner, folding)?);
            Some(all)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{Reading, limited};

    #[test]
    fn case_is_folded_as_in_regex_syntax() {
        let classes = [
            r"\p{Any}",
            r"\P{Lu}",
            r"\p{Greek}",
            r"\P{Changes_When_Casemapped}",
            r"\W",
            r"[k]",
            r"[^k-sß]",
            r"[\P{Ll}ǅ]",
            r"[[:^upper:]1]",
            r"[a-z&&[^AEIOU]]",
            r"[\w--[a-f]]",
            r"[a-m~~H-Z]",
            r"[\x{100}-\x{10FFFF}]",
        ];
        for text in classes {
            let expected = exact(&format!("(?i){text}"));
            assert!(expected.is_some() && parse(text, Folding::Unicode) == expected, "{text}");
        }
        let mut uncased = negated_if(true, CASED.clone());
        uncased.case_fold_simple();
        assert!(negated_if(true, uncased) == *CASED, "no other character has a case");
    }

    #[test]
    fn folding_is_charged_for_the_characters_that_have_a_case() {
        let steps = |text| {
            let reading = Reading::now();
            assert!(limited(|| parse(text, Folding::Unicode)).is_ok_and(|class| class.is_some()));
            reading.steps_since()
        };
        assert!(steps("[a-z]") < 500);
        for text in [r"\p{Any}", r"[\x{0}-\x{10FFFF}]"] {
            assert!((5_000..20_000).contains(&steps(text)), "{text}: {}", steps(text));
        }
    }
}
