//! Seeded property tests. The messages are built and compared by `prost-reflect`, which has its own codec.

use logbus_model::base64_encode;
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, Value};

use super::*;

fn rng() -> TestRng {
    TestRng::deterministic_rng(RngAlgorithm::XorShift)
}

fn random_value(rng: &mut TestRng, kind: &Kind, depth: usize) -> Value {
    let bits = (rng.random::<i64>() >> rng.random_range(0..64)) as u64;
    let text = ["", "a", "snake_case", "\"\\\n\0", "é😀", "A,B"][rng.random_range(0..6)];
    match Value::default_value(kind) {
        Value::Bool(_) => Value::Bool(rng.random()),
        Value::I32(_) => Value::I32(bits as i32),
        Value::I64(_) => Value::I64(bits as i64),
        Value::U32(_) => Value::U32(bits as u32),
        Value::U64(_) => Value::U64(bits),
        Value::F32(_) => {
            Value::F32(Some(f32::from_bits(rng.random())).filter(|x| !x.is_nan()).unwrap_or(f32::INFINITY))
        }
        Value::F64(_) => Value::F64(Some(f64::from_bits(rng.random())).filter(|x| x.is_finite()).unwrap_or(0.0)),
        Value::String(_) => Value::String(text.into()),
        Value::Bytes(_) => Value::Bytes(bits.to_le_bytes()[..rng.random_range(0..8)].to_vec().into()),
        Value::EnumNumber(_) if kind.as_enum().unwrap().name() == "NullValue" => Value::EnumNumber(0),
        Value::EnumNumber(_) => Value::EnumNumber(rng.random_range(-1..8)),
        _ => Value::Message(random_message(rng, kind.as_message().unwrap(), depth + 1)),
    }
}

fn random_message(rng: &mut TestRng, kind: &MessageDescriptor, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(kind.clone());
    for field in kind.fields() {
        // JSON cannot express a `Value` in which nothing is set.
        let is_needed = field.is_required() || field.name() == "null_value";
        if !is_needed && !rng.random_bool(0.7 / (1 + depth / 2 * 2) as f64) {
            continue;
        }
        let count = rng.random_range(0..4);
        let kind = field.kind();
        let value = match kind.as_message().filter(|_| field.is_map()) {
            Some(entry) => {
                let entries = (0..count).map(|_| {
                    let key = random_value(rng, &entry.map_entry_key_field().kind(), depth).into_map_key().unwrap();
                    (key, random_value(rng, &entry.map_entry_value_field().kind(), depth))
                });
                Value::Map(entries.collect())
            }
            None if field.is_list() => Value::List((0..count).map(|_| random_value(rng, &kind, depth)).collect()),
            None => random_value(rng, &kind, depth),
        };
        message.set_field(&field, value);
    }
    message
}

fn mutated(rng: &mut TestRng, original: &[u8]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..rng.random_range(1..3) {
        let at = rng.random_range(0..=bytes.len());
        let end = bytes.len().min(at + rng.random_range(0..12));
        let from = rng.random_range(0..=original.len());
        match rng.random_range(0..4) {
            0 => _ = bytes.drain(at..end),
            1 => _ = bytes.splice(at..at, original[from..].iter().copied().take(rng.random_range(0..40))),
            2 if at < end => bytes[at] ^= 1 << rng.random_range(0..7),
            _ => _ = bytes.splice(at..end.min(at + 1), [rng.random_range(0..20)]),
        }
    }
    bytes
}

#[test]
fn encoding_what_was_decoded_gives_the_same_message() {
    let mut rng = rng();
    for schema in [parse(PROTO2), parse(PROTO3)] {
        let kind = linked(&schema).messages().next().unwrap();
        let read = |payload: &[u8]| DynamicMessage::decode(kind.clone(), payload).unwrap();
        for _ in 0..300 {
            let payload = random_message(&mut rng, &kind, 0).encode_to_vec();
            for style in [JsonStyle::Readable, JsonStyle::Standard] {
                let json = decode(&schema, &[0], &payload, style).unwrap();
                assert_eq!(read(&encode(&schema, &[0], &json).unwrap()), read(&payload), "{json}");
            }
        }
    }
}

#[test]
fn any_payload_gives_valid_json_or_an_error() {
    let mut rng = rng();
    let mut outcomes = [0; 2];
    for schema in [parse(PROTO2), parse(PROTO3)] {
        let kind = linked(&schema).messages().next().unwrap();
        for _ in 0..100 {
            let noise = (0..rng.random_range(0..20)).map(|_| rng.random()).collect();
            let valid = random_message(&mut rng, &kind, 0);
            // prost-reflect writes maps in a random order, and our encoder does not.
            let json = decode(&schema, &[0], &valid.encode_to_vec(), JsonStyle::Readable).unwrap();
            let valid = encode(&schema, &[0], &json).unwrap();
            for payload in (0..20).map(|_| mutated(&mut rng, &valid)).chain([noise]) {
                let decoded = decode(&schema, &[0], &payload, JsonStyle::Readable);
                outcomes[usize::from(decoded.is_ok())] += 1;
                if let Ok(Err(error)) = decoded.map(|json| encode(&schema, &[0], &json)) {
                    assert!(error.ends_with("the required field is missing"), "{payload:?}: {error}");
                }
            }
        }
    }
    assert!(outcomes.iter().all(|&count| count > 400), "{outcomes:?}");
}

#[test]
fn any_schema_is_refused_or_prints_a_stable_text() {
    let mut rng = rng();
    let small = "syntax='proto3';package p;message M{map<int32,E>m=1;oneof o{M a=2;N b=3;}\
        optional bytes c=4[json_name='d'];\
        message N{reserved 2 to 5;}}enum E{A=0;B=1;}service S{rpc R(M)returns(stream M.N);}";
    let small2 = "message M{repeated group G=1{required bytes b=1[default='\\1'];}extensions 5 to 9;\
        optional float f=2[default=1.5,deprecated=true];}extend M{repeated int32 e=5[packed=true];}";
    let mut accepted = 0;
    for text in [small, small2] {
        let descriptor = linked(&parse(text)).encode_to_vec();
        for _ in 0..600 {
            let as_text = String::from_utf8_lossy(&mutated(&mut rng, text.as_bytes())).into_owned();
            for input in [as_text, base64_encode(&mutated(&mut rng, &descriptor))] {
                Schema::protobuf_imports(&input);
                let schema = match parse_with(&input, &[]) {
                    Ok(schema) => schema,
                    Err(error) => {
                        assert!(!error.0.contains("library failed"), "{input}");
                        continue;
                    }
                };
                accepted += 1;
                assert_eq!(parse(&schema.canonical()).canonical(), schema.canonical(), "{input}");
                assert_eq!(parse(&serialized(&schema)).canonical(), schema.canonical(), "{input}");
                assert_eq!(parse(&schema.normalized()).normalized(), schema.normalized(), "{input}");
                assert_eq!(schema.incompatibilities(&schema), [], "{input}");
                assert_eq!(decode(&schema, &[0], b"", JsonStyle::Readable).is_ok(), schema.name(&[0]).is_some());
            }
        }
    }
    assert!(accepted > 100, "{accepted}");
}
