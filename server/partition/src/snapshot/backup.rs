//! Snapshots for backups: read from files while the partition goes on, and written for a partition that is restored.
//! Blocking.

use std::path::{Path, PathBuf};

use tidemill_core::io::{File, Files, IoError, OpenOptions};
use tidemill_engine::StateCheck;
use tidemill_engine::table::LoadError;
use tidemill_journal::Identity;

use super::meta::SnapshotMeta;
use super::read::{Sink, SnapshotError, check_digests, read_file, read_meta_of};
use super::store::{Origin, list, name, temporary_name};
use super::writer::BlockWriter;

/// A snapshot file that is open: it can be read even when the partition has removed it.
#[derive(Clone, Debug)]
pub struct OpenSnapshot {
    file: File,
    path: PathBuf,
    identity: Identity,
    index: u64,
}

/// Opens the snapshots in a directory of states up to entry `index`, newest first.
///
/// # Errors
/// The directory cannot be read.
pub fn open_up_to(
    files: &dyn Files,
    directory: &Path,
    identity: Identity,
    index: u64,
) -> Result<Vec<OpenSnapshot>, IoError> {
    let found = list(files, directory)?.into_iter().filter(|found| found.index <= index);
    let mut open = Vec::new();
    for found in found {
        match files.open(&found.path, OpenOptions::default()) {
            Ok(file) => open.push(OpenSnapshot { file, path: found.path, identity, index: found.index }),
            // A newer one has taken its place since.
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(open)
}

/// Checks rows and hands them on.
struct Checked<'a> {
    check: StateCheck,
    take: &'a mut dyn FnMut(&[u8]),
}

impl Sink for Checked<'_> {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.check.take(slice)?;
        (self.take)(slice);
        Ok(())
    }
}

impl OpenSnapshot {
    /// The entry whose state it is.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// What it is of, as far as its head tells.
    ///
    /// # Errors
    /// There is no intact head.
    pub fn meta(&self, files: &dyn Files) -> Result<SnapshotMeta, SnapshotError> {
        read_meta_of(files, (self.file.clone(), &self.path), self.identity, self.index)
    }

    /// Hands whole rows to `take`, and checks all of the file.
    ///
    /// # Errors
    /// The file is not to be used, and neither is what `take` was given.
    pub fn read(
        &self,
        files: &dyn Files,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<SnapshotMeta, SnapshotError> {
        let mut sink = Checked { check: StateCheck::default(), take };
        let meta = read_file(files, (self.file.clone(), &self.path), self.identity, self.index, &mut sink)?;
        check_digests(&self.path, &meta, sink.check.sums())?;
        Ok(meta)
    }
}

/// Writes a snapshot for a partition that does not run, as one that came from elsewhere: its log may start behind it.
pub struct SnapshotWriter<'a> {
    files: &'a dyn Files,
    directory: PathBuf,
    index: u64,
    blocks: BlockWriter,
}

impl<'a> SnapshotWriter<'a> {
    /// Begins the snapshot that `meta` describes.
    ///
    /// # Errors
    /// The disk failed.
    pub fn create(
        files: &'a dyn Files,
        directory: &Path,
        identity: Identity,
        meta: &SnapshotMeta,
    ) -> Result<Self, IoError> {
        files.create_directories(directory)?;
        let path = directory.join(temporary_name(meta.index, Origin::Installed, 1));
        let options = OpenOptions { write: true, create: true, exclusive: true, ..OpenOptions::default() };
        let blocks = BlockWriter::begin(files, files.open(&path, options)?, identity, meta)?;
        Ok(Self { files, directory: directory.to_owned(), index: meta.index, blocks })
    }

    /// Writes whole rows.
    ///
    /// # Errors
    /// The disk failed. What are no rows is found by the caller, who checks them.
    pub fn rows(&mut self, slice: &[u8]) -> Result<(), IoError> {
        self.blocks.rows(self.files, slice)
    }

    /// Writes the rest. The snapshot is durable afterwards.
    ///
    /// # Errors
    /// The disk failed.
    pub fn finish(self) -> Result<(), IoError> {
        self.blocks.finish(self.files)?;
        let from = self.directory.join(temporary_name(self.index, Origin::Installed, 1));
        self.files.rename(&from, &self.directory.join(name(self.index, Origin::Installed)))?;
        self.files.sync_directory(&self.directory)
    }
}
