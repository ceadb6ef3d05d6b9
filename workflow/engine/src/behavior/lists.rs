//! Changes to single items of variables that are lists.
//!
//! A short list is written completely for each change, as in Zeebe. For a long list the total cost would be quadratic,
//! so only the item is written. Readers always see the whole list.

use tidemill_core::level::Level;
use tidemill_record::message_pack::{Reader, Token};
use tidemill_record::value::VariableItemValue;
use tidemill_record::{PackedValue, ValueType, VariableItemIntent};

use super::condition_triggers;
use super::variables::{self, Owner};
use crate::context::Context;
use crate::limits::LIST_BYTES_WRITTEN_WHOLE;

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
    let mut reader = Reader::new(row.value.0);
    let Some(Token::Array(length)) = reader.token() else { return Err(NoSuchItem) };
    if at >= length {
        return Err(NoSuchItem);
    }
    let is_short = row.value.0.len() <= LIST_BYTES_WRITTEN_WHOLE || context.level < Level::RELEASE_0_2;
    if is_short && !context.state.has_changed_items(scope_key, name) {
        let mut list = context.buffers.take();
        let row = context.state.local_variable(scope_key, name).expect("it was read before");
        replace_item(row.value.0, at, item, &mut list);
        variables::set(context, owner, scope_key, name, &list);
        context.buffers.give(list);
        return Ok(());
    }
    let key = row.key;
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
    Ok(())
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
