//! TOML files whose first line is a comment with the checksum of the rest. A file without that line is not checked, so
//! files from earlier releases can be read, and an operator can edit a file.

use twox_hash::XxHash3_64;

const PREFIX: &str = "# If you edit this file, remove this line with its checksum: ";

/// The text with its checksum.
pub fn sealed(text: &str) -> String {
    format!("{PREFIX}{:016x}\n{text}", XxHash3_64::oneshot(text.as_bytes()))
}

/// Compares a text with its checksum.
///
/// # Errors
/// They differ.
pub fn verify(text: &str) -> Result<(), &'static str> {
    let content = text.split_once('\n').map_or("", |(_, content)| content);
    if text.starts_with(PREFIX) && sealed(content) != text { Err("its checksum is wrong") } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_bit_or_a_missing_end_is_noticed() {
        let text = sealed("partitions = 3\nnode-id = 1\n");
        assert_eq!((verify(&text), verify("partitions = 2\n")), (Ok(()), Ok(())));
        for at in PREFIX.len()..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            assert!(
                verify(&String::from_utf8(bytes).unwrap()).is_err() && verify(&text[..at]).is_err(),
                "{at}"
            );
        }
    }
}
