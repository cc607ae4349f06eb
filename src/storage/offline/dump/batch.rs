//! A uniform view of a log entry of magic 0, 1 or 2.

use logbus_model::{Offset, Sequence, TimestampMs};
use logbus_wire::batch::{BatchError, BatchHeader, Headers, MAGIC_OFFSET, RecordsIter, TimestampType, compute_crc};
use logbus_wire::compression::Codec;
use logbus_wire::legacy::LegacyMessage;

/// The timestamp type, including the case of magic 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampKind {
    /// Magic 0 has no timestamps.
    None,
    /// Set by the producer.
    CreateTime,
    /// Set by the broker.
    LogAppendTime,
}

impl TimestampKind {
    /// Returns the name that Kafka prints.
    pub const fn name(self) -> &'static str {
        match self {
            TimestampKind::None => "NoTimestampType",
            TimestampKind::CreateTime => "CreateTime",
            TimestampKind::LogAppendTime => "LogAppendTime",
        }
    }

    const fn from_type(ty: TimestampType) -> TimestampKind {
        match ty {
            TimestampType::CreateTime => TimestampKind::CreateTime,
            TimestampType::LogAppendTime => TimestampKind::LogAppendTime,
        }
    }
}

/// A batch of magic 2, or a message (perhaps a compressed wrapper) of magic 0 or 1.
#[derive(Clone, Copy, Debug)]
pub enum Batch<'a> {
    /// Magic 2.
    V2 {
        /// Its header.
        header: BatchHeader,
        /// All its bytes.
        bytes: &'a [u8],
    },
    /// Magic 0 or 1.
    Legacy(LegacyMessage<'a>),
}

/// One record of any format.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp.
    pub timestamp: TimestampMs,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value.
    pub value: Option<&'a [u8]>,
    /// The headers; none before magic 2.
    pub headers: Headers<'a>,
    /// The producer's sequence number, or -1.
    pub sequence: Sequence,
    /// Validity and CRC of the message itself, before magic 2.
    pub legacy: Option<(bool, u32)>,
}

impl<'a> Batch<'a> {
    /// Parses an entry.
    ///
    /// # Errors
    /// [`BatchError`] if its magic is unknown or a length is out of bounds.
    pub fn parse(bytes: &'a [u8]) -> Result<Batch<'a>, BatchError> {
        match bytes.get(MAGIC_OFFSET) {
            Some(0 | 1) => LegacyMessage::parse(bytes).map(Batch::Legacy),
            _ => BatchHeader::parse(bytes).map(|header| Batch::V2 { header, bytes }),
        }
    }

    /// Returns the magic value.
    pub const fn magic(&self) -> i8 {
        match self {
            Batch::V2 { .. } => 2,
            Batch::Legacy(message) => message.magic,
        }
    }

    /// Returns the offset of the first record. Before magic 2 it returns the last offset, because the first is inside
    /// the wrapper.
    pub const fn base_offset(&self) -> Offset {
        match self {
            Batch::V2 { header, .. } => header.base_offset,
            Batch::Legacy(message) => message.offset,
        }
    }

    /// Returns the offset of the last record.
    pub const fn last_offset(&self) -> Offset {
        match self {
            Batch::V2 { header, .. } => header.last_offset(),
            Batch::Legacy(message) => message.offset,
        }
    }

    /// Returns the size on disk.
    pub const fn size_in_bytes(&self) -> usize {
        match self {
            Batch::V2 { header, .. } => header.size_in_bytes(),
            Batch::Legacy(message) => message.size_in_bytes,
        }
    }

    /// Returns the largest timestamp.
    pub const fn max_timestamp(&self) -> TimestampMs {
        match self {
            Batch::V2 { header, .. } => header.max_timestamp,
            Batch::Legacy(message) => message.timestamp,
        }
    }

    /// Returns the timestamp type.
    pub const fn timestamp_kind(&self) -> TimestampKind {
        match self {
            Batch::V2 { header, .. } => TimestampKind::from_type(header.timestamp_type()),
            Batch::Legacy(message) if message.magic == 0 => TimestampKind::None,
            Batch::Legacy(message) => TimestampKind::from_type(message.timestamp_type()),
        }
    }

    /// Returns the codec.
    ///
    /// # Errors
    /// If the codec ID is invalid in this format.
    pub fn codec(&self) -> Result<Codec, BatchError> {
        match self {
            Batch::V2 { header, .. } => header.codec(),
            Batch::Legacy(message) => message.codec(),
        }
    }

    /// Returns the stored checksum.
    pub const fn crc(&self) -> u32 {
        match self {
            Batch::V2 { header, .. } => header.crc,
            Batch::Legacy(message) => message.crc,
        }
    }

    /// Returns whether the bytes match the checksum.
    pub fn is_valid(&self) -> bool {
        match self {
            Batch::V2 { header, bytes } => compute_crc(bytes) == header.crc,
            Batch::Legacy(message) => message.is_valid(),
        }
    }

    /// Returns whether it is a control batch.
    pub const fn is_control(&self) -> bool {
        match self {
            Batch::V2 { header, .. } => header.is_control(),
            Batch::Legacy(_) => false,
        }
    }

    /// Calls `visit` for each record in order, until it fails. As in Kafka, a compressed batch is validated completely
    /// before the first call.
    ///
    /// # Errors
    /// The batch's error mapped by `on_error`, or the error from `visit`.
    pub fn each_record<E>(
        &self,
        scratch: &mut Vec<u8>,
        limit: usize,
        on_error: impl Fn(BatchError) -> E,
        mut visit: impl FnMut(RecordView<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        match self {
            Batch::V2 { header, bytes } => {
                let compressed = header.codec().map_err(&on_error)? != Codec::None;
                let records = RecordsIter::of(header, bytes, scratch, limit).map_err(&on_error)?;
                let view = |record: logbus_wire::batch::Record<'_>| -> (Offset, Sequence) {
                    let sequence = match header.base_sequence {
                        Sequence::NONE => Sequence::NONE,
                        base => base.advance(record.offset_delta.max(0)),
                    };
                    (record.offset, sequence)
                };
                let mut show = |record: logbus_wire::batch::Record<'_>| {
                    let (offset, sequence) = view(record);
                    let logbus_wire::batch::Record { timestamp, key, value, headers, .. } = record;
                    visit(RecordView { offset, timestamp, key, value, headers, sequence, legacy: None })
                };
                if compressed {
                    let whole: Vec<_> = records.collect::<Result<_, _>>().map_err(&on_error)?;
                    whole.into_iter().try_for_each(show)
                } else {
                    for record in records {
                        show(record.map_err(&on_error)?)?;
                    }
                    Ok(())
                }
            }
            Batch::Legacy(message) => {
                for record in message.records(limit).map_err(&on_error)? {
                    visit(RecordView {
                        offset: record.offset,
                        timestamp: record.timestamp,
                        key: record.key.as_deref(),
                        value: record.value.as_deref(),
                        headers: Headers::default(),
                        sequence: Sequence::NONE,
                        legacy: Some((record.is_valid, record.crc)),
                    })?;
                }
                Ok(())
            }
        }
    }
}
