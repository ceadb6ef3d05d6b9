//! The databases on which a search runs its SQL.

use std::cell::OnceCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use tidemill_search::{Aggregates, SearchError, Visibility, add_to};

use super::connections::Target;
use super::exact::ExactFilter;
use super::expired::{Expired, External, Request, groups, numbers};
use super::parts::{Needed, Part, all_rows, copy_chunk};
use super::pruning::Tier;
use super::reader::{Limits, Reader, search_error};
use super::sql::Sql;
use crate::archive::{Bounds, Chunk, Segment, Selection, Summary};
use crate::document::Document;
use crate::files::Files;
use crate::gate::Gate;
use crate::list_items;
use crate::recent::Page;
use crate::row::Row;
use crate::tables::{Instance, table_number};

/// The cost of reading a block or a page and of copying a row, in steps of SQLite that take the same time.
pub(super) const STEPS_PER_BLOCK: u64 = 500;
const STEPS_PER_PAGE: u64 = 50;
const STEPS_PER_ROW: u64 = 8;
/// The number of rows in the first page from an external store.
const FIRST_PAGE_ROWS: usize = 64;

/// The selected partitions.
pub struct Sources(pub Vec<View>);

/// A partition as of one write.
pub struct View {
    files: Files,
    pub(super) gate: Arc<Gate>,
    pub(super) tenant: String,
    pub(super) limits: Arc<Limits>,
    /// `None` unless the partition is exported to a store that can be searched.
    pub(super) expired: Option<Expired>,
    pub(super) running: Reader,
    pages: Vec<Arc<Page>>,
    pub(super) segments: Vec<Arc<Summary>>,
    /// The last segment grows, so its transaction starts together with that of `running`.
    last: Option<Rc<Reader>>,
    scratch: OnceCell<Reader>,
}

impl View {
    /// Returns `None` while the files cannot be read.
    pub fn open(
        files: Files,
        gate: Arc<Gate>,
        tenant: String,
        limits: &Arc<Limits>,
        external: Option<External>,
    ) -> Result<Option<Self>, SearchError> {
        let catalog = gate.read();
        if !catalog.is_open {
            return Ok(None);
        }
        let mut running = Reader::open(target(&files, Some(files.running()), &tenant, limits), &gate, limits)
            .map_err(search_error)?;
        running.has_list_items = list_items::exist(running.connection()).map_err(search_error)?;
        running.now_ms =
            catalog.pinned_ms.unwrap_or(limits.clock.wall().ms().saturating_add(catalog.offset_ms));
        let (segments, limits) = (catalog.segments.clone(), Arc::clone(limits));
        let mut view = Self {
            files,
            gate: Arc::clone(&gate),
            tenant,
            limits,
            expired: external.map(|external| Expired::new(external, &gate, &catalog)),
            running,
            pages: gate.recent().pages().cloned().collect(),
            segments,
            last: None,
            scratch: OnceCell::new(),
        };
        view.last = catalog.segments.last().map(|last| view.segment(last)).transpose()?.flatten();
        Ok(Some(view))
    }

    fn reader(&self, path: Option<PathBuf>) -> rusqlite::Result<Reader> {
        let mut reader =
            Reader::open(target(&self.files, path, &self.tenant, &self.limits), &self.gate, &self.limits)?;
        reader.now_ms = self.running.now_ms;
        Ok(reader)
    }

    /// The running instances that are in memory.
    pub(super) fn recent_documents(&self) -> impl Iterator<Item = &Document> {
        self.pages.iter().flat_map(|page| page.documents()).map(|(_, document)| document)
    }

    pub(super) fn visibility(&self) -> Option<&Visibility> {
        self.limits.visibility.as_ref()
    }

    /// Opens a segment; `None` if retention has just removed it.
    pub(super) fn segment(&self, summary: &Summary) -> Result<Option<Rc<Reader>>, SearchError> {
        self.limits.charge(0)?;
        if self.last.is_some() && self.segments.last().is_some_and(|last| last.number == summary.number) {
            return Ok(self.last.clone());
        }
        let path = self.files.segment(summary.number);
        match self.reader(Some(path.clone())) {
            Err(_) if !path.exists() => Ok(None),
            reader => reader.map(|reader| Some(Rc::new(reader))).map_err(search_error),
        }
    }

    /// The pages that may have selected instances, with the bounds of the tables that the selection tests.
    pub(super) fn pages(&self, selection: &Selection) -> impl Iterator<Item = (Part<'_>, Vec<Bounds>)> {
        let tables = selection.tables();
        let pages =
            self.pages.iter().map(move |page| (Part::Page(page), page.bounds(tables.iter().copied())));
        pages.filter(|(_, bounds)| selection.overlaps(bounds))
    }

    /// Accounts for reading a part, and subtracts the cost from `budget`.
    fn charge(&self, part: Part<'_>, steps: u64, budget: &mut i64) -> Result<(), SearchError> {
        let steps = steps + if matches!(part, Part::Block(..)) { STEPS_PER_BLOCK } else { STEPS_PER_PAGE };
        *budget -= steps as i64;
        self.limits.charge(steps)
    }

    /// Copies the needed rows of the selected instances into memory. Returns `None` if there are no such instances.
    pub(super) fn load(
        &self,
        part: Part<'_>,
        selection: &Selection,
        needed: &Needed,
        budget: &mut i64,
    ) -> Result<Option<&Reader>, SearchError> {
        let scratch = self.scratch()?;
        let row_count = part.copy(selection, needed, scratch.connection()).map_err(search_error)?;
        self.charge(part, row_count.unwrap_or(0) * STEPS_PER_ROW, budget)?;
        Ok(row_count.map(|_| scratch))
    }

    /// Counts the matches in a part without copying them.
    pub(super) fn count(
        &self,
        part: Part<'_>,
        filter: &ExactFilter,
        budget: &mut i64,
    ) -> Result<u64, SearchError> {
        let count = filter.count(part).map_err(search_error)?;
        self.charge(part, count, budget).map(|()| count)
    }

    /// Copies rows into memory. They replace the earlier rows of their tables.
    pub(super) fn load_chunks(&self, chunks: &[Chunk]) -> Result<&Reader, SearchError> {
        let scratch = self.scratch()?;
        for chunk in chunks {
            copy_chunk(chunk, |_| true, scratch.connection()).map_err(search_error)?;
        }
        Ok(scratch)
    }

    fn scratch(&self) -> Result<&Reader, SearchError> {
        if self.scratch.get().is_none() {
            drop(self.scratch.set(self.reader(None).map_err(search_error)?));
        }
        Ok(self.scratch.get().expect("it was just set"))
    }
}

fn target(files: &Files, path: Option<PathBuf>, tenant: &str, limits: &Limits) -> Target {
    Target {
        path,
        definitions: Some(files.definitions()),
        tenant: tenant.to_owned(),
        visibility: limits.visibility.clone(),
    }
}

/// The blocks of a segment that may have selected instances, with the bounds of the tables that the selection tests.
pub(super) fn blocks<'a>(
    segment: &'a Reader,
    selection: &Selection,
) -> Result<Vec<(Part<'a>, Vec<Bounds>)>, SearchError> {
    let blocks = Segment(segment.connection()).candidates(selection).map_err(search_error)?;
    Ok(blocks.into_iter().map(|(number, bounds)| (Part::Block(segment, number), bounds)).collect())
}

impl Sources {
    /// Runs a statement on `open.db` and on the selected instances of the other tiers, until `take` returns `false`.
    pub(super) fn rows(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        sql: &Sql,
        mut take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), SearchError> {
        let (tables, needed) = (sql.tables(), all_rows(sql.tables()));
        let mut run = |reader: &Reader| {
            let mut goes_on = true;
            reader.rows(sql, |row| take(row).inspect(|more| goes_on = *more)).map(|_| goes_on)
        };
        let mut ended = Vec::new();
        for view in &self.0 {
            if !run(&view.running)? {
                return Ok(());
            }
            let selection = select(view, Tier::Recent)?;
            for (page, _) in view.pages(&selection) {
                if let Some(reader) = view.load(page, &selection, &needed, &mut 0)?
                    && !run(reader)?
                {
                    return Ok(());
                }
            }
            let selection = select(view, Tier::Ended)?;
            for summary in view.segments.iter().rev().filter(|summary| selection.overlaps(&summary.bounds)) {
                let Some(segment) = view.segment(summary)? else { continue };
                for (block, _) in blocks(&segment, &selection)? {
                    if let Some(reader) = view.load(block, &selection, &needed, &mut 0)?
                        && !run(reader)?
                    {
                        return Ok(());
                    }
                }
            }
            // A selection of one table tests the rows that the statement reads. Otherwise, whole instances are selected.
            let table = match Vec::from_iter(selection.tables())[..] {
                [table] => table,
                _ => table_number(Instance::TABLE).expect("a table of instances"),
            };
            ended.push((view, selection, table));
        }
        let request = Request {
            tables: &tables,
            selection: Selection::EVERYTHING,
            order: &[],
            first_page_rows: FIRST_PAGE_ROWS,
        };
        for remote in self.remotes(ended.into_iter()) {
            let mut all = numbers(remote.days());
            all.sort_unstable_by(|one, other| other.cmp(one));
            for group in groups(&all) {
                let days: Vec<_> = remote.days().filter(|day| group.contains(&day.number)).collect();
                let mut continues = true;
                let take = |continues: &mut bool, reader: &Reader| {
                    *continues = *continues && run(reader)?;
                    Ok(())
                };
                remote.scan(&request, &days, &mut continues, take, |continues, _| *continues)?;
                if !continues {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The first row of a statement.
    pub(super) fn first<T>(
        &self,
        selection: &Selection,
        sql: &Sql,
        read: impl Fn(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Option<T>, SearchError> {
        let mut found = None;
        self.rows(
            |_, _| Ok(selection.clone()),
            sql,
            |row| read(row).map(|value| found = Some(value)).map(|()| false),
        )?;
        Ok(found)
    }

    /// Sums the rows of statements. Each row has `name_count` names, then its numbers.
    pub(super) fn sum(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        name_count: usize,
        statements: &[Sql],
    ) -> Result<Aggregates, SearchError> {
        let mut sums = Aggregates::new();
        for sql in statements {
            self.rows(&select, sql, |row| {
                let names =
                    (0..name_count).map(|at| row.get(at)).collect::<rusqlite::Result<Vec<String>>>()?;
                // A sum over no rows is NULL.
                let number = |at| row.get::<_, Option<i64>>(at).map(Option::unwrap_or_default);
                let numbers = (name_count..row.as_ref().column_count())
                    .map(number)
                    .collect::<rusqlite::Result<Vec<i64>>>()?;
                add_to(&mut sums, names, &numbers);
                Ok(true)
            })?;
        }
        Ok(sums)
    }
}
