//! Reads the JSON forms of the well-known types.

use std::ops::RangeInclusive;

use logbus_model::base64_decode;
use serde_json::Value;

use super::{Encoder, deeper, expected};
use crate::DataError;
use crate::protobuf::types::{Message, WellKnown};
use crate::protobuf::wire;

/// The years 1 to 9999.
pub(crate) const TIMESTAMP_SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
/// 10,000 years.
pub(crate) const MAX_DURATION_SECONDS: u64 = 315_576_000_000;
/// Maximum number of digits after the point of a decimal that is written as a string.
pub(crate) const MAX_SCALE: usize = 100;

impl Encoder<'_> {
    /// Reads a message in its own form. Returns false if the value is to be read as an ordinary message.
    pub(super) fn well_known(
        &mut self,
        kind: WellKnown,
        message: &Message,
        value: &Value,
        depth: usize,
    ) -> Result<bool, DataError> {
        match kind {
            WellKnown::Any => self.any(value, depth)?,
            WellKnown::Wrapper => self.field(&message.fields[0], value, depth)?,
            WellKnown::Value => {
                let member = match value {
                    Value::Null => 0,
                    Value::Number(_) => 1,
                    Value::String(_) => 2,
                    Value::Bool(_) => 3,
                    Value::Object(_) => 4,
                    Value::Array(_) => 5,
                };
                self.field(&message.fields[member], value, depth)?;
            }
            _ if value.is_object() => return Ok(false),
            WellKnown::Timestamp => {
                let time = value.as_str().and_then(timestamp);
                self.time(time.ok_or_else(|| expected("a timestamp such as \"2026-01-31T12:00:00Z\"", value))?);
            }
            WellKnown::Duration => {
                let time = value.as_str().and_then(duration);
                self.time(time.ok_or_else(|| expected("a duration in seconds such as \"1.5s\"", value))?);
            }
            WellKnown::FieldMask => {
                let paths = value.as_str().ok_or_else(|| expected("a string of comma-separated paths", value))?;
                paths.split(',').for_each(|path| self.bytes_field(1, snake_case(path).as_bytes()));
            }
            WellKnown::Decimal => {
                let value = self.literals.exact(value);
                let parsed = match value {
                    Value::String(text) => decimal(text),
                    Value::Number(number) => decimal(&number.to_string()),
                    _ => None,
                };
                let (unscaled, scale) =
                    parsed.ok_or_else(|| expected("a decimal of up to 38 digits such as \"12.50\"", value))?;
                let sign_bits = if unscaled < 0 { unscaled.leading_ones() } else { unscaled.leading_zeros() };
                self.bytes_field(1, &unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..]);
                // Confluent's clients also write the number of digits as the precision.
                self.varint_field(2, i64::from(unscaled.unsigned_abs().checked_ilog10().unwrap_or(0)) + 1);
                self.varint_field(3, scale as i64);
            }
        }
        Ok(true)
    }

    fn any(&mut self, value: &Value, depth: usize) -> Result<(), DataError> {
        let object = value.as_object().ok_or_else(|| expected("an object with \"@type\"", value))?;
        let depth = deeper(depth)?;
        if object.is_empty() {
            return Ok(());
        }
        let Some(url) = object.get("@type").and_then(Value::as_str) else {
            return Err(DataError::new("an Any needs its type URL as a string").in_field("@type"));
        };
        self.bytes_field(1, url.as_bytes());
        let only_value = object.get("value").filter(|_| object.len() == 2);
        let mut content = Vec::new();
        let mut inner = Encoder { types: self.types, literals: self.literals, out: &mut content };
        match self.types.find_by_url(url) {
            Some(message) if message.well_known.is_some_and(|kind| kind != WellKnown::Decimal) => {
                let reason = || DataError::new(format!("an Any of {} must have only @type and value", message.name));
                inner
                    .message(message, only_value.ok_or_else(reason)?, depth)
                    .map_err(|error| error.in_field("value"))?;
            }
            Some(message) => inner.members(message, &mut object.iter().filter(|(name, _)| *name != "@type"), depth)?,
            None => {
                let reason =
                    "the schema does not define this type; import it, or give its bytes as base64 in \"value\"";
                let bytes = only_value.and_then(Value::as_str).and_then(base64_decode);
                content = bytes.ok_or_else(|| DataError::new(reason).in_field("@type"))?;
            }
        }
        self.bytes_field(2, &content);
        Ok(())
    }

    fn time(&mut self, (seconds, nanos): (i64, i64)) {
        self.varint_field(1, seconds);
        self.varint_field(2, nanos);
    }

    /// Writes a field unless it is zero.
    fn varint_field(&mut self, number: u32, value: i64) {
        if value != 0 {
            wire::put_tag(self.out, number, wire::VARINT);
            wire::put_varint(self.out, value as u64);
        }
    }

    /// Writes a field unless it is empty.
    fn bytes_field(&mut self, number: u32, bytes: &[u8]) {
        if !bytes.is_empty() {
            wire::put_tag(self.out, number, wire::LENGTH_DELIMITED);
            wire::put_bytes(self.out, bytes);
        }
    }
}

/// Parses RFC 3339 to seconds and nanoseconds.
fn timestamp(text: &str) -> Option<(i64, i64)> {
    let pieces = jiff::fmt::temporal::Pieces::parse(text).ok()?;
    let time = pieces.time()?;
    let since_epoch = pieces.date().to_datetime(time).duration_since(jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0));
    let local_seconds = since_epoch.as_nanos().div_euclid(1_000_000_000) as i64;
    let seconds = local_seconds - i64::from(pieces.to_numeric_offset()?.seconds());
    TIMESTAMP_SECONDS.contains(&seconds).then_some((seconds, time.subsec_nanosecond().into()))
}

fn duration(text: &str) -> Option<(i64, i64)> {
    let (unscaled, scale) = decimal(text.strip_suffix('s')?)?;
    let nanos = unscaled.checked_mul(10i128.pow(9u32.checked_sub(scale as u32)?))?;
    let seconds = i64::try_from(nanos / 1_000_000_000).ok()?;
    (seconds.unsigned_abs() <= MAX_DURATION_SECONDS).then_some((seconds, (nanos % 1_000_000_000) as i64))
}

/// Parses a number such as `-12.50` or `1.5e-7` to its digits and the count of those after the point.
fn decimal(text: &str) -> Option<(i128, usize)> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let unscaled: i128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = fraction.len() as i64 - i64::from(exponent.parse::<i16>().ok()?);
    match usize::try_from(scale) {
        Ok(scale) => (scale <= MAX_SCALE).then_some((unscaled, scale)),
        Err(_) => Some((unscaled.checked_mul(10i128.checked_pow(-scale as u32)?)?, 0)),
    }
}

pub(crate) fn snake_case(name: &str) -> String {
    let mut result = String::with_capacity(name.len());
    for character in name.chars() {
        if character.is_ascii_uppercase() {
            result.push('_');
        }
        result.push(character.to_ascii_lowercase());
    }
    result
}
