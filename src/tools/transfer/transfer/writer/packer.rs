//! Turns batches and records of a source into batches that a broker accepts from a producer.

use bytes::Bytes;

use crate::fetch::{Batch, append_record};
use logbus_wire::batch::{BatchBuilder, BatchError, BatchHeader, BuilderOptions, Record, TimestampType};
use logbus_wire::compression::{Codec, Compression};

/// Size of a new batch before compression, unless it has a single larger record.
const MAX_PACKED_BYTES: usize = 512 << 10;
/// Size below which neighboring batches are merged, because a request carries only one batch for each partition.
const MIN_PASSED_BYTES: usize = 4 << 10;

enum Open {
    /// A small batch, which stays as it is if no other follows.
    Lone(Batch),
    Building(Compression, BatchBuilder),
}

/// Packs the records of one partition.
pub(super) struct Packer {
    /// The destination's `max.message.bytes`.
    limit: usize,
    /// The compression of all batches, or `None` to keep that of their records.
    compression: Option<Compression>,
    open: Option<Open>,
    /// Finished batches, in order.
    pub(super) closed: Vec<Batch>,
}

impl Packer {
    pub(super) const fn new(limit: usize, compression: Option<Compression>) -> Packer {
        Packer { limit, compression, open: None, closed: Vec::new() }
    }

    /// Returns the size of the records that are not in a finished batch.
    pub(super) fn open_bytes(&self) -> usize {
        match &self.open {
            None => 0,
            Some(Open::Lone(batch)) => batch.bytes.len(),
            Some(Open::Building(_, builder)) => builder.uncompressed_size(),
        }
    }

    /// Adds all records of a batch, without decoding them if possible.
    pub(super) fn add_batch(&mut self, batch: &Batch) -> Result<(), BatchError> {
        let header = &batch.header;
        let codec = header.codec()?;
        // A broker rejects the gaps that compaction leaves. The other two change what the records' timestamps mean.
        let is_valid = i64::from(header.last_offset_delta) + 1 == batch.record_count()
            && header.timestamp_type() == TimestampType::CreateTime
            && header.delete_horizon().is_none();
        if !is_valid || batch.bytes.len() > self.limit || self.compression.is_some_and(|wanted| wanted.codec != codec) {
            return self.add_records(batch);
        }
        if batch.bytes.len() >= MIN_PASSED_BYTES {
            self.close()?;
            self.closed.push(batch.clone());
        } else if self.open.is_none() {
            self.open = Some(Open::Lone(batch.clone()));
        } else {
            self.add_records(batch)?;
        }
        Ok(())
    }

    fn add_records(&mut self, batch: &Batch) -> Result<(), BatchError> {
        let codec = batch.header.codec()?;
        batch.records(&mut Vec::new())?.try_for_each(|record| self.add_record(&record?, codec))
    }

    /// Adds a record from a batch with this codec.
    pub(super) fn add_record(&mut self, record: &Record<'_>, codec: Codec) -> Result<(), BatchError> {
        if let Some(Open::Lone(batch)) = self.open.take_if(|open| matches!(open, Open::Lone(_))) {
            let codec = batch.header.codec()?;
            batch.records(&mut Vec::new())?.try_for_each(|record| self.append(&record?, codec))?;
        }
        self.append(record, codec)
    }

    fn append(&mut self, record: &Record<'_>, codec: Codec) -> Result<(), BatchError> {
        let compression = self.compression.unwrap_or(Compression::of(codec));
        // Half of the limit leaves room for data that compression expands.
        let max_bytes = (self.limit / 2).min(MAX_PACKED_BYTES);
        if !matches!(&self.open, Some(Open::Building(open, builder))
            if *open == compression && builder.uncompressed_size() + record.size_in_bytes <= max_bytes)
        {
            self.close()?;
        }
        if let Open::Building(_, builder) =
            self.open.get_or_insert_with(|| Open::Building(compression, new_builder(compression)))
        {
            append_record(builder, builder.len() as i32, record);
        }
        Ok(())
    }

    /// Finishes the open batch.
    pub(super) fn close(&mut self) -> Result<(), BatchError> {
        match self.open.take() {
            None => {}
            Some(Open::Lone(batch)) => self.closed.push(batch),
            Some(Open::Building(_, builder)) => self.closed.push(build(builder)?),
        }
        Ok(())
    }
}

fn new_builder(compression: Compression) -> BatchBuilder {
    BatchBuilder::new(BuilderOptions { compression, ..BuilderOptions::default() })
}

fn build(builder: BatchBuilder) -> Result<Batch, BatchError> {
    let bytes = Bytes::from(builder.build()?);
    Ok(Batch { header: BatchHeader::parse(&bytes)?, bytes })
}

/// Splits a batch of at least two records in the middle.
pub(super) fn split(batch: &Batch) -> Result<[Batch; 2], BatchError> {
    let compression = Compression::of(batch.header.codec()?);
    let mut first = new_builder(compression);
    let mut second = new_builder(compression);
    for (index, record) in (0..).zip(batch.records(&mut Vec::new())?) {
        let half = if index < batch.record_count() / 2 { &mut first } else { &mut second };
        append_record(half, half.len() as i32, &record?);
    }
    Ok([build(first)?, build(second)?])
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use logbus_wire::batch::RecordToWrite;

    /// Returns a batch with records at these offset deltas, whose values do not compress.
    pub(crate) fn batch(deltas: &[i32], value_bytes: usize, codec: Codec) -> Batch {
        let mut builder = new_builder(Compression::of(codec));
        let mut state = 1_u32;
        for &delta in deltas {
            let mut next = || {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (state >> 24) as u8
            };
            let value: Vec<u8> = (0..value_bytes).map(|_| next()).collect();
            builder.append_at(delta, &RecordToWrite { value: Some(&value), ..Default::default() });
        }
        build(builder).unwrap()
    }

    fn packed(limit: usize, compression: Option<Codec>, batches: &[&Batch]) -> Vec<Batch> {
        let mut packer = Packer::new(limit, compression.map(Compression::of));
        batches.iter().for_each(|batch| packer.add_batch(batch).unwrap());
        packer.close().unwrap();
        packer.closed
    }

    fn shapes(batches: &[Batch]) -> Vec<(i32, Codec)> {
        batches.iter().map(|batch| (batch.header.last_offset_delta + 1, batch.header.codec().unwrap())).collect()
    }

    #[test]
    fn large_and_lone_batches_pass_through_and_small_ones_are_merged() {
        let large = batch(&[0, 1], 3_000, Codec::Zstd);
        let small = batch(&[0], 10, Codec::Lz4);
        let out = packed(1 << 20, None, &[&small, &large, &small, &small, &small]);
        assert_eq!(shapes(&out), [(1, Codec::Lz4), (2, Codec::Zstd), (3, Codec::Lz4)]);
        assert_eq!([out[0].bytes.as_ptr(), out[1].bytes.as_ptr()], [small.bytes.as_ptr(), large.bytes.as_ptr()]);
    }

    #[test]
    fn a_batch_with_gaps_too_many_bytes_or_another_codec_is_rebuilt() {
        let compacted = batch(&[1, 5], 3_000, Codec::Gzip);
        let large = batch(&[0, 1], 3_000, Codec::Zstd);
        assert_eq!(shapes(&packed(1 << 20, None, &[&compacted])), [(2, Codec::Gzip)]);
        assert_eq!(shapes(&packed(5_000, None, &[&large])), [(1, Codec::Zstd); 2]);
        assert_eq!(shapes(&packed(1 << 20, Some(Codec::None), &[&large])), [(2, Codec::None)]);
    }
}
