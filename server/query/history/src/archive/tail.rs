//! The finished instances that are not in a segment yet. Each page becomes a block, and is keyed by positions in the log.

use std::sync::Arc;

use super::Erasure;
use crate::document::Document;
use crate::recent::Page;
use crate::row::Row;
use crate::tables::{DecisionInstance, table_number};

#[derive(Default)]
pub struct Tail {
    pub pages: Vec<Arc<Page>>,
    /// The size of each page in memory.
    sizes: Vec<usize>,
    /// `None` if the last page is closed.
    filling: Option<Filling>,
}

struct Filling {
    day: i64,
    row_count: usize,
    since_ns: u64,
}

impl Tail {
    /// Adds an instance. A page is closed at the end of a day, or when it has these numbers of rows or bytes.
    pub fn push(
        &mut self,
        position: i64,
        document: Document,
        (rows_max, bytes_max): (usize, usize),
        now_ns: u64,
    ) {
        if document.row_count() == 0 {
            return;
        }
        self.filling.take_if(|filling| filling.day != document.day());
        let filling = self.filling.get_or_insert_with(|| {
            self.pages.push(Arc::default());
            self.sizes.push(0);
            Filling { day: document.day(), row_count: 0, since_ns: now_ns }
        });
        let last = self.pages.len() - 1;
        filling.row_count += document.row_count();
        self.sizes[last] += document.memory_bytes();
        Arc::make_mut(&mut self.pages[last]).change().push((position, Arc::new(document)));
        self.filling.take_if(|filling| filling.row_count >= rows_max || self.sizes[last] >= bytes_max);
    }

    /// Closes the last page if `is_due` holds for its day and for the monotonic time of its first instance.
    pub fn close_if(&mut self, is_due: impl FnOnce(i64, u64) -> bool) {
        self.filling.take_if(|filling| is_due(filling.day, filling.since_ns));
    }

    pub fn closed(&self) -> &[Arc<Page>] {
        &self.pages[..self.pages.len() - usize::from(self.filling.is_some())]
    }

    /// Removes the oldest closed pages.
    pub fn remove(&mut self, count: usize) {
        assert!(count <= self.closed().len(), "only closed pages are written");
        self.pages.drain(..count);
        self.sizes.drain(..count);
    }

    pub fn bytes(&self) -> usize {
        self.sizes.iter().sum()
    }

    /// Removes instances and decisions, and returns their positions. Empty pages stay, because they may be being written.
    pub fn erase(&mut self, erasure: &Erasure) -> Vec<i64> {
        let (table, mut positions) =
            (table_number(DecisionInstance::TABLE).expect("a table of instances"), Vec::new());
        let is_affected = |document: &Document| {
            erasure.instances.has_document(document) || erasure.rows.has_document(document)
        };
        for page in
            self.pages.iter_mut().filter(|page| page.documents().any(|(_, document)| is_affected(document)))
        {
            Arc::make_mut(page).change().retain_mut(|(position, document)| {
                if is_affected(document) {
                    positions.push(*position);
                    Arc::make_mut(document).decisions.retain(|row| !erasure.rows.has_cells(table, row));
                }
                document.row_count() > 0 && !erasure.instances.has_document(document)
            });
        }
        positions
    }
}
