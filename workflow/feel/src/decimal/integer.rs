//! Conversions to integers. They drop the fraction, and never wrap around.

use super::{Decimal, Representation, power_of_ten};
use num_bigint::BigInt;
use num_traits::{ToPrimitive, Zero};

impl Decimal {
    /// Whether the value has no fraction: `1`, `1.0`, `2.00`.
    pub fn is_whole(&self) -> bool {
        match &self.0 {
            Representation::Small { mantissa, scale } if *scale > 0 => {
                *mantissa == 0 || power_of_ten(*scale as u32).is_some_and(|unit| mantissa % unit == 0)
            }
            Representation::Small { .. } => true,
            Representation::Big(big) => {
                big.scale <= 0 || self.with_scale(0, super::Rounding::Unnecessary).is_ok()
            }
        }
    }

    /// The integer part, if it fits.
    pub fn to_i64(&self) -> Option<i64> {
        if let Representation::Small { mantissa, scale: 0 } = &self.0 {
            return i64::try_from(*mantissa).ok();
        }
        if self.magnitude() > 20 {
            return None;
        }
        self.truncated()?.to_i64()
    }

    /// The integer part, if it fits.
    pub fn to_u64(&self) -> Option<u64> {
        if self.magnitude() > 20 { None } else { self.truncated()?.to_u64() }
    }

    /// The integer part, or the nearest 32-bit integer.
    pub fn to_i32_saturating(&self) -> i32 {
        let nearest = if self.is_negative() { i32::MIN } else { i32::MAX };
        self.to_i64().and_then(|number| i32::try_from(number).ok()).unwrap_or(nearest)
    }

    /// The integer part; `None` if it would exceed the maximal number of digits.
    pub fn truncated(&self) -> Option<BigInt> {
        if self.is_zero() || self.magnitude() < 0 {
            return Some(BigInt::zero());
        }
        let whole = self.with_scale(0, super::Rounding::Down).ok()?;
        Some(whole.to_big().mantissa)
    }
}
