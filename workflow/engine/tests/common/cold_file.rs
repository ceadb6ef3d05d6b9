//! Cold rows in a buffer that stands for a file.

use tidemill_engine::Engine;
use tidemill_engine::table::{ColdBatch, ColdSearch, SearchFor, WantedRows};

#[derive(Default)]
pub struct ColdFile {
    bytes: Vec<u8>,
    pub thawed_count: usize,
    /// The most bytes that were loaded at once.
    pub thawed_bytes_max: usize,
}

impl ColdFile {
    /// Takes all rows out of memory that may leave it.
    pub fn freeze(&mut self, engine: &mut Engine) {
        let (mut spilling, mut batch) = (engine.spilling(), ColdBatch::default());
        loop {
            while spilling.search(&mut batch, SearchFor::Room) == ColdSearch::More {}
            if batch.is_empty() {
                return;
            }
            let segment = spilling.begin_segment(self.bytes.len() as u64, &batch);
            self.bytes.extend_from_slice(batch.bytes());
            spilling.freeze(segment, &batch, SearchFor::Room);
            batch.clear();
        }
    }

    pub fn thaw(&mut self, engine: &mut Engine, rows: &[WantedRows]) {
        self.thawed_bytes_max = self.thawed_bytes_max.max(rows.iter().map(WantedRows::byte_count).sum());
        let mut spilling = engine.spilling();
        for wanted in rows {
            let place = spilling.place_of(wanted);
            let bytes = &self.bytes[place.start as usize..place.end as usize];
            self.thawed_count += spilling.thaw(wanted, bytes).expect("the bytes that were written");
        }
    }
}
