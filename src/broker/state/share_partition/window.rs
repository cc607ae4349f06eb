//! The in-flight records of a share partition, as spans of offsets that have the same state.

use std::ops::Range;
use std::sync::Arc;

use super::DeadLetterCause;
use logbus_model::TimestampMs;

/// The delivery state of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordState {
    Available,
    Acquired {
        member: Arc<str>,
        deadline: TimestampMs,
    },
    Acknowledged,
    /// The record is being written to the dead-letter topic.
    Archiving(DeadLetterCause),
    Archived,
}

impl RecordState {
    /// Returns whether the state is final.
    pub(super) const fn is_complete(&self) -> bool {
        matches!(self, RecordState::Acknowledged | RecordState::Archived)
    }
}

/// Whether the share coordinator has a record's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    Stored,
    /// The next write must include it.
    Queued,
    /// The write that is in flight includes it.
    Writing,
}

/// Everything that is known about the delivery of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) state: RecordState,
    /// The state that an acknowledgement leads to once it is stored. Only an acquired record has one.
    pub(super) pending: Option<RecordState>,
    pub(super) storage: Storage,
    /// The delivery count.
    pub(super) count: i16,
    /// The number of records in its first delivery. Throttled deliveries are fractions of that.
    pub(super) batch_len: i64,
}

impl Delivery {
    pub(super) const UNDELIVERED: Delivery =
        Delivery { state: RecordState::Available, pending: None, storage: Storage::Stored, count: 0, batch_len: 0 };

    /// Returns the owner and deadline of the record's lock, unless the owner has already acknowledged it.
    pub(super) const fn lock(&self) -> Option<(&Arc<str>, TimestampMs)> {
        match (&self.state, &self.pending) {
            (RecordState::Acquired { member, deadline }, None) => Some((member, *deadline)),
            _ => None,
        }
    }

    /// Changes the state at once, and has the next write store it.
    pub(super) fn change_to(&mut self, state: RecordState) {
        (self.state, self.storage) = (state, Storage::Queued);
    }
}

/// The offsets from `first` up to the next span, or up to the end of the window.
#[derive(Clone, Debug)]
struct Span {
    first: i64,
    delivery: Delivery,
}

/// The offsets in `start()..end()`, each in exactly one span.
#[derive(Clone, Debug)]
pub(super) struct Window {
    spans: Vec<Span>,
    end: i64,
}

impl Window {
    pub(super) const fn empty_at(offset: i64) -> Window {
        Window { spans: Vec::new(), end: offset }
    }

    pub(super) const fn start(&self) -> i64 {
        match self.spans.as_slice().first() {
            Some(span) => span.first,
            None => self.end,
        }
    }

    pub(super) const fn end(&self) -> i64 {
        self.end
    }

    fn end_of(&self, index: usize) -> i64 {
        self.spans.get(index + 1).map_or(self.end, |next| next.first)
    }

    pub(super) fn spans(&self) -> impl Iterator<Item = (Range<i64>, &Delivery)> {
        self.spans.iter().enumerate().map(|(index, span)| (span.first..self.end_of(index), &span.delivery))
    }

    /// Returns the parts of the spans that lie within `offsets`.
    pub(super) fn spans_in(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, &Delivery)> {
        let from = self.spans.partition_point(|span| span.first <= offsets.start).saturating_sub(1);
        let clipped = self.spans.iter().enumerate().skip(from).map(move |(index, span)| {
            (span.first.max(offsets.start)..self.end_of(index).min(offsets.end), &span.delivery)
        });
        clipped.take_while(|(offsets, _)| !offsets.is_empty())
    }

    /// Makes a span start at `offset` if it is inside the window, and returns the index of the first span from there.
    fn split_at(&mut self, offset: i64) -> usize {
        let index = self.spans.partition_point(|span| span.first < offset);
        if index > 0 && offset < self.end_of(index - 1) {
            let delivery = self.spans[index - 1].delivery.clone();
            self.spans.insert(index, Span { first: offset, delivery });
        }
        index
    }

    /// Changes the records in `offsets`. The window grows to include them, but offsets below its start are ignored.
    pub(super) fn update(&mut self, offsets: Range<i64>, mut change: impl FnMut(&mut Delivery)) {
        if offsets.is_empty() {
            return;
        }
        if offsets.end > self.end {
            self.spans.push(Span { first: self.end, delivery: Delivery::UNDELIVERED });
            self.end = offsets.end;
        }
        let from = self.split_at(offsets.start);
        let to = self.split_at(offsets.end);
        self.spans[from..to].iter_mut().for_each(|span| change(&mut span.delivery));
    }

    /// Calls `change` with the length and state of every span.
    pub(super) fn update_all(&mut self, mut change: impl FnMut(i64, &mut Delivery)) {
        for index in 0..self.spans.len() {
            let len = self.end_of(index) - self.spans[index].first;
            change(len, &mut self.spans[index].delivery);
        }
    }

    pub(super) fn drop_below(&mut self, offset: i64) {
        let index = self.split_at(offset);
        self.spans.drain(..index);
        self.end = self.end.max(offset);
    }

    /// Advances the start past complete records, and joins neighbours that have the same state.
    pub(super) fn compact(&mut self) {
        let complete = self.spans.iter().take_while(|span| span.delivery.state.is_complete()).count();
        self.spans.drain(..complete);
        self.spans.dedup_by(|next, previous| next.delivery == previous.delivery);
    }
}
