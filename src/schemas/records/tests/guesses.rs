//! The format `auto` with a registry.

use std::sync::Arc;

use logbus_client::{BoxFuture, Guard};
use logbus_http_client::{Failure, Request, Response};
use logbus_registry::{Exchange, RegistryClient};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::formats::{START, finds, hex, named, read, read_source};
use super::record;
use crate::{Decoder, Part, Source};

/// A registry in which one subject has one schema, with the ID 1.
struct OneSchema {
    subject: String,
    schema: Value,
}

impl Exchange for OneSchema {
    fn send<'a>(&'a self, request: &'a Request, _: Instant) -> BoxFuture<'a, Result<Response, Failure>> {
        let version = json!({"subject": self.subject, "version": 1, "id": 1, "schema": self.schema.to_string()});
        let path = request.path.split('?').next().unwrap();
        let (status, body) = match path.strip_prefix(&format!("/subjects/{}", self.subject)).unwrap_or(path) {
            "/schemas/ids/1" | "/versions/1" | "/versions/latest" => (200, version),
            "/schemas/ids/1/subjects" => (200, json!([self.subject])),
            "/versions" => (200, json!([1])),
            _ => (404, json!({"error_code": 40403, "message": "not found"})),
        };
        let body = body.to_string().into_bytes();
        Box::pin(async move { Ok(Response { url: "test".into(), status, body, credentials_withheld: false }) })
    }
}

fn decoder(subject: &str, schema: &Value) -> Decoder {
    let registry = OneSchema { subject: subject.to_owned(), schema: schema.clone() };
    Decoder::new(Some(RegistryClient::new(Arc::new(registry), Guard::default())))
}

/// Both the long 25200129, and 8576 with the schema 1.
const LONG_OR_FRAME: [u8; 8] = 25_200_129_i64.to_be_bytes();

#[test]
fn a_long_is_not_read_with_the_schema_of_an_unrelated_subject() {
    for subject in ["other-key", "t-value", "tt-key"] {
        let error = read(&decoder(subject, &json!("long")), Part::Key, &LONG_OR_FRAME).unwrap_err();
        assert!(error.contains("ambiguous") && error.contains(subject), "{error}");
    }
    for (format, json) in [("long", "25200129"), ("confluent", "8576")] {
        assert_eq!(
            read(&named(decoder("other-key", &json!("long")), format), Part::Key, &LONG_OR_FRAME).unwrap(),
            json
        );
    }
}

#[test]
fn dead_letters_mirrors_and_subjects_named_after_records_are_decoded() {
    let (long, id) = (json!("long"), record("shop.Id", &[("id", json!("long"))]));
    for (topic, subject, schema, warnings) in [
        ("orders", "orders-key", &long, 0),
        ("orders", ":.eu:orders-key", &long, 0),
        ("orders.DLT", "orders-key", &long, 0),
        ("eu.orders", "orders-key", &long, 0),
        ("orders", "shop.Id", &id, 0),
        ("orders-retry", "orders-shop.Id", &id, 0),
        ("renamed", "orders-key", &id, 1),
    ] {
        let decoder = decoder(subject, schema);
        let json = read_source(&decoder, &Source::new(topic, Part::Key, &LONG_OR_FRAME, None));
        assert!(json.unwrap().contains("8576"), "{topic}");
        assert_eq!((decoder.failures(), decoder.take_warnings().len()), (0, warnings), "{topic}");
    }
    let mut dead_letter = Source::new("errors", Part::Key, &LONG_OR_FRAME, None);
    dead_letter.add_header(b"__connect.errors.topic", Some(b"orders"));
    assert_eq!(read_source(&decoder("orders-key", &long), &dead_letter).unwrap(), "8576");
    let unrelated = decoder("orders-key", &long);
    assert_eq!(read(&unrelated, Part::Key, &hex("0000000001 0e")).unwrap(), "7", "it is too short for a long");
    assert_eq!(read(&unrelated, Part::Key, &LONG_OR_FRAME).unwrap(), "8576", "the topic has proved to use the schema");
}

#[test]
fn a_windowed_avro_key_is_recognized_and_found() {
    let decoder = decoder("t-key", &json!("string"));
    let key = hex(&format!("0000000001 0261 {START}"));
    assert_eq!(read(&decoder, Part::Key, &key).unwrap(), r#"{"key":"a","window_start":"2023-11-14T22:13:20.000Z"}"#);
    assert!(finds(&decoder, &key, "key:a") && decoder.failures() == 0);
    assert!(read(&decoder, Part::Key, &[key, hex(START)].concat()).unwrap().contains("window_end"));
    assert!(read(&decoder, Part::Key, &hex("0000000001 0261 6262626262626262")).unwrap_err().contains("after the end"));
}

#[test]
fn apicurios_framing_is_recognized_for_a_schema_of_the_topic() {
    let own = decoder("t-value", &json!("string"));
    let other = decoder("other-value", &json!("string"));
    let data = hex("00 0000000000000001 0261");
    let mut in_header = Source::new("t", Part::Value, &data[9..], None);
    in_header.add_header(b"apicurio.value.globalId", Some(&data[1..9]));
    assert_eq!([read(&own, Part::Value, &data).unwrap(), read_source(&own, &in_header).unwrap()], [r#""a""#; 2]);
    assert_eq!(read(&other, Part::Value, &data).unwrap(), "plain");
    assert!(other.take_warnings()[0].text.contains("name the format apicurio"));
    assert_eq!(read(&named(other, "apicurio"), Part::Value, &data).unwrap(), r#""a""#);
}

#[test]
fn bare_payloads_are_read_with_the_latest_version_of_the_subject() {
    let read_as = |format, part| read(&named(decoder("t-value", &json!("string")), format), part, b"\x02a");
    assert_eq!(read_as("avro", Part::Value).unwrap(), r#""a""#);
    assert!(read_as("avro", Part::Key).unwrap_err().contains("no subject t-key"));
    assert!(read_as("protobuf", Part::Value).unwrap_err().contains("the schema is AVRO"));
}

#[test]
fn a_schema_that_was_not_looked_up_is_unknown_instead_of_missing() {
    let valid = hex("0000000001 0e");
    let exhausted = |subject| {
        let decoder = decoder(subject, &json!("long"));
        for id in 1000..1200 {
            assert!(read(&decoder, Part::Value, &hex(&format!("00{id:08x}0e"))).unwrap_err().contains("has no schema"));
        }
        assert!(decoder.registry_error().is_none());
        decoder
    };
    assert_eq!(
        read(&exhausted("t-value"), Part::Value, &valid).unwrap(),
        "7",
        "the topic's own schemas need no budget"
    );
    let decoder = exhausted("other-value");
    assert!(read(&decoder, Part::Value, &valid).is_err() && decoder.registry_error().is_some());
    decoder.retry_registry();
    assert_eq!(read(&decoder, Part::Value, &valid).unwrap(), "7");
    assert!(decoder.registry_error().is_none());
}
