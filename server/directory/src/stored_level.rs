//! The key `format` of `tidemill.toml`: a string that names the required release. Release 0.1 wrote the number 1, and prints the
//! string in its error.
//!
//! A level below the lowest one is stored after the release that its peers need, so that no earlier release opens the data.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tidemill_core::level::Level;

/// The format of release 0.1.
const FIRST: u32 = 1;
const NEEDS: &str = "needs Tidemill ";
const OR_LATER: &str = " or later";
const UPGRADING: &str = " to finish its upgrade from ";

#[derive(Deserialize)]
#[serde(untagged)]
enum Stored {
    Number(u32),
    Text(String),
}

pub fn serialize<S: Serializer>(level: &Level, serializer: S) -> Result<S::Ok, S::Error> {
    let needed = level.needed_of_peers();
    let upgrade = if needed == *level { String::new() } else { format!("{UPGRADING}{level}") };
    format!("{NEEDS}{needed}{OR_LATER}{upgrade}").serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Level, D::Error> {
    let text = match Stored::deserialize(deserializer)? {
        Stored::Number(FIRST) => return Ok(Level::FIRST),
        Stored::Number(other) => return Err(Error::custom(format!("unknown format {other}"))),
        Stored::Text(text) => text,
    };
    let (needed, earlier) = text.split_once(UPGRADING).unwrap_or((&text, ""));
    let release = needed.strip_prefix(NEEDS).and_then(|text| text.strip_suffix(OR_LATER));
    let level = release.map(Level::of_release).filter(|level| Some(level.release()) == release);
    level
        .map(|level| if earlier.is_empty() { level } else { Level::of_release(earlier) })
        .ok_or_else(|| Error::custom(format!("it {text}, but this is version {}", env!("CARGO_PKG_VERSION"))))
}
