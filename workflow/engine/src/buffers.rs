//! Reusable scratch buffers, so that processing a record allocates no memory after warm-up.

use std::sync::Arc;

use hashbrown::HashMap;
use tidemill_model::ElementIndex;
use tidemill_record::ListBuffer;

use crate::behavior::cycles::Occurrence;
use crate::expression::Property;
use crate::limits::SCRATCH_BYTES_RETAINED;
use crate::state::VariableCollector;

/// A pool of buffers.
#[derive(Debug, Default)]
pub struct Buffers {
    /// Whether the current batch may have begun or continued a termination.
    pub has_terminations: bool,
    /// The timers that an element instance is about to create.
    pub timers: Vec<(ElementIndex, Occurrence)>,
    free: Vec<Vec<u8>>,
    lists: Vec<ListBuffer>,
    /// The buffer for collecting variables.
    pub collection: VariableCollector,
    /// The reasons to evaluate conditions that the current command has given: `ConditionCause`.
    pub condition_causes: ListBuffer,
    /// The compiled key expressions of job policies, by their text.
    pub key_expressions: HashMap<String, Arc<Property>>,
}

impl Buffers {
    /// An empty buffer. Return it with [`Self::give`].
    pub fn take(&mut self) -> Vec<u8> {
        self.free.pop().unwrap_or_default()
    }

    /// An empty list. Return it with [`Self::give_list`].
    pub fn take_list(&mut self) -> ListBuffer {
        self.lists.pop().unwrap_or_default()
    }

    /// Returns a list to the pool. Large ones are freed.
    pub fn give_list(&mut self, mut list: ListBuffer) {
        if list.byte_count() <= SCRATCH_BYTES_RETAINED && self.lists.len() < 64 {
            list.clear();
            self.lists.push(list);
        }
    }

    /// A buffer with a copy of `bytes`.
    pub fn copy(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut buffer = self.take();
        buffer.extend_from_slice(bytes);
        buffer
    }

    /// Returns a buffer to the pool. Large ones are freed.
    pub fn give(&mut self, mut buffer: Vec<u8>) {
        buffer.clear();
        // A buffer without allocated memory is useless in the pool.
        if (1..=SCRATCH_BYTES_RETAINED).contains(&buffer.capacity()) && self.free.len() < 64 {
            self.free.push(buffer);
        }
    }
}
