//! The least that durable work takes: a bare durable write, and the lower bound ("floor") of a commit among replicas. That
//! is the slowest of the fastest majority of simultaneous writes, plus a round trip over loopback. Each writer is a
//! thread with its own ring and zero-filled file, like a broker.

use std::io;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Instant;

use tidemill_core::io::{AlignedBuffer, BackendChoice, DurableMethod, File, OpenOptions, open_io};
use tidemill_core::platform::RawRing;
use tidemill_journal::calibrate::calibrate;

use crate::journal::{FILE_BYTES, block_bytes, create_zero_filled, random_bytes};

/// Maximum size of a write. With more records in flight, a round has fewer of them.
const WRITE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// What a request has beside its records.
const REQUEST_BYTES: usize = 768;
/// The size of an answer.
const ANSWER_BYTES: usize = 64;

/// The durable method that a broker would choose for a directory, and whether it would use direct I/O.
#[derive(Clone, Copy, Debug)]
struct Method(DurableMethod, bool);

impl Method {
    fn choose(directory: &Path) -> io::Result<Self> {
        let (mut io, _) = open_io(BackendChoice::Auto, 32).map_err(io::Error::other)?;
        let calibration = calibrate(&mut *io, directory)?;
        Ok(Self(calibration.method, calibration.direct))
    }
}

/// A file that is written durably, as a broker does it, without a log around it. It belongs to the thread that opened it.
pub struct DurableWriter {
    ring: RawRing,
    file: File,
    path: PathBuf,
    buffer: AlignedBuffer,
    method: DurableMethod,
    offset: u64,
}

impl DurableWriter {
    /// Creates the file. A write has at most `bytes_max` bytes.
    ///
    /// # Errors
    /// The directory is not writable.
    pub fn create(path: &Path, bytes_max: usize) -> io::Result<Self> {
        let method = Method::choose(path.parent().unwrap_or(Path::new(".")))?;
        Self::create_with(path, bytes_max, method)
    }

    fn create_with(path: &Path, bytes_max: usize, method: Method) -> io::Result<Self> {
        let Method(method, direct) = method;
        let dsync = method == DurableMethod::OpenDsync;
        let options = OpenOptions { write: true, create: true, direct, dsync, ..OpenOptions::default() };
        let mut buffer = AlignedBuffer::new(bytes_max);
        buffer.copy_from_slice(&random_bytes(bytes_max));
        let ring = RawRing::new().map_err(io::Error::other)?;
        let file = create_zero_filled(path, options)?;
        Ok(Self { ring, file, path: path.to_owned(), buffer, method, offset: 0 })
    }

    /// Writes so many bytes, in whole blocks, and returns the time in nanoseconds.
    ///
    /// # Errors
    /// The write failed.
    ///
    /// # Panics
    /// There are more bytes than the writer was created for.
    pub fn write(&mut self, bytes: usize) -> io::Result<u64> {
        assert!(0 < bytes && bytes <= self.buffer.len(), "a write of {bytes} bytes");
        if self.offset + bytes as u64 > FILE_BYTES {
            self.offset = 0;
        }
        let began = Instant::now();
        let written = self.ring.write(&self.file, self.offset, &self.buffer, bytes, self.method);
        written.map_err(io::Error::other)?;
        self.offset += bytes as u64;
        Ok(began.elapsed().as_nanos() as u64)
    }
}

impl Drop for DurableWriter {
    fn drop(&mut self) {
        // A file that is left says nothing about the measurement.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// What a round of [`Floor`] is.
#[derive(Debug, Clone)]
pub struct FloorSettings {
    /// A directory on the measured disk.
    pub directory: PathBuf,
    /// Replicas.
    pub writer_count: usize,
    /// Size of a record.
    pub record_bytes: usize,
    /// Records in flight.
    pub in_flight: usize,
}

/// The measurement: running writer threads and a connection over loopback.
pub struct Floor {
    starts: Vec<SyncSender<()>>,
    results: Receiver<io::Result<u64>>,
    stream: TcpStream,
    request: Vec<u8>,
    response: Vec<u8>,
    record_count: usize,
}

impl Floor {
    /// Creates the files and starts the threads.
    ///
    /// # Errors
    /// The directory is not writable, or no port is free.
    ///
    /// # Panics
    /// There are no writers.
    pub fn start(settings: &FloorSettings) -> io::Result<Self> {
        let FloorSettings { directory, writer_count, record_bytes, in_flight } = settings;
        assert!(*writer_count > 0, "somebody writes");
        std::fs::create_dir_all(directory)?;
        let method = Method::choose(directory)?;
        let record_count = (*in_flight).min(WRITE_BYTES_MAX / (record_bytes + 64)).max(1);
        let write_bytes = block_bytes(*record_bytes, record_count);
        let (sender, results) = sync_channel(*writer_count);
        let mut starts = Vec::new();
        for number in 0..*writer_count {
            let (start, started) = sync_channel::<()>(1);
            let sender = sender.clone();
            let path = directory.join(format!("floor-{number}"));
            starts.push(start);
            // A ring belongs to the thread that created it.
            std::thread::spawn(move || {
                let mut writer = match DurableWriter::create_with(&path, write_bytes, method) {
                    Ok(writer) => writer,
                    Err(error) => return drop(sender.send(Err(error))),
                };
                let mut is_open = sender.send(Ok(0)).is_ok();
                while is_open && started.recv().is_ok() {
                    is_open = sender.send(writer.write(write_bytes)).is_ok();
                }
            });
        }
        for _ in 0..*writer_count {
            results.recv().map_err(|_| io::Error::other("a writer thread exited"))??;
        }
        let (request, response) =
            (vec![7; REQUEST_BYTES + record_count * record_bytes], vec![7; ANSWER_BYTES]);
        let stream = echo(request.len(), response.clone()).map_err(io::Error::other)?;
        Ok(Self { starts, results, stream, request, response, record_count })
    }

    /// The records of a round.
    pub fn record_count(&self) -> usize {
        self.record_count
    }

    /// Measures one round and returns its nanoseconds.
    ///
    /// # Errors
    /// A write or the connection failed.
    pub fn round(&mut self) -> io::Result<u64> {
        let gone = || io::Error::other("a writer thread exited");
        self.starts.iter().try_for_each(|start| start.send(()).map_err(|_| gone()))?;
        let mut times = vec![0; self.starts.len()];
        for time in &mut times {
            *time = self.results.recv().map_err(|_| gone())??;
        }
        times.sort_unstable();
        let began = Instant::now();
        let sent =
            self.stream.write_all(&self.request).and_then(|()| self.stream.read_exact(&mut self.response));
        sent.map_err(|error| io::Error::other(format!("the loopback connection failed: {error}")))?;
        Ok(times[times.len() / 2] + began.elapsed().as_nanos() as u64)
    }
}

/// A connection whose other end answers each message of `message_bytes` bytes.
fn echo(message_bytes: usize, answer: Vec<u8>) -> std::io::Result<TcpStream> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let stream = TcpStream::connect(listener.local_addr()?)?;
    let (mut other, _) = listener.accept()?;
    stream.set_nodelay(true)?;
    other.set_nodelay(true)?;
    std::thread::spawn(move || {
        let mut message = vec![0; message_bytes];
        // Ends with the connection.
        while other.read_exact(&mut message).and_then(|()| other.write_all(&answer)).is_ok() {}
    });
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_writers_makes_a_commit() {
        let directory = std::env::temp_dir().join(format!("tidemill-floor-{}", std::process::id()));
        let settings =
            FloorSettings { directory: directory.clone(), writer_count: 3, record_bytes: 256, in_flight: 64 };
        let mut floor = Floor::start(&settings).unwrap();
        assert!(floor.record_count() == 64 && floor.round().is_ok_and(|ns| ns > 0));
        let much = FloorSettings { record_bytes: 60_000, in_flight: 60_000, writer_count: 1, ..settings };
        let mut floor = Floor::start(&much).unwrap();
        assert!((1..70).contains(&floor.record_count()) && floor.round().is_ok_and(|ns| ns > 0));
        drop(floor);
        let _ = std::fs::remove_dir_all(directory);
    }
}
