//! Formats counts, sizes, durations and times for display. A missing value is `-`.

use std::time::Duration;

use super::samples::Since;
use logbus_model::format;

pub use logbus_model::format::byte_rate;

/// Placeholder for a missing value.
pub const EMPTY: &str = "-";

/// Formats a count in about six characters: `12,400`, `8.1 M`, `52 M`.
pub fn count(n: u64) -> String {
    match n {
        0..=99_999 => grouped(n),
        _ => format::abbreviated(n as f64),
    }
}

/// Formats a count with thousands separators: `61,200,004`.
pub fn grouped(n: u64) -> String {
    format::grouped(n)
}

/// Formats records per second: `0.4`, `18`, `2.1 k`.
pub fn rate(per_second: f64) -> String {
    format::rate(per_second)
}

/// Formats bytes in binary units: `812 B`, `1.2 GiB`.
pub fn bytes(n: u64) -> String {
    format::size(n)
}

/// Formats a duration: `350ms`, `9s`, `3m12s`, `1d06h`.
pub fn duration_ms(ms: u64) -> String {
    format::duration(Duration::from_millis(ms))
}

/// Formats the time of day in UTC: `02:14:07Z`.
pub fn clock(ms: i64) -> String {
    let s = ms.div_euclid(1000).rem_euclid(86_400);
    format!("{:02}:{:02}:{:02}Z", s / 3600, s % 3600 / 60, s % 60)
}

/// Formats the date and time in UTC: `2026-11-22 02:14:07Z`.
pub fn time(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms);
    time.map_or_else(|_| EMPTY.to_owned(), |time| time.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

/// Formats the start of a condition: `since 02:14:07Z`.
pub fn since(since: &Since) -> String {
    format!("since {}{}", if since.or_before { "before " } else { "" }, clock(since.at))
}

/// Formats broker IDs: `1,2,3`.
pub fn ids(ids: &[i32]) -> String {
    if ids.is_empty() {
        return EMPTY.to_owned();
    }
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

/// Formats a count with its noun: `1 partition`, `71 replicas`.
pub fn plural(n: usize, one: &str, many: &str) -> String {
    if n == 1 { format!("1 {one}") } else { format!("{} {many}", grouped(n as u64)) }
}

/// Formats `value` with `f`, or returns a dash for `None`.
pub fn or_dash<T>(value: Option<T>, f: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| EMPTY.to_owned(), f)
}

/// Draws a series as at most `width` block characters, oldest first, scaled from zero to the maximum.
pub fn sparkline(series: &[u64], width: usize) -> String {
    const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let buckets = bucketed(series, width);
    let max = buckets.iter().copied().max().unwrap_or(0);
    let cell = |v: u64| match max {
        0 => BLOCKS[0],
        // u128: lags are counts of records and may be close to 2^63.
        _ => BLOCKS[((u128::from(v) * 7 + u128::from(max) / 2) / u128::from(max)).min(7) as usize],
    };
    buckets.into_iter().map(cell).collect()
}

/// Reduces a series to at most `width` values. Each is the maximum of its bucket, so that no spike is lost.
fn bucketed(series: &[u64], width: usize) -> Vec<u64> {
    if series.len() <= width {
        return series.to_vec();
    }
    let share = |i: usize| &series[i * series.len() / width..(i + 1) * series.len() / width];
    (0..width).map(|i| share(i).iter().copied().max().unwrap_or(0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abbreviates_only_large_counts() {
        assert_eq!(count(12_400), "12,400");
        assert_eq!(count(8_100_000), "8.1 M");
        assert_eq!(count(61_200_004), "61.2 M");
        assert_eq!(count(311_000), "311 k");
        assert_eq!(count(999_999), "1.0 M");
        assert_eq!(grouped(52_428_800), "52,428,800");
    }

    #[test]
    fn rates_and_sizes_carry_their_unit() {
        assert_eq!(rate(0.0), "0");
        assert_eq!(rate(0.4), "0.4");
        assert_eq!(rate(2_100.0), "2.1 k");
        assert_eq!(bytes(812), "812 B");
        assert_eq!(bytes(1_288_490_189), "1.2 GiB");
        assert_eq!(byte_rate(18_200_000.0), "18.2 MB/s");
    }

    #[test]
    fn a_sparkline_keeps_its_spikes_and_never_divides_by_zero() {
        assert_eq!(sparkline(&[], 10), "");
        assert_eq!(sparkline(&[0, 0, 0], 10), "▁▁▁");
        assert_eq!(sparkline(&[0, 7], 10), "▁█");
        assert_eq!(sparkline(&[0, 9, 0, 0, 0, 0], 3), "█▁▁");
        assert_eq!(sparkline(&[u64::MAX, 1], 2), "█▁");
        assert_eq!(sparkline(&[1, 2, 3], 0), "");
    }
}
