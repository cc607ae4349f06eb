//! Selects the records of a page from partitions that arrive in any order.
//!
//! A record's rank is the latest timestamp of its partition so far, which never decreases along the partition even if
//! the timestamps do. Sorting by rank therefore equals a k-way merge, and the page holds a prefix of each partition.
//! Only the best records so far are kept, so memory does not depend on the number of partitions.

use std::collections::{BTreeMap, HashMap};

use super::View;
use logbus_records::{Content, Decoder, Encoding, Part, Source};
use logbus_wire::batch::Record;

/// The weight of a record or header, in addition to its content.
const OVERHEAD_BYTES: usize = 100;
/// Maximum number of headers of a record. A header can take two bytes in a batch, and takes a hundred here.
const MAX_HEADERS: usize = 1_000;
/// The size to which the name of a header is truncated.
const MAX_HEADER_NAME_BYTES: usize = 1 << 10;

/// The limits of a page.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of records.
    pub records: usize,
    /// Maximum total weight of the records. The first record may exceed it.
    pub bytes: usize,
    /// The size to which a key, a value and the header values together are each truncated.
    pub field_bytes: usize,
    /// Returns the weight of a key, value or header: its size in the caller's output format.
    pub weigh: fn(&[u8]) -> usize,
}

/// A key, value or header value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The content: JSON if it was decoded.
    pub bytes: Vec<u8>,
    /// Whether the content was truncated.
    pub is_truncated: bool,
    /// The size in the record.
    pub size: usize,
    /// How it was read.
    pub encoding: Encoding,
}

impl Field {
    fn new(Content { bytes, encoding }: Content<'_>, size: usize, max_bytes: usize) -> Field {
        Field {
            bytes: bytes[..bytes.len().min(max_bytes)].to_vec(),
            is_truncated: bytes.len() > max_bytes,
            size,
            encoding,
        }
    }
}

/// A record of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageRecord {
    /// The partition index.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The timestamp, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The key.
    pub key: Option<Field>,
    /// The value.
    pub value: Option<Field>,
    /// The headers, in order.
    pub headers: Vec<(String, Option<Field>)>,
    pub(super) weight: usize,
}

impl PageRecord {
    pub(super) fn new(
        topic: &str,
        partition: i32,
        record: &Record<'_>,
        limits: &Limits,
        decoder: &Decoder,
    ) -> PageRecord {
        let decode = |part, data: &[u8]| {
            Field::new(
                decoder.show(&Source::new(topic, part, data, record.key).with_headers(record.headers), &mut Vec::new()),
                data.len(),
                limits.field_bytes,
            )
        };
        let key = record.key.map(|key| decode(Part::Key, key));
        let value = record.value.map(|value| decode(Part::Value, value));
        let mut headers = Vec::new();
        let mut left = limits.field_bytes;
        let mut unread = record.headers;
        for header in unread.by_ref().take(MAX_HEADERS) {
            let value = header.value.map(|value| {
                let shown = decoder.mask().apply_to_header(header.key, value);
                Field::new(Content { bytes: &shown, encoding: Encoding::Plain }, value.len(), left)
            });
            left -= value.as_ref().map_or(0, |value| value.bytes.len());
            let name = String::from_utf8_lossy(&header.key[..header.key.len().min(MAX_HEADER_NAME_BYTES)]);
            headers.push((name.into_owned() + if header.key.len() > MAX_HEADER_NAME_BYTES { "…" } else { "" }, value));
        }
        if let more @ 1.. = unread.count() {
            headers.push((format!("… and {more} more"), None));
        }
        let fields = [&key, &value].into_iter().chain(headers.iter().map(|(_, value)| value)).flatten();
        let mut weight = OVERHEAD_BYTES + fields.map(|field| (limits.weigh)(&field.bytes)).sum::<usize>();
        weight += headers.iter().map(|(name, _)| OVERHEAD_BYTES + (limits.weigh)(name.as_bytes())).sum::<usize>();
        PageRecord { partition, offset: record.offset.0, timestamp_ms: record.timestamp.0, key, value, headers, weight }
    }
}

/// The order of a record in the page: time, partition and offset. A backward read inverts all three.
type Rank = (i64, i32, i64);

/// A page under construction.
pub(super) struct Merge {
    pub(super) limits: Limits,
    pub(super) is_backward: bool,
    pub(super) view: View,
    /// Whether a search could not examine some record.
    pub(super) has_uncompared: bool,
    records: BTreeMap<Rank, PageRecord>,
    weight: usize,
    /// The best rank that did not fit.
    cutoff: Option<Rank>,
    /// The time in the last rank of each partition.
    times: HashMap<i32, i64>,
    /// The offset of each partition's first record that did not fit.
    left_out: HashMap<i32, i64>,
}

impl Merge {
    pub(super) fn new(limits: Limits, is_backward: bool) -> Merge {
        let (times, left_out) = Default::default();
        Merge {
            limits,
            is_backward,
            view: View::default(),
            has_uncompared: false,
            records: BTreeMap::new(),
            weight: 0,
            cutoff: None,
            times,
            left_out,
        }
    }

    pub(super) fn with_view(self, view: View) -> Merge {
        Merge { view, ..self }
    }

    /// Decodes a record, if the view selects it.
    pub(super) fn select(
        &mut self,
        topic: &str,
        partition: i32,
        record: &Record<'_>,
        buffer: &mut Vec<u8>,
    ) -> Option<PageRecord> {
        let is_selected = self.view.selects(topic, record, buffer);
        self.has_uncompared |= is_selected.is_none();
        is_selected?.then(|| PageRecord::new(topic, partition, record, &self.limits, &self.view.decoder))
    }

    /// Adds the next record of a partition, in the direction of the read. Returns whether more of them may fit.
    pub(super) fn offer(&mut self, record: PageRecord) -> bool {
        let PageRecord { partition, offset, timestamp_ms, .. } = record;
        let (time, index, position) =
            if self.is_backward { (!timestamp_ms, !partition, !offset) } else { (timestamp_ms, partition, offset) };
        let latest = self.times.entry(partition).or_insert(time);
        *latest = time.max(*latest);
        let rank = (*latest, index, position);
        if self.cutoff.is_some_and(|cutoff| rank > cutoff) {
            self.left_out.entry(partition).or_insert(offset);
            return false;
        }
        self.weight += record.weight;
        self.records.insert(rank, record);
        while self.records.len() > 1
            && (self.records.len() > self.limits.records || self.weight > self.limits.bytes)
            && let Some((rank, last)) = self.records.pop_last()
        {
            self.weight -= last.weight;
            self.cutoff = Some(rank);
            self.left_out.insert(last.partition, last.offset);
        }
        !self.left_out.contains_key(&partition)
    }

    /// Returns the offset of a partition's first record that did not fit.
    pub(super) fn left_out(&self, partition: i32) -> Option<i64> {
        self.left_out.get(&partition).copied()
    }

    /// Returns whether any record did not fit.
    pub(super) const fn has_overflowed(&self) -> bool {
        self.cutoff.is_some()
    }

    pub(super) fn into_records(self) -> Vec<PageRecord> {
        self.records.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;

    /// Merges by always taking the earliest of the partitions' next records.
    fn k_way_merge(mut partitions: Vec<VecDeque<PageRecord>>) -> Vec<PageRecord> {
        let mut merged = Vec::new();
        while let Some(next) = partitions.iter_mut().filter(|p| !p.is_empty()).min_by_key(|p| p[0].timestamp_ms) {
            merged.extend(next.pop_front());
        }
        merged
    }

    proptest! {
        #[test]
        fn a_page_is_the_longest_prefix_of_the_merge_that_fits_in_any_order_of_arrival(
            arrivals in prop::collection::vec((0..4_i32, -1..8_i64, 1..40_usize), 0..60),
            records in 1..20_usize,
        ) {
            let mut merge = Merge::new(Limits { records, bytes: 200, field_bytes: 0, weigh: <[u8]>::len }, false);
            let mut partitions = vec![VecDeque::new(); 4];
            for (offset, (partition, timestamp_ms, weight)) in (0..).zip(arrivals) {
                let record = PageRecord { partition, offset, timestamp_ms, key: None, value: None, headers: vec![], weight };
                partitions[partition as usize].push_back(record.clone());
                merge.offer(record);
            }
            let all = k_way_merge(partitions);
            let mut weight = 0;
            let fitting = all.iter().take(records).take_while(|record| {
                weight += record.weight;
                weight <= 200
            });
            let (page, rest) = all.split_at(fitting.count());
            for partition in 0..4 {
                let next = rest.iter().find(|record| record.partition == partition);
                prop_assert_eq!(merge.left_out(partition), next.map(|record| record.offset));
            }
            prop_assert_eq!(merge.has_overflowed(), !rest.is_empty());
            prop_assert_eq!(merge.into_records(), page);
        }
    }
}
