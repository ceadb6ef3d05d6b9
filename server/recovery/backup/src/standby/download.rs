//! Copies a backup into a mirror in steps, so that the mirror keeps following the log meanwhile.

use super::Mirror;
use super::base::Base;
use super::mirror::local;
use crate::content::{check_chunk, check_formats, manifest_of};
use crate::manifest::{Chunk, Complete, write};
use crate::{BackupError, BackupId, RestorePoint, Store};

/// The uncompressed size of the chunks that one step downloads.
const STEP_BYTES_MAX: u64 = 64 << 20;

/// A backup whose manifests are in the mirror.
pub(super) struct Download {
    pub(super) base: Base,
    complete: Complete,
    remaining: Vec<Chunk>,
}

fn fetch(source: &Store, name: &str) -> Result<Vec<u8>, BackupError> {
    source.read(name)?.ok_or_else(|| BackupError::corrupt(name, "it is missing"))
}

impl Download {
    /// Copies the manifests. They protect the backup's chunks from garbage collection.
    pub(super) fn start(source: &Store, mirror: &Mirror, id: BackupId) -> Result<Self, BackupError> {
        let RestorePoint { metadata, complete, .. } = RestorePoint::of_backup(source, id)?;
        mirror.change(Store::prepare)?;
        let mut remaining = Vec::new();
        for name in metadata.cuts.iter().map(|cut| id.partition(cut.partition)).chain([id.object("begun")]) {
            let packed = fetch(source, &name)?;
            mirror.change(|store| store.overwrite(&name, packed))?;
        }
        for cut in &metadata.cuts {
            let manifest = manifest_of(mirror.store(), id, &complete, cut.partition)?;
            check_formats(&id.partition(cut.partition), &manifest)?;
            remaining.extend(manifest.chunks().cloned());
        }
        Ok(Self { base: Base::new(&metadata, complete.bytes), complete, remaining })
    }

    pub(super) fn pending_bytes(&self) -> u64 {
        self.remaining.iter().map(|chunk| chunk.bytes).sum()
    }

    /// Copies some of the chunks that the mirror does not have. Returns whether the backup is complete.
    pub(super) fn step(&mut self, source: &Store, mirror: &Mirror) -> Result<bool, BackupError> {
        let mut bytes = 0;
        while let Some(chunk) = self.remaining.last() {
            if bytes >= STEP_BYTES_MAX {
                return Ok(false);
            }
            let name = chunk.object();
            if local(mirror.store().find(&name))?.is_none() {
                let packed = fetch(source, &name)?;
                mirror.count_download(packed.len());
                check_chunk(source, chunk, &source.unpack(&name, &packed)?)?;
                mirror.change(|store| store.overwrite(&name, packed))?;
                bytes += chunk.bytes;
            }
            self.remaining.pop();
        }
        mirror.change(|store| write(store, &self.base.id.object("complete"), &self.complete))?;
        Ok(true)
    }
}
