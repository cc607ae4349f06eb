//! Encoding and decoding of `__transaction_state` records, as Kafka writes them (`TransactionLog`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::runtime::coordinators::coordinator::{Encoder, Persisted};
use logbus_model::{CollectRows as _, PartitionId, ProducerEpoch, ProducerId, TRANSACTIONS_TOPIC, TimestampMs};
use logbus_state::transactions::{Level, Producer, Record, Shard, Status, Transaction};
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::records::transaction::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use logbus_wire::schema::Message;

/// The key type of a transaction record.
const KEY_TYPE: i16 = 0;

fn tagged(tag: i16, message: &impl Message, version: i16) -> Bytes {
    let mut out = Vec::with_capacity(64);
    out.extend_from_slice(&tag.to_be_bytes());
    message.write(&mut out, version);
    out.into()
}

impl Persisted for Shard {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;

    fn encode(record: &Record) -> (Bytes, Option<Bytes>) {
        encode_record(record, 1)
    }

    /// Values have version 1 only from `transaction.version` 1 on (`TransactionVersion.transactionLogValueVersion`).
    fn encoder(&self) -> Encoder<Shard> {
        if self.config().level >= Level(1) { Shard::encode } else { |record| encode_record(record, 0) }
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, DecodeError> {
        let mut key = Reader::new(Bytes::copy_from_slice(key));
        if key.i16()? != KEY_TYPE {
            return Ok(None);
        }
        let id = TransactionLogKey::read(&mut key, 0)?.transactional_id.into();
        let value = value.map(decode).transpose()?;
        Ok(Some(Record { id, value }))
    }
}

fn encode_record(record: &Record, version: i16) -> (Bytes, Option<Bytes>) {
    let key = TransactionLogKey { transactional_id: record.id.to_string() };
    (tagged(KEY_TYPE, &key, 0), record.value.as_ref().map(|transaction| encode(transaction, version)))
}

fn encode(transaction: &Transaction, version: i16) -> Bytes {
    let mut topics: BTreeMap<&Arc<str>, Vec<PartitionId>> = BTreeMap::new();
    for (topic, partition) in &transaction.partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    let topic = |(topic, partition_ids): (&Arc<str>, _)| PartitionsSchema { topic: topic.to_string(), partition_ids };
    let value = TransactionLogValue {
        producer_id: transaction.producer.id.get(),
        previous_producer_id: transaction.previous_id.get(),
        next_producer_id: transaction.next_id.get(),
        producer_epoch: transaction.producer.epoch.get(),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_status: transaction.status as i8,
        transaction_partitions: (transaction.status != Status::Empty).then(|| topics.into_iter().map(topic).collect()),
        transaction_last_update_timestamp_ms: transaction.updated.get(),
        transaction_start_timestamp_ms: transaction.started.get(),
        client_transaction_version: transaction.level.0,
        ..TransactionLogValue::default()
    };
    tagged(version, &value, version)
}

fn decode(value: &[u8]) -> Result<Transaction, DecodeError> {
    let mut input = Reader::new(Bytes::copy_from_slice(value));
    let version = input.i16()?;
    let value = TransactionLogValue::read(&mut input, version)?;
    let status = value.transaction_status;
    let unknown = || DecodeError::Unknown(format!("unknown transaction state {status}"));
    let status = Status::from_code(status).ok_or_else(unknown)?;
    let partitions = value.transaction_partitions.unwrap_or_default().into_iter().flat_map(|topic| {
        let name: Arc<str> = topic.topic.into();
        topic.partition_ids.into_iter().map(move |partition| (Arc::clone(&name), partition))
    });
    Ok(Transaction {
        producer: Producer { id: ProducerId(value.producer_id), epoch: ProducerEpoch(value.producer_epoch) },
        previous_id: ProducerId(value.previous_producer_id),
        next_id: ProducerId(value.next_producer_id),
        last_epoch: ProducerEpoch::NONE,
        timeout_ms: value.transaction_timeout_ms,
        status,
        partitions: partitions.to_set(),
        started: TimestampMs(value.transaction_start_timestamp_ms),
        updated: TimestampMs(value.transaction_last_update_timestamp_ms),
        level: Level(value.client_transaction_version),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::coordinator::Machine as _;
    use logbus_state::transactions::TransactionConfig;

    fn open() -> Transaction {
        Transaction {
            producer: Producer { id: ProducerId(1), epoch: ProducerEpoch(2) },
            previous_id: ProducerId(1),
            next_id: ProducerId::NONE,
            last_epoch: ProducerEpoch::NONE,
            timeout_ms: 0x0a,
            status: Status::Ongoing,
            partitions: [("t".into(), 1), ("t".into(), 3)].into(),
            started: TimestampMs(0x0102),
            updated: TimestampMs(0x0304),
            level: Level(2),
        }
    }

    #[test]
    fn a_transaction_is_written_at_version_1() {
        let (key, value) = Shard::encode(&Record { id: "id".into(), value: Some(open()) });
        assert_eq!(&key[..], b"\0\0\0\x02id");
        let fields = [
            "0001",
            "0000000000000001",
            "0002",
            "0000000a",
            "01",
            "02",
            "0274",
            "03",
            "00000001",
            "00000003",
            "00",
            "0000000000000304",
            "0000000000000102",
            "02",
            "0008",
            "0000000000000001",
            "0202",
            "0002",
        ];
        let hex: String = value.unwrap().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, fields.concat());
    }

    #[test]
    fn transaction_version_0_writes_version_0_which_has_no_tagged_fields() {
        let encode_at = |level| {
            let shard = Shard::new(Arc::new(TransactionConfig { level: Level(level), ..TransactionConfig::default() }));
            shard.encoder()(&Record { id: "id".into(), value: Some(open()) }).1.unwrap()
        };
        assert_eq!([0, 1, 2].map(|level| encode_at(level)[1]), [0, 1, 1]);
        let stored = Transaction { previous_id: ProducerId::NONE, level: Level(0), ..open() };
        assert_eq!(decode(&encode_at(0)), Ok(stored));
    }

    #[test]
    fn records_round_trip() {
        let empty = Transaction { status: Status::Empty, partitions: [].into(), ..open() };
        for value in [Some(open()), Some(empty), None] {
            let record = Record { id: "id".into(), value };
            let (key, value) = Shard::encode(&record);
            assert_eq!(Shard::decode(&key, value.as_deref()).unwrap(), Some(record));
        }
    }
}
