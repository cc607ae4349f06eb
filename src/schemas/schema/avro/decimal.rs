//! Converts decimals between exact text and Avro's unscaled integer, which is big-endian two's complement.

use num_bigint::BigInt;
use serde_json::Value;

use super::text::{describe, expected};

/// Maximum size of an unscaled integer. Converting it takes quadratic time.
pub(crate) const MAX_BYTES: usize = 1024;
/// The number of digits that [`MAX_BYTES`] can have.
pub(crate) const MAX_DIGITS: usize = 2466;

/// Appends a decimal as a JSON string.
pub(crate) fn write(unscaled: &[u8], scale: i64, out: &mut Vec<u8>) -> Result<(), String> {
    if unscaled.len() > MAX_BYTES {
        return Err(too_large());
    }
    let mut buffer = itoa::Buffer::new();
    let large = (unscaled.len() > 16).then(|| large_digits(unscaled));
    let text = large.as_deref().unwrap_or_else(|| {
        buffer
            .format(unscaled.iter().fold(-i128::from(is_negative(unscaled)), |sum, &byte| sum << 8 | i128::from(byte)))
    });
    let (sign, digits) = text.as_bytes().split_at(usize::from(text.starts_with('-')));
    out.push(b'"');
    out.extend_from_slice(sign);
    match usize::try_from(scale) {
        Ok(0) => out.extend_from_slice(digits),
        Ok(scale @ ..=MAX_DIGITS) => {
            let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
            out.extend_from_slice(if whole.is_empty() { b"0" } else { whole });
            out.push(b'.');
            out.resize(out.len() + scale - fraction.len(), b'0');
            out.extend_from_slice(fraction);
        }
        _ => {
            out.extend_from_slice(digits);
            out.extend(format!("E{:+}", -scale).bytes());
        }
    }
    out.push(b'"');
    Ok(())
}

fn large_digits(unscaled: &[u8]) -> String {
    BigInt::from_signed_bytes_be(unscaled).to_string()
}

pub(crate) fn is_negative(unscaled: &[u8]) -> bool {
    unscaled.first().is_some_and(|&byte| byte >= 0x80)
}

fn too_large() -> String {
    format!("the decimal is larger than {MAX_BYTES} bytes")
}

/// A decimal from JSON.
pub(crate) struct Decimal {
    is_negative: bool,
    /// The digits without leading zeros. Zero has none.
    digits: String,
    pub scale: i64,
}

impl Decimal {
    pub fn from_json(value: &Value) -> Result<Decimal, String> {
        let decimal = match value {
            Value::String(text) => Decimal::parse(text),
            Value::Number(number) => Decimal::parse(&number.to_string()),
            _ => None,
        };
        let decimal = decimal.ok_or_else(|| expected("a decimal such as \"12.50\"", value))?;
        // The JSON parser has converted the number to a double, which may have changed any further digits.
        if value.is_f64() && decimal.digits.trim_end_matches('0').len() > f64::DIGITS as usize {
            return Err(format!(
                "a JSON number is exact only up to {} digits; write the decimal as a string",
                f64::DIGITS
            ));
        }
        Ok(decimal)
    }

    fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let scale = i32::try_from((fraction.len() as i64).checked_sub(exponent.parse().ok()?)?).ok()?.into();
        Some(Decimal { is_negative: text.starts_with('-'), digits: digits.trim_start_matches('0').to_owned(), scale })
    }

    /// Converts a JSON value to the precision and scale of a type. It never rounds.
    pub fn with_scale(value: &Value, precision: usize, scale: usize) -> Result<Decimal, String> {
        let mut decimal = Decimal::from_json(value)?;
        if !decimal.digits.is_empty() {
            let length = decimal.digits.len() as i64 + scale as i64 - decimal.scale;
            let error = |limit: usize, side: &str| {
                let value = describe(value);
                let limit = logbus_model::plural(limit, "digit");
                Err(format!("{value} does not fit decimal({precision}, {scale}), which has {limit} {side} the point"))
            };
            if length < decimal.digits.trim_end_matches('0').len() as i64 {
                return error(scale, "after");
            } else if length > precision as i64 {
                return error(precision - scale, "before");
            } else if length > MAX_DIGITS as i64 {
                return Err(too_large());
            }
            decimal.digits = decimal.digits.chars().chain(std::iter::repeat('0')).take(length as usize).collect();
        }
        Ok(Decimal { scale: scale as i64, ..decimal })
    }

    /// Returns the unscaled integer in as few bytes as possible.
    pub fn unscaled(&self) -> Result<Vec<u8>, String> {
        if self.digits.len() > MAX_DIGITS {
            return Err(too_large());
        }
        // Only zero, which has no digits, fails to parse.
        let size = self.digits.parse().unwrap_or(BigInt::ZERO);
        let bytes = if self.is_negative { -size } else { size }.to_signed_bytes_be();
        if bytes.len() > MAX_BYTES { Err(too_large()) } else { Ok(bytes) }
    }
}
