//! Disables copy-on-write for the broker's files. Btrfs and bcachefs write a changed block to a new location and then
//! update the tree that points to it. The blocks of a preallocated segment are then scattered, each flush writes the
//! tree as well, and the disk can run out of space in the middle of a segment.
//!
//! The flag `FS_NOCOW_FL` of a directory disables this for new files in it. It disables the filesystem's checksums as
//! well, but the broker's files have their own.
#![allow(unsafe_code)]

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

/// `FS_NOCOW_FL`.
const NOCOW: libc::c_int = 0x0080_0000;

/// Whether the filesystem supports the flag.
fn supports_nocow(file: &File) -> bool {
    // SAFETY: all-zero is a valid `statfs` to be overwritten.
    let mut filesystem: libc::statfs = unsafe { std::mem::zeroed() };
    // SAFETY: `filesystem` is a live local of the right type.
    let result = unsafe { libc::fstatfs(file.as_raw_fd(), &raw mut filesystem) };
    let known = [libc::BTRFS_SUPER_MAGIC, libc::BCACHEFS_SUPER_MAGIC].map(|magic| magic as u32);
    result == 0 && known.contains(&(filesystem.f_type as u32))
}

fn flags_of(file: &File) -> Option<libc::c_int> {
    if !supports_nocow(file) {
        return None;
    }
    let mut flags: libc::c_int = 0;
    // SAFETY: the kernel writes an int, although the request's name mentions a long.
    let result = unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_GETFLAGS, &raw mut flags) };
    (result == 0).then_some(flags)
}

/// Disables copy-on-write for new files and directories in `folder`, where the filesystem supports that. Existing files
/// keep their mode. Returns whether copy-on-write is disabled now.
pub fn disable_copy_on_write(folder: &Path) -> bool {
    let Ok(folder) = File::open(folder) else { return false };
    let Some(flags) = flags_of(&folder) else { return false };
    if flags & NOCOW != 0 {
        return true;
    }
    let wanted = flags | NOCOW;
    // SAFETY: the kernel reads an int there.
    unsafe { libc::ioctl(folder.as_raw_fd(), libc::FS_IOC_SETFLAGS, &raw const wanted) == 0 }
}

/// Whether copy-on-write is disabled for new files in `folder`; `None` when the filesystem has no such flag.
pub fn is_copy_on_write_disabled(folder: &Path) -> Option<bool> {
    File::open(folder).ok().and_then(|folder| flags_of(&folder)).map(|flags| flags & NOCOW != 0)
}
