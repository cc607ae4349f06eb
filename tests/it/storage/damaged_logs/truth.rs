//! The batches and records of an undamaged log.

use std::collections::HashMap;
use std::ops::Range;
use std::path::Path;

use logbus_offline::dump::{Batch, Control, control_record};

/// The key, value and headers of a record.
pub type Content = (Option<Vec<u8>>, Option<Vec<u8>>, Vec<(Vec<u8>, Option<Vec<u8>>)>);

pub struct StoredBatch {
    pub file: String,
    pub position: Range<usize>,
    pub bytes: Vec<u8>,
    pub first: i64,
    pub last: i64,
    pub timestamp: i64,
    pub is_control: bool,
    pub records: Vec<(i64, Content)>,
    /// The producer and the outcome, if it is in a transaction.
    pub transaction: Option<(i64, &'static str)>,
}

pub struct Truth {
    pub batches: Vec<StoredBatch>,
}

/// Returns the positions of the batches in undamaged bytes, which may end in zeros.
pub fn frames(bytes: &[u8]) -> Vec<Range<usize>> {
    let (mut frames, mut at) = (Vec::new(), 0);
    while let Some(length) =
        bytes.get(at + 8..at + 12).map(|field| u32::from_be_bytes(field.try_into().unwrap()) as usize)
        && length > 0
        && at + 12 + length <= bytes.len()
    {
        frames.push(at..at + 12 + length);
        at += 12 + length;
    }
    frames
}

/// Returns the records of a batch, and whether it commits a transaction if it is a marker.
pub fn decode(batch: &Batch<'_>) -> Option<(Vec<(i64, Content)>, Option<bool>)> {
    let (mut records, mut commits) = (Vec::new(), None);
    let read = batch.each_record(&mut Vec::new(), 1 << 20, drop, |record| {
        if batch.is_control()
            && let Ok(Control::EndTransaction(marker)) = control_record(&record)
        {
            commits = Some(marker.committed);
        }
        let headers = record.headers.map(|header| (header.key.to_vec(), header.value.map(Vec::from))).collect();
        records.push((record.offset.0, (record.key.map(Vec::from), record.value.map(Vec::from), headers)));
        Ok(())
    });
    read.ok().map(|()| (records, commits))
}

impl Truth {
    pub fn read(dir: &Path) -> Truth {
        let (mut batches, mut open) = (Vec::<StoredBatch>::new(), HashMap::<i64, Vec<usize>>::new());
        for (file, bytes) in super::damage::files(dir).into_iter().filter(|(name, _)| name.ends_with(".log")) {
            for position in frames(&bytes) {
                let batch = Batch::parse(&bytes[position.clone()]).unwrap();
                let (records, commits) = decode(&batch).unwrap();
                let producer = match batch {
                    Batch::V2 { header, .. } if header.is_transactional() => Some(header.producer_id.0),
                    _ => None,
                };
                match (producer, commits) {
                    (Some(id), Some(commits)) => open.remove(&id).into_iter().flatten().for_each(|i| {
                        batches[i].transaction = Some((id, if commits { "committed" } else { "aborted" }));
                    }),
                    (Some(id), None) => open.entry(id).or_default().push(batches.len()),
                    (None, _) => {}
                }
                batches.push(StoredBatch {
                    file: file.clone(),
                    bytes: bytes[position.clone()].to_vec(),
                    position,
                    first: records.first().map_or(i64::MAX, |(offset, _)| *offset).min(batch.base_offset().0),
                    last: batch.last_offset().0,
                    timestamp: batch.max_timestamp().0,
                    is_control: batch.is_control(),
                    records,
                    transaction: producer.filter(|_| !batch.is_control()).map(|id| (id, "open")),
                });
            }
        }
        Truth { batches }
    }
}
