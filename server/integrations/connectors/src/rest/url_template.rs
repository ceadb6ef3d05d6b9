//! Keeps the variables in a URL from changing its structure.
//!
//! A job contains only the result of an expression such as `"https://shop.example/orders/" + id`. This module matches the
//! result against the expression's string literals. The text between them came from variables, and is escaped.
//! The job records which `if` branches were taken. If it does not, all branches that match must give the same URL.

use std::collections::{BTreeMap, HashSet};

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use tidemill_feel::{Expression, Outline};
use tidemill_model::input_branches;

use crate::limits::{URL_ALTERNATIVE_COUNT_MAX, URL_ANALYSIS_BYTES_MAX};

/// The characters that start a query, a parameter or a fragment.
const SEPARATORS: [char; 3] = ['?', '&', '#'];
/// The characters that are never valid after the host.
const INVALID: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');
/// Braces are left for [`encode`], so that the placeholders of secrets stay recognizable.
const IN_PATH: &AsciiSet = &CONTROLS.add(b' ').add(b'\\').add(b'?').add(b'#');
const IN_QUERY: &AsciiSet = &IN_PATH.add(b'&').add(b'=').add(b';');
const IN_RAW_QUERY: &AsciiSet = &IN_QUERY.add(b'+');

const AMBIGUOUS: &str = "contains '?', '&' or '#' that may have come from a variable; use 'queryParameters', or set \
                         'skipEncoding' to trust the variables";

/// Percent-encodes the characters that are not valid in a URL. Existing escapes are kept.
pub(super) fn encode(url: &str) -> String {
    let host_start = url.find("://").map_or(0, |at| at + 3);
    let path_start = url[host_start..].find(['/', '?']).map_or(url.len(), |at| host_start + at);
    let mut out = url[..path_start].to_owned();
    for (index, piece) in url[path_start..].split('%').enumerate() {
        if index > 0 {
            let is_escape =
                piece.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
            out.push_str(if is_escape { "%" } else { "%25" });
        }
        out.extend(utf8_percent_encode(piece, INVALID));
    }
    out
}

/// Resolves the secrets in a literal, or returns `None` if one cannot be read.
type Resolve<'a> = &'a mut dyn FnMut(&str) -> Option<String>;

/// Text that is known only at run time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Hole {
    /// Whether a function has computed it. It may then have replaced spaces with `+`.
    is_computed: bool,
    /// Whether it is made of several values, whose boundaries are unknown.
    is_composite: bool,
    /// The number of separators from the model that it is certain to contain.
    separator_count: usize,
    /// Whether a function had an argument with separators, which it may have inserted any number of times, or removed.
    has_separator_argument: bool,
}

impl Hole {
    fn and(self, other: Self) -> Self {
        Self {
            is_computed: self.is_computed || other.is_computed,
            is_composite: true,
            separator_count: self.separator_count.saturating_add(other.separator_count),
            has_separator_argument: self.has_separator_argument || other.has_separator_argument,
        }
    }
}

/// Literals that alternate with holes. The first and the last literal may be empty.
#[derive(Clone, Debug, Default)]
struct Pattern {
    first: String,
    rest: Vec<(Hole, String)>,
}

impl Pattern {
    fn text(text: &str) -> Self {
        Self { first: text.to_owned(), rest: Vec::new() }
    }

    fn hole(hole: Hole) -> Self {
        Self { first: String::new(), rest: vec![(hole, String::new())] }
    }

    fn is_constant(&self) -> bool {
        self.rest.is_empty()
    }

    /// Whether it is one variable and nothing else.
    fn is_variable(&self) -> bool {
        self.first.is_empty() && self.rest == [(Hole::default(), String::new())]
    }

    fn literals(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.first.as_str()).chain(self.rest.iter().map(|(_, text)| text.as_str()))
    }

    fn followed_by(&self, other: &Self) -> Self {
        let mut joined = self.clone();
        joined.rest.last_mut().map_or(&mut joined.first, |(_, text)| text).push_str(&other.first);
        for (hole, text) in &other.rest {
            match joined.rest.last_mut() {
                Some(last) if last.1.is_empty() => *last = (last.0.and(*hole), text.clone()),
                _ => joined.rest.push((*hole, text.clone())),
            }
        }
        joined
    }

    /// The text of each hole, or `None` if the URL does not match. The flag is set if it is ambiguous which
    /// separators are the model's.
    fn split<'u>(&self, url: &'u str) -> Option<(Vec<&'u str>, bool)> {
        let url = url.strip_prefix(self.first.as_str())?;
        let Some(((_, last), middle)) = self.rest.split_last() else {
            return url.is_empty().then(|| (Vec::new(), false));
        };
        let url = url.strip_suffix(last.as_str())?;
        let (mut values, mut offsets, mut start) = (Vec::new(), Vec::new(), 0);
        for (_, literal) in middle {
            let at = start + url[start..].find(literal.as_str())?;
            values.push(&url[start..at]);
            offsets.push(at);
            start = at + literal.len();
        }
        values.push(&url[start..]);
        let is_counted = self.rest.iter().any(|(hole, _)| hole.separator_count > 0);
        let (mut end, mut is_ambiguous) = (url.len(), false);
        for ((_, literal), earliest) in middle.iter().zip(offsets).rev() {
            end = url[..end].rfind(literal.as_str())?;
            is_ambiguous |= end != earliest && (is_counted || literal.contains(SEPARATORS));
        }
        Some((values, is_ambiguous))
    }

    fn fill(&self, values: &[&str], resolve: Resolve<'_>) -> Result<String, &'static str> {
        let mut out = self.first.clone();
        // The URL so far with its secrets, if the model starts it. An unreadable secret is reported later.
        let mut resolved = resolve(&self.first).filter(|first| first.contains("://"));
        // A secret can contain the start of the query.
        let mut has_secret_query = resolve(&self.first).is_some_and(|first| first.contains('?'));
        for ((hole, next), value) in self.rest.iter().zip(values) {
            let resolved_next = resolve(next);
            let is_in_query = has_secret_query || out.contains('?');
            has_secret_query |= resolved_next.as_ref().is_some_and(|text| text.contains('?'));
            let is_host_changed = resolved
                .as_deref()
                .zip(resolved_next.as_deref())
                .is_some_and(|(before, after)| changes_host(before, value, after));
            resolved = resolved.zip(resolved_next).map(|(before, after)| format!("{before}{value}{after}"));
            // A value at the start is the base URL, or the whole URL.
            let is_base = out.is_empty();
            if is_base && !hole.is_composite {
                out.push_str(value);
            } else if !is_in_query && value.split('/').any(|segment| percent_decode_str(segment).eq(*b"..")) {
                return Err("has a variable that contains the path segment '..'");
            } else if is_host_changed {
                return Err("has a variable that would change the host");
            } else if is_base || hole.separator_count > 0 || hole.has_separator_argument {
                if value.matches(SEPARATORS).count() > hole.separator_count {
                    return Err(AMBIGUOUS);
                }
                out.push_str(value);
            } else {
                let query_set = if hole.is_computed { IN_QUERY } else { IN_RAW_QUERY };
                out.extend(utf8_percent_encode(value, if is_in_query { query_set } else { IN_PATH }));
            }
            out.push_str(next);
        }
        Ok(out)
    }
}

/// Whether a value extends a complete host name, or cuts off the rest of a name that the model continues.
fn changes_host(before: &str, value: &str, after: &str) -> bool {
    let Some((_, host)) = before.split_once("://").filter(|(_, host)| !host.contains(['/', '?'])) else {
        return false;
    };
    let is_complete = !host.is_empty() && !host.ends_with(['.', '-', ':']);
    if value.is_empty() || (is_complete && value.starts_with(['/', '?'])) {
        return false;
    }
    match after.starts_with(|next: char| next.is_alphanumeric() || next == '.' || next == '-') {
        true => value.contains(['/', '\\', '@', ':']) || value.contains(SEPARATORS),
        false => is_complete,
    }
}

/// The alternatives of a value.
type Patterns = Vec<Pattern>;

/// The single hole that stands for the result of an operation. It contains all of `kept`, and any parts of `others`.
fn computed(kept: &[Pattern], others: &[Pattern]) -> Hole {
    let mut result = Hole { is_computed: true, ..Hole::default() };
    for (index, pattern) in kept.iter().chain(others).enumerate() {
        let holes = pattern.rest.iter().map(|(hole, _)| hole);
        let count = pattern.literals().map(|text| text.matches(SEPARATORS).count()).sum();
        let count = holes.clone().map(|hole| hole.separator_count).fold(count, usize::saturating_add);
        if index < kept.len() {
            result.separator_count = result.separator_count.saturating_add(count);
        } else {
            result.has_separator_argument |= count > 0;
        }
        result.has_separator_argument |= holes.clone().any(|hole| hole.has_separator_argument);
        result.is_composite |= count > 0
            || holes.clone().any(|hole| hole.is_composite)
            || pattern
                .literals()
                .any(|text| text.contains('/') || !(text.is_empty() || pattern.is_constant()));
    }
    result
}

/// The result of an operation that can return any parts of its operands.
fn unknown(operands: &[Pattern]) -> Patterns {
    vec![Pattern::hole(computed(&[], operands))]
}

/// The range of the paths below a path, such as `a.b` for `a`. The slash follows the dot in ASCII.
fn inside(path: &str) -> std::ops::Range<String> {
    format!("{path}.")..format!("{path}/")
}

/// The analysis of the input mappings of one element.
#[derive(Default)]
pub(super) struct Analysis {
    /// The patterns of the earlier mappings, by target.
    variables: BTreeMap<String, Patterns>,
    /// The size of all patterns so far, including intermediate ones.
    bytes: usize,
}

impl Analysis {
    /// Analyzes input mappings. Each item is a target and a source, as in the model. `branches` is the job's
    /// [`input_branches::HEADER`].
    pub(super) fn of_inputs<'a>(inputs: impl Iterator<Item = (&'a str, &'a str)>, branches: &str) -> Self {
        let mut analysis = Self::default();
        for (target, source) in inputs {
            let parsed = source.strip_prefix('=').and_then(|text| Expression::parse(text).ok());
            let taken = input_branches::taken(branches, target, source);
            analysis
                .assign(target, &parsed.as_ref().map_or(Outline::Text(source), |it| it.outline_of(&taken)));
        }
        analysis
    }

    fn assign(&mut self, target: &str, outline: &Outline<'_>) {
        let mut values = vec![(target.to_owned(), self.patterns(outline))];
        if let Outline::Context(entries) = outline {
            let keys: HashSet<&str> = entries.iter().map(|(key, _)| *key).collect();
            for (key, value) in entries {
                let mut reads_entry = false;
                value.for_each_path(&mut |path| reads_entry |= path[0] != *key && keys.contains(path[0]));
                if !reads_entry {
                    values.push((format!("{target}.{key}"), self.patterns(value)));
                }
            }
        }
        self.variables.extract_if(inside(target), |_, _| true).for_each(drop);
        self.variables.extend(values);
    }

    /// The forms that a variable or one of its properties can have.
    pub(super) fn template(&self, path: &str) -> UrlTemplate {
        if let Some(patterns) = self.variables.get(path) {
            return UrlTemplate(patterns.clone());
        }
        let outer = path.match_indices('.').filter_map(|(at, _)| self.variables.get_key_value(&path[..at]));
        let related = outer.chain(self.variables.range(inside(path)));
        let related: Patterns =
            related.flat_map(|(_, patterns)| patterns).filter(|it| !it.is_variable()).cloned().collect();
        UrlTemplate(if related.is_empty() { vec![Pattern::hole(Hole::default())] } else { unknown(&related) })
    }

    /// The result of joining operands. One that can be null may be missing, unless that makes the result null.
    fn joined(&mut self, operands: &[Outline<'_>], mut others: Patterns, propagates_null: bool) -> Patterns {
        let is_composite = operands.len() > 1 || !others.iter().all(Pattern::is_constant);
        let mut kept = Vec::new();
        for operand in operands {
            let patterns = self.patterns(operand);
            let is_kept = matches!(patterns.as_slice(), [only] if propagates_null || only.is_constant());
            if is_kept { kept.extend(patterns) } else { others.extend(patterns) }
        }
        let hole = computed(&kept, &others);
        vec![Pattern::hole(Hole { is_composite: hole.is_composite || is_composite, ..hole })]
    }

    /// Replaces patterns that exceed the limits with a hole.
    fn bounded(&mut self, patterns: Patterns) -> Patterns {
        let literals = patterns.iter().flat_map(Pattern::literals);
        self.bytes += literals.map(|text| text.len() + size_of::<(Hole, String)>()).sum::<usize>();
        let is_too_large = patterns.len() > URL_ALTERNATIVE_COUNT_MAX || self.bytes > URL_ANALYSIS_BYTES_MAX;
        if is_too_large { unknown(&patterns) } else { patterns }
    }

    fn all<'o>(&mut self, outlines: impl IntoIterator<Item = &'o Outline<'o>>) -> Patterns {
        outlines.into_iter().flat_map(|outline| self.patterns(outline)).collect()
    }

    fn patterns(&mut self, outline: &Outline<'_>) -> Patterns {
        let patterns = match outline {
            Outline::Text(text) => vec![Pattern::text(text)],
            Outline::Constant => vec![Pattern::hole(Hole::default())],
            Outline::Path(path) => match path.as_slice() {
                ["camunda", "secrets", _] => vec![Pattern::text(&path.join("."))],
                _ if self.bytes <= URL_ANALYSIS_BYTES_MAX => self.template(&path.join(".")).0,
                _ => vec![Pattern::hole(Hole { is_composite: true, ..Hole::default() })],
            },
            Outline::Sum(operands) => operands.iter().fold(vec![Pattern::default()], |left, operand| {
                let right = self.patterns(operand);
                self.bounded(
                    left.iter().flat_map(|left| right.iter().map(|right| left.followed_by(right))).collect(),
                )
            }),
            Outline::If { branches, .. } => self.all(branches),
            Outline::List(items) => self.joined(items, Vec::new(), false),
            Outline::Preserving { kept, others } => {
                let others = self.all(others);
                self.joined(kept, others, kept.len() == 1)
            }
            Outline::Other(operands) => unknown(&self.all(operands)),
            Outline::Context(entries) => unknown(&self.all(entries.iter().map(|(_, value)| value))),
            Outline::For { sources, body, .. } => unknown(&self.all(sources.iter().chain([&**body]))),
        };
        self.bounded(patterns)
    }
}

/// The forms that an input of a task can have.
pub(super) struct UrlTemplate(Patterns);

impl UrlTemplate {
    /// Whether a text is entirely from the model or entirely from one variable.
    pub(super) fn has_one_source(&self, text: &str) -> bool {
        self.0
            .iter()
            .all(|pattern| pattern.is_constant() || pattern.is_variable() || pattern.split(text).is_none())
    }

    /// Escapes the parts of a URL that came from variables. A URL that the expression cannot have produced was set by an
    /// operator, and is returned unchanged.
    pub(super) fn escape_data(&self, url: &str, resolve: Resolve<'_>) -> Result<String, &'static str> {
        let mut agreed = None;
        for (pattern, (values, is_ambiguous)) in self.0.iter().filter_map(|it| Some((it, it.split(url)?))) {
            if is_ambiguous {
                return Err(AMBIGUOUS);
            }
            let escaped =
                if pattern.is_constant() { url.to_owned() } else { pattern.fill(&values, resolve)? };
            if agreed.is_some_and(|other: String| encode(&other) != encode(&escaped)) {
                return Err(AMBIGUOUS);
            }
            agreed = Some(escaped);
        }
        Ok(agreed.unwrap_or_else(|| url.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn escaped(source: &str, url: &str) -> Result<String, &'static str> {
        let inputs = [("root", "http://h/v1?key=1"), ("filter", r#"="&f=" + f"#), ("url", source)];
        Analysis::of_inputs(inputs.into_iter(), "")
            .template("url")
            .escape_data(url, &mut |text| Some(text.replace("{{secrets.BASE}}", "http://h")))
    }

    #[test]
    fn variables_cannot_add_parameters() {
        for (source, url, expected) in [
            ("http://h/a?b=1&c=2", "http://h/a?b=1&c=2", "http://h/a?b=1&c=2"),
            ("=next", "http://h/a?b=1&c=2", "http://h/a?b=1&c=2"),
            ("=links[1].href", "http://h/a?b=1&c=2", "http://h/a?b=1&c=2"),
            (r#"="http://h/" + id"#, "http://h/a/b?c=1#d", "http://h/a/b%3Fc=1%23d"),
            (r#"=base + "/" + id + "/x""#, "http://h/1?a=/x", "http://h/1%3Fa=/x"),
            (r#"=next + "&n=" + string(n)"#, "http://h?p=2&n=1&a", "http://h?p=2&n=1%26a"),
            (
                r#"="http://h?q=" + q + "&n=" + n"#,
                "http://h?q=a+b&c=d&n=\n",
                "http://h?q=a%2Bb%26c%3Dd&n=%0A",
            ),
            (r#"="http://h?q=" + replace(q, " ", "+")"#, "http://h?q=a+b&c", "http://h?q=a+b%26c"),
            ("=root + filter", "http://h/v1?key=1&f=a&b", "http://h/v1?key=1&f=a%26b"),
            (r#"="http://h" + (if a then "?a=" + a else "")"#, "http://h?a=1&b", "http://h?a=1%26b"),
            (r#"=string join(["http://h?a=", a, "&b=1"])"#, "http://h?a=1&b=1", "http://h?a=1&b=1"),
            (r#"="https://" + shop + ".example/" + id"#, "https://a.example/1", "https://a.example/1"),
            (r#"="http://h:" + port + path"#, "http://h:81/a", "http://h:81/a"),
            (r#"="http://h" + path"#, "http://h/a%2Fb", "http://h/a%2Fb"),
            (r#"="http://h/" + id"#, "http://edited/?a=1", "http://edited/?a=1"),
        ] {
            assert_eq!(escaped(source, url).as_deref(), Ok(expected), "{source}");
        }
    }

    #[test]
    fn data_that_cannot_be_escaped_is_refused() {
        for (source, url, problem) in [
            (r#"="http://h/a/" + id"#, "http://h/a/.%2E/b", "'..'"),
            (r#"="http://h" + path"#, "http://h.other.example/", "host"),
            (r#"="https://" + shop + ".example/""#, "https://other.test/.example/", "host"),
            (r#"="http://h?a=" + a + "&b=" + b"#, "http://h?a=1&b=2&b=3", "queryParameters"),
            (r#"="{{secrets.BASE}}" + path"#, "{{secrets.BASE}}ost/a", "host"),
            (r#"="http://secrets.example" + path"#, "http://secrets.example.test/", "host"),
            (r#"="http://h/" + split(id, "[?&]")[1]"#, "http://h/1?a=1", "queryParameters"),
            (r#"=if a then other else "http://h/" + id"#, "http://h/1?b", "queryParameters"),
            ("=string join([base, id])", "http://h/1?a=1", "queryParameters"),
            ("=base + id", "http://h/1?a=1", "queryParameters"),
            (r#"=replace("http://h/ID?a=1", "ID", id)"#, "http://h/1?b=2&?a=1", "queryParameters"),
        ] {
            assert!(escaped(source, url).unwrap_err().contains(problem), "{source}");
        }
    }

    #[test]
    fn mappings_that_double_a_text_stay_bounded() {
        let inputs = [("url", "http://h/")].into_iter().chain([("url", "=url + url"); 100]);
        assert_eq!(
            Analysis::of_inputs(inputs, "").template("url").escape_data("http://h/?a=1", &mut |_| None),
            Err(AMBIGUOUS)
        );
    }

    #[test]
    fn encoding_keeps_existing_escapes() {
        assert_eq!(
            encode("http://[::1]:81/a b/%2F/5%/ü?q={x}|%zz"),
            "http://[::1]:81/a%20b/%2F/5%25/%C3%BC?q=%7Bx%7D%7C%25zz"
        );
    }
}
