//! Java runtime behavior that affects the output of the tools.

pub mod date_format;
pub mod datetime;
pub mod random;

use std::io::{self, BufRead as _, Write};

use logbus_client::At;
use logbus_java_regex::JavaRegex;
use logbus_model::{SortRows as _, java_string_hash};
use logbus_ops::quotas::Quotas;

/// Flushes a prompt and reads one line from stdin. Returns `None` at end of input.
pub fn read_reply(out: &mut dyn Write) -> io::Result<Option<String>> {
    out.flush()?;
    let mut line = String::new();
    let read = io::stdin().lock().read_line(&mut line)?;
    Ok((read > 0).then(|| line.trim_end_matches(['\r', '\n']).to_owned()))
}

/// Sorts items from insertion order into the iteration order of a `java.util.HashMap` with string keys.
pub fn hash_map_order<T>(items: &mut [T], key: impl Fn(&T) -> &str) {
    by_bucket(items, 16, key);
}

/// Like [`hash_map_order`], for a map whose initial capacity is the number of items.
pub fn hash_map_order_sized<T>(items: &mut [T], key: impl Fn(&T) -> &str) {
    let buckets = u32::try_from(items.len()).unwrap_or(1 << 30).max(1).next_power_of_two();
    by_bucket(items, buckets, key);
}

/// Like [`hash_map_order`], for a map that started as a copy of a map with `copied` items (`HashMap(Map)`).
pub fn hash_map_order_copied<T>(items: &mut [T], copied: usize, key: impl Fn(&T) -> &str) {
    if copied == 0 {
        return hash_map_order(items, key);
    }
    let capacity = u32::try_from(copied * 4 / 3 + 1).unwrap_or(1 << 30);
    by_bucket(items, capacity.next_power_of_two(), key);
}

/// Like [`hash_map_order`], for a set of integers.
pub fn number_set_order(items: &mut [i32]) {
    by_hash(items, 16, |number| *number);
}

/// Like [`hash_map_order`], for `Long` keys.
pub fn hash_map_order_of_longs<T>(items: &mut [T], key: impl Fn(&T) -> i64) {
    by_hash(items, 16, |item| {
        let key = key(item);
        (key ^ (key >> 32)) as i32
    });
}

/// Like [`hash_map_order`], for `TopicPartition` keys.
pub fn partition_map_order<T>(items: &mut [T], key: impl Fn(&T) -> &At) {
    by_hash(items, 16, |item| partition_hash(key(item)));
}

/// Like [`partition_map_order`], for a map whose initial capacity is the number of items.
pub fn partition_map_order_sized<T>(items: &mut [T], key: impl Fn(&T) -> &At) {
    let buckets = u32::try_from(items.len()).unwrap_or(1 << 30).max(1).next_power_of_two();
    by_hash(items, buckets, |item| partition_hash(key(item)));
}

/// `TopicPartition.hashCode`.
fn partition_hash((topic, partition): &At) -> i32 {
    31i32.wrapping_add(*partition).wrapping_mul(31).wrapping_add(java_string_hash(topic))
}

/// Like [`hash_map_order_sized`], for `ClientQuotaEntity` keys.
pub fn quota_map_order(items: &mut [Quotas]) {
    let buckets = u32::try_from(items.len()).unwrap_or(1 << 30).max(1).next_power_of_two();
    by_hash(items, buckets, |quotas| {
        let part = |part: &logbus_ops::quotas::Part| {
            java_string_hash(part.kind.name()) ^ part.name.as_deref().map_or(0, java_string_hash)
        };
        quotas.entity.iter().map(part).fold(31i32, i32::wrapping_add)
    });
}

fn by_bucket<T>(items: &mut [T], buckets: u32, key: impl Fn(&T) -> &str) {
    by_hash(items, buckets, |item| java_string_hash(key(item)));
}

fn by_hash<T>(items: &mut [T], mut buckets: u32, hash: impl Fn(&T) -> i32) {
    // The map grows when its load factor exceeds 0.75.
    while items.len() as u64 * 4 > u64::from(buckets) * 3 {
        buckets *= 2;
    }
    items.sort_rows_by_key(|item| {
        let hash = hash(item) as u32;
        (hash ^ (hash >> 16)) & (buckets - 1)
    });
}

/// A topic filter (`IncludeList`): a regular expression that must match the whole name, in which commas separate
/// alternatives.
#[derive(Clone, Debug)]
pub struct TopicPattern(JavaRegex);

impl TopicPattern {
    /// Parses a pattern from the command line.
    ///
    /// # Errors
    /// Fails if it is not a valid regular expression.
    pub fn new(text: &str) -> Result<TopicPattern, String> {
        let text = text.trim().replace(',', "|").replace(' ', "");
        let text = text.trim_start_matches(['"', '\'']).trim_end_matches(['"', '\'']);
        JavaRegex::whole(text).map(TopicPattern).map_err(|_| format!("{text} is an invalid regex."))
    }

    /// Returns whether the whole name matches.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

/// Splits a list like `String.split(",")`, which drops trailing empty parts. The empty text has one part.
pub fn split_list(text: &str) -> impl Iterator<Item = &str> {
    let list = text.trim_end_matches(',');
    list.split(',').filter(move |_| !list.is_empty() || text.is_empty())
}

/// Returns whether every entry of a bootstrap list has the form `host:port` (`ToolsUtils.validateBootstrapServer`).
pub fn plain_addresses(list: &str) -> bool {
    let plain = |address: &str| {
        let port = address.rsplit_once(':').map(|(_, port)| port);
        port.is_some_and(|port| !port.is_empty() && port.bytes().all(|digit| digit.is_ascii_digit()))
    };
    !list.trim().is_empty() && list.split(',').all(plain)
}

/// Parses `PnDTnHnMnS` (`java.time.Duration.parse`) to milliseconds.
pub fn parse_duration(text: &str) -> Option<i64> {
    let span: jiff::Span = text.parse().ok()?;
    let calendar = span.get_years() != 0 || span.get_months() != 0 || span.get_weeks() != 0;
    if calendar || !text.starts_with(['P', 'p', '-', '+']) {
        return None;
    }
    let seconds = i64::from(span.get_days()) * 86_400
        + i64::from(span.get_hours()) * 3_600
        + span.get_minutes() * 60
        + span.get_seconds();
    seconds.checked_mul(1_000)?.checked_add(span.get_milliseconds())
}

/// Formats a number like `String.format("%.Nf")`, which rounds half up and spells out NaN and infinity.
pub fn fixed(value: f64, decimals: usize) -> String {
    if !value.is_finite() {
        return if value.is_nan() {
            "NaN"
        } else if value > 0.0 {
            "Infinity"
        } else {
            "-Infinity"
        }
        .to_owned();
    }
    // Java rounds the shortest decimal representation, whereas Rust rounds the exact value.
    let shortest = format!("{value}");
    let (whole, fraction) = shortest.split_once('.').unwrap_or((&shortest, ""));
    let half_up = fraction.as_bytes().get(decimals).is_some_and(|&digit| digit >= b'5');
    let kept = fraction.get(..decimals).unwrap_or(fraction);
    let mut digits: Vec<u8> = format!("{whole}{kept:0<decimals$}").into_bytes();
    if half_up {
        let mut at = digits.len();
        loop {
            match at.checked_sub(1).map(|before| digits[before]) {
                Some(b'9') => {
                    at -= 1;
                    digits[at] = b'0';
                }
                Some(digit) if digit.is_ascii_digit() => {
                    digits[at - 1] += 1;
                    break;
                }
                _ => {
                    digits.insert(at, b'1');
                    break;
                }
            }
        }
    }
    if decimals > 0 {
        digits.insert(digits.len() - decimals, b'.');
    }
    String::from_utf8_lossy(&digits).into_owned()
}

/// Formats a number like `Double.toString`: `1024.0`, `2.0E7`.
pub fn double(value: f64) -> String {
    logbus_model::java_double(value)
}

/// Parses a number like `Double.parseDouble`, except that hexadecimal is not supported.
pub fn parse_double(text: &str) -> Option<f64> {
    let text = text.trim();
    let number = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    match number.strip_prefix(['+', '-']).unwrap_or(number) {
        "NaN" | "Infinity" => {}
        plain if plain.starts_with(|c: char| c.is_ascii_digit() || c == '.') => {}
        _ => return None,
    }
    number.parse().ok()
}

/// Returns the milliseconds since the Unix epoch, like `System.currentTimeMillis()`.
pub fn millis() -> i64 {
    logbus_model::TimestampMs::now().0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_decimals_like_java() {
        for (value, decimals, text) in [
            (0.25, 1, "0.3"),
            (0.35, 1, "0.4"),
            (9.995, 2, "10.00"),
            (-0.05, 1, "-0.1"),
            (-99.96, 1, "-100.0"),
            (1234.5678, 6, "1234.567800"),
            (2.5, 0, "3"),
            (1e21, 2, "1000000000000000000000.00"),
            (f64::NAN, 2, "NaN"),
            (f64::INFINITY, 2, "Infinity"),
        ] {
            assert_eq!(fixed(value, decimals), text, "{value}");
        }
    }

    #[test]
    fn formats_and_parses_doubles_like_java() {
        for (value, text) in
            [(1024.0, "1024.0"), (2e7, "2.0E7"), (1.25e8, "1.25E8"), (0.5, "0.5"), (1e-4, "1.0E-4"), (0.0, "0.0")]
        {
            assert_eq!(double(value), text);
            assert_eq!(parse_double(text), Some(value));
        }
        assert_eq!((parse_double("5d"), parse_double("inf"), parse_double("x")), (Some(5.0), None, None));
    }

    #[test]
    fn string_keys_are_in_bucket_order() {
        // The order that `new java.util.HashMap<>(...).keySet()` prints.
        let mut keys = vec!["banana", "apple", "cherry", "date"];
        hash_map_order(&mut keys, |key| key);
        assert_eq!(keys, ["banana", "date", "apple", "cherry"]);
    }

    #[test]
    fn parses_durations_like_java() {
        assert_eq!(parse_duration("P1DT2H3M4S"), Some(93_784_000));
        assert_eq!(parse_duration("PT0.5S"), Some(500));
        assert_eq!(parse_duration("P1M"), None);
    }

    #[test]
    fn topic_patterns_match_whole_names_and_commas_are_alternatives() {
        let pattern = TopicPattern::new(" 'a, b.*' ").unwrap();
        assert!(pattern.matches("a") && pattern.matches("bcd"));
        assert!(!pattern.matches("ab") && !pattern.matches("xb"));
        let own = TopicPattern::new("(?!__).*").unwrap();
        assert!(own.matches("orders") && !own.matches("__consumer_offsets"));
        assert_eq!(TopicPattern::new("(").unwrap_err(), "( is an invalid regex.");
    }
}
