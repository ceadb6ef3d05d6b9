//! Writes MessagePack, the encoding of variables and task headers.

/// Appends a string.
#[inline]
pub fn put_text(out: &mut Vec<u8>, text: &str) {
    let length = text.len();
    match length {
        0..32 => out.push(0xa0 | length as u8),
        32..256 => out.extend_from_slice(&[0xd9, length as u8]),
        256..65_536 => put_header(out, 0xda, &(length as u16).to_be_bytes()),
        _ => put_header(out, 0xdb, &(length as u32).to_be_bytes()),
    }
    out.extend_from_slice(text.as_bytes());
}

/// Appends an integer in its shortest form.
#[inline]
pub fn put_integer(out: &mut Vec<u8>, number: i64) {
    match number {
        -32..128 => out.push(number as i8 as u8),
        128..256 => out.extend_from_slice(&[0xcc, number as u8]),
        256..65_536 => put_header(out, 0xcd, &(number as u16).to_be_bytes()),
        65_536..4_294_967_296 => put_header(out, 0xce, &(number as u32).to_be_bytes()),
        4_294_967_296.. => put_header(out, 0xcf, &number.to_be_bytes()),
        -128..-32 => out.extend_from_slice(&[0xd0, number as i8 as u8]),
        -32_768..-128 => put_header(out, 0xd1, &(number as i16).to_be_bytes()),
        -2_147_483_648..-32_768 => put_header(out, 0xd2, &(number as i32).to_be_bytes()),
        _ => put_header(out, 0xd3, &number.to_be_bytes()),
    }
}

/// Appends an unsigned integer in its shortest form.
#[inline]
pub fn put_unsigned(out: &mut Vec<u8>, number: u64) {
    match i64::try_from(number) {
        Ok(signed) => put_integer(out, signed),
        Err(_) => put_header(out, 0xcf, &number.to_be_bytes()),
    }
}

/// Appends a 64-bit float.
#[inline]
pub fn put_float(out: &mut Vec<u8>, number: f64) {
    put_header(out, 0xcb, &number.to_be_bytes());
}

/// Appends a boolean.
#[inline]
pub fn put_bool(out: &mut Vec<u8>, flag: bool) {
    out.push(if flag { 0xc3 } else { 0xc2 });
}

/// Appends the header of a map; `length` names and values follow.
#[inline]
pub fn put_map_header(out: &mut Vec<u8>, length: usize) {
    match length {
        0..16 => out.push(0x80 | length as u8),
        16..65_536 => put_header(out, 0xde, &(length as u16).to_be_bytes()),
        _ => put_header(out, 0xdf, &(length as u32).to_be_bytes()),
    }
}

/// Appends the longest form of a map header, so that the length can be overwritten later.
#[inline]
pub fn put_long_map_header(out: &mut Vec<u8>, length: usize) {
    put_header(out, 0xdf, &(length as u32).to_be_bytes());
}

/// Appends the header of an array; `length` values follow.
#[inline]
pub fn put_array_header(out: &mut Vec<u8>, length: usize) {
    match length {
        0..16 => out.push(0x90 | length as u8),
        16..65_536 => put_header(out, 0xdc, &(length as u16).to_be_bytes()),
        _ => put_header(out, 0xdd, &(length as u32).to_be_bytes()),
    }
}

#[inline(always)]
fn put_header(out: &mut Vec<u8>, header: u8, rest: &[u8]) {
    out.push(header);
    out.extend_from_slice(rest);
}
