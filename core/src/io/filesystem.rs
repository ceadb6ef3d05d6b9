//! The properties of a filesystem and its disk.

use super::DurableMethod;

/// Filesystem and disk of a directory. Unknown values are empty or `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FilesystemInfo {
    /// Type, e.g. `ext4`.
    pub kind: String,
    /// Mount options, e.g. `rw,relatime`.
    pub mount_options: String,
    /// Major and minor number of the device.
    pub device: String,
    /// `write back` or `write through`.
    pub write_cache: String,
    /// Whether the disk supports forced unit access (FUA): durable writes without a flush.
    pub has_fua: Option<bool>,
    /// Whether the filesystem writes changed blocks to a new location, which is slow for a log.
    pub copies_on_write: bool,
}

impl FilesystemInfo {
    /// Whether each durable write costs a flush: the disk has a volatile cache and no FUA.
    pub fn needs_flush(&self) -> bool {
        self.write_cache == "write back" && self.has_fua == Some(false)
    }

    /// Whether a write by this method is known to be durable here. Each filesystem has to implement `RWF_DSYNC` and
    /// `O_DSYNC` for asynchronous direct writes by itself, and FUSE does not.
    pub fn honors(&self, method: DurableMethod) -> bool {
        !matches!(method, DurableMethod::RwfDsync | DurableMethod::OpenDsync)
            || matches!(&*self.kind, "ext4" | "xfs" | "btrfs")
    }
}
