//! Reads times in ISO 8601.

use std::cmp::Ordering;

use jiff::Timestamp;

use crate::Value;

/// The name of [`compare`] as a collation. Unlike a conversion, it keeps each value's spelling and can have an index.
pub(crate) const COLLATION: &str = "logbus_time";

/// Compares times as instants, and other text by its characters.
pub(crate) fn compare(left: &str, right: &str) -> Ordering {
    // A join makes many comparisons for each row, and most need no parsing.
    if let (Some(one), Some(other)) = (utc_minute(left), utc_minute(right))
        && one != other
    {
        return one.cmp(other);
    }
    match (left != right).then(|| (parse(left), parse(right))) {
        None => Ordering::Equal,
        Some((Some(one), Some(other))) => one.cmp(&other),
        Some((one, other)) => {
            let one = one.map(canonical);
            let other = other.map(canonical);
            one.as_deref().unwrap_or(left).cmp(other.as_deref().unwrap_or(right))
        }
    }
}

/// Returns the text up to the minute, if it has the form `2026-11-22T14:00…Z`.
fn utc_minute(text: &str) -> Option<&[u8]> {
    let minute = text.as_bytes().get(..16).filter(|_| text.ends_with('Z'))?;
    matches!(
        minute,
        [_, _, _, _, b'-', _, _, b'-', _, _, b'T', b'0'..=b'9', b'0'..=b'9', b':', b'0'..=b'9', b'0'..=b'9']
    )
    .then_some(minute)
}

/// Returns the shortest text of a time in UTC. Such texts sort like the times, also among prefixes such as `2026-11`.
pub(crate) fn canonical(time: Timestamp) -> String {
    let mut text = time.to_string();
    text.truncate(text.strip_suffix("T00:00:00Z").map_or(text.len() - 1, str::len));
    text
}

/// Parses a date, or a date and a time. It is in UTC unless it has an offset.
pub(crate) fn parse(text: &str) -> Option<Timestamp> {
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
pub(crate) fn parse_any(text: &str) -> Option<Timestamp> {
    text.parse().ok().or_else(|| jiff::tz::Offset::UTC.to_timestamp(text.parse().ok()?).ok())
}

/// Returns another spelling of a time, if SQLite's date functions may not read this one, as with the offset `+0200`.
pub(crate) fn for_sqlite(text: &str) -> Option<String> {
    let is_plain = match text.as_bytes().get("2026-11-22".len()..)? {
        [] => true,
        [b'T' | b' ', _, _, b':', rest @ ..] => {
            rest.iter().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.' | b'Z'))
        }
        _ => false,
    };
    if is_plain { None } else { parse(text).map(|time| time.to_string()) }
}

/// Returns whether text starts as a date in ISO 8601 does, as `2026-11` does. Such text sorts correctly among times.
pub(crate) fn is_prefix(text: &str) -> bool {
    text.bytes().zip(*b"0000-00-00").all(|(byte, form)| if form == b'-' { byte == form } else { byte.is_ascii_digit() })
}

/// Returns the milliseconds since the Unix epoch, with a fraction if the time has one.
pub(crate) fn milliseconds(time: Timestamp) -> Value<'static> {
    match time.subsec_nanosecond() % 1_000_000 {
        0 => Value::Integer(time.as_millisecond()),
        nanos => Value::Real(time.as_millisecond() as f64 + f64::from(nanos) / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_other_text_have_one_order() {
        let times = ["2026-01-01", "2026-01-01T02:00+01:00", "2026-01-01 01:00:00.05", "2026-01-01T01:00:00.500Z"];
        let sorted = [&["", "2026"], &times[..], &["2026-01-01T01:01:00Z", "2026-02", "n/a"]].concat();
        let key = |text| parse(text).map_or(text.to_owned(), canonical);
        for (index, left) in sorted.iter().enumerate() {
            for (other, right) in sorted.iter().enumerate() {
                assert_eq!(
                    [compare(left, right), key(left).cmp(&key(right))],
                    [index.cmp(&other); 2],
                    "{left} {right}"
                );
            }
        }
    }

    #[test]
    fn common_spellings_give_the_same_instant() {
        for text in ["2026-11-22T12:00:00Z", "2026-11-22 12:00", "2026-11-22 14:00:00 +0200", "2026-11-22 12:00:00 UTC"]
        {
            assert_eq!(parse(text).map(milliseconds), Some(Value::Integer(1_795_348_800_000)), "{text}");
        }
        assert_eq!((parse("20261122"), parse("2026-11"), parse("2026-11-22 noon")), (None, None, None));
    }
}
