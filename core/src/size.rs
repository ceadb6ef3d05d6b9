//! The parser for all sizes in flags, environment variables and the configuration file.

use std::fmt;
use std::str::FromStr;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::InvalidValue;

/// Names of the units, for powers of 1024.
const UNITS: [&str; 5] = ["bytes", "KiB", "MiB", "GiB", "TiB"];

/// A size as a count of units of 1024^`POWER` bytes.
///
/// It is written as a plain number of these units, or with a unit of its own: `2G`, `2Gi`, `2GiB` and `2GB` are all 2^31
/// bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Size<const POWER: usize>(pub u64);

/// A size in bytes.
pub type ByteCount = Size<0>;
/// A size in KiB.
pub type KibCount = Size<1>;
/// A size in MiB.
pub type MibCount = Size<2>;

impl<const POWER: usize> Size<POWER> {
    /// A clap value parser for sizes from `MIN` to `MAX` units.
    ///
    /// # Errors
    /// The text is not a size, or is out of range.
    pub fn within<const MIN: usize, const MAX: usize>(text: &str) -> Result<usize, InvalidValue> {
        let count = usize::try_from(text.parse::<Self>()?.0).ok().filter(|count| (MIN..=MAX).contains(count));
        count.ok_or_else(|| InvalidValue(format!("expected {MIN} to {MAX} {}", UNITS[POWER])))
    }
}

impl<const POWER: usize> FromStr for Size<POWER> {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let invalid = || {
            InvalidValue(format!(
                "expected a whole number of {}, or one with a unit, such as 512M or 2GiB",
                UNITS[POWER]
            ))
        };
        let text = text.trim();
        let text = text.strip_prefix('+').unwrap_or(text);
        let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
        let power = match &*unit.trim().to_ascii_uppercase() {
            "" => POWER,
            "B" => 0,
            "K" | "KI" | "KIB" | "KB" => 1,
            "M" | "MI" | "MIB" | "MB" => 2,
            "G" | "GI" | "GIB" | "GB" => 3,
            "T" | "TI" | "TIB" | "TB" => 4,
            _ => return Err(invalid()),
        };
        let bytes = u128::from(number.parse::<u64>().map_err(|_| invalid())?) << (10 * power);
        let unit_bytes = 1 << (10 * POWER);
        if bytes % unit_bytes != 0 {
            return Err(invalid());
        }
        u64::try_from(bytes / unit_bytes)
            .map(Self)
            .map_err(|_| InvalidValue("the size is too large".to_owned()))
    }
}

impl<'de, const POWER: usize> Deserialize<'de> for Size<POWER> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SizeVisitor)
    }
}

struct SizeVisitor<const POWER: usize>;

impl<const POWER: usize> Visitor<'_> for SizeVisitor<POWER> {
    type Value = Size<POWER>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number of {}, or a string such as \"2GiB\"", UNITS[POWER])
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Self::Value, E> {
        Ok(Size(number))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Self::Value, E> {
        u64::try_from(number).map(Size).map_err(|_| E::invalid_value(de::Unexpected::Signed(number), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        text.parse().map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        for (text, bytes) in [
            ("2147483648", 2 << 30),
            (" 2G", 2 << 30),
            ("2Gi", 2 << 30),
            ("512 MiB", 512 << 20),
            ("300m", 300 << 20),
            ("64KB", 64 << 10),
            ("1t", 1 << 40),
            ("+7B", 7),
        ] {
            assert_eq!(text.parse::<ByteCount>(), Ok(Size(bytes)), "{text}");
        }
        for text in ["", "G", "-1", "1.5G", "2 gallons", "2iB", "99999999999T"] {
            assert!(text.parse::<ByteCount>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_plain_number_has_the_unit_of_its_setting() {
        assert_eq!("16".parse::<KibCount>(), Ok(Size(16)));
        assert_eq!("16MiB".parse::<KibCount>(), Ok(Size(16 << 10)));
        assert!("1500B".parse::<KibCount>().unwrap_err().0.contains("whole number of KiB"));
        assert_eq!(MibCount::within::<0, 2048>("2G"), Ok(2048));
        assert_eq!(MibCount::within::<0, 2047>("2G"), Err(InvalidValue("expected 0 to 2047 MiB".to_owned())));
    }
}
