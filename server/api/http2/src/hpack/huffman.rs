//! Huffman decoding of string literals (RFC 7541, appendix B). The code is canonical: codes of equal length are
//! consecutive in symbol order and follow the shorter ones, so the code lengths determine the entire table.

use super::DecodeError;

const LENGTH_MAX: usize = 30;
/// The end-of-string symbol. It has a code, but must not occur in a string.
const EOS: u16 = 256;

/// The code length in bits of each byte value, and of [`EOS`].
#[rustfmt::skip]
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
     6, 10, 10, 12, 13,  6,  8, 11, 10, 10,  8, 11,  8,  6,  6,  6,
     5,  5,  5,  6,  6,  6,  6,  6,  6,  6,  7,  8, 15,  6, 12, 10,
    13,  6,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,
     7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8, 13, 19, 13, 14,  6,
    15,  5,  6,  5,  6,  5,  6,  6,  6,  5,  7,  7,  6,  6,  6,  5,
     6,  7,  6,  5,  5,  6,  7,  7,  7,  7,  7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
    30,
];

struct Codes {
    /// The lowest code of each length.
    first: [u32; LENGTH_MAX + 1],
    /// The number of codes of each length.
    count: [u32; LENGTH_MAX + 1],
    /// The index in `symbols` of the first symbol of each length.
    start: [u32; LENGTH_MAX + 1],
    symbols: [u16; LENGTHS.len()],
}

const CODES: Codes = codes();

const fn codes() -> Codes {
    let mut codes = Codes {
        first: [0; LENGTH_MAX + 1],
        count: [0; LENGTH_MAX + 1],
        start: [0; LENGTH_MAX + 1],
        symbols: [0; LENGTHS.len()],
    };
    let (mut length, mut code, mut symbol_count) = (1, 0, 0);
    while length <= LENGTH_MAX {
        codes.first[length] = code;
        codes.start[length] = symbol_count;
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                codes.symbols[symbol_count as usize] = symbol as u16;
                symbol_count += 1;
                code += 1;
            }
            symbol += 1;
        }
        codes.count[length] = symbol_count - codes.start[length];
        code <<= 1;
        length += 1;
    }
    assert!(symbol_count as usize == LENGTHS.len(), "each byte has a code");
    codes
}

pub(super) fn decode(input: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
    let (mut bits, mut bit_count) = (0u64, 0);
    let mut input = input.iter();
    loop {
        while bit_count <= 56
            && let Some(byte) = input.next()
        {
            bits = bits << 8 | u64::from(*byte);
            bit_count += 8;
        }
        let Some((symbol, length)) = first_symbol(bits, bit_count) else { break };
        if symbol == EOS {
            return Err(DecodeError);
        }
        out.push(symbol as u8);
        bit_count -= length;
    }
    // The padding must be a prefix of the EOS code, which is all ones, and shorter than a byte.
    let rest = bits & ((1 << bit_count) - 1);
    if bit_count < 8 && rest == (1 << bit_count) - 1 { Ok(()) } else { Err(DecodeError) }
}

/// Returns the first symbol in `bits` and its code length, or `None` if more bits are needed.
fn first_symbol(bits: u64, bit_count: usize) -> Option<(u16, usize)> {
    for length in 5..=LENGTH_MAX.min(bit_count) {
        let code = (bits >> (bit_count - length)) as u32 & ((1 << length) - 1);
        let offset = code.wrapping_sub(CODES.first[length]);
        if offset < CODES.count[length] {
            return Some((CODES.symbols[(CODES.start[length] + offset) as usize], length));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(hex: &str) -> Result<String, DecodeError> {
        let digits = hex.as_bytes().chunks(2);
        let bytes: Vec<u8> =
            digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect();
        let mut out = Vec::new();
        decode(&bytes, &mut out).map(|()| String::from_utf8(out).unwrap())
    }

    #[test]
    fn the_rfc_examples_are_decoded() {
        for (hex, text) in [
            ("f1e3c2e5f23a6ba0ab90f4ff", "www.example.com"),
            ("a8eb10649cbf", "no-cache"),
            ("d07abe941054d444a8200595040b8166e082a62d1bff", "Mon, 21 Oct 2013 20:13:21 GMT"),
            ("9d29ad171863c78f0b97c8e9ae82ae43d3", "https://www.example.com"),
            ("", ""),
        ] {
            assert_eq!(decoded(hex).as_deref(), Ok(text));
        }
    }

    #[test]
    fn invalid_padding_is_rejected() {
        // A full byte of padding, padding with a zero bit, and the EOS symbol itself.
        for hex in ["a8eb10649cbfff", "f1e3c2e5f23a6ba0ab90f4fe", "ffffffff"] {
            assert_eq!(decoded(hex), Err(DecodeError), "{hex}");
        }
    }
}
