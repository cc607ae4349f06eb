//! Writes the records of a backup, each at the offset that the plan expects.
//!
//! A killed restore may have sent a batch that is not visible yet. The next restore continues as the same producer and
//! forms the same batches, so the broker recognizes that batch by its sequence number and does not append it twice.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use super::super::OnProgress;
use super::super::damage::RecordReader;
use super::super::pace::Pace;
use super::target::TargetTopic;
use crate::fetch::{Batch, batch_error};
use crate::transfer::{Ack, QueueId, Writer, WriterOptions};
use logbus_client::{At, Cluster};
use logbus_ops::{OpsError, Result};

/// A partition that lacks records.
struct Load {
    queue: QueueId,
    /// The new offsets of the records that it lacks.
    missing: Range<i64>,
    /// The new offset of the backup's next record.
    position: i64,
}

impl Load {
    /// Appends the missing records of a batch, and returns their number.
    fn append(&mut self, writer: &mut Writer, at: &At, batch: &Batch) -> Result<i64> {
        let offsets = self.position..self.position + batch.record_count();
        let wanted = offsets.start.max(self.missing.start)..offsets.end.min(self.missing.end);
        self.position = offsets.end;
        if wanted.is_empty() {
            return Ok(0);
        }
        if wanted == offsets {
            writer.append_batch(self.queue, batch)?;
        } else {
            let invalid = |source| batch_error(at, batch.header.base_offset.0, source);
            let codec = batch.header.codec().map_err(invalid)?;
            let mut scratch = Vec::new();
            let records = offsets.zip(batch.records(&mut scratch).map_err(invalid)?);
            for (_, record) in records.filter(|(offset, _)| wanted.contains(offset)) {
                writer.append_record(self.queue, &record.map_err(invalid)?, codec)?;
            }
        }
        Ok(wanted.end - wanted.start)
    }
}

/// Writes the missing records, until all are acknowledged or `stop` is set. Returns the number written for each topic
/// of the backup.
pub(super) async fn load(
    cluster: &Cluster,
    mut reader: RecordReader<'_>,
    topics: &BTreeMap<String, TargetTopic>,
    mut pace: Pace,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<BTreeMap<String, i64>> {
    let patience = cluster.config().api_timeout;
    let mut writer =
        Writer::new(cluster, WriterOptions { compression: None, is_idempotent: true, max_in_flight: 1, patience });
    let mut loads = BTreeMap::new();
    let mut ends = BTreeMap::new();
    let mut written = BTreeMap::new();
    for (from, topic) in topics {
        for (index, partition) in (0..).zip(&topic.partitions).filter(|(_, each)| each.end < each.survey.records) {
            let queue =
                writer.add((topic.name.clone(), index), partition.end, topic.max_message_bytes, partition.producer);
            ends.insert(queue, partition.end);
            loads.insert(
                (from.clone(), index),
                Load { queue, missing: partition.end..partition.survey.records, position: 0 },
            );
        }
    }
    if loads.is_empty() {
        return Ok(written);
    }
    while let Some(records) = reader.next(on_progress)? {
        // Skipping records does not wait for anything, but requests and signals must still be served.
        tokio::task::yield_now().await;
        let Some(load) = loads.get_mut(&records.at) else { continue };
        while !stop.load(Ordering::Acquire) && pace.pause().await {
            writer.make_room().await?;
        }
        if stop.load(Ordering::Acquire) {
            break;
        }
        for batch in &records.batches {
            if let count @ 1.. = load.append(&mut writer, &records.at, batch)? {
                *written.entry(records.at.0.clone()).or_default() += count;
                pace.add(batch.bytes.len());
            }
        }
        writer.make_room().await?;
        check_offsets(&mut writer, &mut ends)?;
    }
    writer.flush().await?;
    check_offsets(&mut writer, &mut ends)?;
    Ok(written)
}

/// Checks that the acknowledged records follow each other.
fn check_offsets(writer: &mut Writer, ends: &mut BTreeMap<QueueId, i64>) -> Result<()> {
    for Ack { queue, base_offset, records } in writer.take_acks() {
        let Some(expected) = ends.insert(queue, base_offset + records).filter(|end| *end != base_offset) else {
            continue;
        };
        let (topic, partition) = writer.partition(queue);
        return Err(OpsError::blocked(
            format!(
                "another producer wrote to {topic}-{partition} during the restore: records were appended at offset \
                 {base_offset} instead of {expected}"
            ),
            "stop the topic's producers, then restore it under another name with --rename OLD=NEW",
        ));
    }
    Ok(())
}
