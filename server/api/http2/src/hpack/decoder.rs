//! Decodes header blocks into fields.

use super::table::{Field, Table};
use super::{DecodeError, TABLE_BYTES, huffman};

/// Integers are string lengths, table indices and table sizes, so no valid one is larger.
const INTEGER_MAX: usize = 1 << 24;

#[derive(Debug)]
pub(crate) struct Decoder {
    table: Table,
    /// Scratch buffers for string literals.
    name: Vec<u8>,
    value: Vec<u8>,
}

impl Decoder {
    pub(crate) fn new() -> Self {
        Self { table: Table::new(TABLE_BYTES), name: Vec::new(), value: Vec::new() }
    }

    /// Changes whenever the dynamic table does, which invalidates cached blocks.
    pub(crate) fn version(&self) -> u64 {
        self.table.version
    }

    /// Calls `emit` for each field of a block.
    pub(crate) fn decode(
        &mut self,
        mut block: &[u8],
        mut emit: impl FnMut(&Field),
    ) -> Result<(), DecodeError> {
        let mut is_first = true;
        while let Some(first) = block.first().copied() {
            match first {
                // An indexed field.
                0x80.. => emit(self.table.get(decode_integer(&mut block, 7)?)?),
                // A literal with incremental indexing.
                0x40.. => {
                    let field = self.literal(&mut block, 6)?;
                    emit(&field);
                    self.table.add(field);
                }
                // A dynamic table size update.
                0x20.. => {
                    let bytes_max = decode_integer(&mut block, 5)?;
                    if !is_first || bytes_max > TABLE_BYTES {
                        return Err(DecodeError);
                    }
                    self.table.resize(bytes_max);
                    continue;
                }
                // A literal without indexing, or one that is never indexed.
                _ => emit(&self.literal(&mut block, 4)?),
            }
            is_first = false;
        }
        // Shrink the scratch buffers, because most connections are idle.
        for buffer in [&mut self.name, &mut self.value] {
            buffer.clear();
            buffer.shrink_to(64);
        }
        Ok(())
    }

    fn literal(&mut self, block: &mut &[u8], prefix_bits: u8) -> Result<Field, DecodeError> {
        let name = decode_integer(block, prefix_bits)?;
        if name == 0 {
            decode_string(block, &mut self.name)?;
            decode_string(block, &mut self.value)?;
            return Ok(Field::new(&self.name, &self.value));
        }
        decode_string(block, &mut self.value)?;
        Ok(Field::named_as(self.table.get(name)?, &self.value))
    }
}

/// Decodes an integer with an N-bit prefix (RFC 7541, section 5.1).
fn decode_integer(block: &mut &[u8], prefix_bits: u8) -> Result<usize, DecodeError> {
    let mut next = || {
        let (first, rest) = block.split_first().ok_or(DecodeError)?;
        *block = rest;
        Ok(usize::from(*first))
    };
    let prefix_max = (1 << prefix_bits) - 1;
    let mut number = next()? & prefix_max;
    if number < prefix_max {
        return Ok(number);
    }
    for shift in (0..28).step_by(7) {
        let byte = next()?;
        number += (byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return if number <= INTEGER_MAX { Ok(number) } else { Err(DecodeError) };
        }
    }
    Err(DecodeError)
}

fn decode_string(block: &mut &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
    out.clear();
    let is_huffman = block.first().ok_or(DecodeError)? & 0x80 != 0;
    let length = decode_integer(block, 7)?;
    let (text, rest) = block.split_at_checked(length).ok_or(DecodeError)?;
    *block = rest;
    if is_huffman {
        return huffman::decode(text, out);
    }
    out.extend_from_slice(text);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hpack::Name;

    fn bytes(hex: &str) -> Vec<u8> {
        let digits: Vec<char> = hex.chars().filter(|digit| !digit.is_whitespace()).collect();
        digits
            .chunks(2)
            .map(|pair| u8::from_str_radix(&pair.iter().collect::<String>(), 16).unwrap())
            .collect()
    }

    fn decoded(decoder: &mut Decoder, hex: &str) -> Result<Vec<String>, DecodeError> {
        let mut fields = Vec::new();
        decoder.decode(&bytes(hex), |field| {
            let name = match &field.name {
                Name::Header(name) => name.to_string(),
                other => format!("{other:?}"),
            };
            fields.push(format!("{name}: {}", field.value.to_str().unwrap()));
        })?;
        Ok(fields)
    }

    /// The examples in RFC 7541, appendix C.4.
    #[test]
    fn later_blocks_refer_to_earlier_ones() {
        let mut decoder = Decoder::new();
        let first = ["Method: GET", "Scheme: http", "Path: /", "Authority: www.example.com"];
        let block = "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff";
        assert_eq!(decoded(&mut decoder, block).unwrap(), first);
        let second = decoded(&mut decoder, "8286 84be 5886 a8eb 1064 9cbf").unwrap();
        assert_eq!(second[..4], first);
        assert_eq!(second[4], "cache-control: no-cache");
        let third =
            decoded(&mut decoder, "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf").unwrap();
        assert_eq!(third[3..], ["Authority: www.example.com", "custom-key: custom-value"]);
        assert_eq!(decoder.table.get(62).unwrap().byte_count, 54);
    }

    #[test]
    fn the_table_evicts_old_and_oversized_entries() {
        let mut decoder = Decoder::new();
        // The table fits one entry of 2 + 32 bytes.
        decoded(&mut decoder, "3f 03 40 01 61 01 62 40 01 63 01 64").unwrap();
        assert_eq!(decoded(&mut decoder, "be").unwrap(), ["c: d"]);
        assert_eq!(decoded(&mut decoder, "bf"), Err(DecodeError));
        decoded(&mut decoder, "40 01 61 02 62 62").unwrap();
        assert_eq!(decoded(&mut decoder, "be"), Err(DecodeError));
    }

    #[test]
    fn truncated_and_out_of_range_input_is_rejected() {
        // Index 0, an index beyond the table, a truncated string, an overlong and a truncated integer, a table size
        // above the limit, and a size update after a field.
        for hex in ["80", "be", "40 05 61", "ff ff ff ff ff ff", "7f", "3f e2 1f", "82 20"] {
            assert_eq!(decoded(&mut Decoder::new(), hex), Err(DecodeError), "{hex}");
        }
    }

    #[test]
    fn invalid_names_and_values_are_marked() {
        let mut decoder = Decoder::new();
        assert_eq!(decoded(&mut decoder, "40 01 41 01 62").unwrap(), ["Invalid: b"]);
        assert_eq!(decoded(&mut decoder, "40 01 61 01 0a").unwrap(), ["Invalid: "]);
    }
}
