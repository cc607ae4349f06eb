//! Reads times in ISO 8601.

use jiff::Timestamp;

use crate::Value;

/// Parses a date, or a date and a time. It is in UTC unless it has an offset.
pub fn parse(text: &str) -> Option<Timestamp> {
    // Without its dashes, a date could also be a number.
    if !matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', _, _, b'-', ..]) {
        return None;
    }
    match text.rsplit_once(' ') {
        Some((time, "UTC")) => parse_any(time),
        Some((time, offset)) if offset.starts_with(['+', '-', 'Z']) => parse_any(&format!("{time}{offset}")),
        _ => parse_any(text),
    }
}

/// Like [`parse`], and also accepts ISO 8601's forms without separators.
pub fn parse_any(text: &str) -> Option<Timestamp> {
    text.parse().ok().or_else(|| jiff::tz::Offset::UTC.to_timestamp(text.parse().ok()?).ok())
}

/// Returns the milliseconds since the Unix epoch, with a fraction if the time has one.
pub fn milliseconds(time: Timestamp) -> Value<'static> {
    match time.subsec_nanosecond() % 1_000_000 {
        0 => Value::Integer(time.as_millisecond()),
        nanos => Value::Real(time.as_millisecond() as f64 + f64::from(nanos) / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_give_the_same_instant() {
        for text in ["2026-11-22T12:00:00Z", "2026-11-22 12:00", "2026-11-22 14:00:00 +0200", "2026-11-22 12:00:00 UTC"]
        {
            assert_eq!(parse(text).map(milliseconds), Some(Value::Integer(1_795_348_800_000)), "{text}");
        }
        assert_eq!((parse("20261122"), parse("2026-11"), parse("2026-11-22 noon")), (None, None, None));
    }
}
