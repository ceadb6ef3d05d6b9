//! The files of one partition's history.
//!
//! ```text
//! history/PARTITION/definitions.db   what was deployed
//!                   open.db          instances that run; counts; the place in the log
//!                   2026-12-22.db    instances that ended on that day; removed whole
//!                   *.damaged        a file that could not be read, the last one of its name
//! ```

use std::path::{Path, PathBuf};

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

/// Endings of files that SQLite keeps beside a database.
const COMPANIONS: [&str; 2] = ["-wal", "-shm"];

/// A day on which instances ended, UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Day(Date);

impl Day {
    /// The day of a time, epoch ms.
    pub fn of(time_ms: i64) -> Self {
        let time = Timestamp::from_millisecond(time_ms).unwrap_or(Timestamp::UNIX_EPOCH);
        Self(time.to_zoned(TimeZone::UTC).date())
    }

    /// The earliest one.
    pub const MIN: Self = Self(Date::MIN);

    /// When it is over, epoch ms.
    pub fn end_ms(self) -> i64 {
        let next = self.0.checked_add(1.days()).unwrap_or(Date::MAX);
        next.to_zoned(TimeZone::UTC).map_or(i64::MAX, |start| start.timestamp().as_millisecond())
    }

    /// So many days earlier.
    pub fn minus(self, days: u32) -> Self {
        Self(self.0.checked_sub(i64::from(days).days()).unwrap_or(Date::MIN))
    }

    /// The same as a number, for names that SQL takes.
    pub fn number(self) -> i64 {
        (i64::from(self.0.year()) * 100 + i64::from(self.0.month())) * 100 + i64::from(self.0.day())
    }

    fn of_file(name: &str) -> Option<Self> {
        name.strip_suffix(".db")?.parse().ok().map(Self)
    }
}

/// The folder.
#[derive(Clone, Debug)]
pub struct Files {
    folder: PathBuf,
}

impl Files {
    /// Makes the folder where it is missing.
    pub fn open(folder: &Path) -> std::io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        Ok(Self { folder: folder.to_owned() })
    }

    /// What was deployed.
    pub fn definitions(&self) -> PathBuf {
        self.folder.join("definitions.db")
    }

    /// What runs.
    pub fn running(&self) -> PathBuf {
        self.folder.join("open.db")
    }

    /// What ended on a day.
    pub fn day(&self, day: Day) -> PathBuf {
        self.folder.join(format!("{}.db", day.0))
    }

    /// The days that there are, the newest first.
    pub fn days(&self) -> std::io::Result<Vec<Day>> {
        let mut days = Vec::new();
        for entry in std::fs::read_dir(&self.folder)? {
            days.extend(entry?.file_name().to_str().and_then(Day::of_file));
        }
        days.sort_unstable_by(|one, other| other.cmp(one));
        Ok(days)
    }

    /// Bytes of a database with what stands beside it.
    pub fn byte_count(path: &Path) -> u64 {
        let length = |path: &Path| path.metadata().map_or(0, |metadata| metadata.len());
        length(path) + COMPANIONS.iter().map(|ending| length(&with(path, ending))).sum::<u64>()
    }

    /// The write-ahead log of a database.
    pub fn log_of(path: &Path) -> PathBuf {
        with(path, COMPANIONS[0])
    }

    /// Removes a database. One that is being read stays until its reader is done.
    pub fn remove(path: &Path) -> std::io::Result<()> {
        for ending in COMPANIONS {
            remove_if_there(&with(path, ending))?;
        }
        remove_if_there(path)
    }

    /// Puts a damaged database aside, in place of an earlier one.
    pub fn put_aside(path: &Path) -> std::io::Result<()> {
        for ending in COMPANIONS {
            remove_if_there(&with(path, ending))?;
        }
        match std::fs::rename(path, with(path, ".damaged")) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

fn with(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

fn remove_if_there(path: &Path) -> std::io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_those_of_the_calendar() {
        let day = Day::of(1_798_761_599_000);
        assert_eq!(day.0.to_string(), "2026-12-31");
        assert_eq!(day.minus(31).0.to_string(), "2026-11-30");
        assert_eq!(Day::of_file("2026-12-31.db"), Some(day));
        assert_eq!((day.end_ms(), Day::of(day.end_ms() - 1)), (1_798_761_600_000, day));
        assert_eq!(Day::of_file("open.db"), None);
    }
}
