//! The partitioners of the common Kafka clients, under librdkafka's names. No I/O.

use std::fmt;
use std::str::FromStr;

use crc_fast::{CrcAlgorithm, checksum};

use logbus_model::java_key_hash;

/// The rule by which a producer chooses the partition of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partitioner {
    /// The default of the Java client, kafka-python, KafkaJS and franz-go.
    #[default]
    Murmur2Random,
    /// The same, but it hashes a null key as an empty one.
    Murmur2,
    /// CRC-32, the default of librdkafka. It spreads empty keys like null ones.
    ConsistentRandom,
    /// The same, but it hashes null and empty keys.
    Consistent,
    /// Sarama's default.
    Fnv1aRandom,
    /// The same, but it hashes a null key as an empty one.
    Fnv1a,
    /// Sarama's `NewReferenceHashPartitioner`, which librdkafka lacks.
    Fnv1aReference,
    /// It ignores keys.
    Random,
}

impl Partitioner {
    /// The name of the config.
    pub const CONFIG: &str = "partitioner";

    const ALL: [Partitioner; 8] = [
        Partitioner::Murmur2Random,
        Partitioner::Murmur2,
        Partitioner::ConsistentRandom,
        Partitioner::Consistent,
        Partitioner::Fnv1aRandom,
        Partitioner::Fnv1a,
        Partitioner::Fnv1aReference,
        Partitioner::Random,
    ];

    const fn name(self) -> &'static str {
        match self {
            Partitioner::Murmur2Random => "murmur2_random",
            Partitioner::Murmur2 => "murmur2",
            Partitioner::ConsistentRandom => "consistent_random",
            Partitioner::Consistent => "consistent",
            Partitioner::Fnv1aRandom => "fnv1a_random",
            Partitioner::Fnv1a => "fnv1a",
            Partitioner::Fnv1aReference => "fnv1a_reference",
            Partitioner::Random => "random",
        }
    }

    /// Returns the number whose remainder is the key's partition, or `None` if the record may go to any partition.
    #[inline]
    pub fn hash(self, key: Option<&[u8]>) -> Option<u32> {
        let crc32 = |key| checksum(CrcAlgorithm::Crc32IsoHdlc, key) as u32;

        Some(match self {
            Partitioner::Murmur2Random => java_key_hash(key?),
            Partitioner::Murmur2 => java_key_hash(key.unwrap_or_default()),
            Partitioner::ConsistentRandom => crc32(key.filter(|key| !key.is_empty())?),
            Partitioner::Consistent => crc32(key.unwrap_or_default()),
            Partitioner::Fnv1aRandom => fnv1a(key?).cast_signed().unsigned_abs(),
            Partitioner::Fnv1a => fnv1a(key.unwrap_or_default()).cast_signed().unsigned_abs(),
            Partitioner::Fnv1aReference => fnv1a(key?) & 0x7fff_ffff,
            Partitioner::Random => return None,
        })
    }

    /// Returns the partition of a key in a topic with `count` partitions, or `None` if it may go to any.
    #[inline]
    pub fn partition(self, key: Option<&[u8]>, count: i32) -> Option<i32> {
        Some((self.hash(key)? % count.max(1).cast_unsigned()).cast_signed())
    }
}

/// Computes the 32-bit FNV-1a hash.
fn fnv1a(key: &[u8]) -> u32 {
    key.iter().fold(0x811c_9dc5, |hash, &byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

impl fmt::Display for Partitioner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Partitioner {
    type Err = String;

    fn from_str(name: &str) -> Result<Partitioner, String> {
        Partitioner::ALL.into_iter().find(|known| known.name() == name.trim()).ok_or_else(|| {
            let names = Partitioner::ALL.map(Partitioner::name).join(", ");
            format!("invalid {}={name}: expected one of {names}", Partitioner::CONFIG)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_agree_with_the_check_values_of_their_algorithms() {
        let hash = |name: &str, key: &str| name.parse::<Partitioner>().unwrap().hash(Some(key.as_bytes()));

        assert_eq!(hash("consistent_random", "123456789"), Some(0xcbf4_3926));
        assert_eq!(hash("murmur2_random", "abc"), Some(479_470_107));
        // FNV-1a gives 0xbf9cf968, whose sign Sarama's two partitioners remove in different ways.
        assert_eq!(hash("fnv1a", "foobar"), Some(0x4063_0698));
        assert_eq!(hash("fnv1a_reference", "foobar"), Some(0x3f9c_f968));
    }

    #[test]
    fn null_and_empty_keys_are_spread_as_in_librdkafka() {
        let spreading = |key| {
            let all = Partitioner::ALL.into_iter().filter(|partitioner| partitioner.hash(key).is_none());
            Vec::from_iter(all.map(Partitioner::name))
        };

        assert_eq!(spreading(Some(b"")), ["consistent_random", "random"]);
        assert_eq!(
            spreading(None),
            ["murmur2_random", "consistent_random", "fnv1a_random", "fnv1a_reference", "random"]
        );
    }
}
