//! Parser for `--to-datetime` (`Utils.getDateTime`).
//!
//! Java's parser misreads some inputs: it takes `.5` as five milliseconds, and reads only the hours of `+0530`. Inputs
//! that Java reads correctly are accepted. Inputs that it would misread are rejected, with a hint about the correct
//! format.

use jiff::Timestamp;
use jiff::civil::DateTime;

/// The hint that shows the format that every tool accepts.
const FORMAT_HINT: &str = "use YYYY-MM-DDThh:mm:ss.sss, optionally followed by Z or +hh:mm for the time zone";

/// Parses a timestamp to milliseconds since the Unix epoch. The default time zone is UTC.
///
/// # Errors
/// Returns the message of Java's exception, or a message that shows how Java would misread the input.
pub fn parse_datetime(text: &str) -> Result<i64, String> {
    let Some(time) = text.split('T').nth(1).filter(|_| !text.ends_with('T') || text.matches('T').count() > 1) else {
        return Err(
            "java.text.ParseException: Error parsing timestamp. It does not contain a 'T' according to ISO8601 format"
                .to_owned(),
        );
    };
    let zoned = if time.contains(['+', '-', 'Z']) { text.to_owned() } else { format!("{text}Z") };
    let refused = || format!("java.text.ParseException: Unparseable date: \"{zoned}\"");
    let parsed = parse_like_java(&zoned).ok_or_else(refused)?;
    if parsed.is_intended {
        return Ok(parsed.at.as_millisecond());
    }
    Err(format!("{}: Kafka would misread it as {:.3}; {FORMAT_HINT}", refused(), parsed.at))
}

/// The time that Java would parse, and whether it is what the user intended.
struct JavaTime {
    at: Timestamp,
    is_intended: bool,
}

fn parse_like_java(text: &str) -> Option<JavaTime> {
    let mut rest = Cursor(text);
    let (year, year_digits) = rest.number()?;
    rest.literal('-')?;
    let (month, _) = rest.number()?;
    rest.literal('-')?;
    let (day, _) = rest.number()?;
    rest.literal('T')?;
    let (hour, _) = rest.number()?;
    rest.literal(':')?;
    let (minute, _) = rest.number()?;
    rest.literal(':')?;
    let (second, _) = rest.number()?;
    rest.literal('.')?;
    let (millis, digits) = rest.number()?;
    let (zone, zone_is_complete) = rest.zone()?;
    if year < 1 || millis > 999 || second > 59 {
        return None;
    }
    let small = |n: i64| i8::try_from(n).ok();
    let nanos = i32::try_from(millis).ok()? * 1_000_000;
    let year = i16::try_from(year).ok()?;
    let month = small(month)?;
    let day = small(day)?;
    let time = DateTime::new(year, month, day, small(hour)?, small(minute)?, small(second)?, nanos).ok()?;
    let offset = jiff::tz::Offset::from_seconds(zone * 60).ok()?;
    let at = offset.to_timestamp(time).ok()?;
    // Java reads the fraction as a count of milliseconds. The two values differ unless there are three digits or all
    // are zero.
    let fraction_is_count = millis * 10i64.pow(digits) == millis * 1000;
    let is_intended = year_digits >= 4 && fraction_is_count && zone_is_complete && rest.0.trim().is_empty();
    Some(JavaTime { at, is_intended })
}

/// The remaining input.
struct Cursor<'a>(&'a str);

impl Cursor<'_> {
    /// Reads a number after optional whitespace, and returns it with its digit count.
    fn number(&mut self) -> Option<(i64, u32)> {
        self.0 = self.0.trim_start_matches([' ', '\t']);
        let end = self.0.find(|c: char| !c.is_ascii_digit()).unwrap_or(self.0.len());
        let (digits, rest) = self.0.split_at(end);
        self.0 = rest;
        // No field has that many digits.
        let number = digits.parse().ok().filter(|_| digits.len() < 12)?;
        Some((number, digits.len() as u32))
    }

    fn literal(&mut self, sign: char) -> Option<()> {
        self.0 = self.0.strip_prefix(sign)?;
        Some(())
    }

    /// Reads the UTC offset in minutes, and returns whether all of it was used. Java ignores minutes that do not follow
    /// a colon.
    fn zone(&mut self) -> Option<(i32, bool)> {
        self.0 = self.0.trim_start_matches([' ', '\t']);
        if let Some(rest) = self.0.strip_prefix('Z') {
            self.0 = rest;
            return Some((0, true));
        }
        let sign = if self.0.starts_with('-') { -1 } else { 1 };
        let zone = self.0.strip_prefix(['+', '-'])?;
        let two = |text: &str| {
            text.get(..2).filter(|two| two.bytes().all(|b| b.is_ascii_digit())).and_then(|two| two.parse::<i32>().ok())
        };
        let hours = two(zone).filter(|hours| *hours < 24)?;
        let after_hours = &zone[2..];
        if let Some(minutes) = after_hours.strip_prefix(':').and_then(two).filter(|minutes| *minutes < 60) {
            self.0 = &after_hours[3..];
            return Some((sign * (hours * 60 + minutes), true));
        }
        let end = after_hours.find(|c: char| !c.is_ascii_digit() && c != ':').unwrap_or(after_hours.len());
        self.0 = &after_hours[end..];
        Some((sign * hours * 60, matches!(&after_hours[..end], "" | "00")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-10-25T02:30:00Z.
    const AT: i64 = 1_792_895_400_000;
    const HOUR: i64 = 3_600_000;

    #[test]
    fn accepts_inputs_that_java_reads_correctly() {
        for (text, expected) in [
            ("2026-10-25T02:30:00.000", AT),
            ("2026-10-25T02:30:00.050", AT + 50),
            ("2026-10-25T02:30:00.0000", AT),
            ("2026-10-25T02:30:00.000Z", AT),
            ("2026-10-25T02:30:00.000+02:00", AT - 2 * HOUR),
            ("2026-10-25T02:30:00.000 +02:00", AT - 2 * HOUR),
            ("2026-10-25T02:30:00.000-05", AT + 5 * HOUR),
            ("2026-10-25T02:30:00.000+0500", AT - 5 * HOUR),
            (" 2026-10- 25T2:30:0.000 ", AT),
        ] {
            assert_eq!(parse_datetime(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn rejects_inputs_that_java_would_misread() {
        for (text, taken_for) in [
            ("2026-10-25T02:30:00.5Z", "2026-10-25T02:30:00.005Z"),
            ("2026-10-25T02:30:00.50", "2026-10-25T02:30:00.050Z"),
            ("2026-10-25T02:30:00.0005", "2026-10-25T02:30:00.005Z"),
            ("2026-10-25T02:30:00.000+0530", "2026-10-24T21:30:00.000Z"),
            ("2026-10-25T02:30:00.000+05:3", "2026-10-24T21:30:00.000Z"),
            ("26-10-25T02:30:00.000", "0026-10-25T02:30:00.000Z"),
            ("2026-10-25T02:30:00.000Z+02:00", "2026-10-25T02:30:00.000Z"),
        ] {
            let message = parse_datetime(text).unwrap_err();
            assert!(message.contains(&format!("misread it as {taken_for}; use YYYY")), "{text}: {message}");
        }
    }

    #[test]
    fn parse_errors_match_java() {
        for text in [
            "2026-10-25T02:30:00.123456",
            "2026-10-25T02:30:00",
            "2026-10-25T02:30",
            "2026-10-25 T02:30:00.000",
            "2026-10-25T02:30:00.000+5",
            "2026-10-25T02:30:00.000+24:00",
            "2026-02-30T02:30:00.000",
            "2026-10-25T24:00:00.000",
            "2026-10-25T02:30:60.000",
            "2026-10-25T02:30:00.",
            "0000-10-25T02:30:00.000",
            "99999999999999999999-10-25T02:30:00.000",
        ] {
            let message = parse_datetime(text).unwrap_err();
            assert_eq!(message, format!("java.text.ParseException: Unparseable date: \"{}\"", zoned(text)), "{text}");
        }
        assert!(parse_datetime("2024-01-01").unwrap_err().contains("does not contain a 'T'"));
    }

    fn zoned(text: &str) -> String {
        let time = text.split('T').nth(1).unwrap_or_default();
        if time.contains(['+', '-', 'Z']) { text.to_owned() } else { format!("{text}Z") }
    }
}
