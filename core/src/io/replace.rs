//! Atomic replacement of a small file.

use std::path::Path;

use super::{Files, IoError, OpenOptions};

/// Replaces a file durably. After a crash, it has either its old or its new content. Calls for one path must not overlap.
///
/// # Errors
/// The disk fails.
pub fn replace_file(files: &dyn Files, path: &Path, bytes: &[u8]) -> Result<(), IoError> {
    replace(files, path, bytes, false)
}

/// Like [`replace_file`], for a file that only its owner may read.
///
/// # Errors
/// The disk fails.
pub fn replace_private_file(files: &dyn Files, path: &Path, bytes: &[u8]) -> Result<(), IoError> {
    replace(files, path, bytes, true)
}

fn replace(files: &dyn Files, path: &Path, bytes: &[u8], private: bool) -> Result<(), IoError> {
    let temporary = path.with_extension("new");
    let options = OpenOptions { write: true, create: true, private, ..OpenOptions::default() };
    let file = files.open(&temporary, options)?;
    // An interrupted replacement may have left a longer file.
    if files.length(&file)? > 0 {
        files.truncate(&file, 0)?;
    }
    if !bytes.is_empty() {
        files.write_at(&file, 0, bytes)?;
    }
    files.sync_data(&file)?;
    files.rename(&temporary, path)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    files.sync_directory(directory.unwrap_or(Path::new(".")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::sim::SimDisk;

    fn read(files: &dyn Files, path: &Path) -> Vec<u8> {
        let file = files.open(path, OpenOptions::default()).unwrap();
        let mut bytes = vec![0; files.length(&file).unwrap() as usize];
        files.read_at(&file, 0, &mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_power_loss_at_any_step_leaves_the_old_or_the_new_content() {
        let (path, old, new) = (Path::new("/data/file"), vec![1; 9000], vec![2; 20_000]);
        let mut interrupted_count = 0;
        for (seed, steps) in (0..20).flat_map(|seed| (0..10).map(move |steps| (seed, steps))) {
            let disk = SimDisk::new(seed);
            disk.files().create_directories(Path::new("/data")).unwrap();
            replace_file(&*disk.files(), path, &old).unwrap();
            disk.crash_at(disk.index() + steps);
            let is_replaced = replace_file(&*disk.files(), path, &new).is_ok();
            interrupted_count += u32::from(!is_replaced);
            disk.restart(seed);
            let found = read(&*disk.files(), path);
            assert!(found == new || (!is_replaced && found == old), "seed {seed}, {steps} steps");
            replace_file(&*disk.files(), path, b"short").unwrap();
            assert_eq!(read(&*disk.files(), path), b"short");
        }
        assert!((20..200).contains(&interrupted_count));
    }
}
