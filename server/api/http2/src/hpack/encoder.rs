//! Encodes response headers. A fixed set of common fields is added to the dynamic table on first use, and indexed from
//! then on. All other fields are sent as literals without indexing.

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use super::table::STATIC_COUNT;
use super::{ENTRY_OVERHEAD, TABLE_BYTES};

#[derive(Debug)]
pub(crate) struct Encoder {
    repeated: &'static [(HeaderName, HeaderValue)],
    /// The entries of the dynamic table in insertion order, as indices into `repeated`.
    sent: Vec<usize>,
    table_bytes_max: usize,
    /// Whether the next block must start with a dynamic table size update.
    is_resized: bool,
}

impl Encoder {
    pub(crate) fn new(repeated: &'static [(HeaderName, HeaderValue)]) -> Self {
        let encoder = Self { repeated, sent: Vec::new(), table_bytes_max: TABLE_BYTES, is_resized: false };
        assert!(repeated.len() <= 16 && encoder.repeated_bytes() <= TABLE_BYTES, "too many repeated fields");
        encoder
    }

    fn repeated_bytes(&self) -> usize {
        let bytes =
            |(name, value): &(HeaderName, HeaderValue)| ENTRY_OVERHEAD + name.as_str().len() + value.len();
        self.repeated.iter().map(bytes).sum()
    }

    /// Applies the client's SETTINGS_HEADER_TABLE_SIZE. A table that cannot hold all repeated fields is not used.
    pub(crate) fn limit_table(&mut self, bytes_max: usize) {
        if bytes_max < self.table_bytes_max {
            let is_used = bytes_max >= self.repeated_bytes();
            self.table_bytes_max = if is_used { bytes_max } else { 0 };
            if !is_used {
                self.sent.clear();
            }
            self.is_resized = true;
        }
    }

    pub(crate) fn status(&mut self, status: StatusCode, out: &mut Vec<u8>) {
        self.begin(out);
        if status == StatusCode::OK {
            out.push(0x88);
        } else {
            // A literal with the name of static entry 8, `:status`.
            encode_integer(8, 4, 0, out);
            encode_string(status.as_str().as_bytes(), out);
        }
    }

    /// Starts a block, with the pending table size update if there is one.
    pub(crate) fn begin(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_resized) {
            encode_integer(self.table_bytes_max, 5, 0x20, out);
        }
    }

    pub(crate) fn headers(&mut self, headers: &HeaderMap, out: &mut Vec<u8>) {
        for (name, value) in headers {
            let repeated = self.repeated.iter().position(|field| *name == field.0 && *value == field.1);
            match repeated.filter(|_| self.table_bytes_max > 0) {
                Some(index) => self.repeated(index, out),
                None => {
                    // Sensitive values are marked as never indexed, which also binds intermediaries.
                    out.push(if value.is_sensitive() { 0x10 } else { 0 });
                    encode_string(name.as_str().as_bytes(), out);
                    encode_string(value.as_bytes(), out);
                }
            }
        }
    }

    fn repeated(&mut self, index: usize, out: &mut Vec<u8>) {
        if let Some(position) = self.sent.iter().rev().position(|sent| *sent == index) {
            encode_integer(STATIC_COUNT + 1 + position, 7, 0x80, out);
            return;
        }
        let (name, value) = &self.repeated[index];
        out.push(0x40);
        encode_string(name.as_str().as_bytes(), out);
        encode_string(value.as_bytes(), out);
        self.sent.push(index);
    }
}

pub(super) fn encode_integer(number: usize, prefix_bits: u8, flags: u8, out: &mut Vec<u8>) {
    let prefix_max = (1 << prefix_bits) - 1;
    if number < prefix_max {
        out.push(flags | number as u8);
        return;
    }
    out.push(flags | prefix_max as u8);
    let mut rest = number - prefix_max;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

pub(super) fn encode_string(text: &[u8], out: &mut Vec<u8>) {
    encode_integer(text.len(), 7, 0, out);
    out.extend_from_slice(text);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hpack::{Decoder, Name};

    static REPEATED: [(HeaderName, HeaderValue); 2] = [
        (http::header::CONTENT_TYPE, HeaderValue::from_static("text/plain")),
        (HeaderName::from_static("outcome"), HeaderValue::from_static("0")),
    ];

    fn headers(fields: &[(&'static str, &str)]) -> HeaderMap {
        let field =
            |(name, value): &(&'static str, &str)| (HeaderName::from_static(name), value.parse().unwrap());
        fields.iter().map(field).collect()
    }

    fn round_trip(encoder: &mut Encoder, decoder: &mut Decoder, headers: &HeaderMap) -> (usize, HeaderMap) {
        let (mut block, mut read) = (Vec::new(), HeaderMap::new());
        encoder.status(StatusCode::OK, &mut block);
        encoder.headers(headers, &mut block);
        decoder
            .decode(&block, |field| match &field.name {
                Name::Header(name) => _ = read.append(name, field.value.clone()),
                other => assert_eq!(*other, Name::Status),
            })
            .unwrap();
        (block.len(), read)
    }

    #[test]
    fn repeated_fields_are_encoded_in_one_byte() {
        let (mut encoder, mut decoder) = (Encoder::new(&REPEATED), Decoder::new());
        let headers = headers(&[("outcome", "0"), ("content-type", "text/plain")]);
        let mut pass = || {
            let (length, read) = round_trip(&mut encoder, &mut decoder, &headers);
            assert_eq!(read, headers);
            length
        };
        assert!(pass() > 30);
        assert_eq!((pass(), pass()), (3, 3));
    }

    #[test]
    fn the_clients_table_size_limit_is_respected() {
        for (bytes_max, length) in [(200, 3), (50, 37), (0, 37)] {
            let (mut encoder, mut decoder) = (Encoder::new(&REPEATED), Decoder::new());
            let headers = headers(&[("outcome", "0"), ("content-type", "text/plain"), ("other", "xy")]);
            round_trip(&mut encoder, &mut decoder, &headers);
            encoder.limit_table(bytes_max);
            encoder.limit_table(4096);
            for _ in 0..2 {
                assert_eq!(round_trip(&mut encoder, &mut decoder, &headers).1, headers);
            }
            let (long, _) = round_trip(&mut encoder, &mut decoder, &headers);
            assert_eq!(long - 10, length, "with a table of {bytes_max}");
        }
    }
}
