//! Connector offsets (KIP-875).

use logbus_model::text;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::error::{ConnectError, Result};

/// A connector's offsets, in the JSON format of Connect's API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offsets {
    /// One entry for each partition.
    pub offsets: Vec<PartitionOffset>,
}

/// The offset in one partition. A source connector defines the fields of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionOffset {
    /// The partition. A sink's has `kafka_topic` and `kafka_partition`.
    pub partition: Map<String, Value>,
    /// The offset, or null to reset it. A sink's has `kafka_offset`.
    // Naming the deserializer makes the field required, so that an omission does not reset an offset.
    #[serde(deserialize_with = "Option::deserialize")]
    pub offset: Option<Map<String, Value>>,
}

impl PartitionOffset {
    /// Creates the offset of a sink.
    pub fn of_sink(topic: &str, partition: i32, offset: i64) -> PartitionOffset {
        PartitionOffset {
            partition: Map::from_iter([
                ("kafka_topic".into(), json!(topic)),
                ("kafka_partition".into(), json!(partition)),
            ]),
            offset: Some(Map::from_iter([("kafka_offset".into(), json!(offset))])),
        }
    }

    /// Returns the topic and partition of a sink's offset.
    pub fn topic_partition(&self) -> Option<(&str, i64)> {
        Some((self.partition.get("kafka_topic")?.as_str()?, integer(self.partition.get("kafka_partition")?)?))
    }

    /// Returns a sink's offset.
    pub fn kafka_offset(&self) -> Option<i64> {
        integer(self.offset.as_ref()?.get("kafka_offset")?)
    }

    fn is_same_partition(&self, other: &PartitionOffset) -> bool {
        self.partition == other.partition
            || self.topic_partition().is_some_and(|at| Some(at) == other.topic_partition())
    }
}

/// Connect accepts a sink's numbers as strings too.
fn integer(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

impl Offsets {
    /// Parses a file in Connect's format, or the output of `logbus connect offsets -o json`.
    ///
    /// # Errors
    /// [`ConnectError::Invalid`] if the file has another format or no offsets.
    pub fn parse(bytes: &[u8]) -> Result<Offsets> {
        #[derive(Deserialize)]
        struct File {
            #[serde(alias = "data")]
            offsets: Vec<PartitionOffset>,
        }
        let text = text::decode(bytes).map_err(|error| ConnectError::Invalid(error.to_string()))?;
        let File { offsets } = serde_json::from_str(&text).map_err(|error| ConnectError::Invalid(error.to_string()))?;
        if offsets.is_empty() {
            Err(ConnectError::Invalid("it has no offsets".to_owned()))
        } else {
            Ok(Offsets { offsets })
        }
    }

    /// Returns the change that resets all of these offsets.
    #[must_use]
    pub fn reset(&self) -> Offsets {
        Offsets {
            offsets: self.offsets.iter().map(|entry| PartitionOffset { offset: None, ..entry.clone() }).collect(),
        }
    }

    /// Returns the change that restores these offsets after `change`, with its partitions in the same order.
    #[must_use]
    pub fn undo_of(&self, change: &Offsets) -> Offsets {
        let before = |changed: &PartitionOffset| PartitionOffset {
            partition: changed.partition.clone(),
            offset: self.offsets.iter().find(|old| old.is_same_partition(changed)).and_then(|old| old.offset.clone()),
        };
        Offsets { offsets: change.offsets.iter().map(before).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(entries: &[(Value, Value)]) -> Offsets {
        let entry = |(partition, offset): &(Value, Value)| json!({"partition": {"kafka_topic": "t", "kafka_partition": partition}, "offset": offset});
        serde_json::from_value(json!({"offsets": entries.iter().map(entry).collect::<Vec<_>>()})).unwrap()
    }

    #[test]
    fn undo_restores_old_offsets_and_removes_new_ones() {
        let at = |offset: i64| json!({"kafka_offset": offset});
        let current = offsets(&[(json!(0), at(5)), (json!(1), at(6))]);
        let change = offsets(&[(json!("1"), at(0)), (json!(2), at(9))]);
        assert_eq!(current.undo_of(&change), offsets(&[(json!("1"), at(6)), (json!(2), Value::Null)]));
        assert_eq!(current.undo_of(&current.reset()), current);
    }

    #[test]
    fn an_omitted_offset_is_not_a_reset() {
        assert!(serde_json::from_value::<PartitionOffset>(json!({"partition": {}})).is_err());
    }
}
