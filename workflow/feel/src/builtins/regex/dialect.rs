//! Translates regular expressions from Java's syntax to that of the `fancy_regex` crate.
//!
//! Escapes, quotations, bracket expressions and the flags `x`, `u` and `U` are resolved here, because the two syntaxes
//! give them different meanings. Groups and repetitions are copied.
//!
//! The crate's syntax tree has no flag for the case of letters outside ASCII. The translation encloses the parts that
//! have one in `\<` and `\>`, which no Java pattern produces.

/// The classes that Java names with a letter or in `\p{…}`: the content of a bracket expression without the flag `U`,
/// and with it.
const CLASSES: [(&str, &str, &str); 18] = [
    ("d", "0-9", r"\d"),
    ("w", "a-zA-Z_0-9", r"\w"),
    ("s", r" \t-\r", r"\s"),
    ("h", HORIZONTAL, HORIZONTAL),
    ("v", VERTICAL, VERTICAL),
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("ASCII", r"\x00-\x7F", r"\x00-\x7F"),
    ("Alpha", "a-zA-Z", r"\p{Alphabetic}"),
    ("Digit", "0-9", r"\d"),
    ("Alnum", "a-zA-Z0-9", r"\p{Alphabetic}\d"),
    ("Punct", r"!-/:-@\[-`{-~", r"\p{P}"),
    ("Graph", "!-~", r"[^\s\p{Cc}\p{Cn}]"),
    ("Print", " -~", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Blank", r" \t", r"\t\p{Zs}"),
    ("Cntrl", r"\x00-\x1F\x7F", r"\p{Cc}"),
    ("XDigit", "0-9a-fA-F", r"\d\p{Hex_Digit}"),
    ("Space", r" \t-\r", r"\s"),
];
const HORIZONTAL: &str = r" \t\x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}";
const VERTICAL: &str = r"\n-\r\x{85}\x{2028}\x{2029}";

/// Translates a pattern. Returns `None` if it is invalid.
pub(super) fn translate(pattern: &str) -> Option<String> {
    let mut translator = Translator { rest: pattern, ..Translator::default() };
    translator.sequence()?;
    Some(translator.output)
}

enum Token {
    /// A character without a backslash, which may be an operator.
    Plain(char),
    Literal(char),
    /// A translated character class.
    Class(String),
    /// A translated escape that is not allowed in brackets.
    Other(String),
    End,
}

/// The flags that the translation depends on.
#[derive(Clone, Copy, Default)]
struct Flags {
    has_comments: bool,
    has_unicode_case: bool,
    has_unicode_classes: bool,
}

#[derive(Default)]
struct Translator<'p> {
    rest: &'p str,
    output: String,
    flags: Flags,
    /// Whether the position is between `\Q` and `\E`.
    is_quoted: bool,
}

impl<'p> Translator<'p> {
    fn sequence(&mut self) -> Option<()> {
        let mut outer_flags = Vec::new();
        loop {
            match self.token()? {
                Token::End => return Some(()),
                Token::Plain('[') => self.brackets()?,
                Token::Plain('{') => self.repetition()?,
                // Without the flag `m`, Java's `$` is `\Z`. With it, `\Z` adds nothing.
                Token::Plain('$') => self.push(r"(?:$|\Z)"),
                Token::Plain('(') => {
                    let flags = self.flags;
                    outer_flags.extend(self.opens_group()?.then_some(flags));
                }
                Token::Plain(')') => {
                    let inner = std::mem::replace(&mut self.flags, outer_flags.pop()?);
                    self.mark_case(inner);
                    self.push(")");
                }
                Token::Literal(c) | Token::Plain(c @ '}') => self.push_literal(c),
                Token::Plain(c) => self.output.push(c),
                Token::Class(text) | Token::Other(text) => self.push(&text),
            }
        }
    }

    /// Translates an opening parenthesis and its flags. Returns `false` if it only sets flags, as in `(?i)`.
    fn opens_group(&mut self) -> Option<bool> {
        if !self.rest.starts_with('?') || self.rest[1..].starts_with(['=', '!', '<', '>', 'P']) {
            self.push("(");
            return Some(true);
        }
        self.take();
        let (before, mut is_on, mut copied) = (self.flags, true, String::new());
        let opens_group = loop {
            match self.take()? {
                end @ (':' | ')') => break end == ':',
                '-' if is_on => is_on = false,
                'x' => self.flags.has_comments = is_on,
                'u' => self.flags.has_unicode_case = is_on,
                'U' => (self.flags.has_unicode_case, self.flags.has_unicode_classes) = (is_on, is_on),
                flag @ ('i' | 'm' | 's') => copied += &format!("(?{}{flag})", if is_on { "" } else { "-" }),
                _ => return None,
            }
        };
        self.push(if opens_group { "(?:" } else { "" });
        self.push(&copied);
        self.mark_case(before);
        // Flags cannot be repeated.
        (!self.rest.starts_with(['{', '*', '+', '?'])).then_some(opens_group)
    }

    fn mark_case(&mut self, before: Flags) {
        if self.flags.has_unicode_case != before.has_unicode_case {
            self.push(if self.flags.has_unicode_case { r"\<" } else { r"\>" });
        }
    }

    /// Copies `{n}`, `{n,}` or `{n,m}`. The parser would take other braces, and a second repetition, for text.
    fn repetition(&mut self) -> Option<()> {
        let mut bounds = self.take_until('}')?.to_owned();
        bounds.retain(|c| c != ' ' || !self.flags.has_comments);
        let (least, most) = bounds.split_once(',').unwrap_or((&bounds, ""));
        let is_valid = !least.is_empty()
            && least.bytes().chain(most.bytes()).all(|byte| byte.is_ascii_digit())
            && !self.output.ends_with(['}', '*', '+', '?']);
        is_valid.then(|| self.push(&format!("{{{bounds}}}")))
    }

    /// Translates a bracket expression, whose `[` has been read.
    fn brackets(&mut self) -> Option<()> {
        let (mut depth, mut token) = (0_usize, Token::Plain('['));
        loop {
            match token {
                Token::Plain('[') => {
                    depth += 1;
                    let is_negated = self.skip("^");
                    self.push(if is_negated { "[^" } else { "[" });
                    if self.skip("]") {
                        token = Token::Literal(']');
                        continue;
                    }
                }
                Token::Plain(']') => {
                    depth -= 1;
                    self.push("]");
                    if depth == 0 {
                        return Some(());
                    }
                }
                Token::Plain('&') if self.skip("&") => {
                    // An intersection with a missing operand has no defined meaning.
                    if self.output.ends_with(['[', '^']) || self.rest.starts_with(['&', ']']) {
                        return None;
                    }
                    self.push("&&");
                }
                Token::Plain(start) | Token::Literal(start) => {
                    // Java has no classes such as `[:alpha:]`. A second colon keeps the parser from seeing one.
                    self.push(if start == ':' { ":" } else { "" });
                    self.push_literal(start);
                    // Any other hyphen stands for itself, as in `[\s-_]`.
                    if !self.is_quoted
                        && !self.rest.starts_with("-]")
                        && !self.rest.starts_with("-[")
                        && self.skip("-")
                    {
                        let (Token::Plain(end) | Token::Literal(end)) = self.token()? else { return None };
                        self.push("-");
                        self.push_literal(end);
                    }
                }
                Token::Class(text) => self.push(&text),
                Token::Other(_) | Token::End => return None,
            }
            token = self.token()?;
        }
    }

    fn token(&mut self) -> Option<Token> {
        loop {
            if self.is_quoted && self.skip(r"\E") {
                self.is_quoted = false;
            }
            let Some(c) = self.take() else { return Some(Token::End) };
            match c {
                _ if self.is_quoted => return Some(Token::Literal(c)),
                '\\' if self.skip("Q") => self.is_quoted = true,
                '\\' => return self.escape(),
                ' ' | '\t'..='\r' if self.flags.has_comments => {}
                '#' if self.flags.has_comments => {
                    self.rest = self.rest.trim_start_matches(|c| !super::matcher::is_line_terminator(c));
                }
                _ => return Some(Token::Plain(c)),
            }
        }
    }

    fn escape(&mut self) -> Option<Token> {
        let code = |digits: &str, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
        let c = self.take()?;
        Some(match c {
            'p' | 'P' => {
                let name = if self.skip("{") { self.take_until('}')? } else { self.take_bytes(1)? };
                Token::Class(
                    self.class(name, c == 'P').filter(|_| name.len() > 1).or_else(|| property(c, name))?,
                )
            }
            'a' => Token::Literal('\x07'),
            'e' => Token::Literal('\x1B'),
            'f' => Token::Literal('\x0C'),
            'n' => Token::Literal('\n'),
            'r' => Token::Literal('\r'),
            't' => Token::Literal('\t'),
            'c' => Token::Literal(char::from_u32(u32::from(self.take()?) ^ 64)?),
            'u' => Token::Literal(code(self.take_bytes(4)?, 16)?),
            'x' if self.skip("{") => Token::Literal(code(self.take_until('}')?, 16)?),
            'x' => Token::Literal(code(self.take_bytes(2)?, 16)?),
            '0' => {
                let most = if self.rest.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
                let count = self.rest.chars().take(most).take_while(|c| c.is_digit(8)).count();
                Token::Literal(code(self.take_bytes(count)?, 8)?)
            }
            // A repetition does not divide CRLF into two line ends.
            'R' if self.rest.starts_with(['{', '*', '+', '?']) => {
                Token::Other(format!(r"(?:\r\n|\r(?!\n)|[{VERTICAL}&&[^\r]])"))
            }
            'R' => Token::Other(format!(r"(?:\r\n|[{VERTICAL}])")),
            'b' if self.flags.has_unicode_classes => Token::Other(r"(?:(?<=\w)(?!\w)|(?<!\w)(?=\w))".into()),
            'B' if self.flags.has_unicode_classes => Token::Other(r"(?:(?<=\w)(?=\w)|(?<!\w)(?!\w))".into()),
            'A' | 'B' | 'G' | 'Z' | 'b' | 'k' | 'z' | '1'..='9' => Token::Other(format!("\\{c}")),
            'a'..='z' | 'A'..='Z' => {
                Token::Class(self.class(&c.to_ascii_lowercase().to_string(), c.is_ascii_uppercase())?)
            }
            _ => Token::Literal(c),
        })
    }

    fn class(&self, name: &str, is_negated: bool) -> Option<String> {
        let (_, ascii, unicode) = CLASSES.iter().find(|(known, ..)| *known == name)?;
        let content = if self.flags.has_unicode_classes { unicode } else { ascii };
        Some(format!("[{}{content}]", if is_negated { "^" } else { "" }))
    }

    fn take(&mut self) -> Option<char> {
        self.take_bytes(self.rest.chars().next()?.len_utf8())?.chars().next()
    }

    fn take_bytes(&mut self, count: usize) -> Option<&'p str> {
        let taken;
        (taken, self.rest) = self.rest.split_at_checked(count)?;
        Some(taken)
    }

    fn take_until(&mut self, end: char) -> Option<&'p str> {
        let taken;
        (taken, self.rest) = self.rest.split_once(end)?;
        Some(taken)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn push(&mut self, text: &str) {
        self.output.push_str(text);
    }

    fn push_literal(&mut self, c: char) {
        match c.is_ascii_alphabetic() || !c.is_ascii() {
            true => self.output.push(c),
            false => self.push(&format!("\\x{:02X}", u32::from(c))),
        }
    }
}

/// A Unicode property, such as `\p{Lu}` or `\P{IsLatin}`.
fn property(letter: char, name: &str) -> Option<String> {
    let name = name.strip_prefix("Is").unwrap_or(name);
    (!name.starts_with('^')).then(|| format!("[{}\\p{{{name}}}]", if letter == 'P' { "^" } else { "" }))
}
