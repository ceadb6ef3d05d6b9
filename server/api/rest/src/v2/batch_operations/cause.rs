//! Groups incidents by cause: their message without its instance-specific parts.

/// Limit for the length of a cause.
const CHARACTERS_MAX: usize = 200;

/// The pattern that messages of one cause match, for use as `{"$like": PATTERN}`. Words with digits, addresses and quoted
/// parts become `*`.
///
/// A pattern without any word would match the messages of other causes, so such a message keeps more of its text.
pub(super) fn pattern(message: &str) -> String {
    let mut patterns =
        [Detail::Words, Detail::Quotes].into_iter().map(|detail| pattern_with(message, detail));
    let specific = patterns.find(|pattern| pattern.contains(char::is_alphabetic));
    specific.unwrap_or_else(|| pattern_with(message, Detail::All))
}

/// How much of a message a pattern keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Detail {
    /// Plain words outside quotes.
    Words,
    /// Plain words inside quotes as well.
    Quotes,
    /// Everything.
    All,
}

fn pattern_with(message: &str, detail: Detail) -> String {
    let mut pattern = String::new();
    let (mut rest, mut count) = (message, 0);
    while let Some(first) = rest.chars().next() {
        if count >= CHARACTERS_MAX {
            put_any(&mut pattern);
            break;
        }
        let before = &message[..message.len() - rest.len()];
        let is_apostrophe = first == '\'' && before.ends_with(|it: char| it.is_ascii_alphabetic());
        let is_quote = detail == Detail::Words && ['\'', '"', '`'].contains(&first) && !is_apostrophe;
        let quoted = is_quote.then(|| rest[1..].find(first)).flatten();
        let end = match quoted {
            Some(end) => end + 2,
            None if is_word(first) => rest.find(|it| !is_word(it)).unwrap_or(rest.len()),
            None => first.len_utf8(),
        };
        let (part, behind) = rest.split_at(end);
        rest = behind;
        let varies = part.contains(|it: char| it.is_ascii_digit() || it == '@') || part.contains("//");
        if quoted.is_some() || (varies && detail != Detail::All) {
            put_any(&mut pattern);
            count += 1;
            continue;
        }
        for character in part.chars() {
            if ['*', '?', '\\'].contains(&character) {
                pattern.push('\\');
            }
            pattern.push(character);
            count += 1;
        }
    }
    pattern
}

/// Characters of one token: a name, number, date, UUID or address.
fn is_word(character: char) -> bool {
    character.is_alphanumeric() || "-_.:/@+%&=#~".contains(character)
}

fn put_any(pattern: &mut String) {
    if !pattern.ends_with('*') || pattern.ends_with("\\*") {
        pattern.push('*');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(message: &str, expected: &str) {
        assert_eq!(pattern(message), expected, "{message}");
    }

    #[test]
    fn variable_parts_are_omitted() {
        check("card declined", "card declined");
        check("order A-17 has no item 4", "order * has no item *");
        check("no stock for 'blue shoes' in store \"Rome\"", "no stock for * in store *");
        check("timeout after 3000ms at 2026-01-31T10:00:00.000Z", "timeout after * at *");
        check("GET https://example.org/a?b: refused", "GET *\\?b: refused");
        check("id 0e9b1c7a-62b2-4a3e-9d53-5e6f0c1f2a3b unknown, ann@example.org", "id * unknown, *");
        check("what * is?", "what \\* is\\?");
        check("it's broken", "it's broken");
        check("can't ship, won't retry", "can't ship, won't retry");
        check("é'ü' 'unclosed", "é* 'unclosed");
    }

    #[test]
    fn a_pattern_never_matches_everything() {
        check("'billingAddress'", "'billingAddress'");
        check("\"order 17 is missing\"", "\"order * is missing\"");
        check("E1234", "E1234");
        check("1 2 3", "1 2 3");
    }

    #[test]
    fn long_messages_are_cut() {
        let cut = pattern(&"word ".repeat(1_000));
        assert!(cut.ends_with('*') && cut.len() < 220, "{cut}");
    }
}
