//! Parses and formats human-readable times and durations.

mod parse;

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use crate::display;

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
/// Accepts dates and times of day (`2026-11-22T14:00:00Z`, `2026/11/22 14:00 UTC`, `yesterday 9:00`, `14:00`), the output
/// of `date`, Java, Go, Kibana and Kafka's logs, relative times (`now`, `-1h`, `now-1h`, `1h ago`), and Unix time in seconds or milliseconds.
/// The default time zone is UTC, as in Kafka's tools.
///
/// # Errors
/// Returns a message with examples of valid times.
pub fn parse_time(text: &str, now_ms: i64) -> Result<i64, String> {
    parse_time_in(text, now_ms, TimeZone::system)
}

fn parse_time_in(text: &str, now_ms: i64, local_zone: fn() -> TimeZone) -> Result<i64, String> {
    let trimmed = text.trim();
    let back = trimmed.strip_prefix("now").unwrap_or(trimmed).trim_start().strip_prefix('-');
    let parsed = match back.or_else(|| trimmed.strip_suffix(" ago")) {
        _ if trimmed == "now" => Some(now_ms),
        Some(back) => {
            let ms = humantime::parse_duration(back.trim()).ok().and_then(|back| i64::try_from(back.as_millis()).ok());
            ms.map(|ms| now_ms.saturating_sub(ms))
        }
        None => parse::unix_time(trimmed).or_else(|| parse::calendar_time(trimmed, now_ms)),
    };
    let ms = parsed.ok_or_else(|| {
        format!("`{text}` is not a time such as 2026-11-22T14:00:00Z, `yesterday 14:00+01:00`, @1700000000 or -1h")
    })?;

    if parse::is_pasted_local_time(trimmed)
        && let Ok(at) = Timestamp::from_millisecond(ms)
        && let local = local_zone().to_offset(at)
        && local != Offset::UTC
    {
        return Err(format!(
            "`{text}` may be local time or UTC; add its zone after it: {local} for this machine's, or UTC"
        ));
    }
    Ok(ms)
}

/// Like [`parse_time`], for a time before which records are deleted, skipped or not read.
///
/// # Errors
/// Also refuses a time in the future whose zone or unit was guessed. That guess is probably wrong, and would select
/// every record.
pub fn parse_cutoff_time(text: &str, now_ms: i64) -> Result<i64, String> {
    let ms = parse_time(text, now_ms)?;
    let text = text.trim();
    let (guess, advice) = if ms <= now_ms {
        return Ok(ms);
    } else if parse::lacks_unit(text) {
        ("its unit was guessed from its length", "write @ and 10 digits for seconds, or 13 for milliseconds")
    } else if parse::lacks_zone(text) {
        ("a time without a zone is UTC", "add its zone, such as +09:00 or Z")
    } else {
        return Ok(ms);
    };
    let distance = distance(ms, now_ms);
    Err(format!("this time is in the future ({distance}), because {guess}, so all records are before it; {advice}"))
}

/// Returns a line that shows how a typed time was understood.
pub fn as_understood(ms: i64, now_ms: i64) -> String {
    format!("the time is {} ({})", display::time(ms), distance(ms, now_ms))
}

/// Returns a warning if a typed time is in the future. That is usually a local time, or one in microseconds.
pub fn future_warning(ms: i64, now_ms: i64) -> Option<String> {
    let time = display::time(ms);
    let distance = distance(ms, now_ms);
    (ms > now_ms).then(|| format!("{time} is in the future ({distance}); a time without a zone is UTC"))
}

fn distance(ms: i64, now_ms: i64) -> String {
    let whole_seconds = |ms: i64| display::millis(ms.saturating_add(500) / 1000 * 1000);
    match now_ms.saturating_sub(ms) {
        0..1000 => "now".to_owned(),
        past @ 1000.. => format!("{} ago", whole_seconds(past)),
        ahead => format!("{} from now", whole_seconds(ahead.saturating_neg())),
    }
}

/// Formats a timestamp as RFC 3339, for JSON output.
pub fn rfc3339(ms: i64) -> String {
    Timestamp::from_millisecond(ms)
        .map_or_else(|_| format_expanded_year(ms, 'T', true), |t| t.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string())
}

/// Formats a timestamp beyond the year 9999 with a signed year, as ISO 8601 specifies. Such timestamps come from
/// producers that send microseconds instead of milliseconds.
pub(crate) fn format_expanded_year(ms: i64, separator: char, with_millis: bool) -> String {
    const DAY: i64 = 86_400_000;
    // Count years from March, so that the leap day comes last. An era of 400 years has 146,097 days.
    let days = ms.div_euclid(DAY) + 719_468;
    let era = days.div_euclid(146_097);
    let day = days.rem_euclid(146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    let year = era * 400 + year + i64::from(month <= 2);
    let rest = ms.rem_euclid(DAY);
    let seconds = rest / 1000;
    let millis = rest % 1000;
    let millis = if with_millis { format!(".{millis:03}") } else { String::new() };
    let h = seconds / 3600;
    let m = seconds % 3600 / 60;
    let s = seconds % 60;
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
        assert_eq!(parse_lookback("30M"), parse_lookback("30months"));
        assert!(parse_lookback("P").is_err() && parse_lookback("P999999999999999999D").is_err());
    }

    #[test]
    fn a_named_zone_applies_or_the_time_is_refused() {
        // A machine may have no time zone database.
        let parsed = parse_time("2026-11-21T19:00[America/New_York]", 0).ok();
        assert_eq!(parsed, jiff::tz::TimeZone::get("America/New_York").ok().map(|_| 1_795_305_600_000));
    }

    #[test]
    fn a_time_from_a_log_needs_its_zone_where_local_time_is_not_utc() {
        let parse = |text: &str| parse_time_in(text, 0, || Offset::from_hours(1).unwrap().to_time_zone());

        for text in ["[2026-11-22 01:00:00,000]", "2026-11-22 01:00:00,000", "Nov 22, 2026 @ 01:00:00.000"] {
            assert!(parse(text).unwrap_err().contains("add its zone"), "{text}");
            assert_eq!(parse(&format!("{text} CET")), Ok(1_795_305_600_000), "{text}");
        }
    }

    #[test]
    fn a_time_is_shown_with_its_distance_and_only_a_future_one_is_a_warning() {
        assert_eq!(as_understood(0, 1_800_000), "the time is 1970-01-01 00:00:00Z (30m ago)");
        assert!(
            future_warning(1_800_000, 0).unwrap().starts_with("1970-01-01 00:30:00Z is in the future (30m from now)")
        );
        assert_eq!(future_warning(5, 5), None);
    }

    #[test]
    fn a_deletion_refuses_a_future_time_only_if_its_zone_or_unit_was_guessed() {
        let now = 1_795_313_647_000; // 2026-11-22 02:14:07Z
        for (text, reason) in [
            ("2026-11-22 08:00", "without a zone"),
            ("2026-11-23", "without a zone"),
            ("9pm", "without a zone"),
            ("@1795313000000000", "its unit"),
            ("@17953130000", "its unit"),
            ("1795399999", "its unit"),
        ] {
            assert!(parse_cutoff_time(text, now).unwrap_err().contains(reason), "{text}");
        }
        for text in ["2026-11-22 02:00", "now", "1795313000", "08:00Z", "08:00 CET", "@1795399999", "@1795399999000"] {
            assert_eq!(parse_cutoff_time(text, now), Ok(parse_time(text, now).unwrap()), "{text}");
        }
    }

    #[test]
    fn parses_absolute_and_relative_times() {
        let now = 1_795_313_647_000; // 2026-11-22 02:14:07Z
        let midnight = 1_795_305_600_000;
        for (text, expected) in [
            ("now", now),
            ("-1h", now - 3_600_000),
            ("-1M", now - 2_630_016_000),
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
            ("2026-11-22 00:00:00 UTC", midnight),
            ("2026-11-22t02:00:00", midnight + 2 * 3_600_000),
            ("2026/11/22 02:00", midnight + 2 * 3_600_000),
            ("2026-11-22 02:00:00,004 +0200", midnight + 4),
            ("2026-11-22 02:00 UTC+2", midnight),
            ("2026-11-22T01:00+01:00[Europe/Paris]", midnight),
            ("1700000000123", 1_700_000_000_123),
            ("1700000000", 1_700_000_000_000),
            ("yesterday 9:00", midnight - 15 * 3_600_000),
            ("yesterday 9pm", midnight - 3 * 3_600_000),
            ("today 18:00 -0600", midnight),
            ("02:00", midnight + 2 * 3_600_000),
            ("2h ago", now - 7_200_000),
            ("2 hours ago", now - 7_200_000),
            ("now-2h", now - 7_200_000),
            ("Sun Nov 22 00:00:00 UTC 2026", midnight),
            ("Sun Nov 22 01:00:00 AM CET 2026", midnight),
            ("Sat 21 Nov 2026 12:00:00 PM UTC", midnight - 12 * 3_600_000),
            ("Sun, 22 Nov 2026 01:00:00 +0100", midnight),
            ("[2026-11-22 00:00:00,123]", midnight + 123),
            ("2026-11-22 00:00:00,123", midnight + 123),
            ("2026-11-22 00:00:00.123456789 +0000 UTC", midnight + 124),
            ("2026-11-22 01:00:00 +0100 CET m=+0.000012301", midnight),
            ("2026-11-22 08:00:00 +0800 CST", midnight),
            ("2026-11-21 21:00:00 -0300 -03", midnight),
            ("2026/11/22 00:00:00.004000", midnight + 4),
            ("Nov 22, 2026 @ 00:00:00.250", midnight + 250),
            ("1795305600.123", midnight + 123),
            ("@1795305600.5", midnight + 500),
        ] {
            assert_eq!(parse_time_in(text, now, || TimeZone::UTC), Ok(expected), "{text}");
        }
        for bad in [
            "",
            "tomorrow",
            "2026-13-01",
            "12",
            "@x",
            "@",
            "17953056.123",
            "2026-11-22 00:00:00 +0100 UTC",
            "2026-11-22 14:00 XYZ",
            "11/12/2026",
            "Wed 9:00",
            "Wed 2026-11-22",
            "2026-11-22 14:00 15:00",
            "2026-11-22 14:00 +01:00 +02:00",
            "2026-11-22T14:00[Nowhere/Town]",
            "2026-11-22T25:00Z",
            "2026-11-22 12:00+1é1",
        ] {
            assert!(parse_time(bad, now).is_err(), "{bad}");
        }
    }
}
