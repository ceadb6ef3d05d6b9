//! Compares the matcher with that of `fancy_regex` on generated patterns.

use super::{Matcher, Pattern};
use std::ops::Range;
use tidemill_base::random::Random;

fn pick<'t>(random: &mut Random, choices: &[&'t str]) -> &'t str {
    choices[random.next_u64() as usize % choices.len()]
}

/// A pattern that matches at least one character. Engines disagree on repetitions of empty matches.
fn generate(random: &mut Random, depth: u32) -> String {
    if depth == 0 {
        return pick(random, &["a", "b", "é", ".", "[ab]", "[^a]", "(?i:A)", "(?i:[B-C])", " ", "(?s:.)"])
            .into();
    }
    let (x, y) = (generate(random, depth - 1), generate(random, depth - 1));
    let shapes = [
        "X",
        "XY",
        "XY",
        "(?:X|Y)",
        "(X|Y)",
        "(X)",
        "(?:X)+",
        "(X)+?",
        "(?:X)*Y",
        "X(Y)*?",
        "X(Y)?",
        "(?:X)??Y",
        "(X){2}",
        "(?:X){1,3}",
        "(X){2,}?",
        "^X",
        "X$",
        "(?m:^)X",
        "X(?m:$)",
        "\\bX",
        "X\\B",
        "(?=X)Y",
        "X(?!Y)",
        "(?<=a|bb)X",
        "(?<![ab])X",
        "(?>X)Y",
        "(?:X)++",
        "(X)\\1",
    ];
    pick(random, &shapes).replace('X', &x).replace('Y', &y)
}

type Groups = Vec<Option<Range<usize>>>;

fn all_matches(pattern: &Pattern, text: &str) -> Vec<Groups> {
    let (mut matcher, mut all) = (Matcher::new(pattern, text), Vec::new());
    while let Some(found) = matcher.next_match() {
        all.push((0..found.len()).map(|group| found.get(group)).collect());
    }
    all
}

#[test]
fn matches_and_groups_equal_those_of_the_library() {
    let (mut random, mut matched) = (Random::new(1), 0);
    for round in 0..600 {
        let source = generate(&mut random, 1 + round % 3);
        // A reference to a group from within that group has no agreed meaning.
        if source.contains("\\1") && round % 3 > 0 {
            continue;
        }
        // The library's word boundaries are those of Unicode.
        let ascii = source.replace("\\b", "(?:(?<=[ab])(?![ab])|(?<![ab])(?=[ab]))");
        let ascii = ascii.replace("\\B", "(?:(?<=[ab])(?=[ab])|(?<![ab])(?![ab]))");
        let library = fancy_regex::Regex::new(&ascii).expect("the pattern is valid");
        let pattern = Pattern::new(&source).expect("the pattern is valid");
        for length in 0..16 {
            let text: String =
                (0..length).map(|_| pick(&mut random, &["a", "a", "b", "é", " ", "\n"])).collect();
            let groups = |found: fancy_regex::Captures<'_, str>| {
                found.iter().map(|it| it.map(|it| it.range())).collect()
            };
            let expected: Vec<Groups> = library.captures_iter(text.as_str()).flatten().map(groups).collect();
            assert_eq!(all_matches(&pattern, &text), expected, "{source} in {text:?}");
            matched += expected.len();
        }
    }
    assert!(matched > 3_000, "only {matched} matches were compared");
}

#[test]
fn repetitions_of_empty_matches_end() {
    for (source, text, expected) in [
        ("(a*)*", "aab", 0..2),
        ("(a*)+b", "aab", 0..3),
        ("(a|b*)*c", "abbac", 0..5),
        ("(?:b?)*", "a", 0..0),
        ("(?:a?)*?b", "aab", 0..3),
        ("(a*)*\\1b", "aab", 0..3),
        ("(?=(?:a*)*b)a", "aab", 0..1),
        ("$", "ab", 2..2),
    ] {
        let pattern = Pattern::new(source).expect("the pattern is valid");
        assert_eq!(all_matches(&pattern, text)[0][0], Some(expected), "{source}");
    }
}

#[test]
fn invalid_patterns_are_refused() {
    for source in ["(", "[b-a]", "a{2,1}", "\\2(a)", "(?<=a+)b", "\\p{Nothing}", "(a{1000}){1000}"] {
        assert!(Pattern::new(source).is_none(), "{source}");
    }
}
