//! Parses and formats human-readable times and durations.

use std::time::Duration;

use jiff::{Timestamp, ZonedDateTime, civil};

/// Parses a duration such as `5ms`, `1h30m` or `7d`. A bare number means seconds.
///
/// # Errors
/// Returns a message with examples of valid durations.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<u64>() {
        return Ok(Duration::from_secs(seconds));
    }
    humantime::parse_duration(text).map_err(|_| format!("`{text}` is not a duration such as 5ms, 30s, 1h30m or 7d"))
}

/// Parses a look-back duration, in the syntax of [`parse_duration`] or in ISO 8601 (`P1DT2H`).
///
/// # Errors
/// Returns a message with examples of valid durations.
pub fn parse_lookback(text: &str) -> Result<Duration, String> {
    let iso = text.starts_with(['P', 'p']).then(|| text.parse::<jiff::SignedDuration>().ok()).flatten();
    match iso.and_then(|d| Duration::try_from(d).ok()) {
        Some(duration) => Ok(duration),
        // Not every parser treats ISO 8601 days as a fixed duration. Here a day is 24 hours, as in Kafka's tool.
        None => parse_iso_days(text).map_or_else(|| parse_duration(text), Ok),
    }
}

/// Parses an ISO 8601 duration that starts with days, such as `P1D` or `P1DT2H`.
fn parse_iso_days(text: &str) -> Option<Duration> {
    let (days, rest) = text.strip_prefix(['P', 'p'])?.split_once(['D', 'd'])?;
    let days: u64 = days.parse().ok()?;
    let rest = match rest {
        "" => Duration::ZERO,
        rest => Duration::try_from(format!("P{rest}").parse::<jiff::SignedDuration>().ok()?).ok()?,
    };
    Duration::from_secs(days.checked_mul(86_400)?).checked_add(rest)
}

/// Parses a time and returns it in milliseconds since the Unix epoch.
///
/// Accepts `2026-11-22T00:00:00Z`, `2026-11-22 14:00`, `2026-11-22`, `yesterday 14:00Z`, `today`, `now`, `-1h` and
/// `@1700000000` (seconds, or milliseconds if there are 12 or more digits). The default time zone is UTC, as in Kafka's
/// tools.
///
/// # Errors
/// Returns a message with examples of valid times.
pub fn parse_time(text: &str, now_ms: i64) -> Result<i64, String> {
    let invalid =
        || format!("`{text}` is not a time such as 2026-11-22T14:00:00Z, `yesterday 14:00Z`, @1700000000 or -1h");
    let text = text.trim();
    if text == "now" {
        return Ok(now_ms);
    }
    if let Some(epoch) = text.strip_prefix('@') {
        let n: i64 = epoch.parse().map_err(|_| invalid())?;
        return Ok(if epoch.len() >= 12 { n } else { n.saturating_mul(1000) });
    }
    if let Some(back) = text.strip_prefix('-') {
        let back = humantime::parse_duration(back).map_err(|_| invalid())?;
        return Ok(now_ms.saturating_sub(i64::try_from(back.as_millis()).map_err(|_| invalid())?));
    }
    let (day, rest) = match text.split_once([' ', 'T']) {
        Some((day, rest)) => (day, rest.trim()),
        None => (text, ""),
    };
    let today =
        Timestamp::from_millisecond(now_ms).map_err(|_| invalid())?.to_zoned_datetime(jiff::tz::TimeZone::UTC).date();
    let date = match day {
        "today" => today,
        "yesterday" => today.yesterday().map_err(|_| invalid())?,
        other => other.parse::<civil::Date>().map_err(|_| invalid())?,
    };
    let (clock, offset) = split_zone(rest).ok_or_else(invalid)?;
    let clock: civil::Time =
        if clock.is_empty() { civil::Time::midnight() } else { clock.parse().map_err(|_| invalid())? };
    let zoned: ZonedDateTime =
        date.to_datetime(clock).to_zoned_datetime(offset.to_time_zone()).map_err(|_| invalid())?;
    // Round up: record timestamps are whole milliseconds, and we want the first record at or after this time.
    let nanos = zoned.timestamp().as_nanosecond();
    let whole = nanos.div_euclid(1_000_000) + i128::from(nanos.rem_euclid(1_000_000) > 0);
    i64::try_from(whole).map_err(|_| invalid())
}

/// Splits `14:00Z`, `14:00+02` or `14:00:00-0530` into the time of day and the UTC offset.
fn split_zone(text: &str) -> Option<(&str, jiff::tz::Offset)> {
    if let Some(clock) = text.strip_suffix(['Z', 'z']) {
        return Some((clock.trim(), jiff::tz::Offset::UTC));
    }
    let Some(at) = text.rfind(['+', '-']) else { return Some((text, jiff::tz::Offset::UTC)) };
    let digits: String = text[at + 1..].chars().filter(|c| *c != ':').collect();
    let (hours, minutes) = match digits.len() {
        1 | 2 => (digits.parse::<i32>().ok()?, 0),
        4 => (digits.get(..2)?.parse().ok()?, digits.get(2..)?.parse::<i32>().ok()?),
        _ => return None,
    };
    let sign = if text[at..].starts_with('-') { -1 } else { 1 };
    Some((text[..at].trim(), jiff::tz::Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok()?))
}

/// Formats a timestamp as RFC 3339, for JSON output.
pub fn rfc3339(ms: i64) -> String {
    Timestamp::from_millisecond(ms)
        .map_or_else(|_| format_expanded_year(ms, 'T', true), |t| t.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string())
}

/// Formats a timestamp beyond the year 9999 with a signed year, as ISO 8601 specifies. Such timestamps come from
/// producers that send microseconds instead of milliseconds.
pub fn format_expanded_year(ms: i64, separator: char, with_millis: bool) -> String {
    const DAY: i64 = 86_400_000;
    // Count years from March, so that the leap day comes last. An era of 400 years has 146,097 days.
    let days = ms.div_euclid(DAY) + 719_468;
    let (era, day) = (days.div_euclid(146_097), days.rem_euclid(146_097));
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    let year = era * 400 + year + i64::from(month <= 2);
    let rest = ms.rem_euclid(DAY);
    let (seconds, millis) = (rest / 1000, rest % 1000);
    let millis = if with_millis { format!(".{millis:03}") } else { String::new() };
    let (h, m, s) = (seconds / 3600, seconds % 3600 / 60, seconds % 60);
    format!("{year:+}-{month:02}-{day:02}{separator}{h:02}:{m:02}:{s:02}{millis}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_and_bare_seconds() {
        assert_eq!(parse_duration("5ms"), Ok(Duration::from_millis(5)));
        assert_eq!(parse_duration("1h30m"), Ok(Duration::from_secs(5400)));
        assert_eq!(parse_duration("30"), Ok(Duration::from_secs(30)));
        assert!(parse_duration("soon").is_err());
    }

    #[test]
    fn parses_iso_8601_and_short_durations() {
        assert_eq!(parse_lookback("PT1H30M"), Ok(Duration::from_secs(5_400)));
        assert_eq!(parse_lookback("P1DT2H"), Ok(Duration::from_secs(93_600)));
        assert_eq!(parse_lookback("P2D"), Ok(Duration::from_secs(172_800)));
        assert_eq!(parse_lookback("2h"), Ok(Duration::from_secs(7_200)));
        assert!(parse_lookback("P").is_err() && parse_lookback("P999999999999999999D").is_err());
    }

    #[test]
    fn parses_absolute_and_relative_times() {
        let now = 1_795_313_647_000; // 2026-11-22 02:14:07Z
        let midnight = 1_795_305_600_000;
        for (text, expected) in [
            ("now", now),
            ("-1h", now - 3_600_000),
            ("@1700000000", 1_700_000_000_000),
            ("@1700000000123", 1_700_000_000_123),
            ("today", midnight),
            ("2026-11-22", midnight),
            ("2026-11-22T00:00:00.004Z", midnight + 4),
            ("2026-11-22T00:00:00.000", midnight),
            ("2026-11-22T00:00:00.123456", midnight + 124),
            ("2026-11-22T00:00:00.123000", midnight + 123),
            ("yesterday 14:00Z", midnight - 10 * 3_600_000),
            ("2026-11-22 02:00+02", midnight),
            ("2026-11-21 18:30-0530", midnight),
        ] {
            assert_eq!(parse_time(text, now), Ok(expected), "{text}");
        }
        for bad in ["", "tomorrow", "2026-13-01", "12:00", "@x", "2026-11-22T25:00Z", "2026-11-22 12:00+1é1"] {
            assert!(parse_time(bad, now).is_err(), "{bad}");
        }
    }
}
