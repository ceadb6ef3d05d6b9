//! The representation of numbers whose mantissa does not fit `i128` or whose precision is above 34 digits.

use super::{Decimal, DecimalOverflow, PRECISION, Representation};
use crate::budget;
use crate::limits::{DECIMAL_DIGITS_MAX, DECIMAL_SCALE_MAX};
use num_bigint::{BigInt, BigUint, Sign};
use num_traits::{ToPrimitive, Zero};
use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

/// `mantissa * 10^-scale`, with the precision that arithmetic rounds to.
#[derive(Clone, Debug)]
pub(crate) struct BigDecimal {
    pub mantissa: BigInt,
    pub scale: i32,
    pub precision: u32,
}

impl BigDecimal {
    pub fn is_zero(&self) -> bool {
        self.mantissa.is_zero()
    }

    pub fn is_negative(&self) -> bool {
        self.mantissa.sign() == Sign::Minus
    }

    /// Decimal digits of the mantissa; 1 for zero.
    pub fn digits(&self) -> u64 {
        big_digits(self.mantissa.magnitude())
    }

    /// Converts to a [`Decimal`], inline if possible.
    pub fn into_decimal_unchecked(self) -> Decimal {
        if self.precision == PRECISION
            && let Some(mantissa) = self.mantissa.to_i128()
        {
            return Decimal::small(mantissa, self.scale);
        }
        budget::allocate(96 + self.mantissa.bits() as usize / 8);
        Decimal(Representation::Big(Arc::new(self)))
    }

    /// Converts to a [`Decimal`] after checking the limits of digits and scale.
    pub fn into_decimal(self) -> Result<Decimal, DecimalOverflow> {
        if i64::from(self.scale).abs() > DECIMAL_SCALE_MAX || self.mantissa.bits() > bits_max() {
            return Err(DecimalOverflow::Limit);
        }
        Ok(self.into_decimal_unchecked())
    }

    /// The mantissa at a larger scale.
    pub fn mantissa_at(&self, scale: i64) -> Result<BigInt, DecimalOverflow> {
        let shift = scale - i64::from(self.scale);
        assert!(shift >= 0, "a mantissa can only be converted to a larger scale");
        if self.is_zero() {
            return Ok(BigInt::zero());
        }
        Ok(&self.mantissa * big_power_of_ten(shift as u64)?)
    }
}

/// Checks the limit of the scale.
pub(crate) fn checked_scale(scale: i64) -> Result<i32, DecimalOverflow> {
    if scale.abs() > DECIMAL_SCALE_MAX { Err(DecimalOverflow::Limit) } else { Ok(scale as i32) }
}

pub(crate) fn big_power_of_ten(exponent: u64) -> Result<BigInt, DecimalOverflow> {
    if exponent > DECIMAL_DIGITS_MAX {
        return Err(DecimalOverflow::Limit);
    }
    charge_for(exponent * 10 / 3);
    Ok(unsigned_power_of_ten(exponent).into_owned().into())
}

fn unsigned_power_of_ten(exponent: u64) -> Cow<'static, BigUint> {
    /// The powers that arithmetic with 34 digits needs.
    static SMALL: LazyLock<Vec<BigUint>> =
        LazyLock::new(|| (0..128).map(|exponent| BigUint::from(10_u32).pow(exponent)).collect());
    match SMALL.get(exponent as usize) {
        Some(power) => Cow::Borrowed(power),
        None => {
            budget::spend(30);
            Cow::Owned(BigUint::from(10_u32).pow(exponent as u32))
        }
    }
}

/// Charges an operation of quadratic cost on a number with this many bits. Each multiplication and division counts the
/// digits of its operands or its result, and is charged there.
pub(super) fn charge_for(bits: u64) {
    let words = bits as usize / 64;
    budget::charge(50 + 16 * words + words * words / 2);
}

pub(crate) fn big_digits(value: &BigUint) -> u64 {
    let bits = value.bits();
    charge_for(bits);
    if bits == 0 {
        return 1;
    }
    // The estimate from the number of bits is at most one too low, so comparisons correct it.
    let estimate = ((bits - 1) as f64 * std::f64::consts::LOG10_2) as u64;
    let mut digits = estimate.max(1);
    while *value >= *unsigned_power_of_ten(digits) {
        digits += 1;
    }
    digits
}

fn bits_max() -> u64 {
    (DECIMAL_DIGITS_MAX as f64 / std::f64::consts::LOG10_2) as u64
}
