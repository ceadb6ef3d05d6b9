//! The filesystem and the disk of a directory, as described in /proc and /sys.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::copy_on_write::is_copy_on_write_disabled;
use crate::io::{FilesystemInfo, IoError};

/// A line of `/proc/self/mountinfo`.
struct Mount<'a> {
    device: &'a str,
    point: PathBuf,
    options: &'a str,
    kind: &'a str,
    source: PathBuf,
}

/// `mountinfo` writes blanks and similar characters as a backslash and three octal digits.
fn unescaped(text: &str) -> PathBuf {
    let mut parts = text.split('\\');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let octal = part.split_at_checked(3);
        match octal.and_then(|(digits, rest)| Some((u8::from_str_radix(digits, 8).ok()?, rest))) {
            Some((byte, rest)) => {
                bytes.push(byte);
                bytes.extend_from_slice(rest.as_bytes());
            }
            None => bytes.extend_from_slice(part.as_bytes()),
        }
    }
    PathBuf::from(OsString::from_vec(bytes))
}

impl<'a> Mount<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let (mount, filesystem) = line.split_once(" - ")?;
        let mut mount = mount.split(' ').skip(2);
        let (device, point, options) = (mount.next()?, mount.nth(1)?, mount.next()?);
        let mut filesystem = filesystem.split(' ');
        let (kind, source) = (filesystem.next()?, filesystem.next()?);
        Some(Self { device, point: unescaped(point), options, kind, source: unescaped(source) })
    }
}

/// Finds the mount of a file on `device`. Btrfs gives each subvolume a device number that no mount has. In that case
/// the mount with the longest matching path is taken, and the last one of several at the same path.
fn mount_of<'a>(mounts: &'a str, device: &str, path: &Path) -> Option<Mount<'a>> {
    let all = || mounts.lines().filter_map(Mount::parse);
    let above = all().filter(|mount| path.starts_with(&mount.point));
    all()
        .rfind(|mount| mount.device == device)
        .or_else(|| above.max_by_key(|mount| mount.point.components().count()))
}

/// The kernel's encoding of device numbers: see makedev(3).
fn device_text(number: u64) -> String {
    let major = (number >> 8 & 0xfff) | (number >> 32 & !0xfff);
    let minor = (number & 0xff) | (number >> 12 & !0xff & 0xffff_ffff);
    format!("{major}:{minor}")
}

/// Finds the mount of `path` and the settings of its disk.
///
/// # Errors
/// The path does not exist.
pub fn filesystem_of(path: &Path) -> Result<FilesystemInfo, IoError> {
    let metadata = path.metadata().map_err(|error| IoError::from_std("stat", path, &error))?;
    let mut info = FilesystemInfo { device: device_text(metadata.dev()), ..FilesystemInfo::default() };
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let absolute = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    if let Some(mount) = mount_of(&mounts, &info.device, &absolute) {
        (info.kind, info.mount_options) = (mount.kind.to_owned(), mount.options.to_owned());
        // The device number belongs to no disk, but the mount's source may be one.
        let source = mount.source.metadata().ok().filter(|source| source.file_type().is_block_device());
        if let Some(source) = source.filter(|_| info.device.starts_with("0:")) {
            info.device = device_text(source.rdev());
        }
    }
    info.copies_on_write = match info.kind.as_str() {
        "btrfs" | "bcachefs" => !is_copy_on_write_disabled(path).unwrap_or(false),
        "zfs" => true,
        _ => false,
    };
    // The queue of a partition is that of its parent device.
    for queue in ["queue", "../queue"] {
        let read = |name: &str| {
            std::fs::read_to_string(format!("/sys/dev/block/{}/{queue}/{name}", info.device)).ok()
        };
        if let Some(cache) = read("write_cache") {
            info.write_cache = cache.trim().to_owned();
            info.has_fua = read("fua").map(|fua| fua.trim() == "1");
            break;
        }
    }
    Ok(info)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
22 1 259:1 / / rw,relatime shared:1 - ext4 /dev/root rw
47 22 0:41 / /srv/a\\040b rw,noatime - btrfs /dev/loop0 rw,subvolid=5,subvol=/
48 47 0:41 /deep /srv/a\\040b/deep ro - btrfs /dev/loop0 rw,subvol=/deep
49 22 0:50 / /tank rw master:3 shared:7 - zfs tank rw,xattr";

    /// Subvolumes of btrfs have no mount with their device number.
    #[test]
    fn a_mount_is_found_by_its_device_or_else_by_its_place() {
        let check = |device: &str, path: &str, expected: Option<(&str, &str)>| {
            let found = mount_of(MOUNTS, device, Path::new(path));
            let found = found.map(|mount| (mount.kind.to_owned(), mount.options.to_owned()));
            assert_eq!(
                found,
                expected.map(|(kind, options)| (kind.to_owned(), options.to_owned())),
                "{path}"
            );
        };
        check("259:1", "/var/lib/data", Some(("ext4", "rw,relatime")));
        check("0:43", "/srv/a b/data", Some(("btrfs", "rw,noatime")));
        check("0:44", "/srv/a b/deep/data", Some(("btrfs", "ro")));
        check("0:99", "/tank/data", Some(("zfs", "rw")));
        check("0:99", "/srv/a bc", Some(("ext4", "rw,relatime")));
    }
}
