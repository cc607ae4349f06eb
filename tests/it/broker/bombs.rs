//! Compression bombs: batches under 1 MB that expand to gigabytes, sent to topics for which the broker must decompress
//! them.

use std::io::Write as _;

use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::batch::{Attributes, BatchHeader, HEADER_LEN, LOG_OVERHEAD, TimestampType, compute_crc};
use logbus_wire::compression::Codec;

use crate::support::harness::Broker;
use crate::support::memory::MemoryGrowth;
use crate::support::test_client::{TestClient, code};

const MIB: usize = 1 << 20;
/// Maximum memory that a bomb may use in addition to its own size.
const MAX_OVERHEAD: usize = 64 * MIB;

/// Encodes the start of a record with a key and a value of `value_len` bytes. Any number of zeros may follow.
fn record_prefix(value_len: u32) -> Vec<u8> {
    // Attributes, timestamp and offset deltas, a one-byte key, the value length, and no headers.
    let mut body = vec![0, 0, 0, 2, b'k'];
    varint(&mut body, value_len);
    let mut prefix = Vec::new();
    varint(&mut prefix, body.len() as u32 + value_len + 1);
    prefix.extend(body);
    prefix
}

/// Appends a non-negative number as a zigzag varint.
fn varint(out: &mut Vec<u8>, n: u32) {
    let mut n = u64::from(n) << 1;
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

/// Wraps an already compressed body in a batch whose header declares one record.
fn batch(codec: Codec, body: &[u8]) -> Vec<u8> {
    let mut header = BatchHeader {
        base_offset: Offset::ZERO,
        length: (HEADER_LEN - LOG_OVERHEAD + body.len()) as i32,
        leader_epoch: LeaderEpoch::NONE,
        crc: 0,
        attributes: Attributes::new(codec, TimestampType::CreateTime, false, false),
        last_offset_delta: 0,
        base_timestamp: TimestampMs(0),
        max_timestamp: TimestampMs(0),
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
        base_sequence: Sequence::NONE,
        record_count: 1,
    };
    let mut bytes = header.encode().to_vec();
    bytes.extend_from_slice(body);
    header.crc = compute_crc(&bytes);
    bytes[..HEADER_LEN].copy_from_slice(&header.encode());
    bytes
}

/// Compresses a prefix and `mib` MiB of zeros with gzip. The format allows concatenated members, so one 1 MiB member is
/// compressed and then repeated.
fn gzip(prefix: &[u8], mib: usize) -> Vec<u8> {
    let member = |bytes: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    };
    let zeros = member(&vec![0; MIB]);
    [member(prefix), zeros.repeat(mib)].concat()
}

/// Hand-encodes one zstd frame with a prefix and `mib` MiB of zeros. A run of 128 KiB takes four bytes. The frame
/// requests a 128 MiB window, the largest that decoders accept by default.
fn zstd(prefix: &[u8], mib: usize) -> Vec<u8> {
    let block = |last: bool, kind: u32, size: usize| (u32::from(last) | kind << 1 | (size as u32) << 3).to_le_bytes();
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0x00, 17 << 3];
    frame.extend_from_slice(&block(false, 0, prefix.len())[..3]);
    frame.extend_from_slice(prefix);
    let runs = mib * 8;
    for n in 1..=runs {
        frame.extend_from_slice(&block(n == runs, 1, MIB / 8)[..3]);
        frame.push(0);
    }
    frame
}

/// Encodes an lz4 frame with the largest block size.
fn lz4(prefix: &[u8], mib: usize) -> Vec<u8> {
    use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
    let info = FrameInfo::new().block_size(BlockSize::Max4MB).block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(prefix).unwrap();
    let zeros = vec![0; MIB];
    (0..mib).for_each(|_| encoder.write_all(&zeros).unwrap());
    encoder.finish().unwrap()
}

/// Encodes Snappy with xerial framing, in 1 MiB blocks.
fn snappy(prefix: &[u8], mib: usize) -> Vec<u8> {
    let block = |bytes: &[u8]| {
        let packed = snap::raw::Encoder::new().compress_vec(bytes).unwrap();
        [&(packed.len() as u32).to_be_bytes()[..], &packed].concat()
    };
    let header = [&[0x82][..], b"SNAPPY\0", &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
    [header, block(prefix), block(&vec![0; MIB]).repeat(mib)].concat()
}

/// Starts a broker with topics that require decompression and one that does not.
fn broker() -> (Broker, TestClient) {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    // Snappy compresses by a factor of 21 at most, so its bomb exceeds the default maximum batch size.
    client.create("compacted", 1, &["cleanup.policy=compact", "max.message.bytes=8388608"]);
    client.create("recoded", 1, &["compression.type=uncompressed", "max.message.bytes=8388608"]);
    client.create("recoded-small", 1, &["compression.type=zstd", "max.message.bytes=8388608"]);
    client.create("plain", 1, &[]);
    (broker, client)
}

/// Produces a batch and returns the error code. Fails if the broker's memory grew by more than the limit.
fn produce_measured(broker: &Broker, client: &TestClient, topic: &str, label: &str, batch: &[u8]) -> ErrorCode {
    let memory = MemoryGrowth::start(broker.pid());
    let error = code(&client.produce(topic, 0, batch.to_vec()));
    let grown = memory.peak();
    println!("{label} of {} bytes to {topic}: {error}, {grown} bytes more", batch.len());
    assert!(
        grown <= MAX_OVERHEAD + batch.len(),
        "{label} to {topic} took {grown} bytes for {} on the wire",
        batch.len()
    );
    error
}

#[test]
fn bombs_of_every_codec_are_rejected_within_64_mib() {
    let (broker, client) = broker();
    let prefix = record_prefix(i32::MAX as u32 / 2);
    for (codec, mib, body) in [
        (Codec::Gzip, 900, gzip(&prefix, 900)),
        (Codec::Zstd, 10 << 10, zstd(&prefix, 10 << 10)),
        (Codec::Lz4, 240, lz4(&prefix, 240)),
        (Codec::Snappy, 120, snappy(&prefix, 120)),
    ] {
        let batch = batch(codec, &body);
        assert!(batch.len() < if codec == Codec::Snappy { 8 * MIB } else { MIB }, "{codec:?}: {}", batch.len());
        // A topic that stores the batch's own codec does not decompress it.
        let decompresses = |topic: &&str| *topic != "recoded-small" || codec != Codec::Zstd;
        for topic in ["compacted", "recoded", "recoded-small"].into_iter().filter(decompresses) {
            let label = format!("{mib} MiB of {}", codec.name());
            assert_eq!(
                produce_measured(&broker, &client, topic, &label, &batch),
                ErrorCode::CorruptMessage,
                "{label} to {topic}"
            );
        }
    }
    assert!(!broker.log().contains("panicked"), "log:\n{}", broker.log());
}

#[test]
#[ignore = "slow: make test-full"]
fn batch_just_under_the_limit_is_held_in_memory_only_once() {
    let (broker, client) = broker();
    let mut prefix = record_prefix(44 * MIB as u32);
    // One extra zero after the value encodes the header count.
    prefix.push(0);
    for (codec, body) in [
        (Codec::Gzip, gzip(&prefix, 44)),
        (Codec::Zstd, zstd(&prefix, 44)),
        (Codec::Lz4, lz4(&prefix, 44)),
        (Codec::Snappy, snappy(&prefix, 44)),
    ] {
        let batch = batch(codec, &body);
        let label = format!("44 MiB of {}", codec.name());
        assert_eq!(produce_measured(&broker, &client, "compacted", &label, &batch), ErrorCode::None, "{label}");
        assert_eq!(
            produce_measured(&broker, &client, "recoded", &label, &batch),
            ErrorCode::MessageTooLarge,
            "{label}"
        );
        if codec != Codec::Zstd {
            assert_eq!(produce_measured(&broker, &client, "recoded-small", &label, &batch), ErrorCode::None, "{label}");
        }
    }
}

#[test]
fn bomb_inside_a_record_value_is_not_decompressed() {
    let (broker, client) = broker();
    let bomb = zstd(&record_prefix(i32::MAX as u32 / 2), 10 << 10);
    let mut record = record_prefix(bomb.len() as u32);
    record.extend_from_slice(&bomb);
    record.push(0);
    let nested = batch(Codec::Gzip, &gzip(&record, 0));
    for topic in ["compacted", "recoded", "recoded-small", "plain"] {
        assert_eq!(produce_measured(&broker, &client, topic, "a bomb in a value", &nested), ErrorCode::None);
    }
}

#[test]
fn bomb_in_a_legacy_wrapper_message_is_rejected_without_decompression() {
    let (broker, client) = broker();
    let bomb = gzip(&[], 900);
    // A v1 message: offset, size, checksum, magic, attributes (gzip), timestamp, null key, and the wrapped message set.
    let mut message = vec![0; 8];
    message.extend_from_slice(&(22 + bomb.len() as i32).to_be_bytes());
    message.extend_from_slice(&[0, 0, 0, 0, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]);
    message.extend_from_slice(&(bomb.len() as i32).to_be_bytes());
    message.extend_from_slice(&bomb);
    for topic in ["compacted", "recoded", "recoded-small", "plain"] {
        assert_eq!(produce_measured(&broker, &client, topic, "a wrapper", &message), ErrorCode::InvalidRecord);
    }
}
