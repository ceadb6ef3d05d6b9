//! The MessagePack encoding of a map from strings to strings, for task headers.

use tidemill_base::message_pack::{put_map_header, put_text};

/// Encodes pairs as a MessagePack map in the given order. Uses the shortest formats.
pub fn string_map<'a>(pairs: impl ExactSizeIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_map_header(&mut bytes, pairs.len());
    for text in pairs.flat_map(|(key, value)| [key, value]) {
        assert!(text.len() <= u32::MAX as usize, "texts are bounded by the resource size");
        put_text(&mut bytes, text);
    }
    assert!(!bytes.is_empty());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(pairs: &[(&str, &str)], head: &[u8], length: usize) {
        let bytes = string_map(pairs.iter().copied());
        assert_eq!((&bytes[..head.len()], bytes.len()), (head, length));
    }

    #[test]
    fn picks_the_smallest_format() {
        check(&[], &[0x80], 1);
        check(&[("a", "b")], &[0x81, 0xA1, b'a', 0xA1, b'b'], 5);
        check(&[("a", &"x".repeat(32))], &[0x81, 0xA1, b'a', 0xD9, 32], 37);
        check(&[("a", &"x".repeat(256))], &[0x81, 0xA1, b'a', 0xDA, 1, 0], 262);
        check(&[("a", &"x".repeat(65536))], &[0x81, 0xA1, b'a', 0xDB, 0, 1, 0, 0], 65544);
        check(&[("a", "b"); 16], &[0xDE, 0, 16], 67);
    }
}
