//! Turns records into rows: one file for each kind of thing that records speak of.
//!
//! ```text
//! event ─▶ take: counts, budget ─┬─ of a fresh instance ─▶ waits as it is ─▶ the instance ends ─▶ rows, or nothing
//!                                └─ of any other ─▶ project: rows
//! ```
//!
//! What an event changes is looked for among the rows that wait and then among those stored; an event about something
//! that has ended already changes nothing. Every instance that ends gets a fate here.

mod arrival;
mod decisions;
mod definitions;
mod element_event;
mod elements;
mod fresh;
mod incidents;
mod jobs;
mod messages;
mod user_tasks;
mod variables;

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use thiserror::Error;
use tidemill_record::{Malformed, RecordHeader};

use crate::budget::{Budget, Level};
use crate::draft::{Draft, KeyHasher};
use crate::limits::{HISTORY_FRESH_BYTES_MAX, HISTORY_ROWS_PENDING_MAX, HISTORY_TEXT_BYTES_MAX};
use crate::masks::Masks;
use crate::row::Text;
use fresh::FreshInstances;

/// What becomes of an instance that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Fate {
    /// How much of it is kept.
    pub level: Level,
    /// When it ended: the file that it goes to.
    pub ended: i64,
    /// Whether its beginning was seen. What is known only in part never replaces what was known whole.
    pub is_whole: bool,
}

/// Why a record could not be taken.
#[derive(Debug, Error)]
pub enum ProjectError {
    /// The database fails.
    #[error(transparent)]
    Database(#[from] rusqlite::Error),
    /// The record is not what it says.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

type Projected = Result<(), ProjectError>;

/// Makes rows of records.
pub struct Projector {
    partition: u32,
    masks: Masks,
    /// Whether instances that have ended are kept at all.
    keeps_ended: bool,
    /// What may be kept of them.
    pub budget: Budget,
    /// Rows that wait.
    pub draft: Draft,
    /// Instances that ended since the last write.
    pub fates: HashMap<i64, Fate, BuildHasherDefault<KeyHasher>>,
    /// Instances that began since the last write and are no rows yet.
    fresh: FreshInstances,
    /// The highest key that a record had.
    pub key_max: i64,
}

impl Projector {
    /// For the log of a partition.
    pub fn new(partition: u32, masks: Masks, keeps_ended: bool, budget: Budget) -> Self {
        Self {
            partition,
            masks,
            keeps_ended,
            budget,
            draft: Draft::default(),
            fates: HashMap::default(),
            fresh: FreshInstances::default(),
            key_max: 0,
        }
    }

    /// Whether so much waits in memory that it should be written.
    pub fn is_full(&self) -> bool {
        self.draft.row_count() > HISTORY_ROWS_PENDING_MAX || self.fresh.byte_count() > HISTORY_FRESH_BYTES_MAX
    }

    /// Forgets all that waits.
    pub fn clear(&mut self) {
        self.draft = Draft::default();
        self.fates.clear();
        self.fresh = FreshInstances::default();
    }

    /// A key for a row that has none of its own: from the record's position, so that it is the same each time.
    fn key_of(&self, header: &RecordHeader, number: usize) -> i64 {
        let places = crate::limits::HISTORY_DECISIONS_MAX as i64;
        assert!((number as i64) < places, "keys have room for so many rows of a record");
        let partition = i64::from(self.partition) << tidemill_record::KEY_PARTITION_SHIFT;
        partition + header.position * places + number as i64
    }
}

/// Text of a bounded length.
fn cut(text: &str) -> Text {
    text[..text.floor_char_boundary(HISTORY_TEXT_BYTES_MAX)].into()
}

/// MessagePack as JSON text; empty for an empty document.
fn json(document: tidemill_record::Document<'_>) -> Text {
    if document.is_empty() {
        return Text::default();
    }
    let mut text = String::new();
    tidemill_record::message_pack_to_json(document.0, &mut text);
    text.into()
}

/// A list of texts as JSON.
fn json_list<'a>(texts: impl Iterator<Item = &'a str>) -> Text {
    let mut list = String::from("[");
    for text in texts {
        if list.len() > 1 {
            list.push(',');
        }
        tidemill_record::escape_json(text, &mut list);
    }
    if list.len() == 1 {
        return Text::default();
    }
    list.push(']');
    list.into()
}

/// A key of a record, where negative ones mean none.
fn some(key: i64) -> i64 {
    key.max(0)
}
