//! The files of one partition's history.
//!
//! ```text
//! history/PARTITION/definitions.db     deployed resources
//!                   open.db            running instances, counters, and the position in the log
//!                   ended/000017.db    a segment of the archive
//!                   incoming/          a copy from another replica
//!                   2026-12-22.db      release 0.2: the instances that ended on that day
//!                   *.damaged          the last corrupt file of its name
//! ```

use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Creates a directory and its parents. Other users cannot enter them, because the files contain variables and names.
pub fn create_private(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().recursive(true).mode(0o750).create(path)
}

/// The name of the file with deployed resources.
pub const DEFINITIONS: &str = "definitions.db";
/// The name of the file with running instances.
pub const RUNNING: &str = "open.db";
const ENDED: &str = "ended";

/// The directory of a partition's history.
#[derive(Clone, Debug)]
pub struct Files {
    folder: PathBuf,
}

impl Files {
    /// The directory need not exist.
    pub fn new(folder: PathBuf) -> Self {
        Self { folder }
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
        Self::new(self.folder.join("incoming"))
    }

    /// The name of a segment, relative to the directory.
    pub fn segment_name(number: i64) -> String {
        format!("{ENDED}/{number:06}.db")
    }

    /// A segment.
    pub fn segment(&self, number: i64) -> PathBuf {
        self.folder.join(Self::segment_name(number))
    }

    /// The path of a name from a peer or a backup; `None` unless it is a file of a history.
    pub fn path_of(&self, name: &str) -> Option<PathBuf> {
        let number = name.strip_prefix(ENDED).and_then(|rest| segment_number(rest.strip_prefix('/')?));
        ([DEFINITIONS, RUNNING].contains(&name) || number.is_some()).then(|| self.folder.join(name))
    }

    /// The numbers of the segments, ascending.
    pub fn segments(&self) -> io::Result<Vec<i64>> {
        let mut numbers: Vec<i64> =
            names(&self.ended())?.iter().filter_map(|name| segment_number(name)).collect();
        numbers.sort_unstable();
        Ok(numbers)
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
    name.strip_suffix(".db")?.parse::<u32>().ok().map(i64::from)
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_foreign_name_cannot_leave_the_directory() {
        let files = Files::new("h".into());
        assert_eq!(files.path_of(&Files::segment_name(17)), Some(files.segment(17)));
        assert_eq!(files.path_of(RUNNING), Some(files.running()));
        for name in ["../open.db", "ended/../../1.db", "/etc/passwd", "ended1.db", ""] {
            assert_eq!(files.path_of(name), None, "{name}");
        }
    }
}
