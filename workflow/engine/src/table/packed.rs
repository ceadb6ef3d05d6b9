//! How a checkpoint has the keys of ordered sets. Neighbors begin alike, so a key of the index of jobs takes two bytes.
//!
//! ```text
//! packed row    a row without a key: key length u8 | keys
//! key           length of the beginning that it shares with the key before u8 | its other bytes
//! ```

use super::key::{KEY_BYTES_MAX, Key, KeyBytes};
use super::snapshot::{HEADER_BYTES, SnapshotRows, row_header};
use super::{LoadError, TableId};

/// Appends ascending keys as one row, if there are some.
pub(super) fn put_packed<K: Key>(out: &mut Vec<u8>, table: TableId, keys: &[K]) {
    let Some((first, others)) = keys.split_first() else { return };
    let (start, mut last) = (out.len(), KeyBytes::of(first));
    out.resize(start + HEADER_BYTES, 0);
    out.extend_from_slice(&[K::BYTES as u8, 0]);
    out.extend_from_slice(last.as_slice());
    for key in others.iter().map(KeyBytes::of) {
        let bytes = &key.as_slice()[..K::BYTES];
        let shared = shared_length(&last.as_slice()[..K::BYTES], bytes);
        match bytes[shared..] {
            // The usual case needs no call to copy.
            [own] => out.extend_from_slice(&[shared as u8, own]),
            ref own => {
                out.push(shared as u8);
                out.extend_from_slice(own);
            }
        }
        last = key;
    }
    let (header, row) = out[start..].split_at_mut(HEADER_BYTES);
    header.copy_from_slice(&row_header(table, 0, row.len()));
}

/// The length of the beginning that two different keys share, bytes.
#[inline]
fn shared_length(last: &[u8], key: &[u8]) -> usize {
    let ((last_words, last_rest), (words, rest)) = (last.as_chunks(), key.as_chunks());
    for (number, (last_word, word)) in last_words.iter().zip(words).enumerate() {
        let difference = u64::from_be_bytes(*last_word) ^ u64::from_be_bytes(*word);
        if difference != 0 {
            return number * 8 + difference.leading_zeros() as usize / 8;
        }
    }
    words.len() * 8 + last_rest.iter().zip(rest).position(|(last, own)| last != own).expect("keys differ")
}

/// Appends the rows in a slice of a checkpoint as a snapshot has them.
///
/// # Errors
/// [`LoadError::Malformed`] if they are no such rows.
pub fn unpack_rows(slice: &[u8], out: &mut Vec<u8>) -> Result<(), LoadError> {
    let mut rows = SnapshotRows::new(slice);
    let mut offset = 0;
    while let Some(row) = rows.next() {
        let row = row?;
        if row.key.is_empty() {
            unpack(row.table, row.row, out).ok_or(LoadError::Malformed { offset })?;
        } else {
            out.extend_from_slice(&slice[offset..rows.offset()]);
        }
        offset = rows.offset();
    }
    Ok(())
}

fn unpack(table: TableId, row: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let (length, mut keys) = row.split_first()?;
    let length = Some(usize::from(*length)).filter(|length| *length <= KEY_BYTES_MAX)?;
    let mut whole = [0; HEADER_BYTES + KEY_BYTES_MAX];
    whole[..HEADER_BYTES].copy_from_slice(&row_header(table, length, 0));
    let whole = &mut whole[..HEADER_BYTES + length];
    while let Some((shared, rest)) = keys.split_first() {
        let own = whole.get_mut(HEADER_BYTES + usize::from(*shared)..).filter(|own| !own.is_empty())?;
        let (bytes, rest) = rest.split_at_checked(own.len())?;
        own.copy_from_slice(bytes);
        out.extend_from_slice(whole);
        keys = rest;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::put_row;
    use super::*;

    /// The keys between two other rows: in a checkpoint, and in a snapshot.
    fn slices<K: Key>(keys: &[K]) -> (Vec<u8>, Vec<u8>) {
        let mut packed = Vec::new();
        put_row(&mut packed, TableId(1), &5u8, b"before");
        let mut plain = packed.clone();
        keys.iter().for_each(|key| put_row(&mut plain, TableId(12), key, &[]));
        put_packed(&mut packed, TableId(12), keys);
        [&mut packed, &mut plain].into_iter().for_each(|slice| put_row(slice, TableId(13), &6u8, b"behind"));
        (packed, plain)
    }

    #[test]
    fn keys_come_back_as_rows_of_a_snapshot() {
        let near: Vec<_> = (0..1_000).map(|number| (77u128, (1i64 << 51) + 8 * number)).collect();
        let far = [(0, i64::MIN), (0, -1), (0, 0), (1, 0), (1 << 64, 0), (u128::MAX, i64::MAX)];
        let odd = slices(&[(1i64, 1u8, 1u8), (1, 1, 2), (1, 2, 0), (2, 0, 0)]);
        for (packed, plain) in [slices(&near), slices(&far), slices(&far[..1]), slices(&far[..0]), odd] {
            let mut unpacked = Vec::new();
            assert_eq!(unpack_rows(&packed, &mut unpacked), Ok(()));
            assert_eq!(unpacked, plain);
        }
        assert!(slices(&near).0.len() < 2_200, "two bytes for most");
    }

    #[test]
    fn malformed_keys_are_refused() {
        for row in [&[][..], &[49], &[2, 0, 1], &[2, 0, 1, 1, 2], &[2, 0, 1, 1, 200, 1], &[0, 0]] {
            let slice = [&row_header(TableId(12), 0, row.len())[..], row].concat();
            assert_eq!(
                unpack_rows(&slice, &mut Vec::new()),
                Err(LoadError::Malformed { offset: 0 }),
                "{row:?}"
            );
        }
    }
}
