//! The zone whose clocks `now()`, `today()` and timers go by: a setting, else that of the machine.

use std::ffi::OsStr;
use std::path::Path;

use tidemill_feel::Zone;

use super::{ConfigError, out_of_range};

/// Where regions lie in the names of their files.
const REGIONS: &str = "zoneinfo/";

/// A zone, and who says so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeZone {
    /// The zone.
    pub zone: Zone,
    /// Whether a setting, `TZ` or `/etc/localtime` names it, or what is wrong with that.
    pub source: String,
    /// Whether the machine names an unknown zone, so that UTC has to do.
    pub is_unknown: bool,
}

impl TimeZone {
    /// The setting, else the zone of the machine.
    ///
    /// # Errors
    /// The setting names no zone.
    pub fn resolve(setting: Option<&str>) -> Result<Self, ConfigError> {
        let Some(name) = setting else {
            return Ok(Self::of_machine(std::env::var_os("TZ").as_deref(), Path::new("/etc/localtime")));
        };
        let range = "a region such as Europe/Berlin, or an offset such as +01:00";
        let zone = Zone::from_setting(name).ok_or_else(|| out_of_range("time-zone", name, range))?;
        Ok(Self { zone, source: "--time-zone".to_owned(), is_unknown: false })
    }

    /// As the C library finds it: by the variable, else by the file.
    fn of_machine(variable: Option<&OsStr>, file: &Path) -> Self {
        let (found, source) = match variable {
            Some(text) => {
                let text = text.to_string_lossy();
                let name = text.strip_prefix(':').unwrap_or(&text);
                let found = if name.is_empty() {
                    Some(Zone::UTC)
                } else if name.starts_with('/') {
                    of_file(Path::new(name))
                } else {
                    Zone::from_posix(name)
                };
                (found, format!("TZ={text}"))
            }
            None if !file.exists() => (Some(Zone::UTC), "no zone is set".to_owned()),
            None => (of_file(file), file.display().to_string()),
        };
        Self { zone: found.unwrap_or(Zone::UTC), source, is_unknown: found.is_none() }
    }
}

/// By the name of the file, or of that behind a link; else by what is in it, as where a container has a copy.
fn of_file(path: &Path) -> Option<Zone> {
    let target = std::fs::read_link(path).unwrap_or_else(|_| path.to_owned());
    let name = target.to_str().and_then(|target| target.rsplit_once(REGIONS)).map(|(_, name)| name);
    name.and_then(Zone::from_posix).or_else(|| Zone::from_tzif(&std::fs::read(path).ok()?))
}

#[cfg(test)]
mod tests {
    use super::super::tests::folder;
    use super::*;

    fn check(variable: Option<&str>, file: &Path, expected: &str) {
        let found = TimeZone::of_machine(variable.map(OsStr::new), file);
        assert_eq!(found.zone.to_string(), expected, "{found:?}");
        assert!(!found.is_unknown, "{found:?}");
    }

    #[test]
    fn the_machine_names_its_zone() {
        let folder = folder();
        let (link, none) = (folder.path().join("localtime"), folder.path().join("none"));
        std::os::unix::fs::symlink("/usr/share/zoneinfo/Asia/Tokyo", &link).unwrap();
        check(None, &link, "Asia/Tokyo");
        check(Some("Europe/Berlin"), &link, "Europe/Berlin");
        check(Some(":America/New_York"), &link, "America/New_York");
        check(Some("/usr/share/zoneinfo/Europe/Paris"), &link, "Europe/Paris");
        check(Some(""), &link, "Z");
        check(Some("JST-9"), &none, "+09:00");
        check(None, &none, "Z");
    }

    #[test]
    fn a_zone_that_nobody_knows_is_told() {
        let folder = folder();
        let file = folder.path().join("localtime");
        std::fs::write(&file, "no zone").unwrap();
        for variable in [None, Some("Europe/Nowhere")] {
            let found = TimeZone::of_machine(variable.map(OsStr::new), &file);
            assert!(found.is_unknown && found.zone == Zone::UTC, "{found:?}");
        }
    }

    #[test]
    fn the_setting_wins_and_is_checked() {
        let zone = |name| TimeZone::resolve(Some(name)).map(|found| found.zone.to_string());
        assert_eq!(zone("Europe/Berlin").unwrap(), "Europe/Berlin");
        assert_eq!(zone("+01:00").unwrap(), "+01:00");
        assert_eq!(zone("UTC").unwrap(), "Z");
        let error = zone("Berlin").unwrap_err().to_string();
        assert_eq!(
            error,
            "time-zone is Berlin, but has to be a region such as Europe/Berlin, or an offset such as +01:00"
        );
    }
}
