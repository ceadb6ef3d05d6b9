//! Adds the dead letters of a partition to a backup, and restores them. `tidemill-exporters` describes their files.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use tidemill_backup::{BackupError, PartitionManifest, Progress, Store};
use tidemill_core::ErrorContext;
use tidemill_core::ids::PartitionId;

/// The directory within the data directory, and the start of the names in a backup.
const DIRECTORY: &str = "sinks/dead-letters";
pub(super) const PREFIX: &str = "dead-letters";

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(directory) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        all => all?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// The sink of a file or of a copy from another broker, and the bytes that have been replayed, if the file is of this partition.
fn parse(path: &Path, partition: PartitionId) -> Option<(&str, u64)> {
    let sink = path.parent()?.file_name()?.to_str()?.split('@').next()?;
    let stem = path.file_name()?.to_str()?.strip_suffix(".jsonl")?;
    let (number, offset) = stem.split_once(".replay-").unwrap_or((stem, "0"));
    (number == partition.to_string()).then_some((sink, offset.parse().ok()?))
}

/// Uploads the letters of a manifest's partition. As a replica, this broker also has those of the other brokers.
pub(super) fn back_up(
    data_dir: &Path,
    manifest: &mut PartitionManifest,
    store: &Store,
    progress: &Progress,
) -> Result<(), BackupError> {
    let directory = data_dir.join(DIRECTORY);
    for sink in entries(&directory).context(directory.display())? {
        for path in entries(&sink).context(sink.display())? {
            let Some((sink, offset)) = parse(&path, manifest.cut.partition) else { continue };
            let mut file = match File::open(&path) {
                // A replay has moved it.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                file => file.context(path.display())?,
            };
            let open = || file.seek(SeekFrom::Start(offset)).map(|_| file);
            manifest.add_file((store, None), (format!("{PREFIX}/{sink}"), None), open, progress)?;
        }
    }
    Ok(())
}

/// Opens the file to which the next letters of a sink are restored.
pub(super) fn open_restored(data_dir: &Path, sink: &str, partition: PartitionId) -> io::Result<File> {
    if sink.contains(['/', '.']) {
        return Err(io::Error::other("the backup contains an invalid name of a sink"));
    }
    let directory = data_dir.join(DIRECTORY).join(sink);
    fs::create_dir_all(&directory)?;
    let mut file =
        File::options().append(true).create(true).open(directory.join(format!("{partition}.jsonl")))?;
    directory.ancestors().take(3).try_for_each(|directory| File::open(directory)?.sync_all())?;
    // The previous part may end within a line.
    if file.metadata()?.len() > 0 {
        file.write_all(b"\n")?;
    }
    Ok(file)
}
