//! Parses an absolute time word by word. Each word must set a part that no other has set, so nothing is ignored.

use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, civil};

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The abbreviations that mean one offset in practice, with its hours. CST, IST and BST mean several.
#[rustfmt::skip]
const ZONES: [(&str, i8); 16] = [
    ("Z", 0), ("UTC", 0), ("GMT", 0), ("WET", 0), ("WEST", 1), ("CET", 1), ("CEST", 2), ("EET", 2), ("EEST", 3),
    ("JST", 9), ("EST", -5), ("EDT", -4), ("MST", -7), ("MDT", -6), ("PST", -8), ("PDT", -7),
];

/// Parses `@` and seconds, or milliseconds from 12 digits on. Without the `@`, only 10 or 13 digits are a time.
/// Seconds may have a fraction.
pub(super) fn unix_time(text: &str) -> Option<i64> {
    if let Some((seconds, fraction)) = text.strip_prefix('@').unwrap_or(text).split_once('.') {
        let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if seconds.len() != 10 || !(1..=9).contains(&fraction.len()) || !is_digits(seconds) || !is_digits(fraction) {
            return None;
        }
        return round_up(format!("{seconds}{fraction:0<9}").parse().ok()?);
    }

    let digits = text.strip_prefix('@').or_else(|| matches!(text.len(), 10 | 13).then_some(text))?;
    let number: i64 = digits.parse().ok()?;
    Some(if digits.len() >= 12 { number } else { number.saturating_mul(1000) })
}

/// Returns whether a text is a Unix time in another form than `@` and the usual digits of seconds or milliseconds.
pub(super) fn lacks_unit(text: &str) -> bool {
    let is_usual = text.strip_prefix('@').is_some_and(|digits| matches!(digits.len(), 10 | 13));
    unix_time(text).is_some() && !is_usual
}

/// Returns whether a text is a date or a time of day without a zone.
pub(super) fn lacks_zone(text: &str) -> bool {
    Parts::of(text).is_some_and(|parts| parts.offset.is_none() && parts.zone_name.is_none())
}

/// Returns whether a text is in the form of Kafka's logs or Kibana, which show local time without its zone.
pub(super) fn is_pasted_local_time(text: &str) -> bool {
    let has_comma_millis = text.rsplit_once(',').is_some_and(|(_, millis)| millis.parse::<u16>().is_ok());
    (text.starts_with('[') || has_comma_millis || text.contains(" @ ")) && lacks_zone(text)
}

/// Parses a date, a time of day or both, with an optional zone.
pub(super) fn calendar_time(text: &str, now_ms: i64) -> Option<i64> {
    let parts = Parts::of(text)?;
    let now = Timestamp::from_millisecond(now_ms).ok()?;
    let zone_now = parts.zone(TimeZone::UTC.to_datetime(now)).unwrap_or_else(TimeZone::system);
    let datetime = parts.date(zone_now.to_datetime(now).date())?.to_datetime(parts.time()?);
    let nanos = datetime.to_zoned_datetime(parts.zone(datetime)?).ok()?.timestamp().as_nanosecond();
    round_up(nanos)
}

/// Converts to milliseconds. Record timestamps are whole ones, and we want the first record at or after this time.
fn round_up(nanos: i128) -> Option<i64> {
    i64::try_from(nanos.div_euclid(1_000_000) + i128::from(nanos.rem_euclid(1_000_000) > 0)).ok()
}

#[derive(Default)]
struct Parts<'a> {
    date: Option<civil::Date>,
    is_yesterday: Option<bool>,
    /// The number of days since Monday.
    weekday: Option<i8>,
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    clock: Option<civil::Time>,
    is_afternoon: Option<bool>,
    offset: Option<Offset>,
    zone_name: Option<&'a str>,
}

/// Sets a part, and fails if it is set already.
fn set<T>(part: &mut Option<T>, value: T) -> Option<()> {
    part.replace(value).is_none().then_some(())
}

impl<'a> Parts<'a> {
    fn of(text: &'a str) -> Option<Parts<'a>> {
        // Kafka's logs put the whole time in brackets, and Java only its zone.
        let (bracketed, text) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')).unwrap_or(("", text));
        let (text, zone_name) = match text.strip_suffix(']') {
            Some(rest) => rest.split_once('[').map(|(text, name)| (text, Some(name)))?,
            None => (text, None),
        };

        let mut parts = Parts { zone_name, ..Parts::default() };
        bracketed
            .split_whitespace()
            .chain(text.split_whitespace())
            .try_for_each(|word| parts.add(word.trim_end_matches(',')))?;
        Some(parts)
    }

    fn add(&mut self, word: &'a str) -> Option<()> {
        let lower = word.to_ascii_lowercase();
        match lower.as_str() {
            "today" | "yesterday" => set(&mut self.is_yesterday, lower == "yesterday"),
            // Kibana separates the date from the time with `@`, and Go appends its monotonic clock.
            "@" if self.day.is_some() && self.clock.is_none() => Some(()),
            _ if lower.starts_with("m=+") && self.offset.is_some() => Some(()),
            "am" | "pm" => set(&mut self.is_afternoon, lower == "pm"),
            name if WEEKDAYS.contains(&name) => {
                set(&mut self.weekday, (0..).zip(WEEKDAYS).find(|(_, d)| *d == name)?.0)
            }
            name if MONTHS.contains(&name) => set(&mut self.month, (1..).zip(MONTHS).find(|(_, m)| *m == name)?.0),
            _ if word.starts_with(|c: char| c.is_ascii_digit()) => self.add_number(word),
            _ => self.add_zone(word),
        }
    }

    fn add_number(&mut self, word: &'a str) -> Option<()> {
        let (first, rest) = word.split_at(word.find(|c: char| !c.is_ascii_digit()).unwrap_or(word.len()));
        let has_date = self.date.is_some() || self.is_yesterday.is_some();
        if let Some((clock, half)) = word.split_at_checked(word.len().saturating_sub(2))
            && ["am", "pm"].iter().any(|name| half.eq_ignore_ascii_case(name))
        {
            return self.add_clock(clock).and_then(|()| self.add(half));
        }
        match (first.len(), rest.chars().next()) {
            (1 | 2, None) if has_date => self.add_clock(word),
            (1 | 2, None) => set(&mut self.day, first.parse().ok()?),
            (4, None) if !has_date => set(&mut self.year, first.parse().ok()?),
            (4, Some('-' | '/')) | (8, _) => {
                let (date, clock) = word.split_once(['T', 't']).unwrap_or((word, ""));
                set(&mut self.date, date.replace('/', "-").parse().ok()?)?;
                if clock.is_empty() { Some(()) } else { self.add_clock(clock) }
            }
            _ if has_date || rest.starts_with(':') => self.add_clock(word),
            _ => None,
        }
    }

    /// Adds `9:00`, `14:00Z` or `14:00:00-0530`.
    fn add_clock(&mut self, word: &'a str) -> Option<()> {
        let (clock, zone) = word.split_at(word.find(['+', '-', 'Z', 'z']).unwrap_or(word.len()));
        let zero = if clock.find(':').unwrap_or(clock.len()) == 1 { "0" } else { "" };
        set(&mut self.clock, format!("{zero}{clock}").parse().ok()?)?;
        if zone.is_empty() { Some(()) } else { self.add_zone(zone) }
    }

    /// Adds `+02`, `-0530`, `UTC+2`, `CET` or `Europe/Paris`.
    fn add_zone(&mut self, word: &'a str) -> Option<()> {
        if let Some((_, hours)) = ZONES.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)) {
            return self.add_offset(Offset::from_hours(*hours).ok()?);
        }
        let signed = word.strip_prefix("UTC").or_else(|| word.strip_prefix("GMT")).unwrap_or(word);
        let Some(digits) = signed.strip_prefix(['+', '-']) else { return set(&mut self.zone_name, word) };
        let digits = digits.replace(':', "");
        let (hours, minutes): (u8, u8) = match digits.len() {
            1 | 2 => (digits.parse().ok()?, 0),
            4 => (digits.get(..2)?.parse().ok()?, digits.get(2..)?.parse().ok()?),
            _ => return None,
        };
        let seconds = (i32::from(hours) * 60 + i32::from(minutes)) * 60;
        self.add_offset(Offset::from_seconds(if signed.starts_with('-') { -seconds } else { seconds }).ok()?)
    }

    /// Go writes the zone twice, as in `+0100 CET`. Both must agree.
    fn add_offset(&mut self, offset: Offset) -> Option<()> {
        (*self.offset.get_or_insert(offset) == offset).then_some(())
    }

    /// A weekday alone names no date, so it must agree with one.
    fn date(&self, today: civil::Date) -> Option<civil::Date> {
        let date = match (self.date, self.is_yesterday, self.year, self.month, self.day) {
            (Some(date), None, None, None, None) => date,
            (None, Some(true), None, None, None) => today.yesterday().ok()?,
            (None, Some(false), None, None, None) => today,
            (None, None, Some(year), Some(month), Some(day)) => civil::Date::new(year, month, day).ok()?,
            (None, None, None, None, None) if self.clock.is_some() && self.weekday.is_none() => today,
            _ => return None,
        };
        self.weekday.is_none_or(|day| day == date.weekday().to_monday_zero_offset()).then_some(date)
    }

    fn time(&self) -> Option<civil::Time> {
        let Some(is_afternoon) = self.is_afternoon else {
            return Some(self.clock.unwrap_or_else(civil::Time::midnight));
        };
        let clock = self.clock.filter(|clock| (1..=12).contains(&clock.hour()))?;
        clock.with().hour(clock.hour() % 12 + if is_afternoon { 12 } else { 0 }).build().ok()
    }

    /// An offset is more exact than the name of its zone. Other abbreviations count only if they are this machine's.
    fn zone(&self, at: civil::DateTime) -> Option<TimeZone> {
        match (self.offset, self.zone_name) {
            (Some(offset), None) => Some(offset.to_time_zone()),
            (Some(offset), Some(name)) => {
                let is_abbreviation = name.bytes().all(|byte| byte.is_ascii_uppercase());
                (name.contains('/') || is_abbreviation).then(|| offset.to_time_zone())
            }
            (None, None) => Some(TimeZone::UTC),
            (None, Some(name)) if name.contains('/') || name == "UTC" => TimeZone::get(name).ok(),
            (None, Some(name)) => {
                let local = at.to_zoned_datetime(TimeZone::system()).ok()?;
                (local.strftime("%Z").to_string() == name).then(TimeZone::system)
            }
        }
    }
}
