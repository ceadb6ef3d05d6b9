//! The files of one partition's history.
//!
//! ```text
//! history/PARTITION/definitions.db     deployed resources
//!                   open.db            running instances, counters, the manifest, and the position in the log
//!                   ended/000017.seg   a segment of the archive
//!                   ended/000016.db    releases 0.3 and 0.4: a segment
//!                   ended/*.group      the merged index and rollups of some segments
//!                   incoming/          a copy from another replica
//!                   2026-12-22.db      release 0.2: the instances that ended on that day
//!                   *.damaged          the last corrupt file of its name
//! ```

use std::collections::BTreeSet;
use std::io;
use std::ops::{Deref, Range};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;

use crate::database;

/// Creates a directory and its parents. Other users cannot enter them, because the files contain variables and names.
pub fn create_private(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o750).create(path)
}

/// The name of the file with deployed resources.
pub const DEFINITIONS: &str = "definitions.db";
/// The name of the file with running instances.
pub const RUNNING: &str = "open.db";
const ENDED: &str = "ended";
const TEMPORARY: &str = ".tmp";
const GROUP: &str = ".group";

/// The files of the archives in which a reader has found corruption.
pub type Suspects = Arc<Mutex<BTreeSet<PathBuf>>>;

/// A path whose file is removed unless it has been renamed.
pub struct Temporary(PathBuf);

impl Deref for Temporary {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // Otherwise, the next start removes it.
        std::fs::remove_file(&self.0).ok();
    }
}

/// The directory of a partition's history.
#[derive(Clone, Debug)]
pub struct Files {
    folder: PathBuf,
    suspects: Suspects,
}

impl Files {
    /// The directory need not exist.
    pub fn new(folder: PathBuf, suspects: Suspects) -> Self {
        Self { folder, suspects }
    }

    /// Creates the directories.
    pub fn create(&self) -> io::Result<()> {
        create_private(&self.ended())
    }

    /// The directory.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The directory of the segments.
    pub fn ended(&self) -> PathBuf {
        self.folder.join(ENDED)
    }

    /// Deployed resources.
    pub fn definitions(&self) -> PathBuf {
        self.folder.join(DEFINITIONS)
    }

    /// Running instances.
    pub fn running(&self) -> PathBuf {
        self.folder.join(RUNNING)
    }

    /// A copy from another replica.
    pub fn incoming(&self) -> Self {
        Self::new(self.folder.join("incoming"), Suspects::default())
    }

    /// The name of a segment, relative to the directory.
    pub fn segment_name(number: i64) -> String {
        format!("{ENDED}/{number:06}.seg")
    }

    /// A segment.
    pub fn segment(&self, number: i64) -> PathBuf {
        self.folder.join(Self::segment_name(number))
    }

    /// A segment that the store has yet to convert. Backups and the copies of other replicas can have such files too.
    pub fn earlier_segment(&self, number: i64) -> PathBuf {
        self.segment(number).with_extension("db")
    }

    /// Both paths that a segment can have.
    pub fn segment_paths(&self, number: i64) -> [PathBuf; 2] {
        [self.segment(number), self.earlier_segment(number)]
    }

    /// A group of segments.
    pub fn group(&self, numbers: &Range<i64>, fingerprint: u64) -> PathBuf {
        self.ended().join(format!("{:06}-{:06}-{fingerprint:016x}{GROUP}", numbers.start, numbers.end - 1))
    }

    /// The existing files of groups.
    pub fn groups(&self) -> io::Result<BTreeSet<PathBuf>> {
        Ok(names(&self.ended())?
            .iter()
            .filter(|name| name.ends_with(GROUP))
            .map(|name| self.ended().join(name))
            .collect())
    }

    /// A new path in the directory.
    pub fn temporary(&self) -> Temporary {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Temporary(self.folder.join(format!("new-{}{TEMPORARY}", NEXT.fetch_add(1, Ordering::Relaxed))))
    }

    /// Removes the temporary files that a crash has left.
    pub fn remove_temporary(&self) -> io::Result<()> {
        self.matching(|name| name.ends_with(TEMPORARY))?.iter().try_for_each(|path| database::remove(path))
    }

    /// Removes an unfinished copy.
    pub fn remove_incoming(&self) -> io::Result<()> {
        database::unless_missing(std::fs::remove_dir_all(self.incoming().folder()))
    }

    /// Makes the store verify a file of the archive.
    pub fn suspect(&self, path: &Path) {
        locked(&self.suspects).insert(path.to_owned());
    }

    /// Suspects a file if a result reports corruption.
    pub fn watch<T>(&self, path: &Path, result: rusqlite::Result<T>) -> rusqlite::Result<T> {
        if result.as_ref().is_err_and(database::is_corruption) {
            self.suspect(path);
        }
        result
    }

    /// The suspected files. Those for which `keeps` is false are no longer suspected afterwards.
    pub fn suspects(&self, keeps: impl Fn(&Path) -> bool) -> BTreeSet<PathBuf> {
        let mut all = locked(&self.suspects);
        let own = BTreeSet::from_iter(all.iter().filter(|path| path.starts_with(&self.folder)).cloned());
        all.retain(|path| !own.contains(path) || keeps(path));
        own
    }

    pub fn has_suspects(&self) -> bool {
        !self.suspects(|_| true).is_empty()
    }

    /// The path of a name from a peer or a backup; `None` unless it is a file of a history.
    pub fn path_of(&self, name: &str) -> Option<PathBuf> {
        ([DEFINITIONS, RUNNING].contains(&name) || Self::segment_of(name).is_some())
            .then(|| self.folder.join(name))
    }

    /// Reverses [`Self::segment_name`].
    pub fn segment_of(name: &str) -> Option<i64> {
        segment_number(name.strip_prefix(ENDED)?.strip_prefix('/')?)
    }

    /// The numbers of the segments, including those that are not converted yet.
    pub fn segments(&self) -> io::Result<BTreeSet<i64>> {
        Ok(names(&self.ended())?.iter().filter_map(|name| segment_number(name)).collect())
    }

    /// The day files of release 0.2, oldest first.
    pub fn day_files(&self) -> io::Result<Vec<PathBuf>> {
        self.matching(|name| name.starts_with(|first: char| first.is_ascii_digit()) && name.ends_with(".db"))
    }

    /// Removes the quarantined files.
    pub fn remove_damaged(&self) -> io::Result<()> {
        for folder in [self.folder.clone(), self.ended()] {
            let mut damaged = names(&folder)?.into_iter().filter(|name| name.ends_with(".damaged"));
            damaged.try_for_each(|name| std::fs::remove_file(folder.join(name)))?;
        }
        Ok(())
    }

    /// The paths in the directory whose names match, sorted.
    pub fn matching(&self, matches: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
        let mut names = names(&self.folder)?;
        names.sort_unstable();
        Ok(names.iter().filter(|name| matches(name)).map(|name| self.folder.join(name)).collect())
    }

    /// Flushes the entries of the directories.
    pub fn sync(&self) -> io::Result<()> {
        [&self.ended(), &self.folder]
            .into_iter()
            .try_for_each(|folder| std::fs::File::open(folder)?.sync_all())
    }
}

fn segment_number(name: &str) -> Option<i64> {
    let (number, _) = name.split_once('.').filter(|(_, suffix)| ["db", "seg"].contains(suffix))?;
    Some(number.parse::<u32>().ok()?.into())
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_foreign_name_cannot_leave_the_directory() {
        let files = Files::new("h".into(), Suspects::default());
        assert_eq!(files.path_of(&Files::segment_name(17)), Some(files.segment(17)));
        assert_eq!(files.path_of(RUNNING), Some(files.running()));
        for name in ["../open.db", "ended/../../1.db", "/etc/passwd", "ended1.db", ""] {
            assert_eq!(files.path_of(name), None, "{name}");
        }
    }
}
