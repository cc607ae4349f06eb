//! Checks that the table-driven codec and the code of hot messages agree, on a message with every kind of field.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{Message, Wire};
use crate::codec::{DecodeError, Reader};

macro_rules! sample {
    ($codec:ident) => {
        mod $codec {
            use bytes::Bytes;
            use logbus_model::Uuid;

            crate::schema::message! {
                Sample versions 0-3 flexible 2 $codec;
                Sample {
                    error_code: i16,
                    retired: i64 [0-1] = -1,
                    name: Option<String> [0+; null 1+],
                    payload: Option<Bytes> [1+; null 1+] = Some(Bytes::new()),
                    items: Option<Vec<Item>> [0+; null 1+] = Some(Vec::new()),
                    cursor: Option<Item> [2+; null 2+],
                    ids: Vec<i32> [3+; tag 2 3+],
                    leader: Item [2+; tag 0 2+],
                    classic: Option<Item> [2+; null 2+; tag 1 2+] = Some(Item::default()),
                }
                Item {
                    partition_error_code: i16,
                    id: Uuid [1+],
                    epoch: i32 [2+; tag 0 3+] = -1,
                    tags: Vec<String>,
                }
            }
        }
    };
}

sample!(hot);
sample!(table);

fn items() -> impl Strategy<Value = hot::Item> {
    (0..3i16, 0..2u128, -1..2i32, vec("[a-c]{0,2}", 0..2)).prop_map(|(partition_error_code, id, epoch, tags)| {
        hot::Item { partition_error_code, id: logbus_model::Uuid(id), epoch, tags }
    })
}

prop_compose! {
    fn samples()(
        error_code in 0..3i16,
        retired in -1..2i64,
        name in option::of("[a-c]{0,2}"),
        payload in option::of(vec(any::<u8>(), 0..3).prop_map(Bytes::from)),
        items in option::of(vec(items(), 0..3)),
        cursor in option::of(items()),
        ids in vec(any::<i32>(), 0..3),
        leader in items(),
        classic in option::of(items()),
    ) -> hot::Sample {
        hot::Sample { error_code, retired, name, payload, items, cursor, ids, leader, classic }
    }
}

/// Decodes a message, and returns it as text, its bytes in every version, and its error codes.
fn decoded<M: Message + std::fmt::Debug>(
    bytes: &Bytes,
    version: i16,
) -> Result<(String, Vec<Bytes>, Vec<i16>), DecodeError> {
    let message = M::read(&mut Reader::new(bytes.clone()), version)?;
    let mut codes = Vec::new();
    message.error_codes(false, &mut |code| codes.push(code));
    Ok((format!("{message:?}"), M::VERSIONS.map(|version| message.to_bytes(version)).collect(), codes))
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn both_codecs_read_and_write_the_same_bytes(sample in samples(), version in 0..=3i16) {
        let bytes = sample.to_bytes(version);
        prop_assert_eq!(decoded::<table::Sample>(&bytes, version)?, decoded::<hot::Sample>(&bytes, version)?);
    }

    #[test]
    fn both_codecs_treat_damaged_bytes_alike(
        sample in samples(),
        version in 0..=3i16,
        position: prop::sample::Index,
        byte in prop_oneof![0..4u8, Just(0xff), any::<u8>()],
    ) {
        let mut bytes = sample.to_bytes(version).to_vec();
        *position.get_mut(&mut bytes) = byte;
        let bytes = Bytes::from(bytes);
        prop_assert_eq!(decoded::<table::Sample>(&bytes, version), decoded::<hot::Sample>(&bytes, version));
    }
}

#[test]
fn the_last_of_a_repeated_tag_counts() {
    // Version 3 with empty fields, and then tag 2 twice, each with an array of one item.
    let bytes = Bytes::from_static(&[0, 0, 1, 1, 1, 0xff, 2, 2, 5, 2, 0, 0, 0, 7, 2, 5, 2, 0, 0, 0, 8]);
    assert_eq!(table::Sample::read(&mut Reader::new(bytes), 3).unwrap().ids, [8]);
}

#[test]
fn only_fields_that_are_set_count_as_too_new() {
    let item = table::Item { epoch: 4, ..Default::default() };
    let sample = table::Sample { items: Some(vec![item]), ids: vec![1], classic: None, ..Default::default() };
    let mut newer = Vec::new();
    sample.newer_fields(1, &mut |name, since| newer.push((name, since)));
    assert_eq!(newer, [("epoch", 2), ("ids", 3)]);
}
