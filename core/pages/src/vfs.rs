//! The SQLite VFS that reads and writes snapshots. Temporary files use the default VFS.
//!
//! Each connection has a file of its own, so nothing is locked. SQLite notices another snapshot by the change counter in the
//! header, as it notices the commit of another process.
#![allow(unsafe_code, reason = "SQLite calls these functions")]

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Once};

use rusqlite::ffi::{self, SQLITE_OK, sqlite3_file, sqlite3_io_methods, sqlite3_vfs};
use rusqlite::{Connection, OpenFlags};
use tidemill_core::background::locked;

use crate::snapshot::WriteBuffer;
use crate::{PAGE_BYTES, Page, Snapshot, offset_of};

const NAME: &CStr = c"tidemill-pages";

thread_local! {
    /// The argument of the call to `open` that SQLite is about to make.
    static OPENING: Cell<Option<Mount>> = const { Cell::new(None) };
}

/// The database file of one connection.
#[derive(Clone)]
pub struct Mount(Arc<Mutex<Content>>);

pub(crate) struct Content {
    snapshot: Option<Snapshot>,
    /// `None` for a reader.
    pub(crate) buffer: Option<WriteBuffer>,
}

impl Content {
    pub(crate) fn writable(&mut self) -> Option<(&mut Snapshot, &mut WriteBuffer)> {
        self.snapshot.as_mut().zip(self.buffer.as_mut())
    }

    fn read(&self, offset: usize, bytes: &mut [u8]) -> Option<c_int> {
        let (snapshot, number) = (self.snapshot.as_ref()?, u32::try_from(offset / PAGE_BYTES).ok()?);
        if number >= snapshot.page_count {
            bytes.fill(0);
            return Some(ffi::SQLITE_IOERR_SHORT_READ);
        }
        let read = |page: &mut Page| match snapshot.read(number, page) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Some(ffi::SQLITE_CORRUPT),
            result => result.ok().map(|()| SQLITE_OK),
        };
        if let (0, Ok(page)) = (offset % PAGE_BYTES, <&mut Page>::try_from(&mut *bytes)) {
            return read(page);
        }
        let mut page = [0; PAGE_BYTES];
        let code = read(&mut page);
        bytes.copy_from_slice(page[offset % PAGE_BYTES..].get(..bytes.len())?);
        code
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) -> Option<io::Result<()>> {
        let (snapshot, buffer) = self.writable().filter(|_| offset.is_multiple_of(PAGE_BYTES))?;
        Some(buffer.write(snapshot, u32::try_from(offset / PAGE_BYTES).ok()?, bytes.try_into().ok()?))
    }
}

impl Mount {
    /// A read-only file.
    pub fn new(snapshot: Snapshot) -> Self {
        Self(Arc::new(Mutex::new(Content { snapshot: Some(snapshot), buffer: None })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Content> {
        locked(&self.0)
    }

    /// Replaces the snapshot between transactions, by one of the same [lineage](Snapshot::lineage). Without one, reads fail.
    pub fn set(&self, snapshot: Option<Snapshot>) {
        self.lock().snapshot = snapshot;
    }

    fn opened_by<T>(&self, open: impl FnOnce() -> T) -> T {
        OPENING.set(Some(self.clone()));
        let result = open();
        OPENING.set(None);
        result
    }

    /// Opens it as a main database.
    ///
    /// # Errors
    /// The disk failed.
    pub fn connect(&self) -> rusqlite::Result<Connection> {
        self.opened_by(|| connect("/snapshot"))
    }

    /// Attaches it to a connection of this crate.
    ///
    /// # Errors
    /// The file is corrupt, or the disk failed.
    pub fn attach(&self, connection: &Connection, schema: &str) -> rusqlite::Result<()> {
        self.opened_by(|| connection.execute("ATTACH '/snapshot' AS ?", [schema])).map(drop)
    }
}

impl std::fmt::Debug for Mount {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Mount").finish_non_exhaustive()
    }
}

/// An empty database, to which a [`Mount`] can be attached.
///
/// # Errors
/// There is no memory.
pub fn in_memory() -> rusqlite::Result<Connection> {
    connect(":memory:")
}

fn connect(name: &str) -> rusqlite::Result<Connection> {
    static REGISTERED: Once = Once::new();
    REGISTERED.call_once(|| {
        // SAFETY: a bundled SQLite always has a default VFS, and its other methods ignore the VFS that they are given.
        let default = unsafe { *ffi::sqlite3_vfs_find(std::ptr::null()) };
        let vfs = sqlite3_vfs {
            szOsFile: default.szOsFile.max(size_of::<OpenFile>() as c_int),
            zName: NAME.as_ptr(),
            xOpen: Some(open),
            xDelete: Some(delete),
            xAccess: Some(access),
            xFullPathname: Some(full_path),
            ..default
        };
        // SAFETY: the VFS is never freed.
        assert_eq!(unsafe { ffi::sqlite3_vfs_register(Box::leak(Box::new(vfs)), 0) }, SQLITE_OK);
    });
    Connection::open_with_flags_and_vfs(name, OpenFlags::default(), NAME)
}

#[repr(C)]
struct OpenFile {
    base: sqlite3_file,
    mount: Mount,
}

static METHODS: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 1,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(ignore),
    xFileSize: Some(size),
    xLock: Some(ignore),
    xUnlock: Some(ignore),
    xCheckReservedLock: Some(is_reserved),
    xFileControl: Some(control),
    xSectorSize: Some(no_property),
    xDeviceCharacteristics: Some(no_property),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: None,
    xUnfetch: None,
};

extern "C" fn open(
    _: *mut sqlite3_vfs,
    name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    out: *mut c_int,
) -> c_int {
    // SAFETY: SQLite passes `szOsFile` aligned bytes, which is enough for both kinds of file. `out` is null or writable.
    unsafe {
        (*file).pMethods = std::ptr::null();
        if name.is_null() {
            let default = ffi::sqlite3_vfs_find(std::ptr::null());
            return (*default)
                .xOpen
                .map_or(ffi::SQLITE_CANTOPEN, |open| open(default, name, file, flags, out));
        }
        let Some(mount) = OPENING.take() else { return ffi::SQLITE_CANTOPEN };
        file.cast::<OpenFile>().write(OpenFile { base: sqlite3_file { pMethods: &METHODS }, mount });
        out.as_mut().into_iter().for_each(|out| *out = flags);
    }
    SQLITE_OK
}

extern "C" fn delete(_: *mut sqlite3_vfs, _: *const c_char, _: c_int) -> c_int {
    SQLITE_OK
}

/// A snapshot has no journal.
extern "C" fn access(_: *mut sqlite3_vfs, _: *const c_char, _: c_int, exists: *mut c_int) -> c_int {
    // SAFETY: SQLite passes a writable result.
    unsafe { exists.write(0) };
    SQLITE_OK
}

extern "C" fn full_path(_: *mut sqlite3_vfs, _: *const c_char, _: c_int, out: *mut c_char) -> c_int {
    // SAFETY: the buffer has more than the default `mxPathname` of 512 bytes.
    unsafe { out.copy_from(NAME.as_ptr(), NAME.count_bytes() + 1) };
    SQLITE_OK
}

/// # Safety
/// `file` must be the argument of one of the [`METHODS`], and the result must not outlive that call.
unsafe fn content<'a>(file: *mut sqlite3_file) -> MutexGuard<'a, Content> {
    // SAFETY: only files that `open` has initialized have these methods.
    unsafe { (*file.cast::<OpenFile>()).mount.lock() }
}

extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: `open` has initialized the file, and SQLite closes it once.
    unsafe { file.cast::<OpenFile>().drop_in_place() };
    SQLITE_OK
}

extern "C" fn read(file: *mut sqlite3_file, bytes: *mut c_void, length: c_int, offset: i64) -> c_int {
    // SAFETY: SQLite passes an open file and `length` writable bytes, which are initialized here.
    let (content, bytes) = unsafe {
        bytes.cast::<u8>().write_bytes(0, length as usize);
        (content(file), std::slice::from_raw_parts_mut(bytes.cast(), length as usize))
    };
    content.read(offset as usize, bytes).unwrap_or(ffi::SQLITE_IOERR_READ)
}

extern "C" fn write(file: *mut sqlite3_file, bytes: *const c_void, length: c_int, offset: i64) -> c_int {
    // SAFETY: SQLite passes an open file and `length` readable bytes.
    let (mut content, bytes) =
        unsafe { (content(file), std::slice::from_raw_parts(bytes.cast(), length as usize)) };
    match content.write(offset as usize, bytes) {
        Some(Ok(())) => SQLITE_OK,
        Some(Err(error)) if error.kind() == io::ErrorKind::StorageFull => ffi::SQLITE_FULL,
        _ => ffi::SQLITE_IOERR_WRITE,
    }
}

extern "C" fn truncate(file: *mut sqlite3_file, length: i64) -> c_int {
    // SAFETY: SQLite passes an open file.
    let mut content = unsafe { content(file) };
    let Some((snapshot, _)) = content.writable() else { return ffi::SQLITE_IOERR_TRUNCATE };
    snapshot.page_count = (length as usize / PAGE_BYTES) as u32;
    SQLITE_OK
}

extern "C" fn size(file: *mut sqlite3_file, out: *mut i64) -> c_int {
    // SAFETY: SQLite passes an open file and a writable result.
    unsafe {
        let Some(page_count) = content(file).snapshot.as_ref().map(|it| it.page_count) else {
            return ffi::SQLITE_IOERR_FSTAT;
        };
        out.write(offset_of(page_count) as i64);
    }
    SQLITE_OK
}

extern "C" fn is_reserved(_: *mut sqlite3_file, out: *mut c_int) -> c_int {
    // SAFETY: SQLite passes a writable result.
    unsafe { out.write(0) };
    SQLITE_OK
}

extern "C" fn ignore(_: *mut sqlite3_file, _: c_int) -> c_int {
    SQLITE_OK
}

extern "C" fn control(_: *mut sqlite3_file, _: c_int, _: *mut c_void) -> c_int {
    ffi::SQLITE_NOTFOUND
}

extern "C" fn no_property(_: *mut sqlite3_file) -> c_int {
    0
}
