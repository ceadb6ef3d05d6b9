//! An index of the webhooks of all deployed processes. It is derived from their resources on demand, and is not part of
//! the state. A partition that is never asked for webhooks does not build it.

use std::collections::HashMap;

use tidemill_feel::budget;
use tidemill_model::webhook::{self, Declaration};
use tidemill_record::value::{ProcessValue, Value};

use super::definitions::{Definitions, read_processes};
use crate::limits::SEARCHED_PER_COMPILED_BYTE;
use crate::state::State;
use crate::table::AnyTable;

/// The webhooks of the deployed processes.
#[derive(Debug, Default)]
pub struct WebhookIndex {
    /// The digest of the table of processes for which the index is complete. Comparing it detects every change,
    /// including rollbacks and snapshots.
    digest: Option<u64>,
    /// The hashes of the resource and the id of each definition that was searched. A rollback frees a key for reuse.
    searched: HashMap<i64, u128>,
    /// The definitions that may have webhooks, by descending key.
    candidates: Vec<Candidate>,
}

/// A definition whose resource mentions an inbound connector.
#[derive(Debug)]
pub struct Candidate {
    /// The key of the definition.
    pub key: i64,
    /// The id of the process.
    pub process_id: Box<str>,
    /// The version.
    pub version: i32,
    /// `None` until the resource is parsed.
    declarations: Option<Vec<Declaration>>,
}

impl WebhookIndex {
    /// Brings the index up to date and returns the definitions that may have webhooks, newest first. Returns `None` if
    /// that takes more work than compiling `bytes_left` bytes. The next call then continues.
    pub fn candidates(&mut self, state: &State, bytes_left: &mut usize) -> Option<&mut [Candidate]> {
        let digest = state.processes.digest().total();
        if self.digest != Some(digest) {
            self.digest = None;
            self.searched
                .retain(|key, hash| state.process(*key).is_some_and(|it| content_hash(&it) == *hash));
            self.candidates.retain(|candidate| self.searched.contains_key(&candidate.key));
            for (_, key, row) in state.processes.rows_from(0) {
                if self.searched.contains_key(&key) {
                    continue;
                }
                if *bytes_left == 0 {
                    return None;
                }
                let process = ProcessValue::take(row).expect("rows contain valid values");
                *bytes_left = bytes_left.saturating_sub(process.resource.len() / SEARCHED_PER_COMPILED_BYTE);
                if may_declare(&process, "") {
                    let (process_id, version) = (process.bpmn_process_id.into(), process.version);
                    self.candidates.push(Candidate { key, process_id, version, declarations: None });
                }
                self.searched.insert(key, content_hash(&process));
            }
            self.candidates.sort_unstable_by_key(|candidate| std::cmp::Reverse(candidate.key));
            self.digest = Some(digest);
        }
        Some(&mut self.candidates)
    }
}

impl Candidate {
    /// Whether this is the latest version of its process.
    pub fn is_latest(&self, state: &State) -> bool {
        state.latest_process(&self.process_id).is_some_and(|row| row.process_definition_key == self.key)
    }

    /// The webhooks, if the resource was parsed.
    pub fn declarations(&self) -> Option<&[Declaration]> {
        self.declarations.as_deref()
    }

    /// Parses the resource if that is necessary to find webhooks with one of these contexts; an empty one stands for
    /// all. Returns the number of bytes that were parsed.
    pub fn parse<'c>(
        &mut self,
        state: &State,
        definitions: &Definitions,
        mut contexts: impl Iterator<Item = &'c str>,
    ) -> usize {
        if self.declarations.is_some() {
            return 0;
        }
        let process = state.process(self.key).expect("the index is up to date");
        // A compiled model is read once, so that later deployments need not search its resource again.
        if definitions.peek(self.key).is_none() && !contexts.any(|context| may_declare(&process, context)) {
            return 0;
        }
        if let Some(definition) = definitions.cached(state, self.key) {
            self.declarations = Some(webhook::declarations(&definition.process));
            return process.resource.len();
        }
        let processes = read_processes(self.key, &process);
        let own = processes.iter().find(|it| *it.id == *self.process_id);
        self.declarations = Some(own.map(webhook::declarations).unwrap_or_default());
        process.resource.len()
    }
}

fn may_declare(process: &ProcessValue<'_>, context: &str) -> bool {
    budget::announce(process.resource.len() / SEARCHED_PER_COMPILED_BYTE * budget::STEP);
    webhook::may_declare(process.resource, context)
}

fn content_hash(process: &ProcessValue<'_>) -> u128 {
    let checksum = process.checksum.iter().fold(0u128, |hash, byte| hash.rotate_left(8) ^ u128::from(*byte));
    checksum
        ^ crate::table::text_hash_wide(process.bpmn_process_id)
        ^ u128::from(process.version.unsigned_abs())
}
