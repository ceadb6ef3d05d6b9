//! [`Files`] by system calls.

use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use super::buffer::BLOCK_BYTES;
use super::error::IoError;
use super::file::{File, FileKind, OpenOptions};
use super::files::{DirectoryEntry, Files, Mapping};
use super::mapping::RealMapping;
use crate::platform;

/// Blocking file operations by system calls.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealFiles;

/// Repeats a call after `EINTR`, which means that nothing was done. All other failures are final.
fn retry_interrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> Result<T, i32> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result.map_err(|error| error.raw_os_error().unwrap_or(libc::EIO)),
        }
    }
}

impl RealFiles {
    fn sync_path(path: &Path) -> Result<(), IoError> {
        std::fs::File::open(path)
            .and_then(|directory| directory.sync_all())
            .map_err(|error| IoError::from_std("fsync of directory", path, &error))
    }
}

impl Files for RealFiles {
    fn create_directories(&self, path: &Path) -> Result<(), IoError> {
        if path.is_dir() {
            return Ok(());
        }
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            self.create_directories(parent)?;
        }
        match std::fs::create_dir(path) {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
                return Err(IoError::from_std("create directory", path, &error));
            }
            _ => {}
        }
        match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => Self::sync_path(parent),
            _ => Self::sync_path(Path::new(".")),
        }
    }

    fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, IoError> {
        let fail = |error: std::io::Error| IoError::from_std("list directory", path, &error);
        let mut entries = Vec::new();
        for entry in std::fs::read_dir(path).map_err(fail)? {
            let entry = entry.map_err(fail)?;
            let metadata = entry.metadata().map_err(fail)?;
            if metadata.is_file() {
                let name = entry.file_name().to_string_lossy().into_owned();
                entries.push(DirectoryEntry { name, length: metadata.len() });
            }
        }
        entries.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(entries)
    }

    fn open(&self, path: &Path, options: OpenOptions) -> Result<File, IoError> {
        assert!(options.create || !options.exclusive, "exclusive without create");
        let invalid = || IoError::new("open", path, libc::EINVAL);
        let mut flags = if options.direct { platform::direct_io_flag().ok_or_else(invalid)? } else { 0 };
        flags |= if options.create { libc::O_CREAT } else { 0 };
        flags |= if options.exclusive { libc::O_EXCL } else { 0 };
        flags |= if options.dsync { libc::O_DSYNC } else { 0 };
        let mode = if options.private { 0o600 } else { 0o640 };
        let opened = std::fs::File::options()
            .read(true)
            .write(options.write)
            .custom_flags(flags)
            .mode(mode)
            .open(path);
        // Only a path with a NUL byte fails without an error number.
        let file = opened
            .map_err(|error| IoError::new("open", path, error.raw_os_error().unwrap_or(libc::EINVAL)))?;
        Ok(File::new(FileKind::Real(file), path, options))
    }

    fn length(&self, file: &File) -> Result<u64, IoError> {
        file.real()
            .metadata()
            .map(|it| it.len())
            .map_err(|error| IoError::from_std("fstat", file.path(), &error))
    }

    fn read_at(&self, file: &File, offset: u64, buffer: &mut [u8]) -> Result<usize, IoError> {
        let mut done = 0;
        while done < buffer.len() {
            let read = retry_interrupted(|| file.real().read_at(&mut buffer[done..], offset + done as u64))
                .map_err(|errno| IoError::new("read", file.path(), errno))?;
            done += read;
            // A direct read that ends inside a block has reached the end of the file.
            if read == 0 || (file.options().direct && done % 512 != 0) {
                break;
            }
        }
        assert!(done <= buffer.len(), "the kernel read past the buffer");
        Ok(done)
    }

    fn write_at(&self, file: &File, offset: u64, bytes: &[u8]) -> Result<(), IoError> {
        // On macOS, `O_DSYNC` does not flush the cache of the disk.
        if platform::IS_PORTABLE && file.options().dsync {
            return self.write_at_durable(file, offset, bytes);
        }
        expect_whole(
            "write",
            file,
            retry_interrupted(|| file.real().write_at(bytes, offset)),
            (offset, bytes),
        )
    }

    fn write_at_durable(&self, file: &File, offset: u64, bytes: &[u8]) -> Result<(), IoError> {
        let written = retry_interrupted(|| platform::write_durably(file.real(), offset, bytes));
        expect_whole("durable write", file, written, (offset, bytes))
    }

    fn sync_data(&self, file: &File) -> Result<(), IoError> {
        platform::sync_data(file.real()).map_err(|error| IoError::from_std("fdatasync", file.path(), &error))
    }

    fn allocate(&self, file: &File, length: u64) -> Result<(), IoError> {
        retry_interrupted(|| platform::allocate(file.real(), length))
            .map_err(|errno| IoError::new("fallocate", file.path(), errno))
    }

    fn truncate(&self, file: &File, length: u64) -> Result<(), IoError> {
        file.real().set_len(length).map_err(|error| IoError::from_std("set length", file.path(), &error))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), IoError> {
        std::fs::rename(from, to).map_err(|error| IoError::from_std("rename", from, &error))
    }

    fn unlink(&self, path: &Path) -> Result<(), IoError> {
        std::fs::remove_file(path).map_err(|error| IoError::from_std("unlink", path, &error))
    }

    fn sync_directory(&self, path: &Path) -> Result<(), IoError> {
        Self::sync_path(path)
    }

    fn map(&self, file: &File, length: usize) -> Result<Box<dyn Mapping>, IoError> {
        assert!(length > 0, "an empty mapping");
        RealMapping::new(file.descriptor(), length)
            .map(|mapping| Box::new(mapping) as Box<dyn Mapping>)
            .map_err(|errno| IoError::new("map", file.path(), errno))
    }
}

/// Turns a short write into an error, because its reason must not be hidden by a second attempt.
fn expect_whole(
    operation: &'static str,
    file: &File,
    written: Result<usize, i32>,
    (offset, bytes): (u64, &[u8]),
) -> Result<(), IoError> {
    match written {
        Ok(count) if count == bytes.len() => Ok(()),
        Ok(count) => Err(IoError::new(operation, file.path(), short_write_errno(file, offset, bytes, count))),
        Err(errno) => Err(IoError::new(operation, file.path(), errno)),
    }
}

/// Finds out why only the first `count` of `bytes` were written at `offset`, e.g. because the disk became full. The
/// kernel reports the reason to the next write, so one more block is written. If that succeeds, the reason stays
/// unknown and the result is `EIO`.
pub(crate) fn short_write_errno(file: &File, offset: u64, bytes: &[u8], count: usize) -> i32 {
    assert!(count < bytes.len(), "a short write");
    // A direct write must start at a block.
    let start = count / BLOCK_BYTES * BLOCK_BYTES;
    let rest = &bytes[start..bytes.len().min(start + BLOCK_BYTES)];
    retry_interrupted(|| file.real().write_at(rest, offset + start as u64)).err().unwrap_or(libc::EIO)
}
