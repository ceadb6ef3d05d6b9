//! Functions with regular expressions.

use super::conversion::limited;
use super::regex::{Captures, Matcher, Pattern};
use super::{BuiltinError, BuiltinResult, fail};
use crate::budget;
use crate::eval::Interpreter;
use crate::limits::STRING_BYTES_MAX;
use crate::value::Value;
use std::ops::Range;
use std::rc::Rc;

/// Compiles a pattern. The error names it.
fn compiled(
    interpreter: &mut Interpreter<'_, '_>,
    pattern: &str,
    flags: &str,
    what: &str,
) -> Result<Rc<Pattern>, BuiltinError> {
    let invalid = || BuiltinError::Message(format!("Invalid pattern{what} '{pattern}'"));
    interpreter.regexes.get(pattern, flags).ok_or_else(invalid)
}

pub(super) fn matches<'a>(
    interpreter: &mut Interpreter<'a, '_>,
    arguments: &[Value<'a>],
) -> BuiltinResult<'a> {
    let (input, pattern, flags) = match arguments {
        [Value::String(input), Value::String(pattern)] => (input, pattern, ""),
        [Value::String(input), Value::String(pattern), Value::String(flags)] => (input, pattern, &**flags),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let regex = compiled(interpreter, pattern, flags, "")?;
    Ok(Value::Boolean(Matcher::new(&regex, input).next_match().is_some()))
}

pub(super) fn replace<'a>(
    interpreter: &mut Interpreter<'a, '_>,
    arguments: &[Value<'a>],
) -> BuiltinResult<'a> {
    let (input, pattern, replacement, flags) = match arguments {
        [Value::String(input), Value::String(pattern), Value::String(with)] => (input, pattern, with, ""),
        [Value::String(input), Value::String(pattern), Value::String(with), Value::String(flags)] => {
            (input, pattern, with, &**flags)
        }
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let regex = compiled(interpreter, pattern, flags, "")?;
    let (mut result, mut end, mut matcher) = (String::new(), 0, Matcher::new(&regex, input));
    while let Some(captures) = matcher.next_match() {
        result.push_str(&input[end..captures.whole().start]);
        if expand(replacement, &regex, input, &captures, &mut result).is_none() {
            return fail(format!("Invalid pattern '{}'", &**pattern));
        }
        end = captures.whole().end;
        if budget::exceeds(result.len(), STRING_BYTES_MAX, budget::Exceeded::Text) {
            return fail("the string is too long");
        }
    }
    result.push_str(&input[end..]);
    limited(result)
}

/// All matches in order.
fn find_all(regex: &Pattern, input: &str) -> Vec<Range<usize>> {
    let (mut matches, mut matcher) = (Vec::new(), Matcher::new(regex, input));
    while let Some(captures) = matcher.next_match() {
        budget::allocate(size_of::<Value<'_>>());
        matches.push(captures.whole());
    }
    matches
}

/// Appends the replacement, in which `$1` and `${name}` refer to groups and a backslash quotes. Returns `None` for an
/// unknown group.
fn expand(
    replacement: &str,
    regex: &Pattern,
    input: &str,
    captures: &Captures<'_>,
    result: &mut String,
) -> Option<()> {
    budget::charge(3 * replacement.len());
    let mut rest = replacement;
    while let Some(at) = rest.find(['$', '\\']) {
        result.push_str(&rest[..at]);
        let after = &rest[at + 1..];
        if rest.as_bytes()[at] == b'\\' {
            let quoted = after.chars().next()?;
            result.push(quoted);
            rest = &after[quoted.len_utf8()..];
            continue;
        }
        let group = if let Some(body) = after.strip_prefix('{') {
            let (name, tail) = body.split_once('}')?;
            rest = tail;
            captures.get(regex.group_named(name)?)
        } else {
            let (group, length) = group_number(after, captures.len())?;
            rest = &after[length..];
            captures.get(group)
        };
        let group = group.map_or("", |group| &input[group]);
        budget::spend(1);
        budget::allocate(group.len());
        result.push_str(group);
    }
    result.push_str(rest);
    Some(())
}

/// The group number and its length: as many digits as still name an existing group.
fn group_number(text: &str, groups: usize) -> Option<(usize, usize)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let mut found = None;
    for length in 1..=digits.min(6) {
        match text[..length].parse::<usize>() {
            Ok(group) if group < groups => found = Some((group, length)),
            _ => break,
        }
    }
    found
}

/// Splits at each match. Empty parts are kept, except for one in front of an empty match at the start.
pub(super) fn split<'a>(interpreter: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(input), Value::String(pattern)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    let regex = compiled(interpreter, pattern, "", " for delimiter")?;
    let (mut parts, mut end) = (Vec::new(), 0);
    for found in find_all(&regex, input) {
        if found.end == 0 {
            continue;
        }
        parts.push(Value::string(&input[end..found.start]));
        end = found.end;
    }
    parts.push(Value::string(&input[end..]));
    Ok(Value::list(parts))
}

pub(super) fn extract<'a>(
    interpreter: &mut Interpreter<'a, '_>,
    arguments: &[Value<'a>],
) -> BuiltinResult<'a> {
    let [Value::String(input), Value::String(pattern)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    let regex = compiled(interpreter, pattern, "", "")?;
    let found = find_all(&regex, input);
    Ok(Value::list(found.into_iter().map(|found| Value::string(&input[found])).collect()))
}
