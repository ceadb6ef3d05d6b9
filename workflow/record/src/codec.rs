//! The binary encoding of values: integers are zigzag LEB128, strings and bytes follow their LEB128 length. Fields are
//! in declaration order, without tags.

use std::ops::Range;

use thiserror::Error;

use crate::KeyForm;

/// A decoding error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("malformed record: {what} at byte {offset}")]
pub struct Malformed {
    /// What was expected.
    pub what: &'static str,
    /// The byte offset from the start of the value.
    pub offset: usize,
}

/// The longest LEB128 encoding of a 64-bit number, in bytes.
const NUMBER_BYTES_MAX: usize = 10;

/// The top bit of each byte: LEB128 sets it in all bytes of a number but the last one.
const GOES_ON: u64 = 0x8080_8080_8080_8080;

/// Moves the lowest 56 bits of `number` into eight bytes of seven bits each. Keys take eight or nine bytes, so that a
/// loop over the bytes would cost more than anything else about them.
fn spread(number: u64) -> u64 {
    let halves = (number & 0x0fff_ffff) | ((number & 0x00ff_ffff_f000_0000) << 4);
    let quarters = (halves & 0x0000_3fff_0000_3fff) | ((halves & 0x0fff_c000_0fff_c000) << 2);
    (quarters & 0x007f_007f_007f_007f) | ((quarters & 0x3f80_3f80_3f80_3f80) << 1)
}

/// The inverse of [`spread`]. The top bits of the bytes are ignored.
fn gather(bytes: u64) -> u64 {
    let quarters = (bytes & 0x007f_007f_007f_007f) | ((bytes & 0x7f00_7f00_7f00_7f00) >> 1);
    let halves = (quarters & 0x0000_3fff_0000_3fff) | ((quarters & 0x3fff_0000_3fff_0000) >> 2);
    (halves & 0x0fff_ffff) | ((halves & 0x0fff_ffff_0000_0000) >> 4)
}

/// Writes the LEB128 encoding of a number to the start of `room`. Returns its length; the bytes behind it are undefined.
#[inline]
fn write_unsigned(number: u64, room: &mut [u8; NUMBER_BYTES_MAX]) -> usize {
    if number < 0x80 {
        room[0] = number as u8;
        return 1;
    }
    let length = number.ilog2() as usize / 7 + 1;
    if length <= 8 {
        let goes_on = GOES_ON & ((1 << (8 * (length - 1))) - 1);
        room[..8].copy_from_slice(&(spread(number) | goes_on).to_le_bytes());
        return length;
    }
    room[..8].copy_from_slice(&(spread(number) | GOES_ON).to_le_bytes());
    room[8] = (number >> 56) as u8 & 0x7f | if length > 9 { 0x80 } else { 0 };
    room[9] = (number >> 63) as u8;
    length
}

/// An output for encoded bytes.
pub trait Out {
    /// Appends `bytes`.
    fn put(&mut self, bytes: &[u8]);
    /// The number of bytes written so far.
    fn position(&self) -> usize;
    /// Overwrites bytes from `position` on.
    fn patch(&mut self, position: usize, bytes: &[u8]);

    /// Appends an unsigned LEB128 number.
    #[inline]
    fn put_unsigned(&mut self, number: u64) {
        let mut bytes = [0; NUMBER_BYTES_MAX];
        let length = write_unsigned(number, &mut bytes);
        self.put(&bytes[..length]);
    }

    /// Appends a signed number, zigzag.
    #[inline]
    fn put_signed(&mut self, number: i64) {
        self.put_unsigned(((number << 1) ^ (number >> 63)) as u64);
    }

    /// Appends the length, then the bytes.
    #[inline]
    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put_unsigned(bytes.len() as u64);
        if !bytes.is_empty() {
            self.put(bytes);
        }
    }
}

#[inline(never)]
fn push_multi_byte(out: &mut Vec<u8>, number: u64) {
    let mut bytes = [0; NUMBER_BYTES_MAX];
    let length = write_unsigned(number, &mut bytes);
    out.extend_from_slice(&bytes);
    out.truncate(out.len() - (NUMBER_BYTES_MAX - length));
}

impl Out for Vec<u8> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    /// Always appends ten bytes and truncates: a copy of constant length needs no call to `memcpy`.
    #[inline]
    fn put_unsigned(&mut self, number: u64) {
        if number < 0x80 {
            return self.push(number as u8);
        }
        push_multi_byte(self, number);
    }

    #[inline]
    fn position(&self) -> usize {
        self.len()
    }

    fn patch(&mut self, position: usize, bytes: &[u8]) {
        self[position..position + bytes.len()].copy_from_slice(bytes);
    }
}

/// An [`Out`] over a fixed buffer. Bytes that do not fit are dropped and recorded as an overflow.
pub struct SliceOut<'a> {
    buffer: &'a mut [u8],
    length: usize,
    overflowed: bool,
}

impl<'a> SliceOut<'a> {
    /// An empty output over `buffer`.
    #[inline]
    pub fn new(buffer: &'a mut [u8]) -> Self {
        Self { buffer, length: 0, overflowed: false }
    }

    /// The bytes written so far.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[..self.length]
    }

    /// Whether bytes were dropped.
    #[inline]
    pub fn overflowed(&self) -> bool {
        self.overflowed
    }

    /// Appends a copy of bytes that were written before.
    #[inline]
    pub fn repeat(&mut self, written: Range<usize>) {
        assert!(written.end <= self.length, "only written bytes are repeated");
        let end = self.length + written.len();
        if self.overflowed || end > self.buffer.len() {
            self.overflowed = true;
            return;
        }
        self.buffer.copy_within(written, self.length);
        self.length = end;
    }

    /// Drops everything from `position` on and clears the overflow.
    pub fn truncate(&mut self, position: usize) {
        assert!(position <= self.length, "cannot truncate forward");
        self.length = position;
        self.overflowed = false;
    }

    /// Fewer than ten bytes are left in the buffer.
    #[cold]
    fn put_last_unsigned(&mut self, number: u64) {
        let mut bytes = [0; NUMBER_BYTES_MAX];
        let length = write_unsigned(number, &mut bytes);
        self.put(&bytes[..length]);
    }

    #[inline(never)]
    fn put_multi_byte(&mut self, number: u64) {
        match self.buffer.get_mut(self.length..).and_then(|rest| rest.first_chunk_mut()) {
            Some(room) if !self.overflowed => self.length += write_unsigned(number, room),
            _ => self.put_last_unsigned(number),
        }
    }
}

impl Out for SliceOut<'_> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        match self.buffer.get_mut(self.length..self.length + bytes.len()) {
            Some(room) if !self.overflowed => {
                room.copy_from_slice(bytes);
                self.length += bytes.len();
            }
            _ => self.overflowed = true,
        }
    }

    #[inline]
    fn put_unsigned(&mut self, number: u64) {
        match self.buffer.get_mut(self.length) {
            Some(byte) if number < 0x80 && !self.overflowed => {
                *byte = number as u8;
                self.length += 1;
            }
            _ => self.put_multi_byte(number),
        }
    }

    #[inline]
    fn position(&self) -> usize {
        self.length
    }

    #[inline]
    fn patch(&mut self, position: usize, bytes: &[u8]) {
        if let Some(room) = self.buffer[..self.length].get_mut(position..position + bytes.len()) {
            room.copy_from_slice(bytes);
        } else {
            assert!(self.overflowed, "patched beyond the end");
        }
    }
}

/// A cursor over encoded bytes.
#[derive(Clone, Copy, Debug)]
pub struct Input<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> Input<'a> {
    /// A cursor at the start of `bytes`.
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, offset: 0 }
    }

    /// The number of bytes read.
    #[inline]
    pub fn offset(&self) -> usize {
        self.offset
    }

    /// Whether all bytes were read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.offset == self.bytes.len()
    }

    /// The bytes that were not read yet.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        &self.bytes[self.offset..]
    }

    /// An error at the current offset.
    #[inline]
    pub fn malformed(&self, what: &'static str) -> Malformed {
        Malformed { what, offset: self.offset }
    }

    /// Reads `length` raw bytes.
    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let end = self.offset.checked_add(length).ok_or(self.malformed("a length"))?;
        let taken = self.bytes.get(self.offset..end).ok_or(self.malformed("more bytes"))?;
        self.offset = end;
        Ok(taken)
    }

    /// Reads an unsigned LEB128 number. It is inlined into each field that is a number, so that a value is decoded in
    /// registers.
    #[inline(always)]
    pub fn take_unsigned(&mut self) -> Result<u64, Malformed> {
        let rest = self.rest();
        if let [byte @ 0..0x80, ..] = rest {
            self.offset += 1;
            return Ok(u64::from(*byte));
        }
        let (number, length) = multi_byte_unsigned(rest);
        if length == 0 {
            let is_long = rest.len() >= NUMBER_BYTES_MAX;
            return Err(self.malformed(if is_long { "a number of at most ten bytes" } else { "more bytes" }));
        }
        self.offset += length;
        Ok(number)
    }

    /// Decodes a field.
    ///
    /// # Errors
    /// [`Malformed`] for an invalid encoding.
    #[inline(always)]
    pub fn take_field<T: Field<'a>>(&mut self) -> Result<T, Malformed> {
        T::take(self)
    }

    /// Passes over a field without decoding it. An older value may end before it.
    ///
    /// # Errors
    /// [`Malformed`] when the input ends within it.
    #[inline(always)]
    pub fn skip<T: Field<'a>>(&mut self) -> Result<(), Malformed> {
        if self.is_empty() { Ok(()) } else { T::skip(self) }
    }

    /// Reads a zigzag number.
    #[inline(always)]
    pub fn take_signed(&mut self) -> Result<i64, Malformed> {
        let raw = self.take_unsigned()?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    /// Reads a length, then that many bytes.
    #[inline(always)]
    pub fn take_bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.take_unsigned()?;
        self.take(usize::try_from(length).map_err(|_| self.malformed("a length"))?)
    }
}

/// Returns the number at the start of `bytes` and its length, which is 0 if the number is malformed. Unlike a `Result`,
/// this pair is returned in registers.
#[inline(never)]
fn multi_byte_unsigned(bytes: &[u8]) -> (u64, usize) {
    if let Some(word) = bytes.first_chunk() {
        let word = u64::from_le_bytes(*word);
        let ends = !word & GOES_ON;
        if ends != 0 {
            // All bits up to the top one of the last byte.
            let own = ends ^ (ends - 1);
            return (gather(word & own), ends.trailing_zeros() as usize / 8 + 1);
        }
    }
    let mut number = 0u64;
    for (index, byte) in bytes.iter().take(NUMBER_BYTES_MAX).enumerate() {
        number |= u64::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return (number, index + 1);
        }
    }
    (0, 0)
}

/// Validates UTF-8. Most strings in records are empty, and these avoid the call.
#[inline(always)]
pub(crate) fn text(bytes: &[u8]) -> Option<&str> {
    if bytes.is_empty() { Some("") } else { nonempty_text(bytes) }
}

#[inline(never)]
fn nonempty_text(bytes: &[u8]) -> Option<&str> {
    tidemill_base::text::from_ascii(bytes).or_else(|| simdutf8::basic::from_utf8(bytes).ok())
}

/// The type of a printed field, from which sinks derive their schemas. A list has the shape of its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A string.
    Text,
    /// A 64-bit integer.
    Long,
    /// A 32-bit integer.
    Integer,
    /// A boolean.
    Boolean,
    /// Data of users, such as variables and files.
    Opaque,
    /// An object with these members.
    Object(&'static [(&'static str, Shape)]),
    /// A field that is not printed.
    Hidden,
}

/// A type that can be a field of a value.
pub trait Field<'a>: Copy {
    /// The expected JSON type, for error messages.
    const EXPECTED: &'static str;
    /// The type of its JSON.
    const SHAPE: Shape = Shape::Text;
    /// Appends the encoding.
    fn put<O: Out>(&self, out: &mut O);
    /// Decodes a field.
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed>;
    /// Passes over a field without looking at what it holds.
    #[inline(always)]
    fn skip(input: &mut Input<'a>) -> Result<(), Malformed> {
        Self::take(input).map(|_| ())
    }
    /// Appends the JSON that exporters print.
    fn print(&self, out: &mut String);
    /// Like [`Self::print`], with the keys of nested values in the given form.
    fn print_keys(&self, _form: KeyForm, out: &mut String) {
        self.print(out);
    }
    /// Appends the encoding of a JSON value. Returns false when the value has another type.
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool;
}

impl<'a> Field<'a> for i64 {
    const EXPECTED: &'static str = "a 64-bit integer";
    const SHAPE: Shape = Shape::Long;
    #[inline]
    fn put<O: Out>(&self, out: &mut O) {
        out.put_signed(*self);
    }
    #[inline(always)]
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        input.take_signed()
    }
    fn print(&self, out: &mut String) {
        out.push_str(itoa::Buffer::new().format(*self));
    }
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        json.as_i64().map(|number| out.put_signed(number)).is_some()
    }
}

impl<'a> Field<'a> for i32 {
    const EXPECTED: &'static str = "a 32-bit integer";
    const SHAPE: Shape = Shape::Integer;
    #[inline]
    fn put<O: Out>(&self, out: &mut O) {
        out.put_signed(i64::from(*self));
    }
    #[inline(always)]
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        i32::try_from(input.take_signed()?).map_err(|_| input.malformed("a 32-bit integer"))
    }
    fn print(&self, out: &mut String) {
        i64::from(*self).print(out);
    }
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        json.as_i64()
            .and_then(|number| i32::try_from(number).ok())
            .map(|number| Field::put(&number, out))
            .is_some()
    }
}

/// A 128-bit hash. JSON has it in hexadecimal.
impl<'a> Field<'a> for u128 {
    const EXPECTED: &'static str = "a hash";

    fn put<O: Out>(&self, out: &mut O) {
        out.put(&self.to_le_bytes());
    }

    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        Ok(Self::from_le_bytes(input.take(16)?.try_into().expect("16 bytes were taken")))
    }

    fn print(&self, out: &mut String) {
        out.push_str(&format!("\"{self:x}\""));
    }

    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        json.as_str().and_then(|text| Self::from_str_radix(text, 16).ok()).map(|hash| hash.put(out)).is_some()
    }
}

impl<'a> Field<'a> for bool {
    const EXPECTED: &'static str = "a boolean";
    const SHAPE: Shape = Shape::Boolean;
    #[inline]
    fn put<O: Out>(&self, out: &mut O) {
        out.put(&[u8::from(*self)]);
    }
    #[inline(always)]
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        Ok(input.take(1)?[0] != 0)
    }
    fn print(&self, out: &mut String) {
        out.push_str(if *self { "true" } else { "false" });
    }
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        json.as_bool().map(|flag| Field::put(&flag, out)).is_some()
    }
}

impl<'a> Field<'a> for &'a str {
    const EXPECTED: &'static str = "a string";
    #[inline]
    fn put<O: Out>(&self, out: &mut O) {
        out.put_bytes(self.as_bytes());
    }
    #[inline(always)]
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        let bytes = input.take_bytes()?;
        text(bytes).ok_or_else(|| input.malformed("UTF-8 text"))
    }
    #[inline(always)]
    fn skip(input: &mut Input<'a>) -> Result<(), Malformed> {
        input.take_bytes().map(|_| ())
    }
    fn print(&self, out: &mut String) {
        crate::escape_json(self, out);
    }
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        json.as_str().map(|text| out.put_bytes(text.as_bytes())).is_some()
    }
}

/// Bytes that JSON shows in base64.
impl<'a> Field<'a> for &'a [u8] {
    const EXPECTED: &'static str = "a base64 string";
    const SHAPE: Shape = Shape::Opaque;
    #[inline]
    fn put<O: Out>(&self, out: &mut O) {
        out.put_bytes(self);
    }
    #[inline(always)]
    fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
        input.take_bytes()
    }
    fn print(&self, out: &mut String) {
        use base64::Engine;
        out.push('"');
        base64::engine::general_purpose::STANDARD.encode_string(self, out);
        out.push('"');
    }
    fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
        use base64::Engine;
        let decoded =
            json.as_str().and_then(|text| base64::engine::general_purpose::STANDARD.decode(text).ok());
        decoded.map(|bytes| out.put_bytes(&bytes)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_printed_as_by_the_standard_library() {
        for number in [0, -1, 9, 10, -10, 1 << 51, i64::MAX, i64::MIN] {
            let mut text = String::new();
            number.print(&mut text);
            assert_eq!(text, number.to_string());
        }
    }

    /// The definition of LEB128, byte by byte.
    fn reference(mut number: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
        bytes
    }

    #[test]
    fn written_bytes_are_repeated_where_they_fit() {
        let mut room = [0; 7];
        let mut out = SliceOut::new(&mut room);
        out.put(b"abc");
        out.repeat(1..3);
        assert_eq!((out.bytes(), out.overflowed()), (&b"abcbc"[..], false));
        out.repeat(0..3);
        assert_eq!((out.bytes(), out.overflowed()), (&b"abcbc"[..], true));
    }

    #[test]
    fn numbers_have_the_encoding_of_leb128() {
        let powers = (0..64).flat_map(|shift| [(1u64 << shift) - 1, 1 << shift, (1 << shift) + 1]);
        let mixed = (0..64).map(|shift| 0x9e37_79b9_7f4a_7c15u64 >> shift);
        for number in powers.chain(mixed).chain([u64::MAX, u64::MAX - 1]) {
            let expected = reference(number);
            let mut bytes = Vec::new();
            bytes.put_unsigned(number);
            assert_eq!(bytes, expected, "{number:#x}");
            let mut room = [0u8; 10];
            let mut out = SliceOut::new(&mut room[..expected.len()]);
            out.put_unsigned(number);
            assert_eq!((out.bytes(), out.overflowed()), (&*expected, false), "{number:#x}");
            // With other bytes behind it and at the end of the input.
            for behind in 0..9 {
                let mut followed = expected.clone();
                followed.resize(expected.len() + behind, 0xff);
                let mut input = Input::new(&followed);
                assert_eq!(input.take_unsigned(), Ok(number), "{number:#x} before {behind} bytes");
                assert_eq!(input.offset(), expected.len());
            }
            let cut = &expected[..expected.len() - 1];
            assert!(Input::new(cut).take_unsigned().is_err(), "{number:#x} without its end");
        }
        assert!(Input::new(&[0x80; 12]).take_unsigned().is_err(), "no number has twelve bytes");
    }
}
