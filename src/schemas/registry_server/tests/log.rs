//! A simulated partition with the broker's idempotence check and compaction.

use std::collections::HashMap;

use logbus_model::{Offset, ProducerId, Sequence};
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite, RecordsIter};

/// An offset, a key and a value.
pub(crate) type Record = (i64, Vec<u8>, Option<Vec<u8>>);

struct Batch {
    header: BatchHeader,
    records: Vec<Record>,
}

#[derive(Default)]
pub(crate) struct Log {
    batches: Vec<Batch>,
    pub end: i64,
    /// The sequence that the shared producer must send next. Without producer state, a broker accepts any.
    pub next_sequence: Option<Sequence>,
}

impl Log {
    /// Appends a batch if its sequence is the expected one, and returns whether it did.
    pub fn produce(&mut self, bytes: &[u8]) -> bool {
        let header = BatchHeader { base_offset: Offset(self.end), ..BatchHeader::parse(bytes).unwrap() };
        if header.producer_id != ProducerId::NONE {
            if self.next_sequence.is_some_and(|expected| expected != header.base_sequence) {
                return false;
            }
            self.next_sequence = Some(header.last_sequence().advance(1));
        }
        let mut scratch = Vec::new();
        let records = RecordsIter::of(&header, bytes, &mut scratch, usize::MAX).unwrap().map(Result::unwrap);
        let records = records.map(|r| (r.offset.0, r.key.unwrap().to_vec(), r.value.map(<[u8]>::to_vec))).collect();
        self.end = header.next_offset().0;
        self.batches.push(Batch { header, records });
        true
    }

    /// Appends a record as another registry would.
    pub fn push(&mut self, key: &str, value: Option<&str>) {
        let mut builder = BatchBuilder::new(BuilderOptions::default());
        let key = Some(key.as_bytes());
        let value = value.map(str::as_bytes);
        builder.append(&RecordToWrite { key, value, ..RecordToWrite::default() });
        self.produce(&builder.build().unwrap());
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.batches.iter().flat_map(|batch| &batch.records)
    }

    /// Removes superseded records and tombstones below an offset, and the batches that become empty, except the last.
    pub fn compact(&mut self, below: i64) {
        let cleanable = self.records().filter(|record| record.0 < below);
        let latest: HashMap<Vec<u8>, i64> = cleanable.map(|(offset, key, _)| (key.clone(), *offset)).collect();
        for batch in &mut self.batches {
            batch
                .records
                .retain(|(offset, key, value)| *offset >= below || (value.is_some() && latest[key] == *offset));
        }
        self.batches.retain(|batch| !batch.records.is_empty() || batch.header.next_offset().0 == self.end);
    }

    /// Returns the batches from the one that contains an offset.
    pub fn fetch(&self, from: i64) -> Vec<u8> {
        let wanted = self.batches.iter().filter(|batch| batch.header.last_offset().0 >= from);
        wanted.flat_map(Batch::encode).collect()
    }
}

impl Batch {
    fn encode(&self) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BuilderOptions::default());
        for (offset, key, value) in &self.records {
            let record = RecordToWrite { key: Some(key), value: value.as_deref(), ..RecordToWrite::default() };
            builder.append_at((offset - self.header.base_offset.0) as i32, &record);
        }
        let mut bytes = builder.build().unwrap();
        let built = BatchHeader::parse(&bytes).unwrap();
        let mut header = BatchHeader { length: built.length, record_count: built.record_count, ..self.header };
        for _ in 0..2 {
            bytes.splice(..header.encode().len(), header.encode());
            header.crc = logbus_wire::batch::compute_crc(&bytes);
        }
        bytes
    }
}
