//! The file of the records that a target has rejected.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidemill_sinks::Failure;

use crate::limits::DEAD_LETTER_BYTES_MAX;

/// The dead-letter file of one sink and partition. Clones share their count.
#[derive(Clone)]
pub struct DeadLetters {
    path: PathBuf,
    count: Arc<AtomicU64>,
}

impl DeadLetters {
    /// The file is created with its first record.
    pub fn new(path: PathBuf) -> Self {
        Self { path, count: Arc::default() }
    }

    /// Appends a record, given as JSON. It fails when the file is full, so that nothing is dropped.
    pub fn add(&self, json: &str, reason: &str) -> Result<(), Failure> {
        let path = self.path.display();
        if fs::metadata(&self.path).is_ok_and(|file| file.len() >= DEAD_LETTER_BYTES_MAX) {
            return Err(Failure(format!(
                "the dead-letter file {path} has reached {} MiB; fix the cause of the rejections and move the file",
                DEAD_LETTER_BYTES_MAX >> 20
            )));
        }
        let line = format!("{{\"reason\":{},\"record\":{json}}}\n", serde_json::Value::from(reason));
        self.append(&line)
            .map_err(|error| Failure(format!("cannot write the dead-letter file {path}: {error}")))?;
        self.count.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// The file is opened for each record, so that an operator can move it at any time.
    fn append(&self, line: &str) -> io::Result<()> {
        let directory = self.path.parent().expect("the file is in a directory");
        fs::create_dir_all(directory)?;
        let mut file = File::options().read(true).append(true).create(true).open(&self.path)?;
        let mut last = [b'\n'];
        match file.metadata()?.len() {
            0 => {
                tracing::warn!(path = %self.path.display(), "a sink's target rejected a record; see the dead-letter file");
                directory.ancestors().take(3).try_for_each(|directory| File::open(directory)?.sync_all())?;
            }
            length => file.read_exact_at(&mut last, length - 1)?,
        }
        // A crash may have left an incomplete line.
        if last != [b'\n'] {
            file.write_all(b"\n")?;
        }
        file.write_all(line.as_bytes())?;
        file.sync_data()
    }

    /// The number of records that were added since the last call.
    pub fn take_count(&self) -> u64 {
        self.count.swap(0, Ordering::Relaxed)
    }
}
