//! Parsing and formatting, like `new BigDecimal(String)` and `BigDecimal.toString`.

use super::big::{BigDecimal, charge_for, checked_scale};
use super::{Decimal, DecimalOverflow, PRECISION, Representation};
use crate::budget;
use crate::limits::DECIMAL_DIGITS_MAX;
use num_bigint::BigInt;
use std::fmt;

impl Decimal {
    /// Parses `[+-] digits [. digits] [e [+-] digits]`. Digits on one side of the point suffice.
    pub fn parse(text: &str) -> Option<Decimal> {
        Self::try_parse(text).ok()
    }

    /// Like [`Self::parse`], but a number past the limits ends the evaluation.
    pub(crate) fn parse_within_limits(text: &str) -> Option<Decimal> {
        Self::try_parse(text).inspect_err(DecimalOverflow::end_evaluation).ok()
    }

    fn try_parse(text: &str) -> Result<Decimal, DecimalOverflow> {
        budget::charge(40 + 4 * text.len());
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let negative = text.starts_with('-');
        let (number, exponent) = match unsigned.find(['e', 'E']) {
            Some(at) => (&unsigned[..at], parse_exponent(&unsigned[at + 1..])?),
            None => (unsigned, 0),
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = whole.len() + fraction.len();
        let all_digits = whole.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit());
        if digits == 0 || !all_digits {
            return Err(DecimalOverflow::Undefined);
        }
        if digits as u64 > DECIMAL_DIGITS_MAX {
            return Err(DecimalOverflow::Limit);
        }
        let scale = checked_scale(fraction.len() as i64 - exponent)?;
        if digits <= PRECISION as usize {
            let fold = |value: i128, byte: u8| value * 10 + i128::from(byte - b'0');
            let mantissa = whole.bytes().chain(fraction.bytes()).fold(0, fold);
            return Ok(Decimal::small(if negative { -mantissa } else { mantissa }, scale));
        }
        parse_long(whole, fraction, negative, scale)
    }
}

fn parse_exponent(text: &str) -> Result<i64, DecimalOverflow> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(DecimalOverflow::Undefined);
    }
    text.parse::<i32>().map(i64::from).map_err(|_| DecimalOverflow::Limit)
}

fn parse_long(whole: &str, fraction: &str, negative: bool, scale: i32) -> Result<Decimal, DecimalOverflow> {
    let text = format!("{}{whole}{fraction}", if negative { "-" } else { "" });
    charge_for(5 * text.len() as u64);
    let mantissa: BigInt = text.parse().map_err(|_| DecimalOverflow::Undefined)?;
    let mut big = BigDecimal { mantissa, scale, precision: PRECISION };
    big.precision = (big.digits() as u32).max(PRECISION);
    big.into_decimal()
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Representation::Small { mantissa, scale: 0 } = &self.0 {
            budget::spend(2);
            return write!(f, "{mantissa}");
        }
        budget::spend(4);
        charge_for(3 * 64 * self.weight());
        let unscaled = match &self.0 {
            Representation::Small { mantissa, .. } => mantissa.unsigned_abs().to_string(),
            Representation::Big(big) => big.mantissa.magnitude().to_string(),
        };
        if self.is_negative() {
            f.write_str("-")?;
        }
        let scale = i64::from(self.scale());
        let adjusted = unscaled.len() as i64 - 1 - scale;
        if scale == 0 {
            f.write_str(&unscaled)
        } else if scale > 0 && adjusted >= -6 {
            write_plain(f, &unscaled, scale)
        } else {
            write_scientific(f, &unscaled, adjusted)
        }
    }
}

fn write_plain(f: &mut fmt::Formatter<'_>, unscaled: &str, scale: i64) -> fmt::Result {
    let point = unscaled.len() as i64 - scale;
    if point > 0 {
        let (whole, fraction) = unscaled.split_at(point as usize);
        return write!(f, "{whole}.{fraction}");
    }
    f.write_str("0.")?;
    for _ in point..0 {
        f.write_str("0")?;
    }
    f.write_str(unscaled)
}

fn write_scientific(f: &mut fmt::Formatter<'_>, unscaled: &str, adjusted: i64) -> fmt::Result {
    let (first, rest) = unscaled.split_at(1);
    f.write_str(first)?;
    if !rest.is_empty() {
        write!(f, ".{rest}")?;
    }
    if adjusted != 0 { write!(f, "E{adjusted:+}") } else { Ok(()) }
}
