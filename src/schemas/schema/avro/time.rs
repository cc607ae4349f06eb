//! Converts dates, times and durations to and from ISO 8601.

use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;

use super::text::quote;
use crate::Tag;

const EPOCH: Date = Date::constant(1970, 1, 1);
const SECONDS_PER_DAY: i64 = 86_400;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Millis,
    Micros,
    Nanos,
}

impl Unit {
    const fn digits(self) -> usize {
        match self {
            Unit::Millis => 3,
            Unit::Micros => 6,
            Unit::Nanos => 9,
        }
    }

    const fn per_second(self) -> i64 {
        10i64.pow(self.digits() as u32)
    }

    const fn per_day(self) -> i64 {
        self.per_second() * SECONDS_PER_DAY
    }
}

/// A logical type that counts days or fractions of a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Temporal {
    Date,
    Time(Unit),
    Timestamp(Unit),
    LocalTimestamp(Unit),
}

impl Temporal {
    pub const fn tag(self) -> Tag {
        match self {
            Temporal::Date => Tag::Date,
            Temporal::Time(_) => Tag::Time,
            Temporal::Timestamp(_) => Tag::Timestamp,
            Temporal::LocalTimestamp(_) => Tag::LocalTimestamp,
        }
    }

    /// Appends a JSON string of fixed width, so that the strings sort like the values. Appends nothing and returns
    /// `None` if the year is not between 0 and 9999, or the time is not within a day.
    pub fn write(self, number: i64, out: &mut Vec<u8>) -> Option<()> {
        let (date, time) = match self {
            Temporal::Date => (Some(date(number)?), None),
            Temporal::Time(unit) if (0..unit.per_day()).contains(&number) => (None, Some((number, unit))),
            Temporal::Time(_) => return None,
            Temporal::Timestamp(unit) | Temporal::LocalTimestamp(unit) => {
                (Some(date(number.div_euclid(unit.per_day()))?), Some((number.rem_euclid(unit.per_day()), unit)))
            }
        };
        if let Some(date) = date {
            write_part(b'"', date.year().into(), 4, out);
            write_part(b'-', date.month().into(), 2, out);
            write_part(b'-', date.day().into(), 2, out);
        }
        if let Some((time, unit)) = time {
            let seconds = time / unit.per_second();
            write_part(if date.is_some() { b'T' } else { b'"' }, seconds / 3600, 2, out);
            write_part(b':', seconds / 60 % 60, 2, out);
            write_part(b':', seconds % 60, 2, out);
            write_part(b'.', time % unit.per_second(), unit.digits(), out);
        }
        out.extend_from_slice(if matches!(self, Temporal::Timestamp(_)) { b"Z\"" } else { b"\"" });
        Some(())
    }

    pub fn parse(self, text: &str) -> Result<i64, String> {
        let elapsed =
            self.since_epoch(text).ok_or_else(|| format!("expected {}, found {}", self.example(), quote(text)))?;
        let (Temporal::Time(unit) | Temporal::Timestamp(unit) | Temporal::LocalTimestamp(unit)) = self else {
            return Ok(elapsed.as_secs() / SECONDS_PER_DAY);
        };
        let nanos = elapsed.as_nanos();
        let nanos_per_unit = i128::from(1_000_000_000 / unit.per_second());
        if nanos % nanos_per_unit != 0 {
            return Err(format!(
                "{} is too precise: the type has {} digits after the seconds",
                quote(text),
                unit.digits()
            ));
        }
        i64::try_from(nanos / nanos_per_unit).map_err(|_| format!("{} is out of range for the type", quote(text)))
    }

    fn since_epoch(self, text: &str) -> Option<SignedDuration> {
        if let Temporal::Time(_) = self {
            // jiff would also accept a date or an offset here, and drop it.
            let is_only_time = text.contains(':') && text.bytes().all(|byte| matches!(byte, b'0'..=b':' | b'.'));
            return Some(text.parse::<Time>().ok().filter(|_| is_only_time)?.duration_since(Time::midnight()));
        }
        let pieces = Pieces::parse(text).ok()?;
        let days = pieces.date().duration_since(EPOCH);
        let time = pieces.time().map(|time| time.duration_since(Time::midnight()));
        match (self, time, pieces.to_numeric_offset()) {
            (Temporal::Date, None, None) => Some(days),
            (Temporal::LocalTimestamp(_), Some(time), None) => Some(days + time),
            (Temporal::Timestamp(_), Some(time), Some(offset)) => {
                Some(days + time - SignedDuration::from_secs(offset.seconds().into()))
            }
            _ => None,
        }
    }

    /// Describes the text that [`Temporal::parse`] accepts.
    pub const fn example(self) -> &'static str {
        match self {
            Temporal::Date => "a date such as \"2024-05-31\"",
            Temporal::Time(_) => "a time such as \"14:30:00\"",
            Temporal::Timestamp(_) => "a timestamp with an offset, such as \"2024-05-31T14:30:00Z\"",
            Temporal::LocalTimestamp(_) => "a timestamp without an offset, such as \"2024-05-31T14:30:00\"",
        }
    }
}

fn date(days: i64) -> Option<Date> {
    let date = EPOCH.checked_add(SignedDuration::from_secs(days.checked_mul(SECONDS_PER_DAY)?)).ok()?;
    (date.year() >= 0).then_some(date)
}

fn write_part(separator: u8, mut number: i64, width: usize, out: &mut Vec<u8>) {
    let mut text = [separator; 10];
    for digit in text[1..=width].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    out.extend_from_slice(&text[..=width]);
}

/// Formats Avro's months, days and milliseconds.
pub(crate) fn format_duration([months, days, millis]: [u32; 3]) -> String {
    format!("P{months}M{days}DT{}.{:03}S", millis / 1000, millis % 1000)
}

/// Parses a duration into months, days and milliseconds. jiff's `Span` is too small for Avro's range.
pub(crate) fn parse_duration(text: &str) -> Option<[u32; 3]> {
    let body = text.strip_prefix('P').filter(|body| !body.is_empty() && !body.ends_with('T'))?;
    let (mut date, mut time) = body.split_once('T').unwrap_or((body, ""));
    let months = take(&mut date, 'Y', 12)? + take(&mut date, 'M', 1)?;
    let days = take(&mut date, 'W', 7)? + take(&mut date, 'D', 1)?;
    let mut millis = take(&mut time, 'H', 3_600_000)? + take(&mut time, 'M', 60_000)?;
    if !time.is_empty() {
        let seconds = time.strip_suffix('S')?;
        let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
        let fraction = Some(fraction.trim_end_matches('0')).filter(|fraction| fraction.len() <= 3)?;
        millis += count(whole)? * 1000 + count(&format!("{fraction:0<3}"))?;
    }
    date.is_empty().then_some([months.try_into().ok()?, days.try_into().ok()?, millis.try_into().ok()?])
}

/// Removes a part such as `3D` from the start of a duration, and returns its number times `factor`.
fn take(text: &mut &str, designator: char, factor: u64) -> Option<u64> {
    let Some((number, rest)) = text.split_once(designator) else { return Some(0) };
    *text = rest;
    Some(count(number)? * factor)
}

fn count(digits: &str) -> Option<u64> {
    digits.parse::<u32>().ok().filter(|_| !digits.starts_with('+')).map(u64::from)
}
