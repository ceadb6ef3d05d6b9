//! Headers into blocks. Fields that most answers have are sent whole once and as a number from then on. The others are sent
//! whole each time, without a place in the client's table.

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use super::table::STANDARD_COUNT;
use super::{FIELD_BYTES, TABLE_BYTES};

#[derive(Debug)]
pub(crate) struct Encoder {
    repeated: &'static [(HeaderName, HeaderValue)],
    /// Those that the client's table has, in the order in which they were sent.
    sent: Vec<usize>,
    table_bytes_max: usize,
    /// The client has to be told that its table is smaller now.
    is_resized: bool,
}

impl Encoder {
    pub(crate) fn new(repeated: &'static [(HeaderName, HeaderValue)]) -> Self {
        let encoder = Self { repeated, sent: Vec::new(), table_bytes_max: TABLE_BYTES, is_resized: false };
        assert!(repeated.len() <= 16 && encoder.repeated_bytes() <= TABLE_BYTES, "they fit into a table");
        encoder
    }

    fn repeated_bytes(&self) -> usize {
        let bytes =
            |(name, value): &(HeaderName, HeaderValue)| FIELD_BYTES + name.as_str().len() + value.len();
        self.repeated.iter().map(bytes).sum()
    }

    /// The client keeps a table of at most so many bytes. A small one is not used at all.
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
            // With the name of field 8.
            put_number(8, 4, 0, out);
            put_text(status.as_str().as_bytes(), out);
        }
    }

    /// Begins a block.
    pub(crate) fn begin(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_resized) {
            put_number(self.table_bytes_max, 5, 0x20, out);
        }
    }

    pub(crate) fn headers(&mut self, headers: &HeaderMap, out: &mut Vec<u8>) {
        for (name, value) in headers {
            let repeated = self.repeated.iter().position(|(other, with)| name == other && value == with);
            match repeated.filter(|_| self.table_bytes_max > 0) {
                Some(index) => self.repeated(index, out),
                None => {
                    // Not to be put into a table on the way, either, where it may be a secret.
                    out.push(if value.is_sensitive() { 0x10 } else { 0 });
                    put_text(name.as_str().as_bytes(), out);
                    put_text(value.as_bytes(), out);
                }
            }
        }
    }

    fn repeated(&mut self, index: usize, out: &mut Vec<u8>) {
        if let Some(place) = self.sent.iter().rev().position(|sent| *sent == index) {
            put_number(STANDARD_COUNT + 1 + place, 7, 0x80, out);
            return;
        }
        let (name, value) = &self.repeated[index];
        out.push(0x40);
        put_text(name.as_str().as_bytes(), out);
        put_text(value.as_bytes(), out);
        self.sent.push(index);
    }
}

pub(super) fn put_number(number: usize, prefix_bits: u8, flags: u8, out: &mut Vec<u8>) {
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

pub(super) fn put_text(text: &[u8], out: &mut Vec<u8>) {
    put_number(text.len(), 7, 0, out);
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

    fn passed(encoder: &mut Encoder, decoder: &mut Decoder, headers: &HeaderMap) -> (usize, HeaderMap) {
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
    fn fields_that_are_repeated_take_a_byte() {
        let (mut encoder, mut decoder) = (Encoder::new(&REPEATED), Decoder::new());
        let headers = headers(&[("outcome", "0"), ("content-type", "text/plain")]);
        let mut pass = || {
            let (length, read) = passed(&mut encoder, &mut decoder, &headers);
            assert_eq!(read, headers);
            length
        };
        assert!(pass() > 30);
        assert_eq!((pass(), pass()), (3, 3));
    }

    #[test]
    fn a_smaller_table_of_the_client_is_respected() {
        for (bytes_max, length) in [(200, 3), (50, 37), (0, 37)] {
            let (mut encoder, mut decoder) = (Encoder::new(&REPEATED), Decoder::new());
            let headers = headers(&[("outcome", "0"), ("content-type", "text/plain"), ("other", "xy")]);
            passed(&mut encoder, &mut decoder, &headers);
            encoder.limit_table(bytes_max);
            encoder.limit_table(4096);
            for _ in 0..2 {
                assert_eq!(passed(&mut encoder, &mut decoder, &headers).1, headers);
            }
            let (long, _) = passed(&mut encoder, &mut decoder, &headers);
            assert_eq!(long - 10, length, "with a table of {bytes_max}");
        }
    }
}
