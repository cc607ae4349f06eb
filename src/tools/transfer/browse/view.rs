//! Selects and decodes the records of a page.

use std::ops::Range;
use std::sync::Arc;

use super::Start;
use crate::read::parse_start;
use crate::time_range::{EmptyRange, TimeRange};
use logbus_client::{Isolation, StartAt};
use logbus_ops::times::parse_time;
use logbus_records::{Decoder, Search};
use logbus_wire::batch::Record;

/// The records that a page shows, and how they are decoded.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub(super) decoder: Arc<Decoder>,
    pub(super) search: Search,
    from: Option<StartAt>,
    until_offset: Option<i64>,
    pub(super) times: TimeRange,
}

impl View {
    /// Creates a view of the records that match a search in the syntax of [`Search::parse`], which may be empty.
    ///
    /// # Errors
    /// A message that names the mistake in the search.
    pub fn new(decoder: Arc<Decoder>, search: &str, now_ms: i64) -> Result<View, String> {
        let search = Search::parse(search)?;
        let from = search.from.as_deref().map(|text| parse_start(text, now_ms)).transpose()?;

        let until = search.until.as_deref();
        let until_offset = until.and_then(|text| text.parse().ok()).filter(|offset: &i64| *offset >= 0);
        let until_ms = until.filter(|_| until_offset.is_none()).map(|text| parse_time(text, now_ms)).transpose()?;
        if let (Some(StartAt::Offset(from)), Some(until)) = (from, until_offset)
            && from >= until
        {
            return Err(format!("the range is empty: its start, offset {from}, is not before its end, offset {until}"));
        }

        let times = TimeRange::new(None, until_ms).map_err(|error| error.to_string())?;
        Ok(View { decoder, search, from, until_offset, times })
    }

    /// Returns the start of the first page. A range in the search replaces `default`, and is read forward.
    pub(super) const fn start(&self, default: Start) -> Start {
        match (self.from, default) {
            (Some(from), _) => Start::At(from),
            (None, Start::Newest) if self.search.until.is_some() => Start::At(StartAt::Earliest),
            _ => default,
        }
    }

    /// Returns the timestamps of a read that has this start.
    pub(super) fn times_from(&self, start: Start) -> Result<TimeRange, EmptyRange> {
        TimeRange::new(start.time().map(|time| time.0), self.times.until_ms())
    }

    pub(super) const fn isolation(&self) -> Isolation {
        if self.search.reads_uncommitted { Isolation::ReadUncommitted } else { Isolation::ReadCommitted }
    }

    /// Returns whether a read may pass over any number of records.
    pub(super) const fn is_search(&self) -> bool {
        self.search.has_conditions() || self.times.until_ms().is_some()
    }

    /// Returns whether a forward read ends before this record.
    pub(super) fn ends_before(&self, record: &Record<'_>) -> bool {
        self.until_offset.is_some_and(|offset| record.offset.0 >= offset)
    }

    /// Returns the offsets that a read may return, as far as they are known without its records.
    pub(super) fn offsets_from(&self, start: i64) -> Range<i64> {
        start..self.until_offset.unwrap_or(i64::MAX)
    }

    /// Returns whether the view shows a record, or `None` if a part that the search needs cannot be examined.
    pub(super) fn selects(&self, topic: &str, record: &Record<'_>, buffer: &mut Vec<u8>) -> Option<bool> {
        let is_in_range = self.times.contains(record.timestamp.0);
        if !is_in_range || !self.search.has_conditions() {
            return Some(is_in_range);
        }

        let failures = self.decoder.failures();
        let is_match = self.search.matches(&self.decoder, topic, record, buffer);
        (is_match || self.decoder.failures() == failures).then_some(is_match)
    }
}
