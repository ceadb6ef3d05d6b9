//! MULTI_INSTANCE: the input collection of a multi-instance body.

use super::record_value;
use crate::DEFAULT_TENANT;

/// The size of an entry of [`MultiInstanceValue::item_ends`], bytes.
const END_BYTES: usize = size_of::<u32>();

record_value! {
    /// The result of the `inputCollection` expression. The key of the record is that of the body.
    MultiInstanceValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The concatenated items in MessagePack. They are not printed, because masks apply only to named variables.
        hidden items: &'a [u8] = &[], "items";
        /// The offset at which each item ends, as a little-endian `u32`.
        hidden item_ends: &'a [u8] = &[], "itemEnds";
    }
}

impl<'a> MultiInstanceValue<'a> {
    /// The number of items.
    pub fn item_count(&self) -> usize {
        self.item_ends.len() / END_BYTES
    }

    /// The item at a zero-based index, in constant time.
    pub fn item(&self, index: usize) -> Option<&'a [u8]> {
        let (ends, _) = self.item_ends.as_chunks::<END_BYTES>();
        let end_of = |index: usize| ends.get(index).map(|end| u32::from_le_bytes(*end) as usize);
        self.items.get(index.checked_sub(1).map_or(Some(0), end_of)?..end_of(index)?)
    }
}
