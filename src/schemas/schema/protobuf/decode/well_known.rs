//! Writes the JSON forms of the well-known types.

use super::{Decoder, Occurrence, last, of_field, utf8};
use crate::protobuf::encode::well_known::{MAX_DURATION_SECONDS, MAX_SCALE, TIMESTAMP_SECONDS, snake_case};
use crate::protobuf::print::camel_case;
use crate::protobuf::types::{Message, WellKnown};
use crate::{DataError, JsonStyle, Tag};

impl Decoder<'_> {
    /// Writes a message in its own form. Returns false if it has none, for example a timestamp that is out of range.
    pub(super) fn well_known(
        &mut self,
        kind: WellKnown,
        message: &Message,
        occurrences: &[Occurrence<'_>],
    ) -> Result<bool, DataError> {
        let value = |field| last(of_field(occurrences, field));
        let text = match kind {
            WellKnown::Any => return self.any(utf8(value(0).bytes)?, of_field(occurrences, 1)).map(|()| true),
            WellKnown::Wrapper => return self.field(&message.fields[0], occurrences).map(|()| true),
            WellKnown::Value => {
                match occurrences.last() {
                    Some(set) => self.field(&message.fields[set.field], of_field(occurrences, set.field))?,
                    None => self.put("null"),
                }
                return Ok(true);
            }
            WellKnown::Timestamp => timestamp(value(0).bits as i64, value(1).bits as i32),
            WellKnown::Duration => duration(value(0).bits as i64, value(1).bits as i32),
            WellKnown::FieldMask => field_mask(occurrences),
            WellKnown::Decimal if self.style == JsonStyle::Readable => decimal(value(0).bytes, value(2).bits as i32),
            WellKnown::Decimal => None,
        };
        let Some(text) = text else { return Ok(false) };
        match kind {
            WellKnown::Timestamp => self.tags.push(self.json.len(), Tag::Timestamp),
            WellKnown::Decimal => {
                self.tags.push(self.json.len(), Tag::Decimal);
                // The encoder writes the number of digits as the precision.
                let digits = text.bytes().filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count();
                if value(1).bits != digits.max(1) as u64 {
                    self.fidelity = crate::Fidelity::Lossy;
                }
            }
            _ => {}
        }
        self.string(&text).map(|()| true)
    }

    fn any(&mut self, url: &str, value: &[Occurrence<'_>]) -> Result<(), DataError> {
        let bytes = last(value).bytes;
        let start = self.json.len();
        self.open(b'{')?;
        if !url.is_empty() || !bytes.is_empty() {
            self.put("\"@type\":");
            self.string(url)?;
            match self.types.find_by_url(url) {
                Some(message) => {
                    let occurrences = self.split(message, [bytes].into_iter())?;
                    if message.well_known.is_some_and(|kind| kind != WellKnown::Decimal) {
                        self.tags.push(start, Tag::Wrapper);
                        self.put(",\"value\":");
                        self.message(message, &occurrences).map_err(|error| error.in_field("value"))?;
                    } else {
                        self.members(message, &occurrences)?;
                    }
                }
                None => {
                    self.put(",\"value\":");
                    self.bytes(bytes, Tag::Opaque)?;
                }
            }
        }
        self.close(b'}');
        Ok(())
    }
}

fn timestamp(seconds: i64, nanos: i32) -> Option<String> {
    if !TIMESTAMP_SECONDS.contains(&seconds) || nanos < 0 {
        return None;
    }
    // jiff's timestamps end a day before the year 9999 does, but its civil times do not.
    let epoch = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0);
    let time = epoch.checked_add(jiff::SignedDuration::from_secs(seconds)).ok()?;
    Some(format!("{time}{}Z", fraction(nanos)?))
}

fn duration(seconds: i64, nanos: i32) -> Option<String> {
    let has_mixed_signs = seconds.signum() * i64::from(nanos.signum()) < 0;
    if seconds.unsigned_abs() > MAX_DURATION_SECONDS || has_mixed_signs {
        return None;
    }
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    Some(format!("{sign}{}{}s", seconds.unsigned_abs(), fraction(nanos)?))
}

/// Prints a fraction of a second with 0, 3, 6 or 9 digits.
fn fraction(nanos: i32) -> Option<String> {
    Some(match nanos.unsigned_abs() {
        0 => String::new(),
        1_000_000_000.. => return None,
        nanos if nanos % 1_000_000 == 0 => format!(".{:03}", nanos / 1_000_000),
        nanos if nanos % 1000 == 0 => format!(".{:06}", nanos / 1000),
        nanos => format!(".{nanos:09}"),
    })
}

fn field_mask(paths: &[Occurrence<'_>]) -> Option<String> {
    let converted = paths.iter().map(|path| {
        let path = utf8(path.raw.bytes).ok().filter(|path| !path.is_empty() && !path.contains(','))?;
        Some(camel_case(path, false)).filter(|converted| snake_case(converted) == path)
    });
    Some(converted.collect::<Option<Vec<_>>>()?.join(","))
}

/// Prints a big-endian two's complement number of up to 128 bits, with `scale` digits after the point.
fn decimal(unscaled: &[u8], scale: i32) -> Option<String> {
    let scale = usize::try_from(scale).ok().filter(|&scale| scale <= MAX_SCALE && unscaled.len() <= 16)?;
    let is_negative = unscaled.first().is_some_and(|&byte| byte >= 0x80);
    let value = unscaled.iter().fold(-i128::from(is_negative), |value, &byte| value << 8 | i128::from(byte));
    let digits = format!("{:01$}", value.unsigned_abs(), scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some(format!("{}{whole}{}{fraction}", if is_negative { "-" } else { "" }, if scale > 0 { "." } else { "" }))
}
