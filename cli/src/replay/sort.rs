//! Sorts records by partition and position in bounded memory, and removes duplicates. Sorted runs go to temporary files.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Result, Seek, Write};
use std::ops::Range;

use tidemill_record::{Out, RecordView, put_record};

use super::source::TakeRecord;

/// The size of a run, bytes.
const RUN_BYTES: usize = 128 << 20;

type Order = (u32, i64);

pub(super) struct Sorter {
    run_bytes: usize,
    bytes: Vec<u8>,
    index: Vec<(Order, Range<usize>)>,
    runs: Vec<BufReader<File>>,
}

impl Default for Sorter {
    fn default() -> Self {
        Self { run_bytes: RUN_BYTES, bytes: Vec::new(), index: Vec::new(), runs: Vec::new() }
    }
}

/// Reads the partition and the bytes of the next record of a run.
fn next(run: &mut BufReader<File>) -> Result<Option<(Order, Vec<u8>)>> {
    if run.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let (mut partition, mut length) = ([0; 4], [0; 4]);
    run.read_exact(&mut partition).and_then(|()| run.read_exact(&mut length))?;
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    run.read_exact(&mut bytes)?;
    Ok(Some(((u32::from_le_bytes(partition), view(&bytes)?.header.position), bytes)))
}

fn view(bytes: &[u8]) -> Result<RecordView<'_>> {
    RecordView::read(bytes).map(|(record, _)| record).map_err(std::io::Error::other)
}

impl Sorter {
    pub(super) fn push(&mut self, partition: u32, record: &RecordView<'_>) -> Result<()> {
        let start = self.bytes.len();
        put_record(&mut self.bytes, &record.header, "", |out| out.put(record.body));
        self.index.push(((partition, record.header.position), start..self.bytes.len()));
        if self.bytes.len() >= self.run_bytes { self.spill() } else { Ok(()) }
    }

    fn spill(&mut self) -> Result<()> {
        let mut out = BufWriter::new(tempfile::tempfile()?);
        self.index.sort_by_key(|(order, _)| *order);
        for ((partition, _), range) in self.index.drain(..) {
            out.write_all([partition, range.len() as u32].map(u32::to_le_bytes).as_flattened())?;
            out.write_all(&self.bytes[range])?;
        }
        self.bytes.clear();
        let mut file = out.into_inner()?;
        file.rewind()?;
        self.runs.push(BufReader::new(file));
        Ok(())
    }

    pub(super) fn finish(mut self, take: TakeRecord<'_>) -> Result<()> {
        self.spill()?;
        (self.bytes, self.index) = Default::default();
        let (mut heads, mut last) = (BinaryHeap::new(), None);
        for (number, run) in self.runs.iter_mut().enumerate() {
            heads.extend(next(run)?.map(|(order, bytes)| Reverse((order, number, bytes))));
        }
        while let Some(Reverse((order, number, bytes))) = heads.pop() {
            if last.replace(order) != Some(order) && take(order.0, &view(&bytes)?).is_break() {
                break;
            }
            heads.extend(next(&mut self.runs[number])?.map(|(order, bytes)| Reverse((order, number, bytes))));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;

    use tidemill_analysis::replay::Page;

    use super::*;

    #[test]
    fn runs_are_merged_without_duplicates() {
        let mut sorter = Sorter { run_bytes: 500, ..Sorter::default() };
        for number in (0..200).map(|number| number * 37 % 100) {
            let line = serde_json::json!({
                "partitionId": number / 50, "position": number % 50, "key": number, "timestamp": 1, "recordType": "EVENT",
                "valueType": "TIMER", "intent": "CREATED", "value": {},
            });
            Page::decode(line.to_string().as_bytes())
                .records()
                .for_each(|(partition, event)| sorter.push(partition, &event).unwrap());
        }
        assert!(sorter.runs.len() > 10);
        let mut keys = Vec::new();
        let mut take = |_, record: &RecordView<'_>| {
            keys.push(record.header.key);
            ControlFlow::Continue(())
        };
        sorter.finish(&mut take).unwrap();
        assert_eq!(keys, Vec::from_iter(0..100));
    }
}
