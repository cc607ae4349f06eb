//! Parses and formats numbers, sizes, times and durations for people.

use jiff::Timestamp;

use crate::times::format_expanded_year;
pub use crate::times::{parse_duration, parse_time, rfc3339};
use logbus_model::format;
pub use logbus_model::format::{duration, millis};

/// The placeholder for a missing value.
pub const EMPTY: &str = "-";

/// Formats a count: `12,400`, or `61.2 M` from ten million up.
pub fn count(n: i64) -> String {
    if n.unsigned_abs() >= 10_000_000 { format::abbreviated(n as f64) } else { grouped(n) }
}

/// Formats a number in full, as offsets must be: `1,200,331`.
pub fn grouped(n: i64) -> String {
    format::grouped(n)
}

/// Formats a rate per second: `0`, `3.2`, `850`, `2.1 k`, or `-` if it is unknown.
pub(crate) fn rate(per_second: f64) -> String {
    if per_second.is_finite() { format::rate(per_second) } else { EMPTY.into() }
}

/// Formats bytes: `812 B`, `31.0 MiB`.
pub fn size(bytes: i64) -> String {
    format::size(bytes)
}

/// Formats a timestamp for a table: `2026-11-22 02:14:07Z`.
pub fn time(ms: i64) -> String {
    Timestamp::from_millisecond(ms)
        .map_or_else(|_| format_expanded_year(ms, ' ', false), |t| t.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

/// Formats a timestamp with milliseconds for a table.
pub fn time_millis(ms: i64) -> String {
    Timestamp::from_millisecond(ms)
        .map_or_else(|_| format_expanded_year(ms, ' ', true), |t| t.strftime("%Y-%m-%d %H:%M:%S.%3fZ").to_string())
}

/// Formats a timestamp relative to `now`: `now`, `4m ago`, `in 3h`. Ignores a few seconds of clock skew.
pub(crate) fn ago(ms: i64, now: i64) -> String {
    match now.saturating_sub(ms) {
        -10_000..2_000 => "now".into(),
        elapsed @ 2_000.. => format!("{} ago", roughly(elapsed)),
        left => format!("in {}", roughly(left.saturating_neg())),
    }
}

/// Formats the time elapsed since `ms`, or `in 3h` if `ms` is in the future.
pub(crate) fn since(ms: i64, now: i64) -> String {
    match now.saturating_sub(ms) {
        elapsed @ -10_000.. => millis(elapsed),
        left => format!("in {}", roughly(left.saturating_neg())),
    }
}

/// Formats a duration with only its largest unit. Uses years from ten years up.
fn roughly(ms: i64) -> String {
    const YEAR: i64 = 31_556_952_000;
    if ms >= 10 * YEAR {
        return format!("{}y", grouped(ms / YEAR));
    }
    let text = millis(ms);
    let first = text.find(|c: char| c.is_ascii_alphabetic()).map_or(text.len(), |at| at + 1);
    text[..first].to_owned()
}

/// Formats an optional value, with `-` for `None`.
pub fn or_empty<T>(value: Option<T>, show: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| EMPTY.into(), show)
}

/// Formats a list of ids: `1,2,3`, or `-` if it is empty.
pub fn ids(ids: &[i32]) -> String {
    if ids.is_empty() { EMPTY.into() } else { ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",") }
}

/// Parses a size such as `16384`, `16KiB`, `10MB` or `1.5GiB`. Units with `i` are powers of 1024, the others of 1000.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let bad = || format!("`{text}` is not a size such as 16384, 16KiB or 10MB");
    let text = text.trim();
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..split].parse().map_err(|_| bad())?;
    let factor = match text[split..].trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1.0,
        "k" | "kb" => 1e3,
        "m" | "mb" => 1e6,
        "g" | "gb" => 1e9,
        "t" | "tb" => 1e12,
        "kib" => 1024.0,
        "mib" => 1024f64.powi(2),
        "gib" => 1024f64.powi(3),
        "tib" => 1024f64.powi(4),
        _ => return Err(bad()),
    };
    let bytes = number * factor;
    if bytes.is_finite() && bytes < u64::MAX as f64 { Ok(bytes as u64) } else { Err(bad()) }
}

/// Formats `min.insync.replicas`, which is 0 if the topic's configs cannot be read.
pub fn min_isr(min_isr: usize) -> String {
    if min_isr == 0 { String::new() } else { min_isr.to_string() }
}

/// Formats a broker's address. It is unknown for a broker that is down and that only the replica lists mention.
pub fn address(host: &str, port: i32) -> String {
    if host.is_empty() { String::new() } else { logbus_model::address(host, port) }
}

/// Returns the state of a broker that does not serve. Only a broker that the cluster still lists is known to be fenced.
pub const fn fenced(host: &str) -> &'static str {
    if host.is_empty() { "down" } else { "fenced" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_grouped_and_then_scaled() {
        assert_eq!(
            [count(999), count(12_400), count(61_200_000), count(-1_234)],
            ["999", "12,400", "61.2 M", "-1,234"]
        );
        assert_eq!(grouped(52_428_800), "52,428,800");
    }

    #[test]
    fn ages_show_one_unit() {
        assert_eq!(ago(0, 245_000), "4m ago");
        assert_eq!(ago(1_000, 1_500), "now");
    }

    #[test]
    fn formats_timestamps_past_year_9999() {
        let micros = 1_795_313_647_000_000; // 2026-11-22 02:14:07Z in microseconds, misread as milliseconds
        assert_eq!(time(micros), "+58861-03-23 03:16:40Z");
        assert_eq!(rfc3339(micros), "+58861-03-23T03:16:40.000Z");
        assert_eq!(
            [format_expanded_year(0, ' ', true), format_expanded_year(951_782_400_000, 'T', false)],
            ["+1970-01-01 00:00:00.000Z", "+2000-02-29T00:00:00Z"]
        );
        assert_eq!(ago(micros, 1_795_313_647_000), "in 56,834y");
        assert_eq!(
            [ago(3_600_000, 0), ago(1_000, 0), since(3_600_000, 0), since(0, 9_000)],
            ["in 1h", "now", "in 1h", "9s"]
        );
        assert!(time(i64::MAX).starts_with("+292278994-08-17"));
    }

    #[test]
    fn rates_fit_their_column() {
        assert_eq!(
            [rate(f64::NAN), rate(0.0), rate(3.21), rate(850.0), rate(2_100.0), rate(9e6)],
            ["-", "0", "3.2", "850", "2.1 k", "9.0 M"]
        );
    }

    #[test]
    fn parses_binary_and_decimal_size_units() {
        assert_eq!(parse_size("16384"), Ok(16384));
        assert_eq!(parse_size("16KiB"), Ok(16384));
        assert_eq!(parse_size("10MB"), Ok(10_000_000));
        assert_eq!(parse_size("1.5 GiB"), Ok(1_610_612_736));
        assert!(parse_size("10 parsecs").is_err());
        assert!(parse_size("-1").is_err());
    }

    #[test]
    fn times_are_shown_in_utc() {
        let now = 1_795_313_647_000;
        assert_eq!(time(now), "2026-11-22 02:14:07Z");
        assert_eq!(rfc3339(now), "2026-11-22T02:14:07.000Z");
    }
}
