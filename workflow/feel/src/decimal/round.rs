//! Rounding to a scale or to a number of digits.

use super::big::{BigDecimal, big_power_of_ten, checked_scale};
use super::{Decimal, DecimalOverflow, Representation, power_of_ten};
use crate::budget;
use crate::limits::DECIMAL_DIGITS_MAX;
use num_bigint::{BigInt, Sign};
use num_traits::Zero;
use std::cmp::Ordering;

/// A rounding mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    /// Away from zero.
    Up,
    /// Toward zero.
    Down,
    /// Toward positive infinity.
    Ceiling,
    /// Toward negative infinity.
    Floor,
    /// To the nearest, ties away from zero.
    HalfUp,
    /// To the nearest, ties toward zero.
    HalfDown,
    /// To the nearest, ties to the even neighbour.
    HalfEven,
    /// Rounding is an error.
    Unnecessary,
}

impl Rounding {
    /// The mode with this name in Java, such as `half_up`, in any case.
    pub fn from_name(name: &str) -> Option<Rounding> {
        const NAMES: [(&str, Rounding); 8] = [
            ("UP", Rounding::Up),
            ("DOWN", Rounding::Down),
            ("CEILING", Rounding::Ceiling),
            ("FLOOR", Rounding::Floor),
            ("HALF_UP", Rounding::HalfUp),
            ("HALF_DOWN", Rounding::HalfDown),
            ("HALF_EVEN", Rounding::HalfEven),
            ("UNNECESSARY", Rounding::Unnecessary),
        ];
        NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, mode)| *mode)
    }

    /// Whether the truncated quotient is rounded away from zero.
    fn rounds_away_from_zero(self, negative: bool, half: Ordering, odd: bool) -> bool {
        match self {
            Rounding::Up => true,
            Rounding::Down | Rounding::Unnecessary => false,
            Rounding::Ceiling => !negative,
            Rounding::Floor => negative,
            Rounding::HalfUp => half != Ordering::Less,
            Rounding::HalfDown => half == Ordering::Greater,
            Rounding::HalfEven => half == Ordering::Greater || (half == Ordering::Equal && odd),
        }
    }
}

impl Decimal {
    /// The number with exactly `scale` digits behind the point. Fails beyond the limits, or if digits would be lost
    /// under [`Rounding::Unnecessary`].
    pub fn with_scale(&self, scale: i64, mode: Rounding) -> Result<Decimal, DecimalOverflow> {
        let shift = scale - i64::from(self.scale());
        let wanted = checked_scale(scale)?;
        if let Representation::Small { mantissa, .. } = &self.0 {
            if shift >= 0 {
                let widened =
                    u32::try_from(shift).ok().and_then(power_of_ten).and_then(|f| mantissa.checked_mul(f));
                if let Some(mantissa) = widened {
                    return Ok(Decimal::small(mantissa, wanted));
                }
            } else if let Some(unit) = u32::try_from(-shift).ok().and_then(power_of_ten) {
                return round_small(*mantissa, unit, mode).map(|m| Decimal::small(m, wanted));
            }
        }
        let big = self.to_big();
        if shift >= 0 {
            if !big.is_zero() && big.digits() + shift as u64 > DECIMAL_DIGITS_MAX {
                return Err(DecimalOverflow::Limit);
            }
            let mantissa = big.mantissa_at(scale)?;
            return BigDecimal { mantissa, scale: wanted, ..big }.into_decimal();
        }
        let mantissa = round_big(&big.mantissa, -shift, mode)?;
        BigDecimal { mantissa, scale: wanted, ..big }.into_decimal()
    }
}

fn round_small(mantissa: i128, unit: i128, mode: Rounding) -> Result<i128, DecimalOverflow> {
    budget::spend(1);
    let (quotient, rest) = (mantissa / unit, mantissa % unit);
    if rest == 0 {
        return Ok(quotient);
    }
    if mode == Rounding::Unnecessary {
        return Err(DecimalOverflow::Undefined);
    }
    let half = (rest.unsigned_abs()).cmp(&(unit.unsigned_abs() - rest.unsigned_abs()));
    let away = mode.rounds_away_from_zero(mantissa < 0, half, quotient % 2 != 0);
    Ok(if away { quotient + mantissa.signum() } else { quotient })
}

/// Divides by `10^digits`, rounding.
fn round_big(mantissa: &BigInt, digits: i64, mode: Rounding) -> Result<BigInt, DecimalOverflow> {
    assert!(digits > 0, "nothing to drop");
    // Dropping more digits than the mantissa has leaves less than half a unit.
    let present = super::big::big_digits(mantissa.magnitude()) as i64;
    let unit = big_power_of_ten(digits.min(present + 2) as u64)?;
    budget::spend(6);
    let (quotient, rest) = (mantissa / &unit, mantissa % &unit);
    if rest.is_zero() {
        return Ok(quotient);
    }
    if mode == Rounding::Unnecessary {
        return Err(DecimalOverflow::Undefined);
    }
    let twice = rest.magnitude() * 2_u32;
    let half = twice.cmp(unit.magnitude());
    let negative = mantissa.sign() == Sign::Minus;
    let odd = quotient.magnitude().bit(0);
    if !mode.rounds_away_from_zero(negative, half, odd) {
        return Ok(quotient);
    }
    Ok(if negative { quotient - 1 } else { quotient + 1 })
}

impl BigDecimal {
    /// Rounded half-even to at most `precision` digits.
    pub fn rounded_to(self, precision: u64) -> Result<BigDecimal, DecimalOverflow> {
        let mut big = self;
        // Rounding up 99.9 adds a digit, so a second iteration may be necessary.
        loop {
            let excess = big.digits() as i64 - precision as i64;
            if excess <= 0 {
                return Ok(big);
            }
            let scale = checked_scale(i64::from(big.scale) - excess)?;
            big =
                BigDecimal { mantissa: round_big(&big.mantissa, excess, Rounding::HalfEven)?, scale, ..big };
        }
    }

    /// The number at a larger scale, or as near to it as the precision permits.
    pub fn extended_to_scale(self, scale: i64) -> Result<BigDecimal, DecimalOverflow> {
        let room = i64::from(self.precision) - self.digits() as i64;
        let reached = if self.is_zero() { scale } else { scale.min(i64::from(self.scale) + room.max(0)) };
        let reached = reached.max(self.scale.into());
        Ok(BigDecimal { mantissa: self.mantissa_at(reached)?, scale: checked_scale(reached)?, ..self })
    }

    /// Removes trailing zeros while the scale is above `preferred`.
    pub fn stripped_to(mut self, preferred: i64) -> BigDecimal {
        while i64::from(self.scale) > preferred && !self.mantissa.is_zero() {
            budget::charge(40 + self.mantissa.bits() as usize / 4);
            if !(&self.mantissa % 10_u32).is_zero() {
                break;
            }
            self.mantissa /= 10;
            self.scale -= 1;
        }
        self
    }
}
