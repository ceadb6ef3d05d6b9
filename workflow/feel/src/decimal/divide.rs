//! Division and remainder.

use super::big::{BigDecimal, big_power_of_ten, charge_for, checked_scale};
use super::{Decimal, DecimalOverflow, Representation, digit_count, power_of_ten};
use crate::budget;
use num_bigint::BigInt;
use num_traits::Zero;

impl Decimal {
    /// The quotient, rounded half-even to the precision of the dividend. An exact quotient has the difference of the
    /// scales as its scale, or more digits if needed: `6 / 2` is `3`, `1 / 4` is `0.25`.
    pub fn divide(&self, divisor: &Decimal) -> Result<Decimal, DecimalOverflow> {
        if divisor.is_zero() {
            return Err(DecimalOverflow::Undefined);
        }
        if let Some(quotient) = divide_small(self, divisor) {
            return Ok(quotient);
        }
        divide_to_precision(&self.to_big(), &divisor.to_big(), self.precision())?.into_decimal()
    }

    /// The remainder with the sign of the dividend.
    pub fn remainder(&self, divisor: &Decimal) -> Result<Decimal, DecimalOverflow> {
        if divisor.is_zero() {
            return Err(DecimalOverflow::Undefined);
        }
        if self.absolute() < divisor.absolute() {
            return Ok(self.clone());
        }
        if let Some((left, right, scale)) = super::add::aligned(self, divisor) {
            return Ok(Decimal::small(left.checked_rem(right).unwrap_or(0), scale));
        }
        let (left, right) = (self.to_big(), divisor.to_big());
        let scale = i64::from(left.scale.max(right.scale));
        charge_for(left.mantissa.bits() + right.mantissa.bits());
        let mantissa = left.mantissa_at(scale)? % right.mantissa_at(scale)?;
        BigDecimal { mantissa, scale: checked_scale(scale)?, precision: left.precision }.into_decimal()
    }

    /// The remainder with the sign of the divisor.
    pub fn modulo(&self, divisor: &Decimal) -> Result<Decimal, DecimalOverflow> {
        self.remainder(divisor)?.add(divisor)?.remainder(divisor)
    }
}

/// The quotient of inline numbers with few digits, if it is exact.
fn divide_small(dividend: &Decimal, divisor: &Decimal) -> Option<Decimal> {
    let (
        Representation::Small { mantissa: left, scale: left_scale },
        Representation::Small { mantissa: right, scale: right_scale },
    ) = (&dividend.0, &divisor.0)
    else {
        return None;
    };
    assert!(*right != 0, "the divisor was checked");
    let preferred = left_scale.checked_sub(*right_scale)?;
    if digit_count(*left) > 18 {
        return None;
    }
    for extra in 0..12 {
        budget::charge(16);
        let scaled = left.checked_mul(power_of_ten(extra)?)?;
        if scaled % right == 0 {
            return Some(Decimal::small(scaled / right, preferred.checked_add(extra as i32)?));
        }
    }
    None
}

pub(super) fn divide_to_precision(
    dividend: &BigDecimal,
    divisor: &BigDecimal,
    precision: u32,
) -> Result<BigDecimal, DecimalOverflow> {
    assert!(!divisor.is_zero(), "the divisor was checked");
    let preferred = i64::from(dividend.scale) - i64::from(divisor.scale);
    if dividend.is_zero() {
        let scale = checked_scale(preferred)?;
        return Ok(BigDecimal { mantissa: BigInt::zero(), scale, precision: dividend.precision });
    }
    // The quotient needs at least `precision` + 2 digits, one of them for rounding.
    let digits_wanted = i64::from(precision) + 3 + divisor.digits() as i64 - dividend.digits() as i64;
    let shift = digits_wanted.max(0);
    let scaled = &dividend.mantissa * big_power_of_ten(shift as u64)?;
    let mut quotient = &scaled / &divisor.mantissa;
    let exact = (&quotient * &divisor.mantissa) == scaled;
    let mut scale = preferred + shift;
    if !exact {
        // A sticky digit stands for the remainder, so that the quotient is not rounded as a tie.
        let negative = dividend.is_negative() != divisor.is_negative();
        quotient = quotient * 10 + if negative { -1 } else { 1 };
        scale += 1;
    }
    let big = BigDecimal { mantissa: quotient, scale: checked_scale(scale)?, precision: dividend.precision };
    // Trailing zeros are only removed from exact quotients.
    let big = if exact { big.stripped_to(preferred) } else { big };
    big.rounded_to(u64::from(precision))
}
