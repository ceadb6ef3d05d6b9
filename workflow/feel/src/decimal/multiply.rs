//! Multiplication and power. Results are rounded half-even to the precision of the left operand.

use super::add::fits;
use super::big::{BigDecimal, checked_scale};
use super::divide::divide_to_precision;
use super::{Decimal, DecimalOverflow, Representation, digit_count};
use num_bigint::BigInt;

/// The maximal exponent in Java's `BigDecimal.pow`.
const EXPONENT_MAX: u32 = 999_999_999;

impl Decimal {
    /// The product.
    pub fn multiply(&self, other: &Decimal) -> Result<Decimal, DecimalOverflow> {
        if let (
            Representation::Small { mantissa: left, scale: left_scale },
            Representation::Small { mantissa: right, scale: right_scale },
        ) = (&self.0, &other.0)
            && let Some(product) = product_within_precision(*left, *right)
            && let Some(scale) = left_scale.checked_add(*right_scale)
        {
            return Decimal::small(product, scale).bounded();
        }
        multiply_to_precision(&self.to_big(), &other.to_big(), self.precision())?.into_decimal()
    }

    /// The value to an integer power. Uses the algorithm of ANSI X3.274 like Java, so that results have the same
    /// digits.
    pub fn power(&self, exponent: i32) -> Result<Decimal, DecimalOverflow> {
        let magnitude = exponent.unsigned_abs();
        if exponent < 0 && self.is_zero() {
            return Err(DecimalOverflow::Undefined);
        }
        if magnitude > EXPONENT_MAX {
            return Err(DecimalOverflow::Limit);
        }
        if exponent == 0 {
            return Ok(Decimal::ONE);
        }
        let precision = self.precision();
        let working = precision + digit_count(i128::from(magnitude)) + 1;
        let base = self.to_big();
        let mut result = BigDecimal { mantissa: BigInt::from(1), scale: 0, precision };
        for bit in (0..32 - magnitude.leading_zeros()).rev() {
            result = multiply_to_precision(&result, &result, working)?;
            if magnitude >> bit & 1 == 1 {
                result = multiply_to_precision(&result, &base, working)?;
            }
        }
        if exponent < 0 {
            let one = BigDecimal { mantissa: BigInt::from(1), scale: 0, precision };
            result = divide_to_precision(&one, &result, working)?;
        }
        let result = result.rounded_to(u64::from(precision))?;
        BigDecimal { precision, ..result }.into_decimal()
    }

    fn bounded(self) -> Result<Decimal, DecimalOverflow> {
        checked_scale(i64::from(self.scale())).map(|_| self)
    }
}

/// The product, if it needs no rounding. Most factors fit 64 bits, so their product fits 128 bits.
fn product_within_precision(left: i128, right: i128) -> Option<i128> {
    let product = match (i64::try_from(left), i64::try_from(right)) {
        (Ok(left), Ok(right)) => i128::from(left) * i128::from(right),
        _ => left.checked_mul(right)?,
    };
    fits(product).then_some(product)
}

fn multiply_to_precision(
    left: &BigDecimal,
    right: &BigDecimal,
    precision: u32,
) -> Result<BigDecimal, DecimalOverflow> {
    let scale = checked_scale(i64::from(left.scale) + i64::from(right.scale))?;
    let product = BigDecimal { mantissa: &left.mantissa * &right.mantissa, scale, precision: left.precision };
    product.rounded_to(u64::from(precision))
}
