//! Formats counts, sizes and durations for people. The CLI, `top` and the broker's log all use these.

use std::time::Duration;

/// Formats a number with thousands separators: `1,200,331`.
pub fn grouped(n: impl Into<i128>) -> String {
    let n = n.into();
    let digits = n.unsigned_abs().to_string();
    let mut text = String::from(if n < 0 { "-" } else { "" });
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number with a decimal prefix: `850`, `2.1 k`, `311 k`, `8.1 M`.
pub fn abbreviated(n: f64) -> String {
    scaled(n, &["", " k", " M", " G", " T", " P", " E"], 1000.0)
}

/// Formats a rate per second: `0`, `0.4`, `18`, `2.1 k`.
pub fn rate(per_second: f64) -> String {
    if per_second < 0.05 {
        "0".to_owned()
    } else if per_second < 9.95 {
        format!("{per_second:.1}")
    } else {
        abbreviated(per_second)
    }
}

/// Formats bytes in binary units: `812 B`, `31.0 MiB`, `260 GiB`.
pub fn size(bytes: impl Into<i128>) -> String {
    scaled(bytes.into() as f64, &[" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"], 1024.0)
}

/// Formats bytes per second in decimal units, as network and disk vendors do: `18.2 MB/s`.
pub fn byte_rate(per_second: f64) -> String {
    scaled(per_second.max(0.0), &[" B/s", " kB/s", " MB/s", " GB/s", " TB/s"], 1000.0)
}

/// Picks the unit, and shows one decimal below 100 of any unit but the first.
fn scaled(mut value: f64, units: &[&str], step: f64) -> String {
    let mut unit = 0;
    while value.abs() >= step - 0.5 && unit + 1 < units.len() {
        value /= step;
        unit += 1;
    }
    let decimals = usize::from(unit > 0 && value.abs() < 99.95);
    format!("{value:.decimals$}{}", units[unit])
}

/// Formats a duration in its two largest units: `350ms`, `9s`, `3m12s`, `2h05m`, `1d06h`, `7d`.
pub fn duration(time: Duration) -> String {
    let seconds = time.as_secs();
    let two_units = |large: u64, large_unit: &str, small: u64, small_unit: &str| match small {
        0 => format!("{large}{large_unit}"),
        _ => format!("{large}{large_unit}{small:02}{small_unit}"),
    };
    match seconds {
        0 if time.subsec_millis() > 0 => format!("{}ms", time.subsec_millis()),
        0..60 => format!("{seconds}s"),
        60..3600 => two_units(seconds / 60, "m", seconds % 60, "s"),
        3600..86400 => two_units(seconds / 3600, "h", seconds % 3600 / 60, "m"),
        _ => two_units(seconds / 86400, "d", seconds % 86400 / 3600, "h"),
    }
}

/// Formats milliseconds like [`duration`]. A negative value counts as zero.
pub fn millis(ms: i64) -> String {
    duration(Duration::from_millis(ms.max(0).unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_grouped_in_threes_after_the_sign() {
        assert_eq!([999, -123, -1_234, 52_428_800].map(grouped), ["999", "-123", "-1,234", "52,428,800"]);
        assert_eq!(grouped(u64::MAX), "18,446,744,073,709,551,615");
    }

    #[test]
    fn a_value_that_rounds_up_moves_to_the_next_unit() {
        assert_eq!([850.0, 2_100.0, 311_000.0, 999_999.0].map(abbreviated), ["850", "2.1 k", "311 k", "1.0 M"]);
        assert_eq!([812, 32_505_856, 260 << 20, (1 << 30) - 1].map(size), ["812 B", "31.0 MiB", "260 MiB", "1.0 GiB"]);
        assert_eq!(byte_rate(18_200_000.0), "18.2 MB/s");
    }

    #[test]
    fn durations_show_two_units() {
        let texts = [-5, 350, 9_000, 192_000, 7_500_000, 108_000_000, 604_800_000].map(millis);
        assert_eq!(texts, ["0s", "350ms", "9s", "3m12s", "2h05m", "1d06h", "7d"]);
    }
}
