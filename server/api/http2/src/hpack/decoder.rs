//! Blocks of headers into fields.

use super::table::{Field, Table};
use super::{TABLE_BYTES, Undecodable, huffman};

/// Numbers are lengths and places in tables; no block is so long.
const NUMBER_MAX: usize = 1 << 24;

#[derive(Debug)]
pub(crate) struct Decoder {
    table: Table,
    /// Texts that are being decoded.
    name: Vec<u8>,
    value: Vec<u8>,
}

impl Decoder {
    pub(crate) fn new() -> Self {
        Self { table: Table::new(TABLE_BYTES), name: Vec::new(), value: Vec::new() }
    }

    /// Changes when blocks may mean something else than before.
    pub(crate) fn version(&self) -> u64 {
        self.table.version
    }

    /// Hands each field of a block over.
    pub(crate) fn decode(
        &mut self,
        mut block: &[u8],
        mut take: impl FnMut(&Field),
    ) -> Result<(), Undecodable> {
        let mut is_first = true;
        while let Some(first) = block.first().copied() {
            match first {
                // A field of the tables.
                0x80.. => take(self.table.get(number(&mut block, 7)?)?),
                // A field that is added to the table.
                0x40.. => {
                    let field = self.literal(&mut block, 6)?;
                    take(&field);
                    self.table.add(field);
                }
                // Another size of the table.
                0x20.. => {
                    let bytes_max = number(&mut block, 5)?;
                    if !is_first || bytes_max > TABLE_BYTES {
                        return Err(Undecodable);
                    }
                    self.table.resize(bytes_max);
                    continue;
                }
                // A field for once.
                _ => take(&self.literal(&mut block, 4)?),
            }
            is_first = false;
        }
        // Most connections are idle.
        for text in [&mut self.name, &mut self.value] {
            text.clear();
            text.shrink_to(64);
        }
        Ok(())
    }

    fn literal(&mut self, block: &mut &[u8], prefix_bits: u8) -> Result<Field, Undecodable> {
        let name = number(block, prefix_bits)?;
        if name == 0 {
            text(block, &mut self.name)?;
            text(block, &mut self.value)?;
            return Ok(Field::new(&self.name, &self.value));
        }
        text(block, &mut self.value)?;
        Ok(Field::named_as(self.table.get(name)?, &self.value))
    }
}

/// A number that begins in the last bits of a byte.
fn number(block: &mut &[u8], prefix_bits: u8) -> Result<usize, Undecodable> {
    let mut next = || {
        let (first, rest) = block.split_first().ok_or(Undecodable)?;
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
            return if number <= NUMBER_MAX { Ok(number) } else { Err(Undecodable) };
        }
    }
    Err(Undecodable)
}

fn text(block: &mut &[u8], out: &mut Vec<u8>) -> Result<(), Undecodable> {
    out.clear();
    let is_coded = block.first().ok_or(Undecodable)? & 0x80 != 0;
    let length = number(block, 7)?;
    let (text, rest) = block.split_at_checked(length).ok_or(Undecodable)?;
    *block = rest;
    if is_coded {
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

    fn decoded(decoder: &mut Decoder, hex: &str) -> Result<Vec<String>, Undecodable> {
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

    /// The examples of the standard, appendix C.4.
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
    fn a_table_forgets_the_oldest_and_what_is_too_large() {
        let mut decoder = Decoder::new();
        // Room for one field of 2 + 32 bytes.
        decoded(&mut decoder, "3f 03 40 01 61 01 62 40 01 63 01 64").unwrap();
        assert_eq!(decoded(&mut decoder, "be").unwrap(), ["c: d"]);
        assert_eq!(decoded(&mut decoder, "bf"), Err(Undecodable));
        decoded(&mut decoder, "40 01 61 02 62 62").unwrap();
        assert_eq!(decoded(&mut decoder, "be"), Err(Undecodable));
    }

    #[test]
    fn what_is_cut_off_or_out_of_bounds_is_refused() {
        // No field 0; a field that was never sent; a text that ends early; numbers without end; a larger table than agreed on,
        // and one that changes behind a field.
        for hex in ["80", "be", "40 05 61", "ff ff ff ff ff ff", "7f", "3f e2 1f", "82 20"] {
            assert_eq!(decoded(&mut Decoder::new(), hex), Err(Undecodable), "{hex}");
        }
    }

    #[test]
    fn names_and_values_that_no_header_has_are_marked() {
        let mut decoder = Decoder::new();
        assert_eq!(decoded(&mut decoder, "40 01 41 01 62").unwrap(), ["Invalid: b"]);
        assert_eq!(decoded(&mut decoder, "40 01 61 01 0a").unwrap(), ["Invalid: "]);
    }
}
