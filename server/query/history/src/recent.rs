//! The running instances that are kept in memory.
//!
//! An indexed row in `open.db` costs several times as much as an archived one, and most instances do most of their work
//! soon after they start. A new instance therefore stays here, with all of its rows, until it ends or is *evicted* to
//! `open.db`. A checkpoint saves it if it has changed (`store/saved.rs`).
//!
//! Searches read *pages* of instances like blocks of the archive. A search shares the pages, and the writer copies a page or
//! an instance only if it changes one during a search.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use crate::archive::Bounds;
use crate::document::{Changeable, Document, Documents};
use crate::draft::KeyMap;
use crate::row::Row;
use crate::tables::{TABLES, state};

/// A page takes new instances until it has this many.
const PAGE_INSTANCES: usize = 64;
/// The memory of an instance besides its rows: the document, the indexes and the allocator's overhead.
const INSTANCE_OVERHEAD_BYTES: usize = 1024;

/// Instances with neighboring keys.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Sorted by key.
    documents: Vec<(i64, Arc<Document>)>,
    /// By table. They are computed by the first search that needs them after a change.
    bounds: [OnceLock<Bounds>; TABLES.len()],
}

impl Page {
    /// The instances with their keys.
    pub fn documents(&self) -> impl Iterator<Item = (i64, &Document)> {
        self.documents.iter().map(|(key, document)| (*key, &**document))
    }

    /// The bounds of these tables. Those of the others are empty.
    pub fn bounds(&self, tables: impl IntoIterator<Item = usize>) -> Vec<Bounds> {
        let mut bounds = vec![Bounds::default(); TABLES.len()];
        for table in tables {
            let rows = || self.documents.iter().flat_map(|(_, document)| document.rows(table));
            bounds[table].clone_from(self.bounds[table].get_or_init(|| Bounds::of_rows(table, rows())));
        }
        bounds
    }

    /// Gives access to the instances, which must stay sorted.
    pub fn change(&mut self) -> &mut Vec<(i64, Arc<Document>)> {
        self.bounds = Default::default();
        &mut self.documents
    }

    fn position(&self, key: i64) -> Result<usize, usize> {
        self.documents.binary_search_by_key(&key, |(key, _)| *key)
    }
}

/// The attributes of an instance that decide when it is evicted.
#[derive(Clone, Copy, Debug)]
pub struct Residence {
    /// The time of its first write, monotonic ns.
    pub since_ns: u64,
    /// The size of all rows that were written for it, including replaced ones.
    pub written_bytes: usize,
    /// Its size in memory.
    pub bytes: usize,
}

/// The changes of one write.
#[derive(Debug, Default)]
pub struct Update {
    /// The new and changed rows.
    pub changed: Documents,
    /// The instances that have ended or were evicted.
    pub removed: Vec<i64>,
}

/// The recent instances of a partition.
#[derive(Debug, Default)]
pub struct Recent {
    /// By a key that is at most the lowest one of the page, and above all keys of the previous page. No page is empty.
    pages: BTreeMap<i64, Arc<Page>>,
    residences: KeyMap<Residence>,
    /// The instance of each active element instance.
    scopes: KeyMap<i64>,
    bytes: usize,
}

impl Recent {
    /// Whether an instance is here.
    pub fn contains(&self, instance: i64) -> bool {
        self.residences.contains_key(&instance)
    }

    /// Returns `None` unless the instance is here.
    pub fn residence(&self, instance: i64) -> Option<&Residence> {
        self.residences.get(&instance)
    }

    /// The size in memory.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The pages, oldest first.
    pub fn pages(&self) -> impl Iterator<Item = &Arc<Page>> {
        self.pages.values()
    }

    /// The instances, oldest first.
    pub fn documents(&self) -> impl Iterator<Item = (i64, &Document)> {
        self.pages().flat_map(|page| page.documents())
    }

    /// The rows of an instance.
    pub fn document(&self, instance: i64) -> Option<&Document> {
        let (_, page) = self.pages.range(..=instance).next_back()?;
        page.position(instance).ok().map(|at| &*page.documents[at].1)
    }

    /// The instance of an active element instance.
    pub fn instance_of_scope(&self, scope: i64) -> Option<i64> {
        self.scopes.get(&scope).copied()
    }

    /// A row of an instance.
    pub fn row<T: Changeable>(&self, key: i64, instance: i64) -> Option<&T> {
        let rows = T::of(self.document(instance)?);
        rows.binary_search_by_key(&key, Row::key).ok().map(|at| &rows[at])
    }

    /// Applies the changes of a write.
    pub fn apply(&mut self, update: Update, now_ns: u64) {
        update.removed.into_iter().for_each(|key| self.remove(key));
        let mut changed: Vec<(i64, Box<Document>)> = update.changed.into_iter().collect();
        changed.sort_unstable_by_key(|(key, _)| *key);
        for (key, rows) in changed {
            for element in &rows.elements {
                match element.state {
                    state::ACTIVE => self.scopes.insert(element.key, key),
                    _ => self.scopes.remove(&element.key),
                };
            }
            let added_bytes = rows.memory_bytes();
            let replaced_bytes = self.document_mut(key).merge(*rows);
            let residence = self.residences.entry(key).or_insert_with(|| {
                self.bytes += INSTANCE_OVERHEAD_BYTES;
                Residence { since_ns: now_ns, written_bytes: 0, bytes: INSTANCE_OVERHEAD_BYTES }
            });
            residence.written_bytes += added_bytes;
            residence.bytes = residence.bytes + added_bytes - replaced_bytes;
            self.bytes = self.bytes + added_bytes - replaced_bytes;
        }
        if self.residences.len() + self.scopes.len()
            < (self.residences.capacity() + self.scopes.capacity()) / 8
        {
            self.scopes.shrink_to(2 * self.scopes.len());
            self.residences.shrink_to(2 * self.residences.len());
        }
        assert_eq!(self.pages.is_empty(), self.bytes == 0, "only instances take memory");
    }

    /// Adds an empty document if the instance is new.
    fn document_mut(&mut self, key: i64) -> &mut Document {
        let has_room = |page: &Page| {
            page.documents.len() < PAGE_INSTANCES || page.position(key) != Err(page.documents.len())
        };
        let first = self
            .pages
            .range(..=key)
            .next_back()
            .filter(|(_, page)| has_room(page))
            .map_or(key, |(first, _)| *first);
        let page = Arc::make_mut(self.pages.entry(first).or_default());
        page.bounds = Default::default();
        let at = page.position(key).unwrap_or_else(|at| {
            page.documents.insert(at, (key, Arc::default()));
            at
        });
        Arc::make_mut(&mut page.documents[at].1)
    }

    fn remove(&mut self, key: i64) {
        // Release 0.4 can name an instance whose rows were in an entry that has been deleted.
        let Some(residence) = self.residences.remove(&key) else { return };
        self.bytes -= residence.bytes;
        let mut pages = self.pages.range_mut(..=key).rev();
        let (first, page) = pages.next().expect("an instance is in a page");
        let (first, page) = (*first, Arc::make_mut(page));
        let (_, document) = page.documents.remove(page.position(key).expect("an instance is in its page"));
        page.bounds = Default::default();
        for element in document.elements.iter().filter(|element| element.state == state::ACTIVE) {
            self.scopes.remove(&element.key);
        }
        // A search pays for each page, so sparse ones are merged.
        if let Some((_, previous)) = pages.next()
            && previous.documents.len() + page.documents.len() <= PAGE_INSTANCES / 2
        {
            let previous = Arc::make_mut(previous);
            previous.documents.append(&mut page.documents);
            previous.bounds = Default::default();
        }
        if page.documents.is_empty() {
            self.pages.remove(&first);
        }
    }
}
