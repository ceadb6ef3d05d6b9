//! The databases on which a search runs its SQL.

use std::cell::OnceCell;
use std::sync::Arc;

use tidemill_search::{Aggregates, SearchError, Visibility, add_to};

use super::archived::Digested;
use super::connections::{Main, Target};
use super::exact::ExactFilter;
use super::expired::{Expired, External, Request, groups, numbers};
use super::parts::{Needed, Part, copy_chunk, needed_by};
use super::pruning::Tier;
use super::reader::{Limits, Reader, search_error};
use super::sql::Sql;
use crate::archive::{Bounds, Chunk, Segment, Selection};
use crate::document::Document;
use crate::files::Files;
use crate::gate::{Catalog, Gate};
use crate::list_items;
use crate::recent::Page;
use crate::row::Row;
use crate::tables::{Instance, table_number};

/// The cost of a part, of copying a row and of decoding, in steps of SQLite that take the same time.
const STEPS_PER_PART: u64 = 50;
const STEPS_PER_ROW: u64 = 8;
const BYTES_PER_STEP: usize = 64;
/// The number of rows in the first page from an external store.
const FIRST_PAGE_ROWS: usize = 64;

/// The selected partitions.
pub struct Sources(pub Vec<View>);

/// A partition as of one write.
pub struct View {
    pub(super) files: Files,
    pub(super) gate: Arc<Gate>,
    pub(super) tenant: String,
    pub(super) limits: Arc<Limits>,
    /// `None` unless the partition is exported to a store that can be searched.
    pub(super) expired: Option<Expired>,
    pub(super) running: Reader,
    pages: Vec<Arc<Page>>,
    pub(super) catalog: Catalog,
    scratch: OnceCell<Reader>,
}

impl View {
    /// Returns `None` while the files cannot be read, or are being rebuilt from the log.
    pub fn open(
        files: Files,
        gate: Arc<Gate>,
        tenant: String,
        limits: &Arc<Limits>,
        external: Option<External>,
    ) -> Result<Option<Self>, SearchError> {
        let published = gate.read();
        let (catalog, pages) = (published.clone(), gate.recent().pages().cloned().collect());
        drop(published);
        if catalog.databases.is_none() || catalog.marks.rebuild_end.is_some() {
            return Ok(None);
        }
        let mut running = open(Main::Running, &catalog, &tenant, &gate, limits)?;
        running.has_list_items = list_items::exist(running.connection()).map_err(search_error)?;
        running.now_ms = catalog
            .marks
            .clock_pinned
            .unwrap_or(limits.clock.wall().ms().saturating_add(catalog.marks.clock_offset.unwrap_or(0)));
        let (expired, limits) =
            (external.map(|external| Expired::new(external, &gate, &catalog)), Arc::clone(limits));
        Ok(Some(Self {
            files,
            gate,
            tenant,
            limits,
            expired,
            running,
            pages,
            catalog,
            scratch: OnceCell::new(),
        }))
    }

    /// The running instances that are in memory.
    pub(super) fn recent_documents(&self) -> impl Iterator<Item = &Document> {
        self.pages.iter().flat_map(|page| page.documents()).map(|(_, document)| document)
    }

    pub(super) fn visibility(&self) -> Option<&Visibility> {
        self.limits.visibility.as_ref()
    }

    /// The pages that may have selected instances, with the bounds of the tables that the selection tests.
    pub(super) fn pages(
        &self,
        tier: Tier,
        selection: &Selection,
    ) -> impl Iterator<Item = (Part<'_>, Vec<Bounds>)> {
        let tables = selection.tables();
        let pages = if tier == Tier::Recent { &self.pages } else { &self.catalog.tail }
            .iter()
            .map(move |page| (Part::Page(page), page.bounds(tables.iter().copied())));
        pages.filter(|(_, bounds)| selection.overlaps(bounds))
    }

    /// Accounts for reading a part, and subtracts the cost from `budget`.
    pub(super) fn charge(&self, part: Part<'_>, steps: u64, budget: &mut i64) -> Result<(), SearchError> {
        let steps = steps
            + STEPS_PER_PART
            + if let Part::Block(segment, _) = part {
                (segment.take_cost() / BYTES_PER_STEP) as u64
            } else {
                0
            };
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
            copy_chunk(chunk, scratch.connection()).map_err(search_error)?;
        }
        Ok(scratch)
    }

    fn scratch(&self) -> Result<&Reader, SearchError> {
        if self.scratch.get().is_none() {
            let mut reader = open(Main::Scratch, &self.catalog, &self.tenant, &self.gate, &self.limits)?;
            reader.now_ms = self.running.now_ms;
            drop(self.scratch.set(reader));
        }
        Ok(self.scratch.get().expect("it was just set"))
    }
}

fn open(
    main: Main,
    catalog: &Catalog,
    tenant: &str,
    gate: &Arc<Gate>,
    limits: &Arc<Limits>,
) -> Result<Reader, SearchError> {
    let (databases, visibility) = (catalog.databases.as_ref(), limits.visibility.clone());
    let target = Target {
        main,
        lineage: databases.map_or(0, |it| it.running.lineage()),
        tenant: tenant.to_owned(),
        visibility,
    };
    Reader::open(target, databases, gate, limits).map_err(search_error)
}

/// The blocks of a segment that may have selected instances, with the bounds of the tables that the selection tests.
pub(super) fn blocks<'a>(
    segment: &'a Segment,
    selection: &Selection,
) -> Result<Vec<(Part<'a>, Vec<Bounds>)>, SearchError> {
    let blocks = segment.candidates(selection).map_err(search_error)?;
    Ok(blocks.into_iter().map(|(number, bounds)| (Part::Block(segment, number), bounds)).collect())
}

impl Sources {
    /// Runs a statement on `open.db` and on the selected instances of the other tiers, until `take` returns `false`.
    pub(super) fn rows(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        sql: &Sql,
        take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), SearchError> {
        self.rows_with(select, (sql, None), take)
    }

    fn rows_with(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        (sql, digested): (&Sql, Option<&Digested<'_>>),
        mut take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), SearchError> {
        let (tables, needed) = (sql.tables(), needed_by(sql, |_| Selection::EVERYTHING));
        let mut run = |reader: &Reader, sql: &Sql| {
            let mut goes_on = true;
            reader.rows(sql, |row| take(row).inspect(|more| goes_on = *more)).map(|_| goes_on)
        };
        let mut ended = Vec::new();
        for view in &self.0 {
            let (recent, selection) = (select(view, Tier::Recent)?, select(view, Tier::Ended)?);
            let mut continues = run(&view.running, digested.and_then(|it| it.stored).unwrap_or(sql))?;
            for (tier, selection) in [(Tier::Recent, &recent), (Tier::Ended, &selection)] {
                for (page, _) in view.pages(tier, selection) {
                    if continues && let Some(reader) = view.load(page, selection, &needed, &mut 0)? {
                        continues = run(reader, sql)?;
                    }
                }
            }
            if let Some(digested) = digested {
                view.read_digests(&selection, digested, &needed, &mut |reader, is_digest| {
                    run(reader, if is_digest { &digested.sql } else { sql }).map(drop)
                })?;
            } else if continues {
                for summary in view.segments(&selection)?.into_iter().rev() {
                    if !continues {
                        break;
                    }
                    view.with_segment(summary, |segment| {
                        for (block, _) in blocks(segment, &selection)? {
                            if continues
                                && let Some(reader) = view.load(block, &selection, &needed, &mut 0)?
                            {
                                continues = run(reader, sql)?;
                            }
                        }
                        Ok(())
                    })?;
                }
            }
            if !continues {
                return Ok(());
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
                    *continues = *continues && run(reader, sql)?;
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
        self.sum_with(select, name_count, statements.iter().map(|sql| (sql, None)))
    }

    /// Like [`Self::sum`], for statements that may have a variant for digests.
    pub(super) fn sum_with<'s>(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        name_count: usize,
        statements: impl IntoIterator<Item = (&'s Sql, Option<&'s Digested<'s>>)>,
    ) -> Result<Aggregates, SearchError> {
        let mut sums = Aggregates::new();
        for statement in statements {
            self.rows_with(&select, statement, |row| {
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
