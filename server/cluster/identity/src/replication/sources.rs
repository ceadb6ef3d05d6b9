//! The inputs of a broker's directory: the cluster's rows, and the users file's edits that they do not include yet.
//!
//! Apart from the accessors, the methods block on the disk or take time proportional to the size of the directory.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;
use tidemill_core::time::Clock;

use super::rows::{Entries, Rows, Snapshot, document_of, entries_of};
use super::{LocalCopy, merge, revocation};
use crate::access::{AccessError, AccessFile, Directory, Document};
use crate::files::Stamp;
use crate::login_cache::LoginCache;

/// How long the users file must stay unchanged before its edits are committed. A file that is rewritten in place is
/// empty or incomplete for a moment, which must not delete the cluster's users.
const FILE_SETTLE_NS: u64 = 1_000_000_000;

/// The inputs at one time.
#[derive(Clone)]
pub(super) struct Inputs {
    pub(super) snapshot: Arc<Snapshot>,
    /// The last valid contents of the users file.
    pub(super) file: Arc<Entries>,
    /// The version of the file that was merged last, or else the version at startup.
    base: Arc<Entries>,
    /// Whether `base` was merged.
    is_adopted: bool,
    /// When the file's edits may be committed; `None` if there is nothing to commit.
    pub(super) import_at_ns: Option<u64>,
    /// `None` if the file became invalid before it had settled.
    file_settles_at_ns: Option<u64>,
    /// Whether the local copy is up to date.
    pub(super) is_saved: bool,
    /// See [`super::Store::tenant_fallback`].
    pub(super) tenant_fallback: Option<bool>,
    /// Why the latest version of the file could not be read.
    pub(super) file_error: Option<String>,
    /// Why the edits of the file cannot be merged.
    pub(super) conflict: Option<String>,
}

impl Inputs {
    fn has_edits(&self) -> bool {
        !self.is_adopted || self.base != self.file
    }

    /// The cluster's rows with the edits of the file, and notes about the edits that have no effect.
    pub(super) fn merged(&self) -> Result<(Rows, Vec<String>), String> {
        let (mut rows, mut ignored) = (self.snapshot.parse()?, Vec::new());
        if !self.is_adopted {
            merge::adopt(&mut rows, &self.base, &mut ignored);
        }
        if self.base != self.file {
            let before = rows.clone();
            merge::apply_edits(&mut rows, &self.base, &self.file, &mut ignored);
            revocation::prevent_default_tenant(&before, &mut rows);
            revocation::prevent_built_in_clerk(&before, &mut rows);
        }
        merge::unassign_missing_roles(&mut rows, &mut ignored);
        Ok((rows, ignored))
    }

    /// Whether the file describes the directory completely.
    pub(super) fn is_mirrored(&self) -> bool {
        self.merged().is_ok_and(|(rows, _)| {
            rows.iter()
                .all(|(name, row)| row.current == row.imported && row.current.as_ref() == self.file.get(name))
        })
    }
}

pub(crate) struct Sources {
    users_file: Option<PathBuf>,
    local_copy: Option<LocalCopy>,
    /// Identifies the version of the file that was read last. The lock also serializes all updates of `inputs`.
    stamp: Mutex<Stamp>,
    inputs: Mutex<Inputs>,
    pub(crate) logins: LoginCache,
    pub(super) clock: Clock,
}

fn read_entries(path: &Path) -> Result<Arc<Entries>, AccessError> {
    Ok(Arc::new(entries_of(Directory::read(path)?.file())))
}

impl Sources {
    pub(crate) fn open(
        users_file: Option<PathBuf>,
        local_copy: Option<LocalCopy>,
        clock: Clock,
    ) -> Result<Self, AccessError> {
        // Taken first, so that a concurrent change is read again.
        let stamp = Mutex::new(Stamp::of(users_file.as_deref()));
        let file = users_file.as_deref().map(read_entries).transpose()?;
        let copy = local_copy.as_ref().and_then(|copy| {
            let log = |error: &_| {
                tracing::error!(
                    "cannot read {}: {error}; rebuilding it from partition 1",
                    copy.path.display()
                );
            };
            copy.read().inspect_err(log).ok()
        });
        let (snapshot, base) = copy.unwrap_or_default();
        let base = base.map(Arc::new);
        // Starting without a file is not an edit.
        let file = file.or_else(|| base.clone()).unwrap_or_default();
        let inputs = Inputs {
            snapshot: Arc::new(snapshot),
            is_adopted: base.is_some(),
            base: base.unwrap_or_else(|| file.clone()),
            file,
            import_at_ns: None,
            file_settles_at_ns: Some(0),
            is_saved: true,
            tenant_fallback: None,
            file_error: None,
            conflict: None,
        };
        let logins = LoginCache::new();
        let sources =
            Self { users_file, local_copy, stamp, inputs: Mutex::new(inputs.clone()), logins, clock };
        sources.publish(inputs);
        Ok(sources)
    }

    pub(super) fn inputs(&self) -> Inputs {
        locked(&self.inputs).clone()
    }

    pub(crate) fn users_file(&self) -> Option<&Path> {
        self.users_file.as_deref()
    }

    /// Puts new inputs into effect.
    fn publish(&self, mut inputs: Inputs) {
        let fallback = inputs.tenant_fallback;
        let build = |rows: Rows| {
            let document = document_of(&rows)?;
            let requires_assigned_tenants = !fallback.unwrap_or_else(|| document.tenant_ids().len() == 1);
            Directory::of(Document { requires_assigned_tenants, ..document })
        };
        let mut directory = inputs.merged().and_then(|(rows, _)| build(rows));
        let has_edits = inputs.has_edits();
        inputs.import_at_ns = inputs.file_settles_at_ns.filter(|_| has_edits && directory.is_ok());
        inputs.conflict = None;
        if has_edits && let Err(error) = &directory {
            let conflict = "ignoring the edits of the users file, which conflict with the cluster's users";
            tracing::error!("{conflict}: {error}");
            inputs.conflict = Some(format!("{conflict}; see the log"));
            directory = inputs.snapshot.parse().and_then(build);
        }
        match directory {
            Ok(directory) => self.logins.replace_directory(directory),
            Err(error) => {
                tracing::error!(
                    "cannot use the cluster's users, so the previous ones remain in effect: {error}"
                );
            }
        }
        *locked(&self.inputs) = inputs;
    }

    pub(crate) fn set_tenant_fallback(&self, tenant_fallback: Option<bool>) {
        let _updating = locked(&self.stamp);
        let inputs = self.inputs();
        if inputs.tenant_fallback != tenant_fallback {
            self.publish(Inputs { tenant_fallback, ..inputs });
        }
    }

    /// Reads the users file if it has changed. An invalid file changes nothing.
    pub(crate) fn reload_file(&self) {
        let Some(path) = self.users_file() else { return };
        let mut stamp = locked(&self.stamp);
        let now = Stamp::of([path]);
        if *stamp == now {
            return;
        }
        *stamp = now;
        match read_entries(path) {
            Ok(file) => {
                let file_settles_at_ns = Some(self.clock.monotonic_ns() + FILE_SETTLE_NS);
                self.publish(Inputs { file, file_settles_at_ns, file_error: None, ..self.inputs() });
                tracing::info!(users = self.logins.directory().file().users.len(), "reloaded the users file");
            }
            Err(error) => {
                tracing::error!(
                    "cannot reload the users file, so the previous users remain in effect: {error}"
                );
                // The last valid version may be an incomplete one from the same rewrite, so it is not committed.
                let mut inputs = locked(&self.inputs);
                // `/health` needs no credentials, and the error can quote the file.
                inputs.file_error = Some(
                    "the users file is invalid, so the previous users remain in effect; see the log"
                        .to_owned(),
                );
                if inputs.file_settles_at_ns > Some(self.clock.monotonic_ns()) {
                    (inputs.file_settles_at_ns, inputs.import_at_ns) = (None, None);
                }
            }
        }
    }

    /// Changes the users file and puts it into effect.
    pub(crate) fn edit_file(
        &self,
        edit: &dyn Fn(&mut AccessFile) -> Result<(), AccessError>,
    ) -> Result<(), AccessError> {
        let missing = || AccessError::Refused("this broker was started without --users-file".to_owned());
        let mut file = AccessFile::open(self.users_file().ok_or_else(missing)?)?;
        edit(&mut file)?;
        file.save()?;
        self.reload_file();
        // The file was replaced atomically, so it need not settle.
        self.update(|inputs| {
            (inputs.file_settles_at_ns, inputs.import_at_ns) = (Some(0), inputs.import_at_ns.map(|_| 0));
        });
        Ok(())
    }

    /// Changes fields of the inputs that do not affect the directory.
    pub(super) fn update(&self, change: impl FnOnce(&mut Inputs)) {
        let _updating = locked(&self.stamp);
        change(&mut locked(&self.inputs));
    }

    /// Puts a snapshot into effect. `merged` is a version of the file whose edits it includes.
    pub(super) fn install(&self, snapshot: Snapshot, merged: Option<Arc<Entries>>) {
        let updating = locked(&self.stamp);
        let mut inputs = self.inputs();
        if snapshot.revision < inputs.snapshot.revision {
            tracing::warn!("partition 1 has lost recent changes of users and roles; using its older version");
            // The lost changes may include the import of the file.
            inputs.is_adopted = false;
        }
        if let Some(file) = merged {
            (inputs.base, inputs.is_adopted) = (file, true);
        }
        self.publish(Inputs { snapshot: Arc::new(snapshot), ..inputs });
        drop(updating);
        self.save();
    }

    /// Writes the local copy. Calls must not overlap.
    pub(super) fn save(&self) {
        let (Some(copy), inputs) = (&self.local_copy, self.inputs()) else { return };
        let saved = copy.write(&inputs.snapshot, inputs.is_adopted.then_some(&*inputs.base));
        if inputs.is_saved
            && let Err(error) = &saved
        {
            tracing::error!("cannot write {}: {error}; retrying in the background", copy.path.display());
        }
        self.update(|inputs| inputs.is_saved = saved.is_ok());
    }
}
