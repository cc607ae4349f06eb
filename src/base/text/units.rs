//! Config values with units, such as `retention.ms=7d`. Brokers take and return only numbers.

use crate::display;

/// Converts a value with a unit, such as `retention.ms=7d` or `segment.bytes=1GiB`, to the number that brokers expect.
pub fn without_unit(name: &str, value: String) -> String {
    let number = match name.rsplit('.').next() {
        _ if !value.ends_with(|c: char| c.is_ascii_alphabetic()) => None,
        Some("ms") => display::parse_duration(&value).ok().map(|time| time.as_millis()),
        Some("bytes") => display::parse_size(&value).ok().map(u128::from),
        _ => None,
    };
    number.map_or(value, |number| number.to_string())
}

/// Returns what a config's number means, unless that is plain to see.
pub fn readable(name: &str, value: &str) -> Option<String> {
    match value.trim().parse::<i64>() {
        Ok(-2) if name.contains("local.retention.") => Some("same as the total retention".to_owned()),
        Ok(-1) if name.contains("retention.") => Some("unlimited".to_owned()),
        Ok(i64::MAX) if name.ends_with(".ms") => Some("unlimited".to_owned()),
        Ok(ms @ 1000..) if name.ends_with(".ms") => Some(display::millis(ms)),
        Ok(bytes @ 1024..) if name.ends_with(".bytes") => Some(display::size(bytes)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_units_and_leaves_other_values_to_the_broker() {
        let cases =
            [("retention.ms", "7d"), ("segment.bytes", "1MiB"), ("retention.ms", "5"), ("retention.ms", "soon")];
        assert_eq!(cases.map(|(name, value)| without_unit(name, value.into())), ["604800000", "1048576", "5", "soon"]);
    }
}
