//! Decodes the records of the coordinators' internal topics to the JSON that Kafka's tools print.

use bytes::Bytes;
use serde_json::{Map, Value, json};

use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::records::consumer_assignment::ConsumerProtocolAssignment;
use logbus_wire::records::consumer_group as consumer;
use logbus_wire::records::consumer_protocol::ConsumerProtocolSubscription;
use logbus_wire::records::offsets::{GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};
use logbus_wire::records::share_group as share;
use logbus_wire::records::streams_group as streams;
use logbus_wire::records::transaction::{TransactionLogKey, TransactionLogValue};
use logbus_wire::schema::Message;

/// A topic whose records are a type and a key, a version and a value (`CoordinatorRecordSerde`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorTopic {
    /// `__consumer_offsets`.
    Offsets,
    /// `__transaction_state`.
    Transactions,
    /// `__share_group_state`.
    ShareState,
}

/// The record type of a classic group's metadata.
pub const GROUP_METADATA: i16 = 2;

/// A decoded coordinator record.
#[derive(Clone, Debug, PartialEq)]
pub struct CoordinatorRecord {
    /// The record type.
    pub ty: i16,
    /// The fields of its key.
    pub key: Value,
    /// The version and the fields of its value; `None` for a tombstone.
    pub value: Option<(i16, Value)>,
}

/// An error from decoding a coordinator record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// The record type is unknown to this build.
    UnknownType(i16),
    /// The record is malformed. The message is Kafka's.
    Broken(String),
}

impl CoordinatorRecord {
    /// Decodes a record. The subscriptions and assignments of a classic group stay base64 unless `decode_protocol` is
    /// set.
    pub fn read(
        topic: CoordinatorTopic,
        key: &[u8],
        value: Option<&[u8]>,
        decode_protocol: bool,
    ) -> Result<CoordinatorRecord, Unreadable> {
        let mut input = Reader::new(Bytes::copy_from_slice(key));
        let ty = version_of(&mut input, "key")?;
        let key = match topic {
            CoordinatorTopic::Offsets => offsets_key(ty, &mut input)?,
            CoordinatorTopic::Transactions if ty == 0 => key_json::<TransactionLogKey>(ty, &mut input)?,
            CoordinatorTopic::ShareState if matches!(ty, 0 | 1) => key_json::<share::ShareStateKey>(ty, &mut input)?,
            _ => return Err(Unreadable::UnknownType(ty)),
        };
        let value = value.map(|value| CoordinatorRecord::read_value(topic, ty, value, decode_protocol)).transpose()?;
        Ok(CoordinatorRecord { ty, key, value: value.map(|(version, fields, _)| (version, fields)) })
    }

    /// Decodes the value of a record type. Returns its version, its fields, and the number of bytes after them.
    pub fn read_value(
        topic: CoordinatorTopic,
        ty: i16,
        value: &[u8],
        decode_protocol: bool,
    ) -> Result<(i16, Value, usize), Unreadable> {
        let mut input = Reader::new(Bytes::copy_from_slice(value));
        let version = version_of(&mut input, "value")?;
        let value = match (topic, ty) {
            (CoordinatorTopic::Offsets, GROUP_METADATA) if decode_protocol => {
                group_metadata(&read_value(version, &mut input)?, version)
            }
            (CoordinatorTopic::Offsets, _) => offsets_value(ty, version, &mut input)?,
            (CoordinatorTopic::Transactions, _) => transaction(value_json::<TransactionLogValue>(version, &mut input)?),
            (CoordinatorTopic::ShareState, 0) => value_json::<share::ShareSnapshotValue>(version, &mut input)?,
            (CoordinatorTopic::ShareState, _) => value_json::<share::ShareUpdateValue>(version, &mut input)?,
        };
        Ok((version, value, input.remaining()))
    }

    /// Returns the key and value as one object, as Kafka's message formatters print them.
    pub fn to_json(&self) -> Value {
        let value = match &self.value {
            Some((version, data)) => json!({"version": version, "data": data}),
            None => Value::Null,
        };
        json!({"key": {"type": self.ty, "data": self.key}, "value": value})
    }
}

fn version_of(input: &mut Reader, part: &str) -> Result<i16, Unreadable> {
    input.i16().map_err(|_| Unreadable::Broken(format!("Could not read version from {part}'s buffer.")))
}

/// Replaces the transaction state with its name (`TransactionState`). An unknown state keeps its number.
fn transaction(mut value: Value) -> Value {
    const STATES: [&str; 8] = [
        "Empty",
        "Ongoing",
        "PrepareCommit",
        "PrepareAbort",
        "CompleteCommit",
        "CompleteAbort",
        "Dead",
        "PrepareEpochFence",
    ];
    if let Some(state) = value.get_mut("transactionStatus") {
        let name = state.as_u64().and_then(|id| STATES.get(id as usize)).map(|&name| name.to_owned());
        *state = Value::String(name.unwrap_or_else(|| state.to_string()));
    }
    value
}

/// Decodes a key. Each key schema has one version, and Kafka's version field holds the record type.
fn key_json<M: Message>(ty: i16, input: &mut Reader) -> Result<Value, Unreadable> {
    M::read(input, 0).map(|key| key.to_json(0)).map_err(|error| decode_error("key", ty, &error))
}

fn read_value<M: Message>(version: i16, input: &mut Reader) -> Result<M, Unreadable> {
    M::read(input, version).map_err(|error| decode_error("value", version, &error))
}

fn value_json<M: Message>(version: i16, input: &mut Reader) -> Result<Value, Unreadable> {
    Ok(read_value::<M>(version, input)?.to_json(version))
}

fn decode_error(part: &str, version: i16, error: &DecodeError) -> Unreadable {
    let cause = match error {
        // Java's exception for a truncated number has no message.
        DecodeError::Truncated { .. } => "null".to_owned(),
        DecodeError::Length { len, left, .. } => {
            format!("Error reading byte array of {len} byte(s): only {left} byte(s) available")
        }
        other => other.to_string(),
    };
    Unreadable::Broken(format!("Could not read record with version {version} from {part}'s buffer due to: {cause}."))
}

fn offsets_key(ty: i16, input: &mut Reader) -> Result<Value, Unreadable> {
    match ty {
        0 | 1 => key_json::<OffsetCommitKey>(ty, input),
        GROUP_METADATA => key_json::<GroupMetadataKey>(ty, input),
        3 | 4 | 6 | 11 | 12 | 15 | 17 | 20 | 23 => key_json::<consumer::GroupKey>(ty, input),
        5 | 7 | 8 | 10 | 13 | 14 | 19 | 21 | 22 => key_json::<consumer::MemberKey>(ty, input),
        16 => key_json::<consumer::ConsumerGroupRegularExpressionKey>(ty, input),
        ty => Err(Unreadable::UnknownType(ty)),
    }
}

fn offsets_value(ty: i16, version: i16, input: &mut Reader) -> Result<Value, Unreadable> {
    match ty {
        0 | 1 => value_json::<OffsetCommitValue>(version, input),
        GROUP_METADATA => value_json::<GroupMetadataValue>(version, input),
        3 => value_json::<consumer::ConsumerGroupMetadataValue>(version, input),
        4 => value_json::<consumer::ConsumerGroupPartitionMetadataValue>(version, input),
        5 => value_json::<consumer::ConsumerGroupMemberMetadataValue>(version, input),
        6 | 12 | 20 => value_json::<consumer::TargetAssignmentMetadataValue>(version, input),
        7 | 13 => value_json::<consumer::TargetAssignmentMemberValue>(version, input),
        8 => value_json::<consumer::ConsumerGroupCurrentMemberAssignmentValue>(version, input),
        10 => value_json::<share::ShareGroupMemberMetadataValue>(version, input),
        11 => value_json::<share::ShareGroupMetadataValue>(version, input),
        14 => value_json::<share::ShareGroupCurrentMemberAssignmentValue>(version, input),
        15 => value_json::<share::ShareGroupStatePartitionMetadataValue>(version, input),
        16 => value_json::<consumer::ConsumerGroupRegularExpressionValue>(version, input),
        17 => value_json::<streams::StreamsGroupMetadataValue>(version, input),
        19 => value_json::<streams::StreamsGroupMemberMetadataValue>(version, input),
        21 => value_json::<streams::StreamsGroupTargetAssignmentMemberValue>(version, input),
        22 => value_json::<streams::StreamsGroupCurrentMemberAssignmentValue>(version, input),
        23 => value_json::<streams::StreamsGroupTopologyValue>(version, input),
        ty => Err(Unreadable::UnknownType(ty)),
    }
}

/// Returns the JSON of a classic group, with subscriptions and assignments decoded where possible.
fn group_metadata(group: &GroupMetadataValue, version: i16) -> Value {
    let mut json = group.to_json(version);
    if group.protocol_type != "consumer" {
        return json;
    }
    let members = json.get_mut("members").and_then(Value::as_array_mut);
    for (member, json) in group.members.iter().zip(members.into_iter().flatten()) {
        let Some(fields) = json.as_object_mut() else { continue };
        decode_field::<ConsumerProtocolSubscription>(fields, "subscription", &member.subscription);
        decode_field::<ConsumerProtocolAssignment>(fields, "assignment", &member.assignment);
    }
    json
}

fn decode_field<M: Message>(fields: &mut Map<String, Value>, name: &str, bytes: &Bytes) {
    let mut input = Reader::new(bytes.clone());
    let decoded = input.i16().and_then(|version| M::read(&mut input, version).map(|message| message.to_json(version)));
    if let (Some(field), Ok(decoded)) = (fields.get_mut(name), decoded) {
        *field = decoded;
    }
}
