//! Conversion of values from and to MessagePack.

use super::{Context, List, TEMPORAL_TEXT_COST, Text, Value};
use crate::budget;
use crate::decimal::Decimal;
use crate::limits::VALUE_DEPTH_MAX;
use crate::message_pack::{self, Token};
use crate::temporal::Temporal;
use std::io::Write;

impl<'a> Value<'a> {
    /// Decodes a value. Strings, lists and contexts borrow from `bytes`. Binary data and malformed bytes become null.
    pub fn from_message_pack(bytes: &'a [u8]) -> Value<'a> {
        message_pack::read(bytes).map_or(Value::Null, |(token, _)| Value::from_token(token))
    }

    pub(crate) fn from_token(token: Token<'a>) -> Value<'a> {
        match token {
            Token::Nil | Token::Opaque => Value::Null,
            Token::Boolean(value) => Value::Boolean(value),
            Token::Integer(value) => Value::Number(Decimal::small(value, 0)),
            Token::Float(value) => Decimal::from_f64(value).map_or(Value::Null, Value::Number),
            Token::String(text) => Value::String(Text::Borrowed(text)),
            Token::Array(packed) => Value::List(List::packed(packed)),
            Token::Map(packed) => Value::Context(Context::packed(packed)),
        }
    }
}

impl Value<'_> {
    /// Appends the encoded value. Whole numbers of up to 64 bits become integers, others the nearest 64-bit float.
    /// Temporal values become
    /// strings in the format of `java.time`. Functions and ranges become nil. Lists and contexts that came from a
    /// variable are copied unchanged. Nesting them deeper than [`VALUE_DEPTH_MAX`] exceeds the budget.
    pub fn write_message_pack(&self, out: &mut Vec<u8>) {
        self.write_at_depth(out, 0);
    }

    /// Like [`Self::write_message_pack`], but returns a new buffer.
    pub fn to_message_pack(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_message_pack(&mut out);
        out
    }

    fn write_at_depth(&self, out: &mut Vec<u8>, depth: u32) {
        budget::charge(16);
        budget::allocate(8);
        if depth > VALUE_DEPTH_MAX {
            budget::exceed(budget::Exceeded::Nesting);
            return message_pack::write_nil(out);
        }
        match self {
            Value::Null | Value::Range(_) | Value::Function(_) => message_pack::write_nil(out),
            Value::Boolean(value) => message_pack::put_bool(out, *value),
            Value::Number(value) => write_number(out, value),
            Value::String(text) => message_pack::write_string(out, text),
            Value::Temporal(value) => write_temporal(out, *value),
            Value::List(list) => match list.encoded() {
                Some(bytes) => copy(out, bytes, depth),
                None => {
                    let items = list.items();
                    message_pack::put_array_header(out, items.len());
                    for item in items.iter() {
                        item.write_at_depth(out, depth + 1);
                    }
                }
            },
            Value::Context(context) => match context.encoded() {
                Some(bytes) => copy(out, bytes, depth),
                None => {
                    let entries = context.entries();
                    message_pack::put_map_header(out, entries.len());
                    for (key, value) in &entries {
                        budget::exceeds(
                            key.len(),
                            crate::limits::ENTRY_NAME_BYTES_MAX,
                            budget::Exceeded::Name,
                        );
                        message_pack::write_string(out, key);
                        value.write_at_depth(out, depth + 1);
                    }
                }
            },
        }
    }
}

fn write_number(out: &mut Vec<u8>, number: &Decimal) {
    if number.is_whole() {
        if let Some(integer) = number.to_i64() {
            return message_pack::put_integer(out, integer);
        }
        if let Some(integer) = number.to_u64() {
            return message_pack::put_unsigned(out, integer);
        }
    }
    let float = number.to_f64();
    if !float.is_finite() {
        budget::exceed(budget::Exceeded::Magnitude);
    }
    message_pack::put_float(out, float);
}

fn copy(out: &mut Vec<u8>, encoded: &[u8], depth: u32) {
    budget::allocate(encoded.len());
    // A process that wraps a variable in a loop makes it deeper each time.
    if depth > 0 && message_pack::is_deeper_than(encoded, (VALUE_DEPTH_MAX - depth) as usize) {
        budget::exceed(budget::Exceeded::Nesting);
    }
    out.extend_from_slice(encoded);
}

fn write_temporal(out: &mut Vec<u8>, value: Temporal) {
    budget::charge(TEMPORAL_TEXT_COST);
    let mut buffer = [0_u8; 96];
    let mut rest = &mut buffer[..];
    let written = write!(rest, "{}", crate::temporal::JavaText(value));
    assert!(written.is_ok(), "the longest temporal text fits");
    let left = rest.len();
    let length = buffer.len() - left;
    let text = std::str::from_utf8(&buffer[..length]).unwrap_or_default();
    message_pack::write_string(out, text);
}
