//! The description of a segment that is kept in memory and in the manifest.

use std::path::PathBuf;
use std::sync::Arc;

use rusqlite::Result;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::chunk::{Bounds, POSITION, column_number};
use super::frame::{Frames, file_error};
use super::layout::{Footer, Layout};
use crate::database::{corruption, is_corruption};
use crate::files::Files;
use crate::row::Row;
use crate::tables::{DecisionInstance, Instance, TABLES, table_number};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Only in a stored manifest, until the store has converted the segment.
    Earlier,
    /// The last segment, which has no footer yet.
    Growing,
    Sealed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    /// Segments are numbered in the order in which they were written.
    pub number: i64,
    pub format: Format,
    /// The bounds of each table.
    pub bounds: Vec<Bounds>,
    /// A file that still grows can have further blocks, which readers ignore.
    pub block_count: u32,
    pub bytes: u64,
    /// The sections of a growing segment, once it has been [checked](Self::checked).
    #[serde(skip)]
    pub layout: Option<Arc<Layout>>,
}

impl Summary {
    pub fn growing(number: i64, layout: Layout) -> Self {
        let (bounds, block_count, bytes) = (layout.bounds(), layout.block_count(), layout.end);
        Self { number, format: Format::Growing, bounds, block_count, bytes, layout: Some(Arc::new(layout)) }
    }

    /// Describes a file by its content.
    pub fn read(files: &Files, number: i64) -> Result<Self> {
        let frames = Frames::open(&files.segment(number))?;
        match Footer::read(&frames) {
            Ok(Footer { mut bounds, blocks, .. }) => {
                bounds.resize(TABLES.len(), Bounds::default());
                Ok(Self {
                    number,
                    format: Format::Sealed,
                    bounds,
                    block_count: blocks.len() as u32,
                    bytes: frames.length,
                    layout: None,
                })
            }
            Err(error) if is_corruption(&error) => {
                Ok(Self::growing(number, Layout::scan(&frames, u32::MAX)?))
            }
            Err(error) => Err(error),
        }
    }

    /// Checks that the file is complete. The result differs if an erasure has replaced the file since the manifest was written.
    pub fn checked(&self, files: &Files) -> Result<Self> {
        let path = self.path(files);
        let found = if self.format == Format::Growing {
            Some(Self::growing(self.number, Layout::scan(&Frames::open(&path)?, self.block_count)?))
                .filter(|it| it.block_count == self.block_count)
        } else if path.metadata().map_err(file_error)?.len() == self.bytes {
            Some(self.clone())
        } else {
            Some(Self::read(files, self.number)?).filter(|it| it.format == self.format && it.bytes > 0)
        };
        found
            .filter(|found| self.includes(found))
            .ok_or_else(|| corruption(format!("{} is truncated or was replaced", path.display())))
    }

    /// Whether erasing rows can turn this segment into the other one.
    fn includes(&self, other: &Self) -> bool {
        other.first_position().is_none_or(|first| self.first_position() <= Some(first))
            && other.last_position() <= self.last_position()
            && other.bounds.iter().zip(&self.bounds).all(|(other, own)| other.row_count <= own.row_count)
    }

    pub fn path(&self, files: &Files) -> PathBuf {
        files.segment(self.number)
    }

    /// The lowest position in the log of any row.
    pub fn first_position(&self) -> Option<i64> {
        self.bounds.iter().filter_map(|bounds| bounds.range(POSITION)).map(|(first, _)| first).min()
    }

    /// The highest position in the log of any row.
    pub fn last_position(&self) -> Option<i64> {
        self.bounds.iter().filter_map(|bounds| bounds.range(POSITION)).map(|(_, last)| last).max()
    }

    /// The first and the last time at which an instance has ended or a decision was evaluated on its own.
    pub fn times(&self) -> Option<(i64, i64)> {
        let range = |table: &str, column: &str| {
            let table = table_number(table)?;
            self.bounds[table].range(column_number(table, column)?)
        };
        match (range(Instance::TABLE, "ended"), range(DecisionInstance::TABLE, "evaluated")) {
            (Some((first, last)), Some((_, evaluated))) => Some((first, last.max(evaluated))),
            (ended, evaluated) => ended.or(evaluated),
        }
    }

    /// Changes with every added or erased row. Segments with the same name and fingerprint can replace each other.
    pub fn fingerprint(&self) -> u64 {
        let used = self.bounds.iter().filter(|bounds| bounds.row_count > 0);
        let seed = if self.format == Format::Growing { 1 + u64::from(self.block_count) } else { 0 };
        XxHash3_64::oneshot_with_seed(seed, &used.flat_map(Bounds::encode).collect::<Vec<u8>>())
    }
}
