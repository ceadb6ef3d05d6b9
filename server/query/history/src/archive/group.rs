//! Groups: the merged index and rollups of consecutive sealed segments, so that a search need not open each of them.
//!
//! A group of the first level merges segments, and one of the second level merges such groups. Its index leads from a term to
//! the offsets of segments. The file is derived data: its name has a fingerprint of the members, it is removed when one of them
//! changes, and it is neither copied nor listed in the manifest.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roaring::RoaringBitmap;
use rusqlite::Result;
use twox_hash::XxHash3_64;

use super::frame::Frames;
use super::index::{TermIndex, posting, term_of};
use super::layout::{Footer, Layout};
use super::{Bounds, Format, Selection, Summary};
use crate::analytics::rollup::Rollups;
use crate::database::io_error;
use crate::files::Files;
use crate::tables::TABLES;

#[derive(Clone, Debug)]
pub struct Group {
    /// The numbers of its segments.
    pub numbers: Range<i64>,
    pub bounds: Vec<Bounds>,
    pub path: PathBuf,
    pub bytes: u64,
}

/// An open group, or a sealed segment that is merged into one.
pub struct GroupFile(Frames, Footer);

impl Group {
    /// The members of all groups of this size that can exist.
    pub fn candidates(segments: &[Arc<Summary>], size: i64) -> impl Iterator<Item = &[Arc<Summary>]> {
        let aligned = segments.chunk_by(move |one, other| one.number / size == other.number / size);
        aligned.filter(move |members| {
            members.len() as i64 == size && members.iter().all(|it| it.format == Format::Sealed)
        })
    }

    /// Describes a group whose file need not exist.
    pub fn of(files: &Files, members: &[Arc<Summary>]) -> Self {
        let (numbers, mut bounds) = (
            members[0].number..members[0].number + members.len() as i64,
            vec![Bounds::default(); TABLES.len()],
        );
        members
            .iter()
            .for_each(|it| bounds.iter_mut().zip(&it.bounds).for_each(|(whole, part)| whole.include(part)));
        let fingerprint = XxHash3_64::oneshot(&Vec::from_iter(
            members.iter().flat_map(|it| it.fingerprint().to_le_bytes()),
        ));
        Self { path: files.group(&numbers, fingerprint), numbers, bounds, bytes: 0 }
    }

    /// Writes the file. Each part is a segment or a smaller group, with the numbers of its segments.
    pub fn build(
        mut self,
        files: &Files,
        parts: &[(Range<i64>, PathBuf)],
        is_canceled: &AtomicBool,
    ) -> Result<Self> {
        let open = parts
            .iter()
            .map(|(_, path)| files.watch(path, GroupFile::open(path)))
            .collect::<Result<Vec<_>>>()?;
        let (temporary, mut footer) = (files.temporary(), Footer::default());
        let mut out = Layout::create(&temporary)?;
        if let Some(rollups) = open.iter().map(GroupFile::rollups).collect::<Result<Option<Vec<_>>>>()? {
            footer.whole = out.append_whole(&rollups)?;
        }
        footer.index =
            TermIndex::write(&mut out, open.iter().map(|file| file.1.index.term_count).sum(), |terms| {
                let mut postings = Vec::new();
                for (GroupFile(frames, footer), (numbers, path)) in open.iter().zip(parts) {
                    if is_canceled.load(Ordering::Relaxed) {
                        return Err(io_error("the merge was canceled"));
                    }
                    let (offset, is_group) =
                        ((numbers.start - self.numbers.start) as u32, numbers.end > numbers.start + 1);
                    let take = |found: u64| {
                        let merged =
                            posting(term_of(found), offset + if is_group { found as u32 } else { 0 });
                        postings.extend((postings.last() != Some(&merged)).then_some(merged));
                    };
                    files.watch(path, footer.index.scan(frames, terms, take))?;
                }
                Ok(postings)
            })?;
        out.append_footer(&footer)?;
        self.bytes = out.end;
        std::fs::rename(&*temporary, &self.path).map(|()| self).map_err(io_error)
    }
}

impl GroupFile {
    pub fn open(path: &std::path::Path) -> Result<Self> {
        let frames = Frames::open(path)?;
        Footer::read(&frames).map(|footer| Self(frames, footer))
    }

    pub fn rollups(&self) -> Result<Option<Rollups<'_>>> {
        self.1.whole.map(|section| section.rollups(&self.0)).transpose()
    }

    /// The offsets of the segments that may have selected instances; `None` for all.
    pub fn segments(&self, selection: &Selection, bounds: &[Bounds]) -> Result<Option<RoaringBitmap>> {
        selection.look_up(bounds, &|terms| {
            let mut found = RoaringBitmap::new();
            self.1.index.find(&self.0, terms, |offset| _ = found.insert(offset)).map(|()| found)
        })
    }
}
