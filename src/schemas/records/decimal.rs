//! Exact numbers of any size.

use std::cmp::Ordering;

/// An exact number: 0.`digits` times ten to the power of `exponent`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decimal {
    /// Whether it is below zero.
    pub is_negative: bool,
    /// The digits, without leading or trailing zeros.
    pub digits: String,
    /// The power of ten.
    pub exponent: i64,
}

impl Decimal {
    /// Parses digits with an optional sign, fraction and exponent.
    pub fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits = all.trim_start_matches('0');
        let exponent = i64::from(exponent.parse::<i32>().ok()?) + digits.len() as i64 - fraction.len() as i64;
        Some(match digits.trim_end_matches('0') {
            "" => Decimal::default(),
            digits => Decimal { is_negative: text.starts_with('-'), digits: digits.to_owned(), exponent },
        })
    }

    /// Compares with another number, without rounding.
    pub(crate) fn compare(&self, other: &Decimal) -> Ordering {
        // Zero has no digits, and is smaller in magnitude than any other number.
        let magnitude = (!self.digits.is_empty(), self.exponent, &self.digits);
        let other_magnitude = (!other.digits.is_empty(), other.exponent, &other.digits);
        match (self.is_negative, other.is_negative) {
            (false, false) => magnitude.cmp(&other_magnitude),
            (true, true) => other_magnitude.cmp(&magnitude),
            (true, false) => Ordering::Less,
            (false, true) => Ordering::Greater,
        }
    }

    /// Returns whether a text spells this number.
    pub(crate) fn equals(&self, text: &str) -> bool {
        // Most numbers differ in their digits, which can be checked without allocating.
        let digits = text.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0');
        digits.take(self.digits.len()).eq(self.digits.bytes()) && Decimal::parse(text).as_ref() == Some(self)
    }
}
