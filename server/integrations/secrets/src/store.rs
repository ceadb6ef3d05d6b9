//! The sources of secrets: a directory and environment variables. Values are read on each use, so they can be rotated.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_core::{ContextError, ErrorContext};
use tidemill_model::secret_inputs::is_valid_name;
use tidemill_record::DEFAULT_TENANT;

use crate::SecretStoreError::{Invalid, Unreadable};
use crate::limits::{LISTED_SECRET_COUNT_MAX, SECRET_BYTES_MAX};
use crate::{Resolver, SecretStoreError};

/// Separates the tenant from the name in an environment variable. Names that contain it are not looked up there, so that
/// no tenant can name a variable of another tenant.
const TENANT_SEPARATOR: &str = "__";

tidemill_core::settings! {
    /// The command-line options of the store.
    #[command(about = None, long_about = None)]
    pub struct SecretSettings {
        /// Directory with one file per secret. The secrets of a tenant are in a subdirectory with the tenant's ID
        /// [default: disabled]
        #[arg(value_name = "DIR", help_heading = "Secrets")]
        machine off secrets_dir: PathBuf,
        /// Prefix of the environment variables that hold secrets. With an empty prefix, no variables are read
        #[arg(value_name = "PREFIX", help_heading = "Secrets")]
        machine off secrets_env_prefix: String = "TIDEMILL_SECRET_",
    }
}

impl SecretSettings {
    /// Creates the store.
    ///
    /// # Errors
    /// The directory cannot be read, or the prefix is invalid.
    pub fn open(&self) -> Result<Secrets, SecretStoreError> {
        if let Some(directory) = &self.secrets_dir {
            fs::read_dir(directory)
                .context(format_args!("cannot read --secrets-dir {}", directory.display()))?;
        }
        let prefix = self.secrets_env_prefix();
        if !prefix.is_empty() && !is_valid_name(&prefix) {
            return Err(Invalid(
                "--secrets-env-prefix may contain only letters, digits, '_', '-' and '.'".to_owned(),
            ));
        }
        Ok(Secrets {
            directory: self.secrets_dir.as_deref().map(Into::into),
            prefix: (!prefix.is_empty()).then(|| prefix.into()),
        })
    }
}

/// The secret store. Clones are cheap. The default store is empty.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    directory: Option<Arc<Path>>,
    prefix: Option<Arc<str>>,
}

impl Secrets {
    /// Creates a resolver for one job or request of a tenant. An empty ID means the default tenant.
    pub fn resolver(&self, tenant: &str) -> Resolver {
        Resolver::new(self.clone(), tenant)
    }

    /// The names of a tenant's secrets.
    ///
    /// # Errors
    /// The directory cannot be read, or there are too many secrets.
    pub fn names(&self, tenant: &str) -> Result<BTreeSet<String>, SecretStoreError> {
        let mut names = BTreeSet::new();
        if let Some(prefix) = self.prefix_of(tenant) {
            let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
            let own = variables.filter_map(|variable| variable.strip_prefix(&prefix).map(str::to_owned));
            names.extend(own.filter(|name| is_valid_name(name) && is_unambiguous(name)));
        }
        let unreadable = |error| Unreadable(ContextError::new("cannot read --secrets-dir", error));
        let entries = match self.directory_of(tenant).map(fs::read_dir) {
            Some(Ok(entries)) => entries,
            Some(Err(error)) if !is_absent(&error) => return Err(unreadable(error)),
            _ => return Ok(names),
        };
        for entry in entries {
            let entry = entry.map_err(unreadable)?;
            let name = entry.file_name().into_string().ok();
            names.extend(name.filter(|name| is_valid_name(name) && entry.path().is_file()));
            if names.len() > LISTED_SECRET_COUNT_MAX {
                return Err(SecretStoreError::TooMany);
            }
        }
        Ok(names)
    }

    /// Reads a secret. A file takes precedence over a variable. The error never contains a value.
    pub(crate) fn read(&self, tenant: &str, name: &str) -> Result<String, String> {
        if !is_valid_name(name) {
            return Err("a name has up to 240 letters, digits, '_', '-' and '.'".to_owned());
        }
        let value = match self.read_from_directory(tenant, name)? {
            Some(value) => value,
            None => self.read_from_environment(tenant, name)?.ok_or_else(|| self.not_found(tenant, name))?,
        };
        if value.is_empty() { Err("it is empty".to_owned()) } else { Ok(value) }
    }

    fn read_from_directory(&self, tenant: &str, name: &str) -> Result<Option<String>, String> {
        let Some(path) = self.directory_of(tenant).map(|directory| directory.join(name)) else {
            return Ok(None);
        };
        let text = match fs::metadata(&path) {
            Ok(metadata) if metadata.is_file() => read_file(&path).map_err(|error| error.to_string()),
            Err(error) if !is_absent(&error) => Err(error.to_string()),
            // Opening a named pipe would block.
            _ => return Ok(None),
        };
        let text = text.map_err(|error| format!("cannot read its file: {error}"))?;
        Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
    }

    fn read_from_environment(&self, tenant: &str, name: &str) -> Result<Option<String>, String> {
        let Some(value) = self.variables(tenant, name).iter().find_map(std::env::var_os) else {
            return Ok(None);
        };
        if value.len() as u64 > SECRET_BYTES_MAX {
            return Err(format!("it is larger than {SECRET_BYTES_MAX} bytes"));
        }
        value.into_string().map(Some).map_err(|_| "it is not UTF-8 text".to_owned())
    }

    /// The environment variables that can hold a secret, in order of precedence. As in Camunda, `api-key` is also found
    /// as `api_key` and `API_KEY`.
    pub(crate) fn variables(&self, tenant: &str, name: &str) -> Vec<String> {
        let portable = name.replace(['.', '-'], "_");
        let Some(prefix) = self.prefix_of(tenant).filter(|_| is_unambiguous(&portable)) else {
            return Vec::new();
        };
        [name, &portable, &portable.to_ascii_uppercase()].map(|name| format!("{prefix}{name}")).into()
    }

    fn not_found(&self, tenant: &str, name: &str) -> String {
        let file = if is_default(tenant) { name.to_owned() } else { format!("{tenant}/{name}") };
        let variable = self.variables(tenant, name).pop();
        let variable = variable.map(|variable| format!(", or set the environment variable {variable}"));
        format!("it does not exist; create the file {file} in --secrets-dir{}", variable.unwrap_or_default())
    }

    fn directory_of(&self, tenant: &str) -> Option<PathBuf> {
        let directory = self.directory.as_deref()?;
        if is_default(tenant) {
            Some(directory.to_owned())
        } else {
            is_valid_name(tenant).then(|| directory.join(tenant))
        }
    }

    fn prefix_of(&self, tenant: &str) -> Option<String> {
        let prefix = self.prefix.as_deref()?;
        if is_default(tenant) {
            return Some(prefix.to_owned());
        }
        is_valid_name(tenant).then(|| format!("{prefix}{tenant}{TENANT_SEPARATOR}"))
    }
}

fn is_default(tenant: &str) -> bool {
    tenant.is_empty() || tenant == DEFAULT_TENANT
}

fn is_unambiguous(name: &str) -> bool {
    !name.starts_with('_') && !name.contains(TENANT_SEPARATOR)
}

fn is_absent(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Reads a text file that contains a secret.
///
/// # Errors
/// It cannot be read, is too large, or is not text. The error does not quote the content.
pub fn read_file(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read? as u64 > SECRET_BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than {SECRET_BYTES_MAX} bytes")));
    }
    // The decoder's message may quote the content.
    tidemill_model::encoding::decode(&bytes)
        .map(Into::into)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8 or UTF-16 text"))
}
