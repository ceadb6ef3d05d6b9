//! Finds, reads and writes the files that commands take as arguments.

use std::collections::HashSet;
use std::fmt::Display;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tidemill_core::limits::MESSAGE_BYTES_MAX;
use walkdir::WalkDir;

use crate::CliError;

/// Extensions of the files that are deployed from a directory. Case is ignored.
const EXTENSIONS: [&str; 4] = ["bpmn", "dmn", "form", "rpa"];
/// Directories of build tools, which hold dependencies and copies of the project's own files.
const SKIPPED_DIRECTORIES: [&str; 2] = ["node_modules", "target"];
/// The directory `build` next to one of these files is Gradle's.
const GRADLE_FILES: [&str; 2] = ["build.gradle", "build.gradle.kts"];
/// Maximum number of files and directories that one directory search visits.
const ENTRY_COUNT_MAX: usize = 100_000;

type Wanted<'w> = &'w dyn Fn(&Path) -> bool;

/// Replaces each directory with its wanted files, which `what` describes. A file that is named more than once is kept only once.
pub fn expand(paths: &[PathBuf], is_wanted: Wanted<'_>, what: &str) -> Result<Vec<PathBuf>, CliError> {
    let mut files = Vec::new();
    for path in paths {
        let found = if path.is_dir() { list(path, ENTRY_COUNT_MAX, is_wanted)? } else { vec![path.clone()] };
        if found.is_empty() {
            return Err(CliError::Other(format!("{} contains no {what}", path.display())));
        }
        files.extend(found);
    }
    let mut seen = HashSet::new();
    files.retain(|file| seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())));
    Ok(files)
}

/// Lists the BPMN, DMN, form and RPA files in a directory and its subdirectories, sorted by path. The list may be empty.
///
/// Symbolic links are followed, but each file and directory is visited only once.
///
/// # Errors
/// A directory cannot be read, a resource file is a broken link, or there are too many entries.
pub fn resource_files(directory: &Path) -> Result<Vec<PathBuf>, CliError> {
    list(directory, ENTRY_COUNT_MAX, &is_resource)
}

fn list(directory: &Path, entry_count_max: usize, is_wanted: Wanted<'_>) -> Result<Vec<PathBuf>, CliError> {
    let (mut files, mut visited) = (Vec::new(), HashSet::new());
    let mut entries = WalkDir::new(directory).follow_links(true).sort_by_file_name().into_iter();
    for _ in 0..=entry_count_max {
        let entry = match entries.next() {
            None => return Ok(files),
            Some(Ok(entry)) => entry,
            Some(Err(error)) => {
                let path = error.path().unwrap_or(directory);
                let is_needed =
                    error.depth() == 0 || (!is_skipped(path) && (path.is_dir() || is_wanted(path)));
                // Only a symbolic link loop has no I/O error.
                match error.io_error().filter(|_| is_needed) {
                    Some(cause) => return Err(failed("read", path)(cause)),
                    None => continue,
                }
            }
        };
        let (path, kind) = (entry.path(), entry.file_type());
        let is_candidate = entry.depth() == 0 || !is_skipped(path);
        let mut is_new = || path.metadata().map_or(true, |file| visited.insert((file.dev(), file.ino())));
        if kind.is_dir() && !(is_candidate && is_new()) {
            entries.skip_current_dir();
        } else if kind.is_file() && is_candidate && is_wanted(path) && is_new() {
            files.push(path.to_owned());
        }
    }
    Err(CliError::Other(format!(
        "{} contains more than {entry_count_max} files and directories; specify the subdirectory that holds the models",
        directory.display()
    )))
}

/// Hidden files include the lock files of editors, such as `.#order.bpmn`.
fn is_skipped(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_of_gradle = || GRADLE_FILES.iter().any(|file| path.with_file_name(file).exists());
    name.starts_with('.') || SKIPPED_DIRECTORIES.contains(&&*name) || name == "build" && is_of_gradle()
}

/// Whether a file is deployed from a directory.
pub fn is_resource(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known)))
}

/// Converts the error of an action on a file, such as `read`.
pub fn failed<E: Display>(action: &str, path: &Path) -> impl FnOnce(E) -> CliError + use<E> {
    CliError::failed(format!("cannot {action} {}", path.display()))
}

/// Reads at most `bytes_max` bytes of a file.
pub fn read_start(path: &Path, bytes_max: u64) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path);
    file.and_then(|file| file.take(bytes_max).read_to_end(&mut bytes)).map_err(failed("read", path))?;
    Ok(bytes)
}

/// Whether the name of a file has this ending, in any case.
pub fn has_suffix(path: &Path, suffix: &str) -> bool {
    path.to_string_lossy().to_ascii_lowercase().ends_with(suffix)
}

/// Reads a file that is small enough to be deployed.
pub fn read_model(path: &Path) -> Result<tidemill_analysis::File, CliError> {
    let (name, bytes) = (path.display().to_string(), read_start(path, MESSAGE_BYTES_MAX as u64 + 1)?);
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(CliError::Other(format!(
            "{name} is larger than the limit of a deployment, {MESSAGE_BYTES_MAX} bytes"
        )));
    }
    Ok(tidemill_analysis::File { name, bytes })
}

/// Creates or replaces a file.
pub fn write(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(failed("write", path))
}

#[cfg(test)]
mod tests {
    use super::{MESSAGE_BYTES_MAX, is_resource, list, resource_files};
    use crate::deploy::{expand, read_resources};
    use std::path::PathBuf;

    /// A temporary directory with empty files. Its own name is hidden, which must not matter.
    struct Tree(PathBuf);

    impl Tree {
        fn new(name: &str, files: &[&str]) -> Self {
            let root = std::env::temp_dir().join(format!(".tidemill-{name}-{}", std::process::id()));
            for path in files.iter().map(|file| root.join(file)) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "").unwrap();
            }
            Self(root)
        }

        fn link(&self, name: &str, target: &str) {
            std::os::unix::fs::symlink(target, self.0.join(name)).unwrap();
        }

        fn list(&self) -> Vec<String> {
            let files = resource_files(&self.0).unwrap();
            files.iter().map(|file| file.strip_prefix(&self.0).unwrap().display().to_string()).collect()
        }
    }

    impl Drop for Tree {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn a_directory_yields_its_models_in_order() {
        let models = ["A.BPMN", "b/c/d.Form", "b/e.dmn", "dir.bpmn/f.bpmn", "target.bpmn"];
        let others = [
            ".git/x.bpmn",
            "._A.BPMN",
            "b/node_modules/x.bpmn",
            "target/x.dmn",
            "pom.xml",
            "x.bpmn~",
            "bpmn",
        ];
        assert_eq!(Tree::new("order", &[&others[..], &models].concat()).list(), models);
    }

    #[test]
    fn links_are_followed_once() {
        let tree = Tree::new("links", &["a/one.bpmn", ".shared/two.dmn"]);
        tree.link("a/loop", "..");
        tree.link("b", "a");
        tree.link("c", ".shared");
        tree.link("copy.bpmn", "a/one.bpmn");
        tree.link("self", "self");
        tree.link("broken.txt", "missing");
        tree.link(".#lock.bpmn", "missing");
        assert_eq!(tree.list(), ["a/one.bpmn", "c/two.dmn"]);
        assert_eq!(expand(&[tree.0.clone(), tree.0.join("copy.bpmn")]).unwrap().len(), 2);
        tree.link("broken.bpmn", "missing");
        assert!(resource_files(&tree.0).unwrap_err().to_string().contains("broken.bpmn"));
    }

    #[test]
    fn limits_and_empty_directories_are_errors() {
        let tree = Tree::new("limits", &["a.txt", "b.txt"]);
        assert!(list(&tree.0, 3, &is_resource).unwrap().is_empty());
        assert!(list(&tree.0, 2, &is_resource).unwrap_err().to_string().contains("more than 2 files"));
        assert!(expand(std::slice::from_ref(&tree.0)).unwrap_err().to_string().contains("no .bpmn"));
        assert!(resource_files(&tree.0.join("missing")).unwrap_err().to_string().contains("cannot read"));
        let file = tree.0.join("a.txt");
        std::fs::write(&file, vec![b' '; MESSAGE_BYTES_MAX / 2 + 1]).unwrap();
        assert!(read_resources(std::slice::from_ref(&file)).is_ok());
        assert!(read_resources(&[file.clone(), file]).unwrap_err().to_string().contains("limit of 4194304"));
    }
}
