//! Fills a hole with the segments of a replica that cannot be copied as a whole, because it has other holes.

use std::fs::{self, File};
use std::io;

use super::Store;
use crate::archive::{Format, Segment, Summary};
use crate::files::Files;
use crate::{HistoryFile, Replica, Status};

/// The first and the last position of consecutive segments.
fn positions(segments: &[Summary]) -> (i64, i64) {
    let first = segments.iter().find_map(Summary::first_position);
    (first.unwrap_or(i64::MAX), segments.iter().filter_map(Summary::last_position).max().unwrap_or(0))
}

impl Store {
    /// Returns whether the store must be opened again.
    pub(super) fn patch_from(&mut self, replicas: Vec<(Status, Box<dyn Replica>)>) -> bool {
        // After a gap in the log, the running instances and the deletions are incomplete too.
        if self.marks.known_since.is_some() {
            return false;
        }
        let partition = self.partition.get();
        for (status, mut replica) in replicas {
            // This store does not read a deletion again, so the replica must have executed it.
            let is_current = status.is_erased && status.place.index >= self.marks.place().index;
            for hole in
                self.marks.holes.clone().ranges().iter().filter(|it| is_current && status.has_range(**it))
            {
                match self.fetch_segments(*hole, &mut *replica) {
                    Ok(segments) if segments.is_empty() => {}
                    Ok(segments) => {
                        tracing::info!(partition, "copied lost segments of the history from {replica}");
                        if let Err(error) = self.fill_holes(segments) {
                            tracing::warn!(partition, "{}", self.failed(error));
                        }
                        return true;
                    }
                    Err(error) => tracing::warn!(
                        partition,
                        "cannot copy lost segments of the history from {replica}: {error}"
                    ),
                }
            }
        }
        false
    }

    /// The replica's segments that have the unused numbers at a hole; none unless they fit exactly between the own ones.
    fn fetch_segments(
        &mut self,
        (first, last): (i64, i64),
        replica: &mut dyn Replica,
    ) -> io::Result<Vec<Summary>> {
        let own = self.archive.segments.clone();
        let before = own.iter().rfind(|it| it.first_position().is_some_and(|position| position <= last));
        let after = own.iter().find(|it| it.first_position() > Some(last));
        let mut numbers =
            before.map_or(self.marks.first_segment, |it| it.number + 1)..after.map_or(0, |it| it.number);
        let mut listed = if numbers.is_empty() { Vec::new() } else { replica.open()? };
        listed.retain(|it| Files::segment_of(&it.name).is_some_and(|number| numbers.contains(&number)));
        let is_usable = |file: &HistoryFile| {
            numbers
                .next()
                .is_some_and(|it| file.name == Files::segment_name(it) && self.archive.get(it).is_none())
                && !self.misfits.contains(file)
        };
        if listed.is_empty() || !listed.iter().all(is_usable) || !numbers.is_empty() {
            return Ok(Vec::new());
        }
        let (incoming, mut segments) = (self.files.incoming(), Vec::new());
        incoming.create()?;
        for file in &listed {
            let number = Files::segment_of(&file.name).expect("it is a segment");
            let mut out = File::create(incoming.segment(number))?;
            replica.read(&file.name, &mut out).and_then(|()| out.sync_all())?;
            let summary = Summary::read(&incoming, number).map_err(io::Error::other)?;
            Segment::verify(&incoming, &summary).map_err(io::Error::other)?;
            segments.push(summary);
        }
        let (from, to) = positions(&segments);
        let fits = segments.iter().all(|it| it.format == Format::Sealed)
            && (from <= first && last <= to)
            && before.and_then(|it| it.last_position()) < Some(from)
            && after.and_then(|it| it.first_position()) > Some(to);
        if fits {
            for Summary { number, .. } in &segments {
                fs::rename(incoming.segment(*number), self.files.segment(*number))?;
            }
            self.files.sync()?;
        } else {
            segments.clear();
            self.misfits.extend(listed);
        }
        self.files.remove_incoming().map(|()| segments)
    }

    fn fill_holes(&mut self, segments: Vec<Summary>) -> rusqlite::Result<()> {
        self.finish_job()?;
        let marks = &mut self.marks;
        let (first, last) = positions(&segments);
        marks.holes.remove_within(first, last);
        if marks.holes.ranges().is_empty() {
            marks.gap_end = 0;
            marks.sampled_until = marks.sampled_before_loss.take().unwrap_or(marks.sampled_until);
        }
        segments.into_iter().for_each(|summary| self.archive.put(summary));
        self.checkpoints.is_wanted = true;
        self.persist()
    }
}
