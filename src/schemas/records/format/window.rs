//! The windowed keys of Kafka Streams: a key, followed by times in milliseconds.

use std::io::Write as _;

use jiff::Timestamp;
use logbus_schema::{Tag, Tags};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The JSON before the inner key.
pub(crate) const OPENING: &str = r#"{"key":"#;
/// The year 2109. Bytes with a later time are not guessed to be a window.
const MAX_PLAUSIBLE_MS: i64 = 1 << 42;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Window {
    /// The start follows the key (`TimeWindowedSerializer`).
    Time,
    /// The end and then the start follow the key (`SessionWindowedSerializer`).
    Session,
}

/// The times of a window.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    start: Timestamp,
    end: Option<Timestamp>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Windowed<'a> {
    #[serde(borrow)]
    key: &'a RawValue,
    window_start: String,
    window_end: Option<String>,
}

impl Window {
    pub const ALL: [Window; 2] = [Window::Time, Window::Session];

    pub const fn name(self) -> &'static str {
        match self {
            Window::Time => "time-windowed",
            Window::Session => "session-windowed",
        }
    }

    /// Returns the inner key and the window, if the data ends with one.
    pub fn split(self, data: &[u8]) -> Option<(&[u8], Bounds)> {
        let (rest, start) = split_time(data)?;
        match self {
            Window::Time => Some((rest, Bounds { start, end: None })),
            Window::Session => {
                let (rest, end) = split_time(rest).filter(|(_, end)| *end >= start)?;
                Some((rest, Bounds { start, end: Some(end) }))
            }
        }
    }

    /// Returns the JSON of the inner key, and the bytes that follow that key.
    pub fn parse(self, json: &[u8]) -> Result<(&str, Vec<u8>), String> {
        let expected = || {
            let end = if self == Window::Session { r#","window_end":TIME"# } else { "" };
            format!(r#"expected {{"key":KEY,"window_start":TIME{end}}}, with times such as "2026-01-02T03:04:05Z""#)
        };
        let windowed = serde_json::from_slice::<Windowed<'_>>(json).ok();
        let windowed =
            windowed.filter(|it| it.window_end.is_some() == (self == Window::Session)).ok_or_else(expected)?;
        let mut suffix = Vec::new();
        for text in windowed.window_end.iter().chain([&windowed.window_start]) {
            suffix.extend(text.parse::<Timestamp>().map_err(|_| expected())?.as_millisecond().to_be_bytes());
        }
        self.split(&suffix).ok_or("a window must not start before 1970, or end before it starts")?;
        Ok((windowed.key.get(), suffix))
    }
}

fn split_time(data: &[u8]) -> Option<(&[u8], Timestamp)> {
    let (rest, bytes) = data.split_last_chunk()?;
    let ms = Some(i64::from_be_bytes(*bytes)).filter(|ms| *ms >= 0)?;
    Some((rest, Timestamp::from_millisecond(ms).ok()?))
}

impl Bounds {
    pub fn is_plausible(self) -> bool {
        self.end.unwrap_or(self.start).as_millisecond() < MAX_PLAUSIBLE_MS
    }

    /// Appends the JSON after the inner key.
    pub fn close(self, json: &mut Vec<u8>, tags: &mut Tags) {
        for (name, time) in [("window_start", Some(self.start)), ("window_end", self.end)] {
            let Some(time) = time else { continue };
            let _ = write!(json, r#","{name}":"#);
            tags.push(json.len(), Tag::Timestamp);
            let _ = write!(json, r#""{time:.3}""#);
        }
        json.push(b'}');
    }
}
