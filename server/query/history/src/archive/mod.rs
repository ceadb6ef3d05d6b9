//! The archive of finished instances.
//!
//! ```text
//! tail in memory ─▶ segments: files, in the order in which instances finished ─▶ blocks ─▶ a compressed frame per column
//!                      └▶ groups: merged indexes and rollups
//! ```
//!
//! All rows of an instance are in one block, which is written once. An erasure replaces a segment's file, and retention
//! removes it.

mod chunk;
mod columns;
mod erasure;
pub mod frame;
mod group;
mod index;
mod large_values;
mod layout;
pub mod manifest;
mod segment;
mod selection;
mod summary;
mod tail;
mod terms;
mod writer;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use rusqlite::{Connection, Result};

pub use chunk::{Bounds, Chunk, Columns, DURATION, POSITION, column_number};
pub use columns::ColumnFile;
pub use erasure::Erasure;
pub use group::{Group, GroupFile};
pub use large_values::{KnownValues, reference_of, value_column};
pub use segment::{Block, Segment};
pub use selection::{Selection, Values};
pub use summary::{Format, Summary};
pub use tail::Tail;
pub use writer::Writer;

use crate::files::Files;

/// A segment has instances of one day, UTC.
pub const DAY_MS: i64 = 24 * 3600 * 1000;

/// The store's list of the segments.
#[derive(Default)]
pub struct Archive {
    /// Oldest first.
    pub segments: Arc<Vec<Arc<Summary>>>,
    /// By their first segment, and larger ones first.
    pub groups: Arc<Vec<Arc<Group>>>,
    pub tail: Tail,
    /// The number of the next segment.
    pub next_number: i64,
    /// The segments whose rows in the manifest are outdated.
    pub changed: BTreeSet<i64>,
    /// The files that are removed after the next checkpoint.
    pub obsolete: Vec<PathBuf>,
}

impl Archive {
    pub fn get(&self, number: i64) -> Option<&Arc<Summary>> {
        self.segments.binary_search_by_key(&number, |it| it.number).ok().map(|at| &self.segments[at])
    }

    /// The position in the log at which the newest rows of the segments were archived.
    pub fn last_position(&self) -> Option<i64> {
        self.segments.iter().filter_map(|segment| segment.last_position()).max()
    }

    /// The size of the files.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|it| it.bytes).chain(self.groups.iter().map(|it| it.bytes)).sum()
    }

    /// Adds or replaces a segment.
    pub fn put(&mut self, summary: Summary) {
        let (number, segments) = (summary.number, Arc::make_mut(&mut self.segments));
        match segments.binary_search_by_key(&number, |it| it.number) {
            Ok(at) => segments[at] = Arc::new(summary),
            Err(at) => segments.insert(at, Arc::new(summary)),
        }
        self.next_number = self.next_number.max(number + 1);
        self.note_change(number);
    }

    /// Removes a segment from the list, but not from the disk.
    pub fn remove(&mut self, at: usize) -> Arc<Summary> {
        let summary = Arc::make_mut(&mut self.segments).remove(at);
        self.note_change(summary.number);
        summary
    }

    fn note_change(&mut self, number: i64) {
        self.changed.insert(number);
        if self.groups.iter().any(|group| group.numbers.contains(&number)) {
            let outdated =
                Arc::make_mut(&mut self.groups).extract_if(.., |group| group.numbers.contains(&number));
            self.obsolete.extend(outdated.map(|group| group.path.clone()));
        }
    }

    pub fn add_group(&mut self, group: Group) {
        let (groups, order) =
            (Arc::make_mut(&mut self.groups), |it: &Group| (it.numbers.start, -it.numbers.end));
        groups.insert(groups.partition_point(|other| order(other) < order(&group)), Arc::new(group));
    }

    pub fn write_manifest(&mut self, connection: &Connection) -> Result<()> {
        std::mem::take(&mut self.changed)
            .into_iter()
            .try_for_each(|number| manifest::write(connection, number, self.get(number).map(AsRef::as_ref)))
    }

    /// The keys of a table's rows in the segments that are among `keys`.
    pub fn existing(&self, files: &Files, table: usize, keys: Values) -> Result<Vec<i64>> {
        let column = column_number(table, "key").expect("rows have keys");
        let (selection, mut found) = (Selection::Row(table, vec![(column, keys)]), Vec::new());
        for summary in self.segments.iter().filter(|summary| selection.overlaps(&summary.bounds)) {
            let read = Segment::open(files, summary, &[]).and_then(|segment| {
                for (number, _) in segment.candidates(&selection)? {
                    let mut block = segment.block(number)?;
                    let chunk = block.chunk(table, selection.columns_of(table))?;
                    found.extend(chunk.filtered(|row| selection.has_row(chunk, row)).integers(column));
                }
                Ok(())
            });
            files.watch(&summary.path(files), read)?;
        }
        Ok(found)
    }
}
