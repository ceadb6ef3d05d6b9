//! Records the operations of clients in the format of [`tidemill_checks::linear`], for a linearizability check.
//!
//! Times are nanoseconds since 1970, from one monotonic clock per run. A create without an answer is omitted, because
//! its key is unknown. Completions without an answer are at the end of the file.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use super::LoadError;
use tidemill_checks::linear::{self, Action, EntityKind, Observed};

/// Writes operations when they end.
pub struct History {
    path: PathBuf,
    file: BufWriter<File>,
    began: Instant,
    began_ns: u64,
    /// Operations without an answer, by number: kind, key and start.
    open: HashMap<u64, (Action, i64, u64)>,
    next_number: u64,
    /// The first write error, which is reported at the end.
    failed: Option<std::io::Error>,
}

impl History {
    /// Creates a new file.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn create(path: &Path) -> Result<Self, LoadError> {
        let file = File::create(path).map_err(|error| LoadError::file(path, &error))?;
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Ok(Self {
            path: path.to_path_buf(),
            file: BufWriter::new(file),
            began: Instant::now(),
            began_ns: since.map_or(0, |since| since.as_nanos() as u64),
            open: HashMap::new(),
            next_number: 0,
            failed: None,
        })
    }

    fn now_ns(&self) -> u64 {
        self.began_ns + self.began.elapsed().as_nanos() as u64
    }

    /// Records the start of an operation. Returns its number for [`History::end`].
    pub fn begin(&mut self, did: Action, key: i64) -> u64 {
        let (number, called_ns) = (self.next_number, self.now_ns());
        self.next_number += 1;
        self.open.insert(number, (did, key, called_ns));
        number
    }

    /// Records the answer. `created` is the key of a created instance.
    pub fn end(&mut self, number: u64, created: Option<i64>, outcome: tonic::Code) {
        let (did, key, called_ns) = self.open.remove(&number).expect("an operation ends once");
        let saw = match outcome {
            tonic::Code::Ok => Observed::Present,
            tonic::Code::NotFound => Observed::Absent,
            _ => Observed::Unknown,
        };
        let returned_ns = Some(self.now_ns());
        self.line(created.unwrap_or(key), did, saw, called_ns, returned_ns);
    }

    /// Writes the operations without an answer at the end of the run.
    ///
    /// # Errors
    /// Writing failed, now or earlier.
    pub fn finish(mut self) -> Result<(), LoadError> {
        let open: Vec<_> = self.open.drain().map(|(_, operation)| operation).collect();
        for (did, key, called_ns) in open {
            self.line(key, did, Observed::Unknown, called_ns, None);
        }
        let flushed = self.file.flush();
        self.failed.map_or(flushed, Err).map_err(|error| LoadError::file(&self.path, &error))
    }

    fn line(&mut self, key: i64, did: Action, saw: Observed, called_ns: u64, returned_ns: Option<u64>) {
        // Without an answer, the key of a create is unknown.
        if did == Action::Create && saw != Observed::Present {
            return;
        }
        let of = if did == Action::Create { EntityKind::Instance } else { EntityKind::Job };
        let line = linear::write(&[linear::Operation { key, of, did, saw, called_ns, returned_ns }]);
        if let Err(error) = self.file.write_all(line.as_bytes()) {
            self.failed.get_or_insert(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_lines_and_what_is_open_comes_last() {
        let path = std::env::temp_dir().join(format!("tidemill-history-{}", std::process::id()));
        let mut history = History::create(&path).unwrap();
        let (first, _, third, fourth) = (
            history.begin(Action::Create, 0),
            history.begin(Action::Complete, 7),
            history.begin(Action::Complete, 8),
            history.begin(Action::Create, 0),
        );
        history.begin(Action::Create, 0);
        history.end(third, None, tonic::Code::NotFound);
        history.end(first, Some(5), tonic::Code::Ok);
        history.end(fourth, None, tonic::Code::Aborted);
        history.finish().unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        let operations = linear::read(&text).unwrap();
        let seen: Vec<_> = operations.iter().map(|it| (it.of, it.did, it.key, it.saw)).collect();
        let expected = [
            (EntityKind::Job, Action::Complete, 8, Observed::Absent),
            (EntityKind::Instance, Action::Create, 5, Observed::Present),
            (EntityKind::Job, Action::Complete, 7, Observed::Unknown),
        ];
        assert_eq!(seen, expected);
        assert!(operations[..2].iter().all(|it| it.returned_ns.is_some_and(|end| it.called_ns <= end)));
        assert_eq!(operations[2].returned_ns, None);
    }
}
