//! Checks every persisted record against the bytes and the JSON that Apache Kafka made of it.
//! `tests/data/fixtures/records/generate.py` writes the fixtures.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use serde_json::Value;

use crate::codec::{DecodeError, Reader};
use crate::schema::Message;

struct Codec {
    name: &'static str,
    versions: RangeInclusive<i16>,
    /// Decodes a record, and returns its JSON and its bytes when it is encoded again.
    round_trip: fn(Bytes, i16) -> Result<(Value, Bytes), DecodeError>,
}

fn codec<M: Message>() -> Codec {
    let round_trip = |bytes, version| {
        M::read(&mut Reader::new(bytes), version).map(|record| (record.to_json(version), record.to_bytes(version)))
    };
    Codec { name: M::NAME, versions: M::VERSIONS, round_trip }
}

/// `tests/it/project/record_fixtures.rs` checks that this list is complete.
fn codecs() -> Vec<Codec> {
    macro_rules! codecs {
        ($($module:ident: $($name:ident),*;)*) => { vec![$($(codec::<super::$module::$name>(),)*)*] };
    }
    codecs! {
        consumer_assignment: ConsumerProtocolAssignment;
        consumer_group: GroupKey, MemberKey, ConsumerGroupRegularExpressionKey, ConsumerGroupMetadataValue,
            ConsumerGroupPartitionMetadataValue, ConsumerGroupMemberMetadataValue, TargetAssignmentMetadataValue,
            TargetAssignmentMemberValue, ConsumerGroupCurrentMemberAssignmentValue,
            ConsumerGroupRegularExpressionValue;
        consumer_protocol: ConsumerProtocolSubscription;
        control: LeaderChangeMessage, SnapshotHeaderRecord, SnapshotFooterRecord, KRaftVersionRecord, EndTxnMarker;
        legacy_offsets: LegacyOffsetCommitValue;
        metadata: AbortTransactionRecord, AccessControlEntryRecord, BeginTransactionRecord,
            BrokerRegistrationChangeRecord, ClearElrRecord, ClientQuotaRecord, ConfigRecord, DelegationTokenRecord,
            EndTransactionRecord, FeatureLevelRecord, FenceBrokerRecord, NoOpRecord, PartitionChangeRecord,
            PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, RegisterControllerRecord,
            RemoveAccessControlEntryRecord, RemoveDelegationTokenRecord, RemoveTopicRecord,
            RemoveUserScramCredentialRecord, TopicRecord, UnfenceBrokerRecord, UnregisterBrokerRecord,
            UnregisterControllerRecord, UserScramCredentialRecord, ZkMigrationStateRecord;
        offsets: OffsetCommitKey, OffsetCommitValue, GroupMetadataKey, GroupMetadataValue;
        quorum_state: QuorumStateData;
        remote_log: RemoteLogSegmentMetadataRecord, RemoteLogSegmentMetadataUpdateRecord,
            RemotePartitionDeleteMetadataRecord, RemoteLogSegmentMetadataSnapshotRecord;
        share_group: ShareGroupMemberMetadataValue, ShareGroupMetadataValue, ShareGroupCurrentMemberAssignmentValue,
            ShareGroupStatePartitionMetadataValue, ShareStateKey, ShareSnapshotValue, ShareUpdateValue;
        streams_group: StreamsGroupMetadataValue, StreamsGroupMemberMetadataValue,
            StreamsGroupTargetAssignmentMemberValue, StreamsGroupCurrentMemberAssignmentValue,
            StreamsGroupTopologyValue;
        transaction: TransactionLogKey, TransactionLogValue;
        voters: VotersRecord;
    }
}

/// Returns the name of our declaration. Kafka's schemas that have the same fields share one.
fn declared_name(kafka_name: &str) -> &str {
    match kafka_name {
        "LegacyOffsetCommitKey" => "OffsetCommitKey",
        "ShareSnapshotKey" | "ShareUpdateKey" => "ShareStateKey",
        "GroupMetadataKey" | "ConsumerGroupRegularExpressionKey" | "StreamsGroupTargetAssignmentMemberValue" => {
            kafka_name
        }
        name if name.ends_with("TargetAssignmentMetadataValue") => "TargetAssignmentMetadataValue",
        name if name.ends_with("TargetAssignmentMemberValue") => "TargetAssignmentMemberValue",
        name if name.ends_with("Key") && name.contains("Member") => "MemberKey",
        name if name.ends_with("Key") && name.contains("Group") => "GroupKey",
        name => name,
    }
}

fn fixtures() -> impl Iterator<Item = (Value, i16)> {
    include_str!("../../../../tests/data/fixtures/records/kafka.jsonl").lines().map(|line| {
        let fixture: Value = serde_json::from_str(line).unwrap();
        let version = i16::try_from(fixture["version"].as_i64().unwrap()).unwrap();
        (fixture, version)
    })
}

#[test]
fn every_record_is_read_and_written_as_kafka_does() {
    let codecs = codecs();
    let mut wrong = Vec::new();
    for (fixture, version) in fixtures() {
        let name = fixture["name"].as_str().unwrap();
        let hex = fixture["hex"].as_str().unwrap();
        let bytes: Bytes =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let codec = codecs.iter().find(|codec| codec.name == declared_name(name));
        let ours = codec.map(|codec| (codec.round_trip)(bytes.clone(), version));
        if ours != Some(Ok((fixture["json"].clone(), bytes))) {
            wrong.push(format!("Kafka:  {fixture}\nlogbus: {ours:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_declared_version_has_a_fixture() {
    let covered: BTreeSet<(String, i16)> = fixtures()
        .map(|(fixture, version)| (declared_name(fixture["name"].as_str().unwrap()).to_owned(), version))
        .collect();
    for Codec { name, versions, .. } in codecs() {
        for version in versions {
            assert!(covered.contains(&(name.to_owned(), version)), "no fixture for version {version} of {name}");
        }
    }
}
