//! Keeps other accounts from reading the files of a broker.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::umask;

/// Gives other accounts no access to the files and directories that this process creates from now on.
pub fn keep_files_private() {
    umask(umask(Mode::RWXG | Mode::RWXO) | Mode::RWXO);
}

/// Removes the access of other accounts from a directory that this process has not created.
pub(super) fn close(directory: &Path) {
    let close = |path: &Path| match path.metadata()?.permissions().mode() {
        mode if mode & 0o007 == 0 => Ok(()),
        mode => std::fs::set_permissions(path, PermissionsExt::from_mode(mode & !0o007)),
    };
    // The root of a volume may belong to another account.
    if close(directory).is_err() {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            if let Err(error) = close(&entry.path()) {
                tracing::warn!("cannot close {} to other accounts: {error}", entry.path().display());
            }
        }
    }
}
