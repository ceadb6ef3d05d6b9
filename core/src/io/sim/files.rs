//! Blocking calls on a simulated disk.

use std::ops::{Deref, Range};
use std::path::Path;
use std::sync::Arc;

use super::disk::{NameChange, SimDisk, State, set_length};
use super::fault::Fault;
use crate::io::file::FileKind;
use crate::io::{DirectoryEntry, File, Files, IoError, Mapping, OpenOptions};

pub(super) fn inode_of(file: &File) -> u64 {
    match file.kind() {
        FileKind::Simulated(inode) => *inode,
        FileKind::Real(_) => panic!("a real file given to the simulator"),
    }
}

impl State {
    fn content(&self, file: &File, operation: &'static str) -> Result<&super::disk::Inode, IoError> {
        let missing = || IoError::new(operation, file.path(), libc::ESTALE);
        self.inodes.get(&inode_of(file)).ok_or_else(missing)
    }

    fn writable(&self, file: &File, operation: &'static str) -> Result<u64, IoError> {
        assert!(file.options().write, "write to a file opened for reading");
        self.content(file, operation).map(|_| inode_of(file))
    }
}

/// A file's content at the time of mapping.
struct SimMapping {
    bytes: Arc<Vec<u8>>,
    damaged: Option<Range<usize>>,
}

impl Deref for SimMapping {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Mapping for SimMapping {
    fn damaged(&self) -> Option<Range<usize>> {
        self.damaged.clone()
    }

    fn drop_behind(&self, _offset: usize) {}
}

impl Files for SimDisk {
    fn create_directories(&self, path: &Path) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("create directory", path)?;
        state.directories.extend(path.ancestors().map(Path::to_owned));
        Ok(())
    }

    fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, IoError> {
        let mut state = self.lock();
        state.plain_step("list directory", path)?;
        if !state.directories.contains(path) {
            return Err(IoError::new("list directory", path, libc::ENOENT));
        }
        let entry = |(name, inode): (&std::path::PathBuf, &u64)| {
            let length = state.inodes[inode].current.len() as u64;
            let file_name = name.file_name().expect("files have names").to_string_lossy().into_owned();
            (name.parent() == Some(path)).then_some(DirectoryEntry { name: file_name, length })
        };
        Ok(state.names.iter().filter_map(entry).collect())
    }

    fn open(&self, path: &Path, options: OpenOptions) -> Result<File, IoError> {
        let inode = self.lock().open(path, options)?;
        Ok(File::new(FileKind::Simulated(inode), path, options))
    }

    fn length(&self, file: &File) -> Result<u64, IoError> {
        self.lock().content(file, "fstat").map(|inode| inode.current.len() as u64)
    }

    fn read_at(&self, file: &File, offset: u64, buffer: &mut [u8]) -> Result<usize, IoError> {
        let mut state = self.lock();
        let fault = state.step("read", file.path())?;
        let mut offset = offset as usize;
        match fault {
            Some(Fault::Error(errno)) => return Err(IoError::new("read", file.path(), errno)),
            Some(Fault::Misdirected(by)) => offset = offset.saturating_add_signed(by as isize),
            _ => {}
        }
        let inode = state.content(file, "read")?;
        let end = (offset + buffer.len()).min(inode.current.len());
        let count = end.saturating_sub(offset);
        if inode.unreadable.iter().any(|range| range.start < end && offset < range.end) {
            return Err(IoError::new("read", file.path(), libc::EIO));
        }
        buffer[..count].copy_from_slice(&inode.current[offset.min(end)..end]);
        if fault == Some(Fault::BitRot) && count > 0 {
            let at = state.random.below(count as u64) as usize;
            buffer[at] ^= 1 << state.random.below(8);
        }
        Ok(count)
    }

    fn write_at(&self, file: &File, offset: u64, bytes: &[u8]) -> Result<(), IoError> {
        let mut state = self.lock();
        let inode = state.writable(file, "write")?;
        let is_durable = file.options().dsync;
        state.write("write", file.path(), inode, offset as usize, bytes, is_durable)
    }

    fn write_at_durable(&self, file: &File, offset: u64, bytes: &[u8]) -> Result<(), IoError> {
        let mut state = self.lock();
        let inode = state.writable(file, "durable write")?;
        state.write("durable write", file.path(), inode, offset as usize, bytes, true)
    }

    fn sync_data(&self, file: &File) -> Result<(), IoError> {
        let mut state = self.lock();
        let inode = state.writable(file, "fdatasync")?;
        state.sync(file.path(), inode)
    }

    fn allocate(&self, file: &File, length: u64) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("fallocate", file.path())?;
        let inode = state.writable(file, "fallocate")?;
        let length = length as usize;
        state.check_space("fallocate", file.path(), inode, length)?;
        let inode = state.inodes.get_mut(&inode).expect("just seen");
        if inode.current.len() < length {
            set_length(Arc::make_mut(&mut inode.current), length);
        }
        Ok(())
    }

    fn truncate(&self, file: &File, length: u64) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("set length", file.path())?;
        let (inode, length) = (state.writable(file, "set length")?, length as usize);
        let inode = state.inodes.get_mut(&inode).expect("just seen");
        assert!(length <= inode.current.len(), "a file does not grow by this");
        Arc::make_mut(&mut inode.current).truncate(length);
        inode.durable.truncate(length);
        inode.unsynced.retain_mut(|(offset, bytes)| {
            bytes.truncate(length.saturating_sub(*offset));
            !bytes.is_empty()
        });
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("rename", from)?;
        let Some(inode) = state.names.remove(from) else {
            return Err(IoError::new("rename", from, libc::ENOENT));
        };
        state.names.insert(to.to_owned(), inode);
        state.name_changes.push(NameChange::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn unlink(&self, path: &Path) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("unlink", path)?;
        if state.names.remove(path).is_none() {
            return Err(IoError::new("unlink", path, libc::ENOENT));
        }
        state.name_changes.push(NameChange::Unlink(path.to_owned()));
        Ok(())
    }

    fn sync_directory(&self, path: &Path) -> Result<(), IoError> {
        let mut state = self.lock();
        state.plain_step("fsync of directory", path)?;
        state.sync_names(path);
        Ok(())
    }

    fn map(&self, file: &File, length: usize) -> Result<Box<dyn Mapping>, IoError> {
        let mut state = self.lock();
        state.plain_step("map", file.path())?;
        let inode = state.content(file, "map")?;
        let mut bytes = Arc::clone(&inode.current);
        if bytes.len() != length {
            set_length(Arc::make_mut(&mut bytes), length);
        }
        let mut damaged: Option<Range<usize>> = None;
        for range in &inode.unreadable {
            let range = range.start / 4096 * 4096..range.end.next_multiple_of(4096).min(length);
            Arc::make_mut(&mut bytes)[range.clone()].fill(0);
            let before = damaged.unwrap_or(range.clone());
            damaged = Some(before.start.min(range.start)..before.end.max(range.end));
        }
        Ok(Box::new(SimMapping { bytes, damaged }))
    }
}
