//! Selects and decodes the records of a page.

use std::ops::Range;
use std::sync::Arc;

use super::Start;
use crate::read::parse_start;
use logbus_client::StartAt;
use logbus_ops::times::parse_time;
use logbus_records::{Decoder, Query, Search};
use logbus_wire::batch::Record;

/// The position before which a read stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    Offset(i64),
    Time(i64),
}

/// The records that a page shows, and how they are decoded.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub(super) decoder: Arc<Decoder>,
    query: Query,
    from: Option<StartAt>,
    until: Option<Until>,
}

impl View {
    /// Creates a view of the records that match a search in the syntax of [`Search::parse`], which may be empty.
    ///
    /// # Errors
    /// A message that names the mistake in the search.
    pub fn new(decoder: Arc<Decoder>, search: &str, now_ms: i64) -> Result<View, String> {
        let Search { query, from, until } = Search::parse(search)?;
        let until = until.map(|text| match text.parse() {
            Ok(offset @ 0..) => Ok(Until::Offset(offset)),
            _ => parse_time(&text, now_ms).map(Until::Time),
        });
        let from = from.map(|text| parse_start(&text, now_ms)).transpose()?;
        Ok(View { decoder, query, from, until: until.transpose()? })
    }

    /// Returns the start of the first page. A range in the search replaces `default`, and is read forward.
    pub(super) const fn start(&self, default: Start) -> Start {
        match (self.from, self.until, default) {
            (Some(from), ..) => Start::At(from),
            (None, Some(_), Start::Newest) => Start::At(StartAt::Earliest),
            _ => default,
        }
    }

    pub(super) const fn is_search(&self) -> bool {
        !self.query.is_empty()
    }

    /// Returns whether a forward read ends before this record.
    pub(super) fn ends_before(&self, record: &Record<'_>) -> bool {
        self.until.is_some_and(|until| match until {
            Until::Offset(offset) => record.offset.0 >= offset,
            Until::Time(ms) => record.timestamp.0 >= ms,
        })
    }

    /// Returns the offsets that a read may return, as far as they are known without its records.
    pub(super) const fn offsets_from(&self, start: i64) -> Range<i64> {
        start..if let Some(Until::Offset(end)) = self.until { end } else { i64::MAX }
    }

    /// Returns whether the view shows a record, or `None` if a part that the search needs cannot be examined.
    pub(super) fn selects(&self, topic: &str, record: &Record<'_>, buffer: &mut Vec<u8>) -> Option<bool> {
        if self.query.is_empty() {
            return Some(true);
        }
        let failures = self.decoder.failures();
        let is_match = self.query.matches(&self.decoder, topic, record, buffer);
        (is_match || self.decoder.failures() == failures).then_some(is_match)
    }

    /// Describes the field conditions that none of the searched values could meet.
    pub(super) fn unusable_fields(&self) -> Vec<String> {
        self.query.unusable_fields()
    }
}
