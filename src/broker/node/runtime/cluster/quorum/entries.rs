//! Conversion between Raft entries and record batches.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use openraft::EntryPayload;

use super::types::{Entry, Membership, Value, Voter, epoch_of, log_id, membership_of, offset_of, voters_of};
use logbus_log::storage::VoterEndpoint;
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::{
    BatchBuilder, BatchError, BatchHeader, BuilderOptions, ControlRecordType, RecordToWrite, RecordsIter, batches,
    validate_crc,
};
use logbus_wire::codec::Reader;
use logbus_wire::records::control::{LeaderChangeMessage, Voter as ChangeVoter};
use logbus_wire::records::voters::{Endpoint, KRaftVersionFeature, Voter as VoterRecord, VotersRecord};
use logbus_wire::schema::Message as _;

/// Size at which a batch is closed. Kafka's own limit is 8 MiB.
const BATCH_BYTES: usize = 1 << 20;
const MAX_DECOMPRESSED: usize = 64 << 20;

/// Encodes `membership` as a voters record.
pub(super) fn voters_record(membership: &Membership) -> io::Result<Bytes> {
    if membership.get_joint_config().len() > 1 || membership.non_write_voter_ids().next().is_some() {
        // Kafka's record holds a single voter set, so voters must change one at a time, without a joint configuration.
        return Err(io::Error::other("a voters record cannot hold a joint configuration or learners"));
    }
    let voters = voters_of(membership).into_iter().map(|voter| VoterRecord {
        voter_id: voter.id.get(),
        voter_directory_id: voter.directory_id,
        endpoints: voter
            .endpoints
            .into_iter()
            .map(|e| Endpoint { name: e.listener, host: e.host, port: e.port })
            .collect(),
        k_raft_version_feature: KRaftVersionFeature { min_supported_version: 0, max_supported_version: 1 },
    });
    Ok(VotersRecord { version: 0, voters: voters.collect() }.to_bytes(0))
}

/// Decodes a voters record.
pub(super) fn read_voters(value: &[u8]) -> Result<Membership, String> {
    let record = VotersRecord::read(&mut Reader::new(Bytes::copy_from_slice(value)), 0)
        .map_err(|e| format!("voters record: {e}"))?;
    let voters: Vec<Voter> = record
        .voters
        .into_iter()
        .map(|voter| Voter {
            id: BrokerId(voter.voter_id),
            directory_id: voter.voter_directory_id,
            endpoints: voter
                .endpoints
                .into_iter()
                .map(|e| VoterEndpoint { listener: e.name, host: e.host, port: e.port })
                .collect(),
        })
        .collect();
    Ok(membership_of(&voters))
}

// Kafka always reads this record as version 0 (`ControlRecordUtils`), so directory ids are omitted.
fn leader_change(leader: i32, membership: &Membership) -> Bytes {
    let voters: Vec<ChangeVoter> = voters_of(membership)
        .into_iter()
        .map(|voter| ChangeVoter { voter_id: voter.id.get(), voter_directory_id: voter.directory_id })
        .collect();
    let granting_voters = voters.iter().filter(|voter| voter.voter_id == leader).cloned().collect();
    LeaderChangeMessage { version: 0, leader_id: leader, voters, granting_voters }.to_bytes(0)
}

fn is_control(entry: &Entry) -> bool {
    !matches!(&entry.payload, EntryPayload::Normal(value) if !value.is_kraft_version)
}

fn to_io_error(e: BatchError) -> io::Error {
    io::Error::other(e.to_string())
}

/// The attributes that all entries of a batch share. Apache Kafka rejects a batch whose records have different
/// timestamps (`RecordsIterator`), and does not start on a log that contains one.
#[derive(Clone, Copy, PartialEq, Eq)]
struct BatchKey {
    epoch: LeaderEpoch,
    control: bool,
    timestamp: TimestampMs,
}

/// Encodes `entries` as batches. A new batch starts when the epoch or timestamp changes, between control and data
/// records, and at the size limit.
pub(super) fn to_batches(
    entries: &[Entry],
    leader: i32,
    voters: &Membership,
    now: TimestampMs,
) -> io::Result<Vec<Vec<u8>>> {
    let mut batches = Vec::new();
    let mut open: Option<(BatchKey, BatchBuilder)> = None;
    for entry in entries {
        let (timestamp, key, value) = match &entry.payload {
            EntryPayload::Normal(value) => {
                let key = value.is_kraft_version.then_some(ControlRecordType::KRaftVersion);
                (TimestampMs(value.timestamp), key, Bytes::copy_from_slice(&value.bytes))
            }
            EntryPayload::Blank => (now, Some(ControlRecordType::LeaderChange), leader_change(leader, voters)),
            EntryPayload::Membership(next) => (now, Some(ControlRecordType::KRaftVoters), voters_record(next)?),
        };
        let kind = BatchKey { epoch: epoch_of(&entry.log_id), control: is_control(entry), timestamp };
        if !open.as_ref().is_some_and(|(of, batch)| *of == kind && batch.uncompressed_size() < BATCH_BYTES) {
            if let Some((_, batch)) = open.take() {
                batches.push(batch.build().map_err(to_io_error)?);
            }
            let options = BuilderOptions {
                base_offset: offset_of(&entry.log_id),
                leader_epoch: kind.epoch,
                control: kind.control,
                ..BuilderOptions::default()
            };
            open = Some((kind, BatchBuilder::new(options)));
        }
        let Some((_, batch)) = &mut open else { continue };
        let key = key.map(|key| key.key());
        batch.append(&RecordToWrite {
            timestamp,
            key: key.as_ref().map(<[u8; 4]>::as_slice),
            value: Some(&value),
            headers: &[],
        });
    }
    if let Some((_, batch)) = open {
        batches.push(batch.build().map_err(to_io_error)?);
    }
    Ok(batches)
}

/// Decodes the entries of one batch, starting at offset `from`. Control records that the Raft engine does not use
/// become blank entries.
pub(super) fn from_batch(header: &BatchHeader, raw: &[u8], from: Offset, out: &mut Vec<Entry>) -> Result<(), String> {
    // The batch may have changed on disk since it was written.
    validate_crc(raw).map_err(|e| e.to_string())?;

    let mut scratch = Vec::new();
    let records = RecordsIter::of(header, raw, &mut scratch, MAX_DECOMPRESSED).map_err(|e| e.to_string())?;
    for record in records {
        let record = record.map_err(|e| e.to_string())?;
        if record.offset < from {
            continue;
        }
        let value = record.value.ok_or_else(|| format!("the record at offset {} has no value", record.offset))?;
        let normal = |is_kraft_version: bool| {
            let timestamp = record.timestamp.get();
            let bytes = value.to_vec();
            EntryPayload::Normal(Value { timestamp, bytes, is_kraft_version })
        };
        let payload = if header.is_control() {
            match ControlRecordType::from_key(record.key).map_err(|e| e.to_string())? {
                ControlRecordType::KRaftVoters => EntryPayload::Membership(read_voters(value)?),
                ControlRecordType::KRaftVersion => normal(true),
                _ => EntryPayload::Blank,
            }
        } else {
            normal(false)
        };
        out.push(Entry { log_id: log_id(header.leader_epoch, record.offset), payload });
    }
    Ok(())
}

/// Returns the batches in `raw` starting at offset `from`. Each voter batches records differently, so a batch may start
/// before the follower's fetch offset.
pub(super) fn starting_at(raw: &Bytes, from: Offset) -> Result<Bytes, BatchError> {
    let whole = batches(raw).map_while(Result::ok).take_while(|(header, _)| header.next_offset() <= from);
    let rest = raw.slice(whole.map(|(_, batch)| batch.len()).sum::<usize>()..);
    let first = batches(&rest).next().and_then(Result::ok);
    let Some((_, first)) = first.filter(|(header, _)| header.base_offset < from) else { return Ok(rest) };
    let mut kept = rebuild_batch(first, from..Offset(i64::MAX))?;
    kept.extend_from_slice(&rest[first.len()..]);
    Ok(kept.into())
}

/// Builds a batch of only the records of `raw` that are in `offsets`.
pub(super) fn rebuild_batch(raw: &[u8], offsets: Range<Offset>) -> Result<Vec<u8>, BatchError> {
    let from = offsets.start;
    // The new batch gets its own checksum, which would hide any corruption in the original.
    let header = validate_crc(raw)?;
    let mut batch = BatchBuilder::new(BuilderOptions {
        base_offset: from,
        leader_epoch: header.leader_epoch,
        control: header.is_control(),
        ..BuilderOptions::default()
    });
    let mut scratch = Vec::new();
    for record in RecordsIter::of(&header, raw, &mut scratch, MAX_DECOMPRESSED)? {
        let record = record?;
        if offsets.contains(&record.offset) {
            let timestamp = record.timestamp;
            let key = record.key;
            let value = record.value;
            batch.append_at((record.offset - from) as i32, &RecordToWrite { timestamp, key, value, headers: &[] });
        }
    }
    batch.build()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Uuid;

    fn voter(id: i32) -> Voter {
        let endpoint = VoterEndpoint { listener: "CONTROLLER".into(), host: "h".into(), port: 9093 };
        Voter { id: BrokerId(id), directory_id: Uuid(1000 + id as u128), endpoints: vec![endpoint] }
    }

    fn entry(epoch: i32, offset: i64, payload: EntryPayload<Value, Membership>) -> Entry {
        Entry { log_id: log_id(LeaderEpoch(epoch), Offset(offset)), payload }
    }

    #[test]
    fn entries_round_trip_with_offsets_epochs_and_types() {
        let members = membership_of(&[voter(1), voter(2)]);
        let normal = |n: u8, is_kraft_version| {
            EntryPayload::Normal(Value { timestamp: 1_000 + i64::from(n), bytes: vec![n; 10], is_kraft_version })
        };
        let value = |n| normal(n, false);
        let entries = vec![
            entry(1, 5, EntryPayload::Blank),
            entry(1, 6, value(1)),
            entry(1, 7, value(2)),
            entry(1, 8, normal(9, true)),
            entry(1, 9, EntryPayload::Membership(members.clone())),
            entry(2, 10, EntryPayload::Blank),
            entry(2, 11, value(3)),
        ];
        let batches = to_batches(&entries, 1, &members, TimestampMs(9)).unwrap();
        for batch in &batches {
            let header = validate_crc(batch).unwrap();
            let mut scratch = Vec::new();
            let records = RecordsIter::of(&header, batch, &mut scratch, MAX_DECOMPRESSED).unwrap();
            assert!(
                records.map(Result::unwrap).all(|record| record.timestamp == header.base_timestamp),
                "Apache Kafka requires one timestamp per batch"
            );
        }
        assert_eq!(batches.len(), 7);
        let mut back = Vec::new();
        for batch in &batches {
            let header = validate_crc(batch).unwrap();
            from_batch(&header, batch, Offset(6), &mut back).unwrap();
        }
        assert_eq!(back, entries[1..]);

        let sent = Bytes::from(batches.concat());
        for from in 5..=12 {
            let rest = starting_at(&sent, Offset(from)).unwrap();
            let mut back = Vec::new();
            for batch in super::batches(&rest) {
                let (_, batch) = batch.unwrap();
                let header = validate_crc(batch).unwrap();
                from_batch(&header, batch, Offset::ZERO, &mut back).unwrap();
            }
            assert_eq!(back, entries[from as usize - 5..], "from {from}");
        }
    }

    #[test]
    fn splitting_a_corrupt_batch_fails() {
        let value = |n: u8| EntryPayload::Normal(Value { timestamp: 1, bytes: vec![n; 10], is_kraft_version: false });
        let entries = [entry(1, 0, value(1)), entry(1, 1, value(2))];
        let mut raw = to_batches(&entries, 1, &Membership::default(), TimestampMs(9)).unwrap().concat();
        let last = raw.len() - 2;
        raw[last] ^= 1;
        assert!(starting_at(&raw.into(), Offset(1)).is_err());
    }

    #[test]
    fn rejects_a_joint_configuration() {
        let joint = Membership::new_with_defaults(vec![[1].into(), [1, 2].into()], []);
        assert!(voters_record(&joint).is_err());
    }
}
