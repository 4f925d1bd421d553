//! A rate, a latency or a share, rounded so that it fits into 16 bits.

use serde::{Deserialize, Serialize};

/// The greatest rate, in bytes per second. No hardware comes near it, and JSON represents it exactly.
const RATE_MAX: u64 = 990_000_000_000_000;

/// Number of values with two significant digits from one power of ten to the next: 10 to 99.
const STEPS: u64 = 90;

/// A number with two significant digits, or unknown. Smaller changes are not worth a message.
///
/// The code 0 means unknown, which is the default. The codes from 1 count through the values 0, 1, … 99, 100, 110, … 990, 1000,
/// 1100, and so on. Peers exchange these codes, and the history stores them. Each field says its unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantized(pub u16);

impl Quantized {
    /// The nearest value.
    #[must_use]
    pub fn new(value: u64) -> Self {
        let rate = value.min(RATE_MAX);
        let exponent = rate.checked_ilog10().unwrap_or(0).saturating_sub(1);
        let unit = 10_u64.pow(exponent);
        let code = 1 + u64::from(exponent) * STEPS + (rate + unit / 2) / unit;
        Self(u16::try_from(code).expect("the greatest rate has the code 1270"))
    }

    /// `None` if the value is unknown, or if no value has this code.
    #[must_use]
    pub fn value(self) -> Option<u64> {
        let step = u64::from(self.0.checked_sub(1)?);
        let exponent = step.saturating_sub(10) / STEPS;
        let unit = 10_u64.checked_pow(u32::try_from(exponent).ok()?)?;
        (step - exponent * STEPS).checked_mul(unit).filter(|rate| *rate <= RATE_MAX)
    }
}

/// For rankings. An unknown value counts as 0.
impl From<Quantized> for u64 {
    fn from(rate: Quantized) -> Self {
        rate.value().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_rounded_to_two_digits_and_its_code_never_changes() {
        let cases = [
            // bytes per second, code, rounded
            (0, 1, 0),
            (99, 100, 99),
            (104, 101, 100),
            (105, 102, 110),
            (996, 191, 1000),
            (1_048_576, 461, 1_000_000),
            (u64::MAX, 1270, RATE_MAX),
        ];
        for (rate, code, rounded) in cases {
            assert_eq!((Quantized::new(rate).0, Quantized(code).value()), (code, Some(rounded)), "{rate}");
        }
    }

    #[test]
    fn each_code_is_unknown_or_has_its_own_rate() {
        for code in 0..=u16::MAX {
            let again = Quantized(code).value().map(Quantized::new);
            assert_eq!(again, (1..=1270).contains(&code).then_some(Quantized(code)));
        }
    }
}
