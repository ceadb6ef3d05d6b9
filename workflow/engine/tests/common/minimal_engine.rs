//! An engine with little overhead, for tests that measure it.

use super::harness::{START_MS, config};
use serde_json::Value;
use tidemill_engine::{Command, Effect, Effects, Engine};
use tidemill_record::frame::{FrameKind, PushFrame};
use tidemill_record::json_reader::put_json_value;
use tidemill_record::value::Value as _;
use tidemill_record::{Intent, SliceOut, ValueType};

/// An engine with reused buffers that does not record anything.
pub struct MinimalEngine {
    pub engine: Engine,
    effects: Effects,
    buffer: Vec<u8>,
    entry_index: u64,
    pub now_ms: i64,
    pub pushed: Vec<i64>,
    pub record_count: u64,
    /// The size of all records.
    pub byte_count: u64,
}

/// Encodes the value of a command.
pub fn encoded(value_type: ValueType, value: Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_json_value(value_type, &value, &mut bytes).unwrap();
    bytes
}

impl MinimalEngine {
    pub fn new() -> Self {
        Self {
            engine: Engine::new(config()),
            effects: Effects::default(),
            buffer: vec![0; 8 << 20],
            entry_index: 0,
            now_ms: START_MS,
            pushed: Vec::with_capacity(64),
            record_count: 0,
            byte_count: 0,
        }
    }

    pub fn process(&mut self, value_type: ValueType, intent: Intent, key: i64, value: &[u8]) {
        let command = Command { value_type, intent, key, operation_reference: -1, request_id: 7, value };
        self.run(Some(command));
        while self.engine.has_pending() {
            self.run(None);
        }
    }

    pub fn run(&mut self, command: Option<Command<'_>>) {
        self.entry_index += 1;
        let (index, now_ms) = (self.entry_index, self.now_ms);
        let mut out = SliceOut::new(&mut self.buffer);
        self.effects.clear();
        let processed = match &command {
            Some(command) => self.engine.process(index, command, now_ms, &mut out, &mut self.effects),
            None if self.engine.has_pending() => {
                let pending = self.engine.next_pending(false).expect("just seen");
                self.engine.process_pending(index, pending, now_ms, &mut out, &mut self.effects)
            }
            None => self.engine.process_due(index, now_ms, &mut out, &mut self.effects),
        };
        self.record_count += u64::from(processed.record_count());
        self.byte_count += out.bytes().len() as u64;
        for effect in self.effects.iter() {
            if let Effect::Frame(FrameKind::Push, bytes) = effect {
                self.pushed.push(PushFrame::take(bytes).unwrap().job_key);
            }
        }
        // The last 16 entries count as uncommitted.
        self.engine.release(self.entry_index.saturating_sub(16));
    }
}
