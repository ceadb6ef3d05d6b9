//! What is logged: levels, for everything or for a module.

use super::{ConfigError, out_of_range};

/// Levels of the log, the quietest first.
pub const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// A filter in the words of the log's library, which takes a level that it does not know for the name of a module: all
/// others would be silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFilter(String);

impl Default for LogFilter {
    fn default() -> Self {
        Self("info".to_owned())
    }
}

impl LogFilter {
    /// Checks a filter like `info,tidemill_journal=debug`. Nothing at all stands for the default.
    ///
    /// # Errors
    /// A part without a level names those that there are.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let parts: Result<Vec<String>, ConfigError> =
            text.split(',').map(|part| part_of(text, part)).collect();
        Ok(Self(parts?.join(",")))
    }

    /// The filter, as the library reads it.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Modules with their levels; "" is the one for everything else.
    fn parts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.split(',').map(|part| match part.split_once('=') {
            Some(part) => part,
            None if LEVELS.contains(&part) => ("", part),
            None => (part, "trace"),
        })
    }

    /// Modules with a level of their own.
    pub fn modules(&self) -> impl Iterator<Item = &str> {
        self.parts().map(|(module, _)| module).filter(|module| !module.is_empty())
    }

    /// The own level of a module, or the one for everything else.
    pub fn level_of(&self, module: Option<&str>) -> Option<&str> {
        let module = module.unwrap_or_default();
        self.parts().filter(|(name, _)| *name == module).last().map(|(_, level)| level)
    }

    /// The level that counts for a module: its own, that of a module around it, or the one for everything else.
    pub fn effective_level_of(&self, module: Option<&str>) -> &str {
        let wanted = module.unwrap_or_default();
        let counts = self.parts().filter(|(name, _)| wanted.starts_with(name));
        // Without one for everything else, the library logs errors.
        counts.max_by_key(|(name, _)| name.len()).map_or("error", |(_, level)| level)
    }

    /// The same with another level for a module, or for everything else. `None` takes its own level back.
    ///
    /// # Errors
    /// It is no level, or no module.
    pub fn with_level(&self, module: Option<&str>, level: Option<&str>) -> Result<Self, ConfigError> {
        let module = module.unwrap_or_default();
        let kept = self.parts().filter(|(name, _)| *name != module);
        let said = level.map(|level| (module, level));
        let joined = |(name, level): (&str, &str)| match name {
            "" => level.to_owned(),
            name => format!("{name}={level}"),
        };
        // The one for everything else comes first, where people look for it.
        let mut parts: Vec<(&str, &str)> = kept.chain(said).collect();
        parts.sort_by_key(|(name, _)| !name.is_empty());
        Self::parse(&parts.into_iter().map(joined).collect::<Vec<_>>().join(","))
    }
}

fn part_of(text: &str, part: &str) -> Result<String, ConfigError> {
    let part = part.trim();
    let (module, level) = match part.rsplit_once('=') {
        Some((module, level)) => (module.trim(), level.trim()),
        // All that a module of ours says, as the library has it.
        None if part.starts_with("tidemill_") => return Ok(part.to_owned()),
        None => ("", part),
    };
    let level = level.to_lowercase();
    let level = if level == "warning" { "warn" } else { level.as_str() };
    let is_module = !module.contains(|it: char| it == '=' || it.is_whitespace());
    if !LEVELS.contains(&level) || !is_module || (part.contains('=') && module.is_empty()) {
        let range = format!(
            "a level ({}), or levels of modules, like info,tidemill_journal=debug",
            LEVELS.join(", ")
        );
        return Err(out_of_range("--log", format!("'{text}'"), range));
    }
    Ok(if module.is_empty() { level.to_owned() } else { format!("{module}={level}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_known_by_name() {
        for (text, expected) in [
            ("warning", "warn"),
            ("INFO", "info"),
            ("", "info"),
            ("info, tidemill_journal=Debug", "info,tidemill_journal=debug"),
            ("tidemill_raft,warn", "tidemill_raft,warn"),
            ("off", "off"),
        ] {
            assert_eq!(LogFilter::parse(text).unwrap().as_str(), expected, "{text}");
        }
    }

    /// An unknown level turned the whole log off.
    #[test]
    fn what_is_no_level_is_refused_with_all_there_are() {
        for text in ["verbose", "a=b=c", "info,tidemill_journal=loud", "=info", "info,", "info debug"] {
            let error = LogFilter::parse(text).expect_err(text).to_string();
            assert!(
                error.starts_with(&format!("--log is '{text}', but has to be a level (off, error, warn")),
                "{error}"
            );
        }
    }
}
