//! Chooses the parts of the archive that a search reads: segments by their bounds and indexes, and rollups instead of blocks.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use tidemill_search::SearchError;

use super::parts::{Needed, Part};
use super::reader::{Reader, search_error};
use super::sources::View;
use super::sql::Sql;
use crate::analytics::digest::{Digest, Shape};
use crate::analytics::rollup::Rollups;
use crate::archive::{Bounds, Group, GroupFile, Segment, Selection, Summary};

/// The cost of opening a file, in steps of SQLite.
const STEPS_PER_FILE: u64 = 200;

/// The variant of a statement for the rows of [digests](Digest).
pub struct Digested<'a> {
    pub shape: &'a Shape,
    pub sql: Sql,
    /// A cheaper variant for `open.db`.
    pub stored: Option<&'a Sql>,
    /// Whether the statement treats all times of a range alike.
    pub is_uniform: &'a dyn Fn((i64, i64)) -> bool,
}

/// A source of statistics.
pub enum Node<'a> {
    Rollups(Rollups<'a>),
    Block(&'a Segment, u32),
}

/// Takes a node and the definitions that need it. Returns those for which smaller nodes must be read instead.
type Visit<'a> = dyn FnMut(Node<'_>, &BTreeSet<i64>) -> Result<BTreeSet<i64>, SearchError> + 'a;

/// Visits the largest nodes that cover the selected blocks.
pub struct Walk<'a> {
    pub view: &'a View,
    pub selection: &'a Selection,
    /// Whether only the figures of definitions are read, which most pending erasures leave valid.
    pub reads_figures: bool,
    pub visit: &'a mut Visit<'a>,
}

impl View {
    /// Reads a segment, unless retention has just removed it.
    pub(super) fn with_segment(
        &self,
        summary: &Summary,
        read: impl FnOnce(&Segment) -> Result<(), SearchError>,
    ) -> Result<(), SearchError> {
        self.limits.charge(STEPS_PER_FILE)?;
        let result = match Segment::open(&self.files, summary, &self.catalog.erasures) {
            Err(_) if self.gate.read().segments.iter().all(|it| it.number != summary.number) => Ok(()),
            segment => segment.map_err(search_error).and_then(|segment| read(&segment)),
        };
        if let Err(SearchError::Corrupt(_)) = result {
            self.files.suspect(&summary.path(&self.files));
        }
        result
    }

    /// Returns `None` if the file cannot be opened, because a search also works without it.
    fn open_group(&self, group: &Group) -> Result<Option<GroupFile>, SearchError> {
        self.limits
            .charge(STEPS_PER_FILE)
            .map(|()| self.files.watch(&group.path, GroupFile::open(&group.path)).ok())
    }

    /// The segments that may have selected instances, oldest first.
    pub(super) fn segments(&self, selection: &Selection) -> Result<Vec<&Summary>, SearchError> {
        let mut segments = Vec::from_iter(
            self.catalog.segments.iter().map(AsRef::as_ref).filter(|it| selection.overlaps(&it.bounds)),
        );
        let (mut excluded, mut next, has_terms) = (BTreeSet::new(), 0, selection.has_terms());
        for group in self.catalog.groups.iter().filter(|_| has_terms) {
            let Range { start, end } = group.numbers;
            let members = &segments[segments.partition_point(|it| it.number < start)
                ..segments.partition_point(|it| it.number < end)];
            if start >= next
                && members.len() > 1
                && let Some(file) = self.open_group(group)?
                && let Ok(Some(found)) =
                    self.files.watch(&group.path, file.segments(selection, &group.bounds))
            {
                excluded.extend(
                    members
                        .iter()
                        .map(|it| it.number)
                        .filter(|number| !found.contains((number - start) as u32)),
                );
                next = end;
            }
        }
        segments.retain(|summary| !excluded.contains(&summary.number));
        Ok(segments)
    }

    /// Whether rows within these bounds may be waiting for their erasure.
    pub(super) fn may_hide(&self, bounds: &[Bounds]) -> bool {
        self.catalog.erasures.iter().any(|erasure| erasure.overlaps(bounds))
    }

    /// Loads each digest that can replace its blocks, and the rows of the other blocks. The flag of `run` is true for a digest.
    pub(super) fn read_digests(
        &self,
        selection: &Selection,
        digested: &Digested<'_>,
        needed: &Needed,
        run: &mut dyn FnMut(&Reader, bool) -> Result<(), SearchError>,
    ) -> Result<(), SearchError> {
        let visit: &mut Visit<'_> = &mut |node, all| {
            let digest = match &node {
                Node::Rollups(rollups) => rollups.digest(digested.shape),
                Node::Block(segment, number) => {
                    segment.block(*number).and_then(|mut block| digested.shape.digest(&mut block)).map(Some)
                }
            };
            match (
                digest.map_err(search_error)?.filter(|it: &Digest| it.times.is_none_or(digested.is_uniform)),
                node,
            ) {
                (Some(digest), _) => run(self.load_chunks(&[digested.shape.rows(&digest)])?, true)?,
                (None, Node::Rollups(_)) => return Ok(all.clone()),
                (None, Node::Block(segment, number)) => self
                    .load(Part::Block(segment, number), selection, needed, &mut 0)?
                    .map_or(Ok(()), |reader| run(reader, false))?,
            }
            Ok(BTreeSet::new())
        };
        Walk { view: self, selection, reads_figures: false, visit }.run(&BTreeSet::from([0]))
    }
}

impl Walk<'_> {
    pub fn run(mut self, definitions: &BTreeSet<i64>) -> Result<(), SearchError> {
        self.segments(&self.view.catalog.segments, usize::MAX, definitions)
    }

    /// Whether a pending erasure makes the rollups of these bounds unusable.
    fn is_outdated(&self, bounds: &[Bounds]) -> bool {
        self.view
            .catalog
            .erasures
            .iter()
            .any(|it| (it.changes_figures || !self.reads_figures) && it.overlaps(bounds))
    }

    fn offer(
        &mut self,
        rollups: rusqlite::Result<Option<Rollups<'_>>>,
        definitions: &BTreeSet<i64>,
    ) -> Result<BTreeSet<i64>, SearchError> {
        rollups
            .map_err(search_error)?
            .map_or_else(|| Ok(definitions.clone()), |it| (self.visit)(Node::Rollups(it), definitions))
    }

    /// It uses only groups of fewer than `size_limit` segments.
    fn segments(
        &mut self,
        mut segments: &[Arc<Summary>],
        size_limit: usize,
        definitions: &BTreeSet<i64>,
    ) -> Result<(), SearchError> {
        let (view, size_of) = (self.view, |group: &Group| (group.numbers.end - group.numbers.start) as usize);
        while let Some(first) = segments.first().filter(|_| !definitions.is_empty()) {
            let later = &view.catalog.groups
                [view.catalog.groups.partition_point(|it| it.numbers.start < first.number)..];
            let group = later
                .iter()
                .take_while(|it| it.numbers.start == first.number)
                .find(|it| size_of(it) < size_limit && size_of(it) <= segments.len());
            let members =
                segments.split_off(..group.map_or(1, |it| size_of(it))).expect("the size was checked");
            match group {
                Some(group) if self.selection.overlaps(&group.bounds) => {
                    let file = view.open_group(group)?.filter(|_| !self.is_outdated(&group.bounds));
                    let left = self.offer(file.as_ref().map_or(Ok(None), GroupFile::rollups), definitions);
                    if let Err(SearchError::Corrupt(_)) = left {
                        view.files.suspect(&group.path);
                    }
                    self.segments(members, members.len(), &left?)?;
                }
                None if self.selection.overlaps(&first.bounds) => view.with_segment(first, |segment| {
                    self.segment(segment, self.is_outdated(&first.bounds), definitions)
                })?,
                _ => {}
            }
        }
        Ok(())
    }

    fn segment(
        &mut self,
        segment: &Segment,
        is_outdated: bool,
        definitions: &BTreeSet<i64>,
    ) -> Result<(), SearchError> {
        let definitions =
            self.offer(if is_outdated { Ok(None) } else { segment.rollups(None) }, definitions)?;
        if definitions.is_empty() {
            return Ok(());
        }
        let (runs, blocks) = (segment.runs(), segment.candidates(self.selection).map_err(search_error)?);
        let run_of = |(number, _): &(u32, _)| runs.iter().position(|run| run.contains(number));
        for blocks in blocks.chunk_by(|one, other| run_of(one) == run_of(other)) {
            let left = match run_of(&blocks[0]) {
                Some(run)
                    if !is_outdated || !segment.may_hide(runs[run].clone()).map_err(search_error)? =>
                {
                    self.offer(segment.rollups(Some(run)), &definitions)?
                }
                _ => definitions.clone(),
            };
            for (number, _) in blocks.iter().filter(|_| !left.is_empty()) {
                (self.visit)(Node::Block(segment, *number), &left)?;
                self.view.charge(Part::Block(segment, *number), 0, &mut 0)?;
            }
        }
        Ok(())
    }
}
