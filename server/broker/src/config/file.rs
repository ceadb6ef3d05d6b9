//! Reads the configuration file, and explains its errors.

use std::path::Path;

use clap::{Arg, Args, Command};
use tidemill_model::encoding;

use super::{ConfigError, Settings, nearest};

/// The error message for an unknown key.
fn unknown_key(name: &str) -> String {
    let flags = Settings::augment_args(Command::new("start"));
    let known = flags.get_arguments().filter_map(|flag| flag.get_long()).filter(|name| *name != "config");
    match nearest(name, known) {
        Some(near) => format!("there is no setting '{name}'; did you mean '{near}'?"),
        None => format!("there is no setting '{name}'; `tidemill start --help` has them all"),
    }
}

/// The position of the top-level key that causes an error. Serde loses it for flattened and unknown settings.
fn invalid_key(text: &str, message: &str) -> Option<std::ops::Range<usize>> {
    let entries: std::collections::BTreeMap<toml::Spanned<String>, toml::Value> =
        toml::from_str(text).ok()?;
    entries.into_iter().find_map(|(key, value)| {
        let error = toml::Table::from_iter([(key.get_ref().clone(), value)]).try_into::<Settings>().err()?;
        (error.message() == message).then(|| key.span())
    })
}

/// Adds the value that was most likely meant to a message like "unknown variant `urng`, expected one of `auto`, ...".
fn with_nearest_value(message: &str) -> String {
    let mut quoted = message.split('`').skip(1).step_by(2);
    let is_value = message.starts_with("unknown variant");
    let near = quoted.next().filter(|_| is_value).and_then(|value| nearest(value, quoted));
    near.map_or_else(|| message.to_owned(), |near| format!("{message}; did you mean '{near}'?"))
}

impl Settings {
    /// Takes the settings that no flag or environment variable has set from the configuration file.
    ///
    /// # Errors
    /// The file cannot be read or is invalid. The error names the line.
    pub fn with_file(self) -> Result<Self, ConfigError> {
        let file = self.config.as_deref().map(Self::from_file).transpose()?;
        Ok(self.or(file.unwrap_or_default()))
    }

    fn from_file(path: &Path) -> Result<Self, ConfigError> {
        let bytes = std::fs::read(path)
            .map_err(|source| ConfigError::Unreadable { path: path.to_path_buf(), source })?;
        let malformed = |message: String| ConfigError::Malformed { path: path.to_path_buf(), message };
        let text = encoding::decode(&bytes).map_err(|error| malformed(error.to_string()))?;
        let settings: Self = toml::from_str(&text).map_err(|error| {
            let span = error.span().filter(|span| span.start > 0);
            let span = span.or_else(|| invalid_key(&text, error.message())).unwrap_or_default();
            let line = 1 + text[..span.start].matches('\n').count();
            let message = error.message().lines().next().unwrap_or_default();
            let message = match text.get(span).filter(|_| message.starts_with("unknown field")) {
                Some(name) => unknown_key(name),
                None => with_nearest_value(message),
            };
            malformed(format!("line {line}: {message}"))
        })?;
        match &settings.base_dir {
            Some(base) => settings.relative_to(&path.with_file_name("").join(base)).map_err(malformed),
            None => Ok(settings),
        }
    }

    /// Makes the relative paths of all flags that take a file or a directory start at `base`.
    fn relative_to(&self, base: &Path) -> Result<Self, String> {
        let base = std::path::absolute(base).map_err(|error| error.to_string())?;
        let mut table = toml::Table::try_from(self).map_err(|error| error.to_string())?;
        let flags = Self::augment_args(Command::new("start"));
        let is_path =
            |flag: &&Arg| flag.get_value_names().is_some_and(|it| it[0] == "FILE" || it[0] == "DIR");
        for name in flags.get_arguments().filter(is_path).filter_map(Arg::get_long) {
            let paths = match table.get_mut(name) {
                Some(toml::Value::Array(items)) => &mut items[..],
                value => value.map(std::slice::from_mut).unwrap_or_default(),
            };
            for value in paths {
                let path = value.as_str().filter(|it| !it.is_empty()).map(|it| base.join(it));
                path.into_iter().for_each(|it| *value = it.display().to_string().into());
            }
        }
        table.remove("base-dir");
        table.try_into().map_err(|error: toml::de::Error| error.to_string())
    }
}
