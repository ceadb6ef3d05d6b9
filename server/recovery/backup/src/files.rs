//! Files that a backup stores with a partition, such as its history.

use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::atomic::Ordering;

use tidemill_core::ErrorContext;
use tidemill_core::ids::PartitionId;

use crate::chunk::{Progress, send_all};
use crate::content::chunk;
use crate::manifest::StoredFile;
use crate::upload::has_all;
use crate::{BackupError, PartitionManifest, RestorePoint, Store};

/// The files are databases whose pages keep their offsets, so chunks of a fixed size are shared between backups.
const CHUNK_BYTES: u64 = 4 << 20;

impl PartitionManifest {
    /// Uploads a file and adds it. It is not even opened if `earlier` has one with the same name and fingerprint.
    ///
    /// # Errors
    /// The file cannot be read, or the store fails.
    pub fn add_file(
        &mut self,
        (store, earlier): (&Store, Option<&Self>),
        (name, fingerprint): (String, Option<u64>),
        open: impl FnOnce() -> io::Result<File>,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let mut known =
            earlier.filter(|it| it.cluster_id == self.cluster_id).into_iter().flat_map(|it| &it.files);
        if let Some(known) =
            known.find(|it| fingerprint.is_some() && (&it.name, it.fingerprint) == (&name, fingerprint))
            && has_all(store, &known.chunks, progress)?
        {
            self.files.push(known.clone());
            return Ok(());
        }
        let (file, before) = (open().context(&name)?, progress.sent_bytes.load(Ordering::Relaxed));
        let chunks = send_all(store, progress, |sender| {
            loop {
                progress.check()?;
                let mut bytes = Vec::new();
                let count = (&file).take(CHUNK_BYTES).read_to_end(&mut bytes).context(&name)?;
                if count == 0 {
                    return Ok(());
                }
                progress.read_bytes.fetch_add(count as u64, Ordering::Relaxed);
                sender.send(bytes)?;
            }
        })?;
        self.sent_bytes += progress.sent_bytes.load(Ordering::Relaxed) - before;
        self.files.push(StoredFile { name, fingerprint, chunks });
        Ok(())
    }
}

impl RestorePoint {
    /// Reads and checks the files of a partition. `create` returns the file that a name is written to, or `None` to
    /// discard the data.
    ///
    /// # Errors
    /// The store is corrupt or fails, or a file cannot be written.
    pub fn restore_files(
        &self,
        store: &Store,
        partition: PartitionId,
        create: &dyn Fn(&str) -> io::Result<Option<File>>,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let Some(manifest) = self.manifest(store, partition)? else { return Ok(()) };
        for StoredFile { name, chunks, .. } in &manifest.files {
            let mut file = create(name).context(name)?;
            for listed in chunks {
                let bytes = chunk(store, listed, progress)?;
                file.iter_mut().try_for_each(|file| file.write_all(&bytes)).context(name)?;
            }
            file.iter().try_for_each(File::sync_all).context(name)?;
        }
        Ok(())
    }
}
