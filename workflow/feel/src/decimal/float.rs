//! Conversions from and to binary floating point.

use super::big::charge_for;
use super::{Decimal, Representation};
use crate::budget::{self, Exceeded};

/// The cost of a conversion that goes through text, units of work.
const CONVERSION_COST: usize = 250;

impl Decimal {
    /// The nearest double; infinite when out of its range.
    pub fn to_f64(&self) -> f64 {
        if let Representation::Small { mantissa, scale } = &self.0 {
            // Both operands are exact 64-bit floats here, so the division rounds correctly.
            if mantissa.unsigned_abs() < 1 << 53 && (0..=22).contains(scale) {
                return *mantissa as f64 / 10_f64.powi(*scale);
            }
            budget::charge(CONVERSION_COST);
            return format!("{mantissa}e{}", -i64::from(*scale)).parse().unwrap_or(f64::NAN);
        }
        let big = self.to_big();
        budget::charge(2 * CONVERSION_COST);
        charge_for(3 * big.mantissa.bits());
        format!("{}e{}", big.mantissa, -i64::from(big.scale)).parse().unwrap_or(f64::NAN)
    }

    /// Applies a function on 64-bit floats. `None` means that it is undefined for this number. An argument or a result that
    /// is out of range ends the evaluation.
    pub(crate) fn by_float(&self, function: impl FnOnce(f64) -> f64) -> Option<Decimal> {
        let argument = self.to_f64();
        let fits = argument.is_finite() && (argument != 0.0 || self.is_zero());
        let result = function(budget::within(fits.then_some(argument), Exceeded::Float)?);
        // Only zero is a pole of these functions.
        if result.is_infinite() && argument != 0.0 {
            budget::exceed(Exceeded::Float);
        }
        Decimal::from_f64(result)
    }

    /// The shortest decimal that converts back to `value`, with the scale of Java's `Double.toString`, which prints at
    /// least one digit behind the point. `None` for infinities and NaN.
    pub fn from_f64(value: f64) -> Option<Decimal> {
        if !value.is_finite() {
            return None;
        }
        budget::charge(CONVERSION_COST);
        let text = format!("{value:e}");
        let (digits, exponent) = text.split_once('e')?;
        let exponent: i32 = exponent.parse().ok()?;
        let fraction_digits = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i32);
        let mantissa: i128 = digits.replace('.', "").parse().ok()?;
        if mantissa == 0 {
            return Some(Decimal::small(0, 1));
        }
        let plain = (-3..7).contains(&exponent);
        let wanted =
            if plain { (fraction_digits - exponent).max(1) } else { fraction_digits.max(1) - exponent };
        let padding = wanted - (fraction_digits - exponent);
        assert!((0..=8).contains(&padding), "a double has few digits to pad");
        Some(Decimal::small(mantissa * 10_i128.pow(padding as u32), wanted))
    }
}
