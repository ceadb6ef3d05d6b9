//! Reads snapshots for backups while the partition is running, and writes the snapshot of a restored partition.
//! Blocking.

use std::path::{Path, PathBuf};

use tidemill_core::io::{File, Files, IoError, OpenOptions};
use tidemill_engine::StateCheck;
use tidemill_engine::table::LoadError;
use tidemill_journal::Identity;

use super::block::{Kind, ROW_BYTES_DEFAULT};
use super::encoder::{Encoder, first_rows};
use super::meta::SnapshotMeta;
use super::read::{Blocks, Reader, Sink, SnapshotError, check_digests};
use super::store::{Origin, list, name, temporary_name};
use crate::spill::SpillFiles;

/// An open snapshot with its spill files. It stays readable after the partition has deleted it.
#[derive(Clone, Debug)]
pub struct OpenSnapshot {
    pub(super) file: File,
    pub(super) identity: Identity,
    pub(super) index: u64,
    pub(super) spill: SpillFiles,
}

/// Opens the snapshots in `directory` whose index is at most `index`, newest first.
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
    let (mut open, mut spill) = (Vec::new(), SpillFiles::default());
    for found in found {
        match files.open(&found.path, OpenOptions::default()) {
            Ok(file) => {
                let snapshot =
                    OpenSnapshot { file, identity, index: found.index, spill: SpillFiles::default() };
                // If this fails, reading the snapshot tries again and reports the error.
                let _ = snapshot.reading(files).and_then(|it| it.open_spill_files(files, &mut spill, false));
                open.push(OpenSnapshot { spill: spill.clone(), ..snapshot });
            }
            // The partition has replaced it since the directory was listed.
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(open)
}

/// Computes the digests of rows and forwards the rows to a callback.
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
    pub(super) fn reading(&self, files: &dyn Files) -> Result<Reader, SnapshotError> {
        Reader::begin(files, Blocks::of_file(files, self.file.clone(), self.identity, self.index)?)
    }

    /// The index of the snapshot's last entry.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Reads the metadata from the header, without verifying the rest of the file.
    ///
    /// # Errors
    /// The header is missing or corrupt.
    pub fn meta(&self, files: &dyn Files) -> Result<SnapshotMeta, SnapshotError> {
        self.reading(files).map(|reading| reading.meta)
    }

    /// Passes all rows to `take`, in slices of complete rows, and verifies the file.
    ///
    /// # Errors
    /// The snapshot is unusable. The caller must discard the rows that it has received.
    pub fn read(
        &self,
        files: &dyn Files,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<SnapshotMeta, SnapshotError> {
        let mut sink = Checked { check: StateCheck::default(), take };
        let meta = self.reading(files)?.read_all(files, self.spill.clone(), &mut sink)?;
        check_digests(self.file.path(), &meta, sink.check.sums())?;
        Ok(meta)
    }
}

/// Writes a snapshot for a stopped partition. It is marked as installed, so the log may start after it.
pub struct SnapshotWriter<'a> {
    files: &'a dyn Files,
    directory: PathBuf,
    index: u64,
    file: File,
    encoder: Encoder,
    /// Rows that do not fill a block yet.
    rows: Vec<u8>,
}

impl<'a> SnapshotWriter<'a> {
    /// Starts the snapshot that `meta` describes.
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
        assert!(!meta.is_checkpoint(), "a backup contains all rows");
        let (file, encoder) = (files.open(&path, options)?, Encoder::new(identity, meta));
        Ok(Self {
            files,
            directory: directory.to_owned(),
            index: meta.index,
            file,
            encoder,
            rows: Vec::new(),
        })
    }

    fn write_output(&mut self) -> Result<(), IoError> {
        let output = std::mem::take(&mut self.encoder.output);
        self.files.write_at(&self.file, self.encoder.length - output.len() as u64, &output)
    }

    /// Writes a slice of complete rows.
    ///
    /// # Errors
    /// The disk failed. Malformed rows are not reported, so the caller must validate them.
    pub fn rows(&mut self, mut slice: &[u8]) -> Result<(), IoError> {
        while let length @ 1.. = first_rows(slice, ROW_BYTES_DEFAULT.saturating_sub(self.rows.len())) {
            if !self.rows.is_empty() && self.rows.len() + length > ROW_BYTES_DEFAULT {
                self.encoder.put(Kind::Rows, &std::mem::take(&mut self.rows));
                self.write_output()?;
            }
            self.rows.extend_from_slice(&slice[..length]);
            slice = &slice[length..];
        }
        Ok(())
    }

    /// Writes the remaining rows and the trailer, and makes the snapshot durable.
    ///
    /// # Errors
    /// The disk failed.
    pub fn finish(mut self) -> Result<(), IoError> {
        if !self.rows.is_empty() {
            self.encoder.put(Kind::Rows, &self.rows);
        }
        self.encoder.finish();
        self.write_output()?;
        self.files.sync_data(&self.file)?;
        let from = self.directory.join(temporary_name(self.index, Origin::Installed, 1));
        self.files.rename(&from, &self.directory.join(name(self.index, 0, Origin::Installed)))?;
        self.files.sync_directory(&self.directory)
    }
}
