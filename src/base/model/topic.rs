//! Topics, partitions, and the hashes that assign keys and groups to partitions.

use std::fmt;
use std::sync::Arc;

/// The index of a partition in its topic.
pub type PartitionId = i32;

/// The internal topic for group metadata and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic for transaction state.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The internal topic for share group state.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// A legal topic name (`Topic.validate`): 1 to 249 of `[a-zA-Z0-9._-]`, neither `.` nor `..`. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicName(Arc<str>);

/// The reason why a topic name is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicNameError {
    /// The empty string.
    #[error("the empty string is not allowed")]
    Empty,
    /// `.` or `..`.
    #[error("'{0}' is not allowed")]
    Dots(String),
    /// More than 249 characters: a partition directory must fit in a file name.
    #[error("the length of '{0}' is longer than the max allowed length 249")]
    TooLong(String),
    /// A character that is not allowed.
    #[error("'{0}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'")]
    BadCharacter(String),
}

impl TopicName {
    /// Validates a topic name.
    ///
    /// # Errors
    /// The rule that the name violates, with Kafka's message.
    pub fn new(name: &str) -> Result<TopicName, TopicNameError> {
        if name.is_empty() {
            return Err(TopicNameError::Empty);
        }
        if name == "." || name == ".." {
            return Err(TopicNameError::Dots(name.to_owned()));
        }
        if name.len() > 249 {
            return Err(TopicNameError::TooLong(name.to_owned()));
        }
        if !name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-')) {
            return Err(TopicNameError::BadCharacter(name.to_owned()));
        }
        Ok(TopicName(Arc::from(name)))
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether Kafka treats the topic as internal.
    pub fn is_internal(&self) -> bool {
        matches!(&*self.0, OFFSETS_TOPIC | TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC)
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl AsRef<str> for TopicName {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// One partition of one topic; prints as `topic-0`, the name of its directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition's index.
    pub partition: PartitionId,
}

impl TopicPartition {
    /// Creates a topic partition.
    pub const fn new(topic: TopicName, partition: PartitionId) -> TopicPartition {
        TopicPartition { topic, partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Computes Java's `String.hashCode`, which assigns groups and transactional ids to coordinator partitions.
pub fn java_string_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |h, unit| h.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// Returns the internal topic partition for a group or a transactional id. This is Kafka's `Utils.abs(hash) % n`, where
/// the absolute value of the smallest integer is 0.
pub fn partition_for_coordinator(key: &str, partitions: i32) -> PartitionId {
    java_string_hash(key).checked_abs().unwrap_or(0) % partitions.max(1)
}

/// Returns the partition that the Java client's default partitioner chooses for a key.
pub fn partition_for_key(key: &[u8], partitions: i32) -> PartitionId {
    java_key_hash(key).cast_signed() % partitions.max(1)
}

/// Returns the hash of that partitioner: murmur2 with the sign bit masked.
pub fn java_key_hash(key: &[u8]) -> u32 {
    murmur2(key).cast_unsigned() & 0x7fff_ffff
}

/// Computes the Java client's `Utils.murmur2`: 32 bits, with seed 0x9747b28c.
fn murmur2(data: &[u8]) -> i32 {
    const M: u32 = 0x5bd1_e995;
    let mut h: u32 = 0x9747_b28c ^ (data.len() as u32);
    let (chunks, tail) = data.as_chunks();
    for &chunk in chunks {
        let mut k = u32::from_le_bytes(chunk).wrapping_mul(M);
        k ^= k >> 24;
        h = h.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !tail.is_empty() {
        for (i, &b) in tail.iter().enumerate() {
            h ^= u32::from(b) << (8 * i);
        }
        h = h.wrapping_mul(M);
    }
    h ^= h >> 13;
    h = h.wrapping_mul(M);
    (h ^ (h >> 15)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_agrees_with_the_java_clients_own_test_vectors() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()), hash, "{key}");
        }
    }

    #[test]
    fn java_hash_agrees_with_string_hash_code() {
        assert_eq!(java_string_hash("hello"), 99_162_322);
        assert_eq!(java_string_hash("polygenelubricants"), i32::MIN);
    }

    #[test]
    fn topic_names_follow_kafkas_rule() {
        assert!(TopicName::new("a.b_c-9").is_ok());
        assert!(TopicName::new("..").is_err());
        assert!(TopicName::new("a b").is_err());
        assert!(TopicName::new(&"x".repeat(250)).is_err());
    }
}
