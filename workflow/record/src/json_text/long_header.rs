//! Headers of arrays and maps with more than 15 entries. The parser reserves one byte for each header, and these need
//! more.

/// The maximal number of entries with a header of one byte.
const SHORT_LENGTH_MAX: usize = 15;

/// A header that needs three or five bytes.
pub(super) struct LongHeader {
    start: usize,
    length: usize,
    is_map: bool,
}

/// Writes the header at `start`, or adds it to `long` for [`write_all`].
#[inline]
pub(super) fn write(out: &mut [u8], long: &mut Vec<LongHeader>, start: usize, length: usize, is_map: bool) {
    if length <= SHORT_LENGTH_MAX {
        out[start] = if is_map { 0x80 } else { 0x90 } | length as u8;
    } else {
        long.push(LongHeader { start, length, is_map });
    }
}

/// Inserts all long headers at once, so that each byte moves only once, whatever its depth.
pub(super) fn write_all(out: &mut Vec<u8>, mut long: Vec<LongHeader>) {
    long.sort_unstable_by_key(|head| head.start);
    let more = |head: &LongHeader| if head.length < 65_536 { 2 } else { 4 };
    let mut end = out.len();
    let mut shift: usize = long.iter().map(more).sum();
    out.resize(end + shift, 0);
    for head in long.iter().rev() {
        out.copy_within(head.start + 1..end, head.start + 1 + shift);
        shift -= more(head);
        let position = head.start + shift;
        let short_form = if head.is_map { 0xde } else { 0xdc };
        if let Ok(length) = u16::try_from(head.length) {
            out[position] = short_form;
            out[position + 1..position + 3].copy_from_slice(&length.to_be_bytes());
        } else {
            out[position] = short_form + 1;
            out[position + 1..position + 5].copy_from_slice(&(head.length as u32).to_be_bytes());
        }
        end = head.start;
    }
}
