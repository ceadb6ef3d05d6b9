//! Changes to single items of variables that are lists.
//!
//! A short list is written completely for each change, as in Zeebe. For a long list the total cost would be quadratic,
//! so only the item is written. Readers always see the whole list.

use std::borrow::Cow;

use tidemill_record::message_pack::{Reader, Token, put_array_header};
use tidemill_record::value::VariableItemValue;
use tidemill_record::{PackedValue, ValueType, VariableItemIntent};

use super::condition_triggers;
use super::variables::{self, Owner};
use crate::context::Context;
use crate::state::State;

/// An empty list in MessagePack.
pub const EMPTY_LIST: &[u8] = &[0x90];

/// The variable is no list or has no such item.
#[derive(Debug)]
pub struct NoSuchItem;

/// Sets an item of a list variable in exactly this scope.
///
/// # Errors
/// There is no such item.
pub fn set_item(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    scope_key: i64,
    name: &str,
    at: usize,
    item: &[u8],
) -> Result<(), NoSuchItem> {
    let row = context.state.local_variable(scope_key, name).ok_or(NoSuchItem)?;
    if at >= context.state.list_size(scope_key, &row).ok_or(NoSuchItem)?.length {
        return Err(NoSuchItem);
    }
    let is_short = row.value.0.len() <= context.config.work.whole_list_bytes;
    if is_short && !context.state.has_changed_items(scope_key, name) {
        let mut list = context.buffers.take();
        let row = context.state.local_variable(scope_key, name).expect("it was read before");
        replace_item(row.value.0, at, item, &mut list);
        variables::set(context, owner, scope_key, name, &list);
        context.buffers.give(list);
        return Ok(());
    }
    write_item(context, owner, (scope_key, name, row.key), at, item);
    Ok(())
}

/// Appends an item to a list variable in exactly this scope. A missing variable counts as an empty list.
///
/// # Panics
/// The variable is not a list.
pub fn append_item(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    scope_key: i64,
    name: &str,
    item: &[u8],
) {
    if let Some(row) = context.state.local_variable(scope_key, name) {
        let size = context.state.list_size(scope_key, &row).expect("the caller checked the type");
        if size.bytes > context.config.work.whole_list_bytes {
            return write_item(context, owner, (scope_key, name, row.key), size.length, item);
        }
    }
    let list = with_appended(context.state, scope_key, name, item);
    variables::set(context, owner, scope_key, name, &list);
}

/// The value that a variable has after [`append_item`].
pub fn with_appended(state: &State, scope_key: i64, name: &str, item: &[u8]) -> Vec<u8> {
    let row = state.local_variable(scope_key, name);
    let current = row.as_ref().map_or(Cow::Borrowed(EMPTY_LIST), |row| state.value_of(scope_key, row));
    let mut reader = Reader::new(&current);
    let Some(Token::Array(length)) = reader.token() else { panic!("the caller checked the type") };
    let mut list = Vec::new();
    put_array_header(&mut list, length + 1);
    list.extend_from_slice(&current[reader.offset()..]);
    list.extend_from_slice(item);
    list
}

fn write_item(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    (scope_key, name, key): (i64, &str, i64),
    at: usize,
    item: &[u8],
) {
    condition_triggers::variable_changed(context, owner, scope_key, name, false);
    let record = VariableItemValue {
        name,
        index: i32::try_from(at).expect("item indices fit 32 bits"),
        value: PackedValue(item),
        scope_key,
        process_instance_key: owner.process_instance_key,
        process_definition_key: owner.definition.key,
        bpmn_process_id: &owner.definition.process.id,
        ..VariableItemValue::default()
    };
    context.event(key, ValueType::VariableItem, VariableItemIntent::Updated, &record);
}

fn replace_item(list: &[u8], at: usize, item: &[u8], out: &mut Vec<u8>) {
    let mut reader = Reader::new(list);
    let _head = reader.token();
    (0..at).for_each(|_| skip(&mut reader));
    out.extend_from_slice(&list[..reader.offset()]);
    out.extend_from_slice(item);
    skip(&mut reader);
    out.extend_from_slice(&list[reader.offset()..]);
}

fn skip(reader: &mut Reader<'_>) {
    reader.value().expect("the list has as many items as it says");
}
