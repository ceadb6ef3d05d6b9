//! Patterns of names, such as `order-*`: a star stands for any run of characters, a question mark for one, and a backslash
//! takes their meaning.

use std::str::Chars;

/// The number of times that a star is extended between two calls of `is_late`.
const RETRIES_PER_CHECK: u32 = 1024;

/// Whether a name matches a pattern.
pub fn matches(pattern: &str, name: &str) -> bool {
    matches_until(pattern, name, || false).expect("it is never late")
}

/// Like [`matches`], for long texts. Returns `None` once `is_late` returns true.
pub fn matches_until(pattern: &str, name: &str, mut is_late: impl FnMut() -> bool) -> Option<bool> {
    let (mut pattern, mut name) = (pattern.chars(), name.chars());
    // The pattern after the last star, and the text after that star's shortest match.
    let mut last_star: Option<(Chars<'_>, Chars<'_>)> = None;
    let mut retry_count = 0_u32;
    loop {
        let is_taken = match pattern.next() {
            Some('*') if pattern.as_str().is_empty() => return Some(true),
            Some('*') => {
                last_star = Some((pattern.clone(), name.clone()));
                true
            }
            Some('?') => name.next().is_some(),
            Some('\\') => name.next() == pattern.next().or(Some('\\')),
            Some(character) => name.next() == Some(character),
            None if name.as_str().is_empty() => return Some(true),
            None => false,
        };
        if is_taken {
            continue;
        }
        // Extend the star to the next occurrence of the literal text that follows it.
        let Some((rest, text)) = &mut last_star else { return Some(false) };
        let literal = rest.as_str().split(['*', '?', '\\']).next().unwrap_or_default();
        let Some(at) = text.next().and_then(|_| text.as_str().find(literal)) else { return Some(false) };
        *text = text.as_str()[at..].chars();
        (pattern, name) = (rest.clone(), text.clone());
        retry_count = retry_count.wrapping_add(1);
        if retry_count.is_multiple_of(RETRIES_PER_CHECK) && is_late() {
            return None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{matches, matches_until};

    fn naive(pattern: &[u8], name: &[u8]) -> bool {
        match pattern {
            [] => name.is_empty(),
            [b'*', rest @ ..] => (0..=name.len()).any(|at| naive(rest, &name[at..])),
            [first, rest @ ..] => {
                name.first().is_some_and(|it| *first == b'?' || it == first) && naive(rest, &name[1..])
            }
        }
    }

    fn words(alphabet: &str, length: usize) -> Vec<String> {
        let Some(length) = length.checked_sub(1) else { return vec![String::new()] };
        let shorter = words(alphabet, length);
        let longer =
            shorter.iter().flat_map(|word| alphabet.chars().map(move |last| format!("{word}{last}")));
        longer.chain([String::new()]).collect()
    }

    #[test]
    fn all_short_patterns_agree_with_a_naive_matcher() {
        let names = words("ab", 6);
        for pattern in words("ab*?", 5) {
            for name in &names {
                assert_eq!(
                    matches(&pattern, name),
                    naive(pattern.as_bytes(), name.as_bytes()),
                    "{pattern} {name}"
                );
            }
        }
    }

    #[test]
    fn only_a_slow_match_is_interrupted() {
        let (zeros, text) = ("0".repeat(100), "0".repeat(100_000));
        assert_eq!(matches_until(&format!("*{zeros}17*"), &text, || true), Some(false));
        assert_eq!(matches_until(&format!("*{zeros}?7*"), &text, || true), None);
    }

    #[test]
    fn patterns_mean_what_people_expect() {
        for (pattern, name) in [
            ("order", "order"),
            ("order-*", "order-"),
            ("*", ""),
            ("a*b*c", "a-b-b-c"),
            ("*x*", "axb"),
            ("a**b", "ab"),
            ("?-?", "ä-b"),
            (r"a\*", "a*"),
            ("", ""),
        ] {
            assert!(matches(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in [
            ("order", "orders"),
            ("order-*", "order"),
            ("a*a", "a"),
            ("a*b*b", "a-b"),
            ("", "a"),
            ("O*", "order"),
            ("?", ""),
            (r"a\*", "ab"),
            (r"a\?", "ab"),
        ] {
            assert!(!matches(pattern, name), "{pattern} {name}");
        }
    }
}
