//! Decimal numbers with the semantics of Java's `BigDecimal` and the decimal128 context of 34 digits.
//!
//! A number is `mantissa * 10^-scale`. Mantissas up to `i128` are stored inline without an allocation, larger ones in a
//! shared big integer. Operations keep the scale (`1.0` stays `1.0`). They round half-even to the precision of the left
//! operand: 34 digits, or more if that operand was written with more.

mod add;
mod big;
mod compare;
mod divide;
mod float;
mod integer;
mod multiply;
mod round;
mod text;

pub(crate) use big::BigDecimal;
pub use round::Rounding;

use crate::budget;
use std::sync::Arc;

/// The precision of the decimal128 context, digits.
pub const PRECISION: u32 = 34;

/// Why an operation has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalOverflow {
    /// It is undefined, like a division by zero.
    Undefined,
    /// It is beyond the limits in [`crate::limits`].
    Limit,
}

impl DecimalOverflow {
    /// Abandons the current evaluation if a limit is the cause.
    pub(crate) fn end_evaluation(&self) {
        if *self == Self::Limit {
            crate::budget::exceed(crate::budget::Exceeded::Digits);
        }
    }
}

impl std::fmt::Display for DecimalOverflow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the number is out of range")
    }
}

/// A decimal number.
#[derive(Clone, Debug)]
pub struct Decimal(pub(crate) Representation);

#[derive(Clone, Debug)]
pub(crate) enum Representation {
    /// Inline, with the precision [`PRECISION`].
    Small { mantissa: i128, scale: i32 },
    /// Shared, for numbers that do not fit inline or have a higher precision.
    Big(Arc<BigDecimal>),
}

impl Decimal {
    /// Zero with scale 0.
    pub const ZERO: Decimal = Decimal::small(0, 0);
    /// One with scale 0.
    pub const ONE: Decimal = Decimal::small(1, 0);

    /// The number `mantissa * 10^-scale`.
    pub const fn small(mantissa: i128, scale: i32) -> Decimal {
        Decimal(Representation::Small { mantissa, scale })
    }

    /// Whether the value is zero, whatever its scale.
    pub fn is_zero(&self) -> bool {
        match &self.0 {
            Representation::Small { mantissa, .. } => *mantissa == 0,
            Representation::Big(big) => big.is_zero(),
        }
    }

    /// Whether the value is below zero.
    pub fn is_negative(&self) -> bool {
        match &self.0 {
            Representation::Small { mantissa, .. } => *mantissa < 0,
            Representation::Big(big) => big.is_negative(),
        }
    }

    /// The number of digits behind the decimal point; negative for omitted trailing zeros.
    pub fn scale(&self) -> i32 {
        match &self.0 {
            Representation::Small { scale, .. } => *scale,
            Representation::Big(big) => big.scale,
        }
    }

    /// The negated value with the same scale.
    pub fn negate(&self) -> Decimal {
        match &self.0 {
            Representation::Small { mantissa, scale } if *mantissa != i128::MIN => {
                Decimal::small(-mantissa, *scale)
            }
            _ => {
                let big = self.to_big();
                BigDecimal { mantissa: -big.mantissa, ..big }.into_decimal_unchecked()
            }
        }
    }

    /// The absolute value with the same scale.
    pub fn absolute(&self) -> Decimal {
        if self.is_negative() { self.negate() } else { self.clone() }
    }

    /// Mantissa and scale of the inline form.
    pub(crate) fn as_small(&self) -> Option<(i128, i32)> {
        match &self.0 {
            Representation::Small { mantissa, scale } => Some((*mantissa, *scale)),
            Representation::Big(_) => None,
        }
    }

    /// The cost of arithmetic on the number: the size of a big mantissa in 64-bit words, 0 for inline numbers.
    pub(crate) fn weight(&self) -> u64 {
        match &self.0 {
            Representation::Small { .. } => 0,
            Representation::Big(big) => big.mantissa.bits() / 64,
        }
    }

    pub(crate) fn to_big(&self) -> BigDecimal {
        budget::charge(2 * budget::STEP + self.weight() as usize);
        match &self.0 {
            Representation::Small { mantissa, scale } => {
                BigDecimal { mantissa: (*mantissa).into(), scale: *scale, precision: PRECISION }
            }
            Representation::Big(big) => BigDecimal::clone(big),
        }
    }

    pub(crate) fn precision(&self) -> u32 {
        match &self.0 {
            Representation::Small { .. } => PRECISION,
            Representation::Big(big) => big.precision,
        }
    }
}

impl From<i64> for Decimal {
    fn from(value: i64) -> Decimal {
        Decimal::small(i128::from(value), 0)
    }
}

impl From<u64> for Decimal {
    fn from(value: u64) -> Decimal {
        Decimal::small(i128::from(value), 0)
    }
}

impl From<i32> for Decimal {
    fn from(value: i32) -> Decimal {
        Decimal::small(i128::from(value), 0)
    }
}

impl From<usize> for Decimal {
    fn from(value: usize) -> Decimal {
        Decimal::small(value as i128, 0)
    }
}

/// `10^exponent`, if it fits.
pub(crate) const fn power_of_ten(exponent: u32) -> Option<i128> {
    10_i128.checked_pow(exponent)
}

/// The number of decimal digits of `value`; 1 for zero.
pub(crate) const fn digit_count(value: i128) -> u32 {
    match value.unsigned_abs().checked_ilog10() {
        Some(log) => log + 1,
        None => 1,
    }
}

#[cfg(test)]
mod tests;
