//! The files and secrets that a sink may use.
//!
//! A sink in the configuration file may use anything that the broker can read. A sink that is added through the API is
//! restricted, so that the API cannot be used to overwrite the broker's files or to send them to another server.

use std::fmt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The prefix of the environment variables that a restricted sink may read.
const VARIABLE_PREFIX: &str = "SINK_";

/// Resolves the paths and secrets in a definition.
#[derive(Clone, Debug)]
pub struct Access {
    /// The directory of relative paths.
    pub base: PathBuf,
    /// The other directories that may be used; `None` for no restriction.
    pub allowed: Option<Vec<PathBuf>>,
}

impl Access {
    /// Resolves a path.
    pub(crate) fn path(&self, path: &Path) -> Result<PathBuf, String> {
        let resolved = self.base.join(path);
        let Some(allowed) = &self.allowed else { return Ok(resolved) };
        let is_inside = path.is_relative() || allowed.iter().any(|directory| path.starts_with(directory));
        if is_inside && !path.components().any(|part| part == Component::ParentDir) {
            return Ok(resolved);
        }
        Err(format!(
            "a sink that is added through the API cannot use {}; use a path relative to {}, allow its directory with \
             --sink-dir, or define the sink in the configuration file",
            path.display(),
            self.base.display()
        ))
    }

    /// Resolves the location of a secret. It is not read yet.
    pub(crate) fn secret(&self, source: &SecretSource) -> Result<Secret, String> {
        match source {
            SecretSource::File(path) => self.path(path).map(|path| Secret(SecretSource::File(path))),
            SecretSource::Variable(name) if self.allowed.is_some() && !name.starts_with(VARIABLE_PREFIX) => {
                Err(format!(
                    "a sink that is added through the API can read only environment variables that start with \
                 {VARIABLE_PREFIX}, not {name}"
                ))
            }
            SecretSource::Variable(_) => Ok(Secret(source.clone())),
        }
    }

    /// Like [`Self::secret`], for an optional setting.
    pub(crate) fn optional_secret(&self, source: Option<&SecretSource>) -> Result<Option<Secret>, String> {
        source.map(|source| self.secret(source)).transpose()
    }
}

/// The location of a secret: `{ file = "PATH" }` or `{ env = "NAME" }`.
#[derive(Clone, Debug)]
pub enum SecretSource {
    /// A text file.
    File(PathBuf),
    /// An environment variable.
    Variable(String),
}

impl SecretSource {
    /// Parses the setting. The error does not quote it, because it may be the secret itself.
    pub fn from_value(value: &Value) -> Result<Self, &'static str> {
        let field =
            value.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
        match field.and_then(|(kind, name)| Some((kind.as_str(), name.as_str()?))) {
            Some(("file", path)) => Ok(Self::File(path.into())),
            Some(("env", name)) => Ok(Self::Variable(name.to_owned())),
            _ => Err(r#"a secret cannot be given directly; use { file = "PATH" } or { env = "NAME" }"#),
        }
    }
}

impl<'de> Deserialize<'de> for SecretSource {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_value(&Value::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// A secret that a sink may read. Sinks read it on each connection, so it can be rotated without a restart.
#[derive(Clone, Debug)]
pub struct Secret(SecretSource);

impl Secret {
    /// Reads it, without surrounding white space.
    pub(crate) fn read(&self) -> Result<String, String> {
        let text = match &self.0 {
            SecretSource::Variable(name) => std::env::var(name).map_err(|_| "it is not set".to_owned()),
            SecretSource::File(path) => tidemill_secrets::read_file(path).map_err(|error| error.to_string()),
        };
        let text = text.map_err(|error| format!("cannot read {self}: {error}"))?;
        if text.trim().is_empty() { Err(format!("{self} is empty")) } else { Ok(text.trim().to_owned()) }
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            SecretSource::File(path) => write!(out, "the file {}", path.display()),
            SecretSource::Variable(name) => write!(out, "the environment variable {name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restricted_sink_stays_inside_its_directories() {
        let access = Access { base: "/data/files".into(), allowed: Some(vec!["/mnt/out".into()]) };
        assert_eq!(access.path("a/b".as_ref()), Ok("/data/files/a/b".into()));
        assert_eq!(access.path("/mnt/out/a".as_ref()), Ok("/mnt/out/a".into()));
        for path in ["../state.json", "a/../../b", "/mnt/output", "/mnt/out/../x", "/etc"] {
            assert!(access.path(path.as_ref()).is_err(), "{path}");
        }
        assert!(access.secret(&SecretSource::Variable("HOME".into())).is_err());
        assert!(access.secret(&SecretSource::Variable("SINK_TOKEN".into())).is_ok());
    }

    #[test]
    fn secret_files_are_read_as_editors_save_them() {
        let directory = tempfile::tempdir().unwrap();
        let access = Access { base: directory.path().into(), allowed: None };
        let secret = access.secret(&SecretSource::File("secret".into())).unwrap();
        for content in [&b"pw"[..], b"\xef\xbb\xbfpw\r\n", b"\xff\xfep\0w\0\r\0\n\0"] {
            std::fs::write(directory.path().join("secret"), content).unwrap();
            assert_eq!(secret.read().as_deref(), Ok("pw"));
        }
    }
}
