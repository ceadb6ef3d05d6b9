//! VARIABLE and VARIABLE_ITEM.

use serde_json::value::RawValue;
use tidemill_record::value::{Value, VariableItemValue, VariableValue};
use tidemill_record::{RecordView, VariableIntent};

use super::{Projected, Projector, cut};
use crate::draft::Stored;
use crate::limits::HISTORY_TEXT_BYTES_MAX;
use crate::masks::{MASKED_VALUE, Shown};
use crate::tables::Variable;

impl Projector {
    pub(super) fn variable(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let value = VariableValue::take(record.body)?;
        let key = record.header.key;
        if record.header.intent == VariableIntent::Migrated.into() {
            if let Some(variable) = self.draft.variables.get(key, stored)? {
                variable.definition = value.process_definition_key;
            }
            return Ok(());
        }
        let shown = self.masks.of(value.name);
        if shown == Shown::LeftOut {
            return Ok(());
        }
        let mut text = String::new();
        if shown == Shown::Whole {
            tidemill_record::message_pack_to_json(value.value.0, &mut text);
        } else {
            text.push_str(MASKED_VALUE);
        }
        let is_new = record.header.intent == VariableIntent::Created.into();
        if is_new {
            let (instance, definition) = (value.process_instance_key, value.process_definition_key);
            self.ensure_instance(instance, definition, [0; 2], stored)?;
        }
        let row = Variable {
            key,
            instance: value.process_instance_key,
            definition: value.process_definition_key,
            scope: value.scope_key,
            name: value.name.into(),
            is_truncated: i64::from(text.len() > HISTORY_TEXT_BYTES_MAX),
            value: cut(&text),
        };
        if is_new || self.draft.runs(row.instance, stored)? {
            self.draft.variables.put(row);
        }
        Ok(())
    }

    /// An item of a long list. Of what is cut only the part that is kept can change.
    pub(super) fn variable_item(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let value = VariableItemValue::take(record.body)?;
        let Some(variable) = self.draft.variables.get(record.header.key, stored)? else { return Ok(()) };
        if variable.is_truncated != 0 || self.masks.of(value.name) != Shown::Whole {
            return Ok(());
        }
        let Ok(mut items) = serde_json::from_str::<Vec<Box<RawValue>>>(&variable.value) else {
            return Ok(());
        };
        let mut item = String::new();
        tidemill_record::message_pack_to_json(value.value.0, &mut item);
        let place = usize::try_from(value.index).ok().and_then(|index| items.get_mut(index));
        if let (Some(place), Ok(item)) = (place, RawValue::from_string(item)) {
            *place = item;
            let text = serde_json::to_string(&items).expect("parts of JSON are JSON");
            variable.is_truncated = i64::from(text.len() > HISTORY_TEXT_BYTES_MAX);
            variable.value = cut(&text);
        }
        Ok(())
    }
}
