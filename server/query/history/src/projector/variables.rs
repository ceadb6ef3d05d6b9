//! Variables.

use tidemill_record::value::{Value, VariableDocumentValue, VariableItemValue, VariableValue};
use tidemill_record::{RecordView, VariableIntent, packed_to_json};

use super::{Projected, Projector};
use crate::draft::Stored;
use crate::row::Row;
use crate::tables::Variable;
use crate::values;
use crate::{MASKED_VALUE, Shown};

impl Projector {
    fn shown(&self, record: &RecordView<'_>, name: &str) -> Shown {
        self.removed_masks.at(self.partition, record.header.position, &self.masks).of(name)
    }

    pub(super) fn variable(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let value = VariableValue::take(record.body)?;
        let (key, instance, definition) =
            (record.header.key, value.process_instance_key, value.process_definition_key);
        if record.header.intent == VariableIntent::Migrated.into() {
            if let Some(variable) = self.draft.variables.get(key, instance, stored)? {
                variable.definition = definition;
                self.pending_bytes += variable.value.len();
            }
            return Ok(());
        }
        let text = match self.shown(record, value.name) {
            Shown::LeftOut
                if record.header.intent == VariableIntent::Created.into()
                    || self.draft.variables.get(key, instance, stored)?.is_none() =>
            {
                return Ok(());
            }
            // A variable from before it was left out must not keep an outdated value.
            Shown::Masked | Shown::LeftOut => MASKED_VALUE.to_owned(),
            Shown::Whole => packed_to_json(value.value.0),
        };
        // The estimate of the instance's size uses the values of records, which are the same whenever a list is written.
        let mut bytes = value.value.0.len();
        if record.header.intent == VariableIntent::Created.into() {
            self.ensure_instance(instance, definition, stored)?;
            bytes += Variable::own_bytes() + value.name.len();
        }
        let Some(owner) = self.draft.running(instance, stored)? else { return Ok(()) };
        owner.bytes += bytes as i64;
        if record.header.intent != VariableIntent::Created.into() {
            self.draft.items.remove(&key);
            self.draft.replaced.push(key);
        }
        let (scope, name, hash) = (value.scope_key, value.name.into(), values::hash(&text));
        self.draft.variables.put(Variable {
            key,
            instance,
            definition,
            scope,
            name,
            value: text.into(),
            is_truncated: 0,
            hash,
        });
        Ok(())
    }

    /// One item of a long list has changed.
    pub(super) fn variable_item(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let (key, value) = (record.header.key, VariableItemValue::take(record.body)?);
        let Some(instance) = self.draft.running(value.process_instance_key, stored)? else { return Ok(()) };
        instance.bytes += value.value.0.len() as i64;
        if let (Shown::Whole, Ok(index)) = (self.shown(record, value.name), usize::try_from(value.index)) {
            let items = self.draft.items.entry(key).or_default();
            items.instance = value.process_instance_key;
            items.changes.push((index, packed_to_json(value.value.0)));
        }
        Ok(())
    }

    /// A client has set variables.
    pub(super) fn variable_document(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let scope = VariableDocumentValue::take(record.body)?.scope_key;
        let recent_owner = stored.recent.instance_of_scope(scope).unwrap_or(0);
        let owner =
            self.draft.elements.get(scope, recent_owner, stored)?.map_or(scope, |element| element.instance);
        if let Some(instance) = self.draft.running(owner, stored)? {
            instance.is_remarkable = 1;
        }
        Ok(())
    }
}
