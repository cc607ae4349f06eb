//! Properties of generated schemas and payloads, intact and corrupted.

use serde_json::Value;

use super::generate::Generator;
use super::{avro, decode, encode, parse_with};
use crate::{JsonStyle, Schema};

const STYLES: [JsonStyle; 2] = [JsonStyle::Readable, JsonStyle::Standard];

/// Calls `check` for the valid schemas among `count` generated ones. `PROPTEST_CASES` raises the count.
fn for_schemas(count: u64, mut check: impl FnMut(&mut Generator, &Schema, &str)) {
    let count = std::env::var("PROPTEST_CASES").map_or(count, |cases| count.max(cases.parse().unwrap()));
    let mut valid = 0;
    for seed in 0..count {
        let mut generator = Generator::new(seed);
        let text = generator.schema().to_string();
        if let Ok(schema) = parse_with(&text, &[]) {
            check(&mut generator, &schema, &text);
            valid += 1;
        }
    }
    assert!(valid > count * 8 / 10, "only {valid} of {count} schemas are valid");
}

#[test]
fn encoding_a_decoded_value_restores_the_payload() {
    for_schemas(600, |generator, schema, text| {
        for payload in (0..5).filter_map(|_| generator.payload(avro(schema))) {
            for style in STYLES {
                let json = decode(schema, &payload, style).unwrap();
                assert_eq!(encode(schema, &json, style).as_ref(), Ok(&payload), "{json} with {text}");
            }
        }
    });
}

#[test]
fn a_printed_schema_parses_to_an_equivalent_one() {
    for_schemas(200, |_, schema, text| {
        let canonical = parse_with(&schema.canonical(), &[]).unwrap();
        let normalized = parse_with(&schema.normalized(), &[]).unwrap();
        assert_eq!(canonical.canonical(), schema.canonical(), "{text}");
        assert_eq!(normalized.normalized(), schema.normalized(), "{text}");
        assert_eq!(normalized.incompatibilities(schema), [], "{text}");
    });
}

#[test]
fn a_corrupted_payload_gives_valid_json_or_an_error() {
    let mut accepted = 0;
    for_schemas(300, |generator, schema, text| {
        for round in 0..20 {
            let mut payload = generator.payload(avro(schema)).unwrap_or_default();
            if round % 5 == 0 {
                payload.fill_with(|| generator.integer() as u8);
            }
            generator.corrupt(&mut payload);
            if let Ok(json) = decode(schema, &payload, STYLES[round % 2]) {
                assert!(serde_json::from_str::<Value>(&json).is_ok(), "{json} with {text}");
                accepted += 1;
            }
        }
    });
    assert!(accepted > 100);
}

#[test]
fn any_json_gives_a_valid_payload_or_an_error() {
    let mut accepted = 0;
    for_schemas(300, |generator, schema, text| {
        for _ in 0..5 {
            let payload = generator.payload(avro(schema)).unwrap_or_default();
            let Ok(json) = decode(schema, &payload, JsonStyle::Readable) else { continue };
            let mut value: Value = serde_json::from_str(&json).unwrap();
            generator.corrupt_json(&mut value);
            if let Ok(payload) = encode(schema, &value.to_string(), JsonStyle::Readable) {
                assert!(decode(schema, &payload, JsonStyle::Standard).is_ok(), "{value} with {text}");
                accepted += 1;
            }
        }
    });
    assert!(accepted > 100);
}

#[test]
fn a_corrupted_schema_gives_a_usable_schema_or_an_error() {
    let mut accepted = 0;
    for_schemas(150, |generator, original, text| {
        let mut bytes = text.as_bytes().to_vec();
        let mut json = serde_json::from_str(text).unwrap();
        generator.corrupt(&mut bytes);
        generator.corrupt_json(&mut json);
        for text in [String::from_utf8_lossy(&bytes).into_owned(), json.to_string()] {
            let Ok(schema) = parse_with(&text, &[]) else { continue };
            let printed = parse_with(&schema.canonical(), &[]).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(printed.incompatibilities(original), schema.incompatibilities(original), "{text}");
            assert_eq!(printed.validate_defaults().is_ok(), schema.validate_defaults().is_ok(), "{text}");
            accepted += 1;
        }
    });
    assert!(accepted > 20);
}
