//! Translates regular expressions from Java's dialect to that of the `fancy_regex` crate. In Java the classes `\d \w \s
//! \h` are ASCII, POSIX classes have other names, and `\Q…\E` quotes text.

/// Named classes: the name in Java's `\p{…}` and the content of a bracket expression.
const NAMED: [(&str, &str); 13] = [
    ("Lower", "a-z"),
    ("Upper", "A-Z"),
    ("ASCII", "\\x00-\\x7F"),
    ("Alpha", "a-zA-Z"),
    ("Digit", "0-9"),
    ("Alnum", "a-zA-Z0-9"),
    ("Punct", "!-/:-@\\[-`{-~"),
    ("Graph", "!-~"),
    ("Print", "\\x20-\\x7E"),
    ("Blank", " \\t"),
    ("Cntrl", "\\x00-\\x1F\\x7F"),
    ("XDigit", "0-9a-fA-F"),
    ("Space", " \\t\\n\\x0B\\f\\r"),
];

/// Line terminators in Java. For the regex engine there is only `\\n`.
const LINE_ENDS: &str = "\\n\\r\\u{85}\\u{2028}\\u{2029}";

/// Whether the text has line terminators that Java and the regex engine treat differently: others than `\\n`, or one at
/// the end.
pub(super) fn has_line_ends(text: &str) -> bool {
    text.ends_with('\n')
        || text.contains('\r')
        || (!text.is_ascii() && text.contains(['\u{85}', '\u{2028}', '\u{2029}']))
}

/// Translates a pattern. `line_ends` says whether the input has such line terminators. Returns `None` for an invalid
/// pattern.
pub(super) fn translate(pattern: &str, flags: &str, line_ends: bool) -> Option<String> {
    let is_set = |flag: char| flags.contains(flag) || sets_flag(pattern, flag);
    let comments = flags.contains('x');
    let (dot, end) = (line_ends && !is_set('s'), line_ends && !is_set('m'));
    // Without the flag `u`, case folding applies to ASCII letters only.
    let folds_ascii = is_set('i') && !sets_flag(pattern, 'u');
    let mut output = String::with_capacity(pattern.len() + 16);
    let mut rest = pattern;
    let mut brackets = 0_usize;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match c {
            '\\' => {
                let is_class = rest.starts_with(|c| "dDwWsShHvpP".contains(c));
                rest = escape(rest, brackets > 0, comments, &mut output)?;
                // A class cannot start a range, as in `[\s-_]`.
                if is_class && brackets > 0 && rest.starts_with('-') {
                    output.push('\\');
                }
            }
            '[' => {
                brackets += 1;
                output.push('[');
            }
            // A brace that starts no repetition is an error in Java.
            '{' if brackets == 0 && !is_repetition(rest) => return None,
            '(' if brackets == 0 && rest.starts_with("?#") => return None,
            ']' => {
                brackets = brackets.saturating_sub(1);
                output.push(']');
            }
            '.' if dot && brackets == 0 => output.push_str(&format!("[^{LINE_ENDS}]")),
            '$' if end && brackets == 0 => output.push_str(&format!("(?=(?:\\r\\n|[{LINE_ENDS}])?\\z)")),
            letter if folds_ascii && brackets == 0 && !letter.is_ascii() && letter.is_alphabetic() => {
                output.push_str(&format!("(?-i:{letter})"));
            }
            other => output.push(other),
        }
    }
    Some(output)
}

/// Whether the pattern sets a flag inline, as in `(?s)` and `(?s:…)`.
fn sets_flag(pattern: &str, flag: char) -> bool {
    pattern.split("(?").skip(1).any(|group| {
        let flags = group.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or("");
        flags.contains(flag) && group[flags.len()..].starts_with([')', ':', '-'])
    })
}

/// Whether the text starts with `n}`, `n,}` or `n,m}`.
fn is_repetition(rest: &str) -> bool {
    let bounds = rest.split_once('}').map_or("", |(bounds, _)| bounds);
    let (least, most) = bounds.split_once(',').unwrap_or((bounds, ""));
    !least.is_empty() && least.bytes().chain(most.bytes()).all(|byte| byte.is_ascii_digit())
}

fn escape<'r>(rest: &'r str, in_class: bool, comments: bool, output: &mut String) -> Option<&'r str> {
    let c = rest.chars().next()?;
    let after = &rest[c.len_utf8()..];
    let class = match c {
        'd' | 'D' => Some("0-9"),
        'w' | 'W' => Some("a-zA-Z_0-9"),
        's' | 'S' => Some(" \\t\\n\\x0B\\f\\r"),
        'h' | 'H' => Some(" \\t\\xA0\\u{1680}\\u{180e}\\u{2000}-\\u{200a}\\u{202f}\\u{205f}\\u{3000}"),
        _ => None,
    };
    if let Some(class) = class {
        // In comment mode a literal blank is ignored.
        let class = if comments { class.replace(' ', "\\x20") } else { class.to_string() };
        push_class(output, &class, c.is_ascii_uppercase(), in_class);
        return Some(after);
    }
    match c {
        'p' | 'P' => named_class(after, c == 'P', in_class, output),
        'Q' => {
            let (literal, tail) = after.split_once("\\E").unwrap_or((after, ""));
            for c in literal.chars() {
                push_literal(output, c);
            }
            Some(tail)
        }
        'R' if !in_class => {
            output.push_str("(?:\\r\\n|[\\n\\x0B\\f\\r\\u{85}\\u{2028}\\u{2029}])");
            Some(after)
        }
        'Z' if !in_class => {
            output.push_str("(?=\\n?\\z)");
            Some(after)
        }
        'e' => {
            output.push_str("\\x1B");
            Some(after)
        }
        'u' if after.len() >= 4 && after.bytes().take(4).all(|b| b.is_ascii_hexdigit()) => {
            output.push_str(&format!("\\x{{{}}}", &after[..4]));
            Some(&after[4..])
        }
        'A' | 'B' | 'G' | 'b' | 'z' | 't' | 'n' | 'r' | 'f' | 'a' | 'x' | 'k' | '0'..='9' => {
            output.extend(['\\', c]);
            Some(after)
        }
        'v' => {
            push_class(output, "\\n\\x0B\\f\\r\\u{85}\\u{2028}\\u{2029}", false, in_class);
            Some(after)
        }
        letter if letter.is_ascii_alphabetic() => None,
        quoted => {
            push_literal(output, quoted);
            Some(after)
        }
    }
}

fn push_literal(output: &mut String, c: char) {
    // For the parser, `\<` and `\>` are word boundaries.
    if c.is_ascii() && !c.is_ascii_alphanumeric() && !matches!(c, '<' | '>') {
        output.push('\\');
    }
    output.push(c);
}

fn push_class(output: &mut String, class: &str, negated: bool, in_class: bool) {
    if in_class && !negated {
        output.push_str(class);
    } else {
        output.push_str(if negated { "[^" } else { "[" });
        output.push_str(class);
        output.push(']');
    }
}

fn named_class<'r>(rest: &'r str, negated: bool, in_class: bool, output: &mut String) -> Option<&'r str> {
    let Some(body) = rest.strip_prefix('{') else {
        output.push_str(if negated { "\\P" } else { "\\p" });
        return Some(rest);
    };
    let (name, tail) = body.split_once('}')?;
    match NAMED.iter().find(|(known, _)| *known == name) {
        Some((_, class)) => push_class(output, class, negated, in_class),
        None => {
            let name = name.strip_prefix("Is").unwrap_or(name);
            output.push_str(&format!("\\{}{{{name}}}", if negated { 'P' } else { 'p' }));
        }
    }
    Some(tail)
}
