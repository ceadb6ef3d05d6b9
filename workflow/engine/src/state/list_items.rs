//! Incremental updates of list variables. The variable's row stores the original list, and each changed item is stored in a
//! separate row. The cost of setting or appending an item is therefore independent of the length of the list.

use std::borrow::Cow;

use tidemill_record::message_pack::{Reader, Token, put_array_header};
use tidemill_record::value::Value;

use super::{BytesRow, State, VariableRow};
use crate::table::text_hash_wide;

/// The index of the row with the [`ListSize`]. Only lists with appended items have it.
pub const SIZE_INDEX: u32 = u32::MAX;

/// The size of a list. Replaced items count with their original size.
#[derive(Clone, Copy, Debug)]
pub struct ListSize {
    /// The number of items.
    pub length: usize,
    /// The size of the encoded list.
    pub bytes: usize,
}

impl ListSize {
    /// The content of its row.
    pub fn encode(self) -> [u8; 16] {
        ((self.length as u128) << 64 | self.bytes as u128).to_le_bytes()
    }
}

impl State {
    /// The size of a variable of this scope; `None` unless it is a list.
    pub fn list_size(&self, scope_key: i64, variable: &VariableRow<'_>) -> Option<ListSize> {
        if let Some(BytesRow { bytes }) =
            self.list_items.row(&(scope_key, text_hash_wide(variable.name), SIZE_INDEX))
        {
            let size = u128::from_le_bytes(bytes.try_into().expect("the row has an encoded size"));
            return Some(ListSize { length: (size >> 64) as usize, bytes: size as u64 as usize });
        }
        let Some(Token::Array(length)) = Reader::new(variable.value.0).token() else { return None };
        Some(ListSize { length, bytes: variable.value.0.len() })
    }

    /// Whether items of a variable have changed since the variable was written.
    pub fn has_changed_items(&self, scope_key: i64, name: &str) -> bool {
        !self.list_items.is_empty() && self.changed_items(scope_key, name).next().is_some()
    }

    fn changed_items(&self, scope_key: i64, name: &str) -> impl Iterator<Item = (usize, &[u8])> {
        let hash = text_hash_wide(name);
        let rows = self.list_items.range_from((scope_key, hash, 0));
        let rows =
            rows.take_while(move |(key, _)| (key.0, key.1) == (scope_key, hash) && key.2 != SIZE_INDEX);
        rows.map(|(key, row)| (key.2 as usize, BytesRow::take(row).expect("rows contain valid values").bytes))
    }

    /// The current value of a variable of this scope.
    pub fn value_of<'a>(&'a self, scope_key: i64, variable: &VariableRow<'a>) -> Cow<'a, [u8]> {
        let list = variable.value.0;
        if !self.has_changed_items(scope_key, variable.name) {
            return Cow::Borrowed(list);
        }
        let mut out = Vec::with_capacity(list.len());
        let mut reader = Reader::new(list);
        let Some(Token::Array(length)) = reader.token() else { panic!("items are only set in lists") };
        put_array_header(&mut out, self.list_size(scope_key, variable).expect("it is a list").length);
        let (mut next, mut copied) = (0, reader.offset());
        for (index, item) in self.changed_items(scope_key, variable.name) {
            assert!(
                (next..=length.max(next)).contains(&index),
                "item indexes are in order, and appended ones have no gaps"
            );
            (next..index).for_each(|_| skip_value(&mut reader));
            out.extend_from_slice(&list[copied..reader.offset()]);
            out.extend_from_slice(item);
            if index < length {
                skip_value(&mut reader);
            }
            (next, copied) = (index + 1, reader.offset());
        }
        out.extend_from_slice(&list[copied..]);
        Cow::Owned(out)
    }
}

fn skip_value(reader: &mut Reader<'_>) {
    reader.value().expect("the list has as many items as it says");
}
