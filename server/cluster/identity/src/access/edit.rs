//! Edits the users file. The file is replaced atomically, and its comments and formatting are preserved.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use toml_edit::{Array, ArrayOfTables, DocumentMut, Item, Table, TableLike, value};

use super::directory::{check_external_name, check_plain_name};
use super::entry::{Entry, List};
use super::{AccessError, Directory, Document, id_of_rule, read_users_file};
use crate::limits::{ACCESS_FILE_BYTES_MAX, IDENTITY_TEXT_CHARS_MAX};
use crate::replication::revocation;
use crate::role::{built_in, is_reserved};
use crate::tenants::DEFAULT_TENANT;
use crate::{HashedPassword, PasswordProof};

/// Only the owner may read a new file, because it contains password hashes.
const MODE: u32 = 0o600;

/// An update of a user. Fields that are `None` stay unchanged.
#[derive(Clone, Debug, Default)]
pub struct UserChange {
    /// The plaintext password. Only its hash is stored.
    pub password: Option<String>,
    /// The roles.
    pub roles: Option<Vec<String>>,
    /// The tenants.
    pub tenants: Option<Vec<String>>,
}

/// An editor for a users file, or for the cluster's directory in the same format.
#[derive(Debug)]
pub struct AccessFile {
    /// Empty for the cluster's directory.
    path: PathBuf,
    document: DocumentMut,
    /// The entries before the changes.
    pub(crate) before: Document,
    /// The text that was parsed last, and its directory. A change is validated several times.
    parsed: RefCell<Option<(String, Arc<Directory>)>>,
    /// Excludes other editors of the file.
    _lock: Option<File>,
}

impl AccessFile {
    /// Opens and locks a users file. A missing file is treated as empty.
    ///
    /// # Errors
    /// The file is unreadable or invalid.
    pub fn open(path: &Path) -> Result<Self, AccessError> {
        let failed = |source| AccessError::File { path: path.into(), source };
        // Resolve symbolic links, so that the target is replaced instead of the link.
        let path = std::fs::canonicalize(path).unwrap_or_else(|_| path.to_path_buf());
        let dir = File::open(parent_dir(&path)).map_err(failed)?;
        dir.lock().map_err(failed)?;
        let text = match read_users_file(&path) {
            Err(AccessError::File { source, .. }) if source.kind() == ErrorKind::NotFound => String::new(),
            read => read?,
        };
        let directory = check(&path, &text)?;
        let document = text.parse::<DocumentMut>().map_err(|error| content_error(&path, error.message()))?;
        Ok(Self {
            path,
            document,
            before: directory.file().clone(),
            parsed: RefCell::new(Some((text, Arc::new(directory)))),
            _lock: Some(dir),
        })
    }

    /// An editor without a file. Its result is read with [`Self::validate`].
    pub(crate) fn in_memory(entries: &Document) -> Self {
        let text = toml::to_string(entries).expect("entries consist of strings and lists");
        let Ok(document) = text.parse() else { unreachable!("serialized TOML is valid") };
        Self {
            path: PathBuf::new(),
            document,
            before: entries.clone(),
            parsed: RefCell::default(),
            _lock: None,
        }
    }

    /// Returns the edited directory if it is valid.
    ///
    /// # Errors
    /// The first invalid entry.
    pub fn validate(&self) -> Result<Arc<Directory>, AccessError> {
        let text = self.document.to_string();
        let directory = match self.parsed.take() {
            Some((parsed, directory)) if parsed == text => directory,
            _ => Arc::new(check(&self.path, &text)?),
        };
        self.parsed.replace(Some((text, Arc::clone(&directory))));
        Ok(directory)
    }

    /// Adds a user.
    ///
    /// # Errors
    /// The user already exists, or the name or the password is invalid.
    pub fn add(&mut self, name: &str, change: &UserChange) -> Result<(), AccessError> {
        self.create(Entry::User(name))?;
        self.change(name, change)
    }

    /// Changes a user.
    ///
    /// # Errors
    /// The user does not exist, or the password is invalid.
    pub fn change(&mut self, name: &str, change: &UserChange) -> Result<(), AccessError> {
        if let Some(password) = &change.password {
            self.set_password(name, &HashedPassword::new(password))?;
        }
        let user = self.entry(Entry::User(name))?;
        for (list, ids) in [(List::Roles, &change.roles), (List::Tenants, &change.tenants)] {
            if let Some(ids) = ids {
                user.insert(list.name(), value(Array::from_iter(ids)));
            }
        }
        Ok(())
    }

    /// Sets a user's password.
    ///
    /// # Errors
    /// The user does not exist, or the name or the password is invalid.
    pub fn set_password(&mut self, name: &str, password: &HashedPassword) -> Result<(), AccessError> {
        let refused =
            |rule| AccessError::Refused(format!("the name of a user with a password must have {rule}"));
        check_plain_name(name).map_err(refused)?;
        let hash = password.0.clone().map_err(AccessError::Refused)?;
        self.entry(Entry::User(name))?.insert("password", value(hash));
        Ok(())
    }

    /// Replaces the password that a user has entered.
    ///
    /// # Errors
    /// The user was deleted or the password was reset since then.
    pub fn replace_password(&mut self, old: &PasswordProof, new: &HashedPassword) -> Result<(), AccessError> {
        let stored = self.entry(Entry::User(&old.name))?.get("password").and_then(Item::as_str);
        if stored.is_none_or(|hash| PasswordProof::new(&old.name, hash) != *old) {
            return Err(AccessError::Invalid("the password was changed by another request".to_owned()));
        }
        self.set_password(&old.name, new)
    }

    /// Removes a user.
    ///
    /// # Errors
    /// The user does not exist.
    pub fn remove(&mut self, name: &str) -> Result<(), AccessError> {
        self.delete(Entry::User(name))
    }

    /// Creates an empty entry.
    ///
    /// # Errors
    /// The entry already exists, or its name is invalid.
    pub fn create(&mut self, entry: Entry<'_>) -> Result<(), AccessError> {
        let name = entry.name();
        let checked = match entry {
            Entry::Tenant(DEFAULT_TENANT) => Ok(()),
            Entry::User(_) | Entry::Group(_) => check_external_name(name),
            Entry::Role(_) | Entry::Tenant(_) | Entry::Rule(_) => check_plain_name(name),
        };
        checked.map_err(|rule| AccessError::Refused(format!("a {} name must have {rule}", entry.kind())))?;
        let replaces_built_in = matches!(entry, Entry::Role(_))
            && built_in(name).is_some()
            && !is_reserved(name)
            && !self.section(entry.section())?.contains_key(name);
        if !replaces_built_in && self.has(entry)? {
            return Err(AccessError::Exists(format!("{} '{name}' already exists", entry.kind())));
        }
        if let Entry::Rule(id) = entry {
            let mut rule = Table::new();
            rule.insert("id", value(id));
            self.rules()?.push(rule);
        } else {
            self.section(entry.section())?.insert(name, Item::Table(Table::new()));
        }
        Ok(())
    }

    /// Whether the entry exists. Built-in roles always do.
    ///
    /// # Errors
    /// The entry's section has an unsupported TOML structure.
    pub fn has(&mut self, entry: Entry<'_>) -> Result<bool, AccessError> {
        match self.entry(entry) {
            Ok(_) => Ok(true),
            Err(AccessError::Unknown(_)) => Ok(false),
            Err(AccessError::Refused(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Like [`Self::has`], but a tenant also exists if it only has members.
    ///
    /// # Errors
    /// The file is invalid.
    pub fn exists(&mut self, entry: Entry<'_>) -> Result<bool, AccessError> {
        Ok(self.has(entry)? || matches!(entry, Entry::Tenant(id) if self.validate()?.tenants().contains(id)))
    }

    /// Sets a text field of an entry, or removes it if `text` is `None`.
    ///
    /// # Errors
    /// There is no such entry, or the text is too long.
    pub fn set(&mut self, entry: Entry<'_>, field: &str, text: Option<&str>) -> Result<(), AccessError> {
        if text.is_some_and(|text| text.chars().count() > IDENTITY_TEXT_CHARS_MAX) {
            let text = format!("the {field} is longer than {IDENTITY_TEXT_CHARS_MAX} characters");
            return Err(AccessError::Refused(text));
        }
        let entry = self.entry(entry)?;
        match text {
            Some(text) => drop(entry.insert(field, value(text))),
            None => drop(entry.remove(field)),
        }
        Ok(())
    }

    /// The permissions of a custom role, as they are written in the file.
    ///
    /// # Errors
    /// There is no such role, or it is a built-in one.
    pub fn permissions(&mut self, role: &str) -> Result<Vec<String>, AccessError> {
        Ok(strings(self.entry(Entry::Role(role))?.get("permissions")))
    }

    /// Replaces the permissions of a custom role.
    ///
    /// # Errors
    /// There is no such role, or it is a built-in one.
    pub fn set_permissions(&mut self, role: &str, permissions: &[String]) -> Result<(), AccessError> {
        let permissions = value(Array::from_iter(permissions));
        self.entry(Entry::Role(role))?.insert("permissions", permissions);
        Ok(())
    }

    /// Assigns a group, role or tenant to an entry. Returns false if it was already assigned.
    ///
    /// # Errors
    /// There is no such entry, or the list is not an array.
    pub fn assign(&mut self, entry: Entry<'_>, list: List, id: &str) -> Result<bool, AccessError> {
        // A user who can already work in the default tenant keeps it. A new user gets only the assigned tenants.
        let keeps_default =
            list == List::Tenants && self.has_default_tenant(entry)? && self.has_roles(entry)?;
        let ids = self.list(entry, list, keeps_default)?;
        let is_new = !ids.iter().any(|item| item.as_str() == Some(id));
        if is_new {
            ids.push(id);
        }
        Ok(is_new)
    }

    /// Unassigns a group, role or tenant from an entry. Returns false if it was not assigned.
    ///
    /// # Errors
    /// As for [`Self::give`]. A single tenant also cannot be removed from `*`.
    pub fn unassign(&mut self, entry: Entry<'_>, list: List, id: &str) -> Result<bool, AccessError> {
        let has_default = list == List::Tenants && self.has_default_tenant(entry)?;
        let ids = self.list(entry, list, has_default)?;
        let count = ids.len();
        ids.retain(|item| item.as_str() != Some(id));
        if ids.len() == count && list == List::Tenants && ids.iter().any(|item| item.as_str() == Some("*")) {
            let text = format!(
                "the {} '{}' has access to all tenants (*), so '{id}' cannot be removed individually",
                entry.kind(),
                entry.name()
            );
            return Err(AccessError::Refused(text));
        }
        Ok(ids.len() < count)
    }

    /// Deletes an entry and all assignments of it.
    ///
    /// # Errors
    /// There is no such entry.
    pub fn delete(&mut self, entry: Entry<'_>) -> Result<(), AccessError> {
        let name = entry.name();
        // A tenant exists as soon as it is assigned, even without an entry of its own.
        let was_assigned =
            entry.assigned_through().map_or(Ok(false), |list| self.unassign_all(list, name))?;
        match self.entry(entry) {
            Err(AccessError::Unknown(_)) if was_assigned => return Ok(()),
            found => drop(found?),
        }
        if let Entry::Rule(id) = entry {
            self.rules()?.retain(|rule| id_of(rule) != id);
        } else {
            self.section(entry.section())?.remove(name);
        }
        Ok(())
    }

    /// Removes an id from the given list of every entry. Returns whether any list contained it.
    fn unassign_all(&mut self, list: List, id: &str) -> Result<bool, AccessError> {
        let mut was_assigned = false;
        let mut unassign = |entry: &mut dyn TableLike| {
            if let Some(ids) = entry.get_mut(list.name()).and_then(Item::as_array_mut) {
                let count = ids.len();
                ids.retain(|item| item.as_str() != Some(id));
                was_assigned |= ids.len() < count;
            }
        };
        for section in ["users", "groups"] {
            let entries = self.section(section)?.iter_mut();
            entries.filter_map(|(_, item)| item.as_table_like_mut()).for_each(&mut unassign);
        }
        self.rules()?.iter_mut().for_each(|rule| unassign(rule));
        Ok(was_assigned)
    }

    fn section(&mut self, name: &str) -> Result<&mut Table, AccessError> {
        let all = self.document.entry(name).or_insert_with(|| {
            let mut table = Table::new();
            table.set_implicit(true);
            Item::Table(table)
        });
        all.as_table_mut()
            .ok_or_else(|| content_error(&self.path, &format!("'{name}' must be written as [{name}.NAME]")))
    }

    fn rules(&mut self) -> Result<&mut ArrayOfTables, AccessError> {
        let all = self.document.entry("claims").or_insert_with(|| Item::ArrayOfTables(ArrayOfTables::new()));
        if all.is_value() {
            // Some people write `claims = [{ ... }]`.
            *all = std::mem::take(all).into_array_of_tables().map_or_else(|other| other, Item::ArrayOfTables);
        }
        all.as_array_of_tables_mut()
            .ok_or_else(|| content_error(&self.path, "'claims' must be written as [[claims]]"))
    }

    fn entry(&mut self, entry: Entry<'_>) -> Result<&mut dyn TableLike, AccessError> {
        let (kind, name) = (entry.kind(), entry.name());
        if matches!(entry, Entry::Role(_))
            && built_in(name).is_some()
            && !self.section("roles")?.contains_key(name)
        {
            return Err(AccessError::Refused(format!("'{name}' is a built-in role and cannot be changed")));
        }
        let found = match entry {
            Entry::Rule(id) => {
                let rule = self.rules()?.iter_mut().find(|rule| id_of(rule) == id);
                rule.map(|rule| rule as &mut dyn TableLike)
            }
            _ => self.section(entry.section())?.get_mut(name).and_then(Item::as_table_like_mut),
        };
        found.ok_or_else(|| AccessError::Unknown(format!("{kind} '{name}' does not exist")))
    }

    /// A list of an entry. A missing one is created, with the default tenant if `has_default` is set.
    fn list(&mut self, entry: Entry<'_>, list: List, has_default: bool) -> Result<&mut Array, AccessError> {
        let path = self.path.clone();
        let item = self.entry(entry)?.entry(list.name());
        let ids = item.or_insert_with(|| value(Array::from_iter(has_default.then_some(DEFAULT_TENANT))));
        ids.as_array_mut().ok_or_else(|| content_error(&path, &format!("'{}' must be an array", list.name())))
    }

    /// Whether the entry is a user without a group that lists tenants. Such a user falls back to the default tenant.
    fn has_default_tenant(&mut self, entry: Entry<'_>) -> Result<bool, AccessError> {
        if self.before.requires_assigned_tenants || !matches!(entry, Entry::User(_)) {
            return Ok(false);
        }
        let groups = strings(self.entry(entry)?.get(List::Groups.name()));
        let groups_list_tenants = |all: &Table| {
            groups.iter().any(|group| all.get(group).is_some_and(|it| it.get(List::Tenants.name()).is_some()))
        };
        Ok(!groups_list_tenants(self.section("groups")?))
    }

    /// Whether a user has a role, directly or through a group.
    fn has_roles(&mut self, user: Entry<'_>) -> Result<bool, AccessError> {
        let user = self.entry(user)?;
        let (roles, groups) = (strings(user.get(List::Roles.name())), strings(user.get(List::Groups.name())));
        let all = self.section("groups")?;
        let grants_roles =
            |group: &String| !strings(all.get(group).and_then(|it| it.get(List::Roles.name()))).is_empty();
        Ok(!roles.is_empty() || groups.iter().any(grants_roles))
    }

    /// Writes an empty list of tenants where the changes have removed the last list.
    pub(crate) fn prevent_default_tenant(&mut self) -> Result<(), AccessError> {
        let edited = self.validate()?;
        let (edited, completed) = (edited.file(), revocation::completed(&self.before, edited.file()));
        for (name, _) in
            completed.users.iter().filter(|(name, user)| user.tenants != edited.users[*name].tenants)
        {
            self.list(Entry::User(name), List::Tenants, false)?;
        }
        let mut lists = BTreeMap::<_, Vec<_>>::new();
        completed
            .claims
            .iter()
            .rev()
            .for_each(|rule| lists.entry(rule.id()).or_default().push(&rule.tenants));
        for (at, rule) in edited.claims.iter().enumerate() {
            if lists.get_mut(&rule.id()).and_then(Vec::pop) != Some(&rule.tenants) {
                let rule = self.rules()?.get_mut(at).expect("the rule was parsed from this document");
                rule.insert(List::Tenants.name(), value(Array::new()));
            }
        }
        Ok(())
    }

    /// Replaces the file atomically, if the new one is valid.
    ///
    /// # Errors
    /// The new contents are invalid or cannot be written. The old file is then unchanged.
    pub fn save(mut self) -> Result<(), AccessError> {
        self.prevent_default_tenant()?;
        self.validate()?;
        let text = self.document.to_string();
        let failed = |source| AccessError::File { path: self.path.clone(), source };
        let mut name = self.path.file_name().unwrap_or_default().to_owned();
        name.push(format!(".{}.new", std::process::id()));
        let new = self.path.with_file_name(name);
        let replaced =
            write(&new, &self.path, text.as_bytes()).and_then(|()| std::fs::rename(&new, &self.path));
        if let Err(error) = replaced {
            let _ = std::fs::remove_file(&new);
            return Err(failed(error));
        }
        File::open(parent_dir(&self.path)).and_then(|dir| dir.sync_all()).map_err(failed)
    }
}

/// The strings in an array; empty if the item is not an array.
fn strings(list: Option<&Item>) -> Vec<String> {
    let items = list.and_then(Item::as_array).into_iter().flatten();
    items.filter_map(|item| item.as_str().map(str::to_owned)).collect()
}

/// The id of a claim rule.
fn id_of(rule: &Table) -> String {
    let text = |name: &str| rule.get(name).and_then(Item::as_str);
    id_of_rule(text("id"), text("claim").unwrap_or_default(), text("value").unwrap_or_default()).into_owned()
}

/// Writes and syncs the replacement for `old`, with the same owner and mode.
fn write(new: &Path, old: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(MODE).open(new)?;
    if let Ok(old) = std::fs::metadata(old) {
        // Changing the owner needs privileges. If the broker then cannot read the file, it logs an error.
        let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
        file.set_permissions(std::fs::Permissions::from_mode(old.mode() & 0o777))?;
    }
    file.write_all(bytes)?;
    file.sync_all()
}

fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn check(path: &Path, text: &str) -> Result<Directory, AccessError> {
    if text.len() as u64 > ACCESS_FILE_BYTES_MAX {
        return Err(content_error(path, &format!("it would be larger than {ACCESS_FILE_BYTES_MAX} bytes")));
    }
    Directory::of(Document::parse(path, text)?).map_err(|message| content_error(path, &message))
}

pub(super) fn content_error(path: &Path, message: &str) -> AccessError {
    if path.as_os_str().is_empty() {
        return AccessError::Invalid(message.to_owned());
    }
    AccessError::Content { path: path.into(), message: message.to_owned() }
}
