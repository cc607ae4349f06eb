//! Masks and searches on decoded records. The modules test formats, and guesses with a registry.

mod formats;
mod guesses;

use std::sync::Arc;

use logbus_client::Properties;
use logbus_model::{Offset, TimestampMs, base64_encode};
use logbus_schema::{Schema, SchemaType};
use logbus_wire::batch::{Headers, Record};
use serde_json::{Value, json};

use crate::{Decoder, Encoder, LocalSchema, Mask, Part, Query};

const SECRET: &str = r#"{"password":"hunter2"}"#;
const MASKED: &str = r#"{"password":"[hidden]"}"#;

fn mask(list: &str) -> Mask {
    Mask::parse("mask", list).unwrap()
}

fn record(name: &str, fields: &[(&str, Value)]) -> Value {
    let fields: Vec<_> = fields.iter().map(|(name, kind)| json!({"name": name, "type": kind})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

/// A value and its decoder.
struct Sample(Vec<u8>, Decoder);

impl Sample {
    fn plain(data: impl AsRef<[u8]>) -> Sample {
        Sample(data.as_ref().to_vec(), Decoder::default())
    }

    fn encoded(kind: SchemaType, schema: &str, value: &Value) -> Sample {
        let file = LocalSchema { schema: Arc::new(Schema::parse(kind, schema, &[]).unwrap()), message: None };
        let data = Encoder::bare(file.clone()).encode(value.to_string().as_bytes()).unwrap();
        Sample(data, Decoder::default().with_file(Part::Value, Some(file)))
    }

    fn avro(schema: &Value, value: &Value) -> Sample {
        Sample::encoded(SchemaType::Avro, &schema.to_string(), value)
    }

    fn masked(self, list: &str) -> Sample {
        Sample(self.0, self.1.with_mask(mask(list)))
    }

    fn shown(&self) -> String {
        String::from_utf8_lossy(self.1.decode("t", Part::Value, &self.0, Headers::default(), &mut Vec::new()).bytes)
            .into()
    }

    /// Returns whether the value matches, or the warning.
    fn has(&self, condition: &str) -> Result<bool, String> {
        let query = Query { fields: vec![Query::field(condition)?], ..Query::default() };
        let record = Record {
            offset: Offset(0),
            timestamp: TimestampMs(0),
            offset_delta: 0,
            attributes: 0,
            key: None,
            value: Some(&self.0),
            headers: Headers::default(),
            size_in_bytes: 0,
        };
        let is_match = query.matches(&self.1, "t", &record, &mut Vec::new());
        self.1
            .take_warnings()
            .pop()
            .map(|warning| warning.text)
            .or(query.unusable_fields().pop())
            .map_or(Ok(is_match), Err)
    }
}

#[test]
fn a_path_reaches_every_branch_of_a_union() {
    let cards = json!(["Credit", "shop.Debit", "number"].map(|name| record(name, &[("number", json!("string"))])));
    let schema = record("Payment", &[("card", cards.clone()), ("n", json!(["int", "long"]))]);
    for branch in ["Credit", "shop.Debit", "number"] {
        let card = json!({branch: {"number": "4111"}});
        assert_eq!(Sample::avro(&cards, &card).has("number=4111"), Ok(true), "{branch}");
        let sample = Sample::avro(&schema, &json!({"card": card, "n": {"long": 5}}));
        for condition in ["card.number=4111", "$.card.number=4111", "n=5", "n.long=5", r#"card={"number":"4111"}"#] {
            assert_eq!(sample.has(condition), Ok(true), "{branch}: {condition}");
        }
        let sample = sample.masked("card.number");
        assert!(!sample.shown().contains("4111"), "{branch}");
        assert_eq!(sample.has("n=5"), Ok(true), "types survive masking");
        assert!(sample.has("card.number=4111").is_err());
    }
    let lookalike = Sample::plain(r#"{"card":{"Debit":{"number":1}}}"#);
    assert!(lookalike.has("card.number=1").unwrap_err().contains("has the field card.number"));
}

#[test]
fn a_comparison_has_the_same_result_for_every_masked_value() {
    for condition in ["card.pin>5", "card.pin<5", "card.pin>=A", "card.pin<=z", "card.pin!=1", r#"card!={"pin":1}"#] {
        for pin in [1, 9] {
            let sample = Sample::plain(json!({"card": {"pin": pin}}).to_string()).masked("pin");
            assert!(sample.has(condition).unwrap_err().contains("a mask hides"), "{condition}");
        }
    }
}

#[test]
fn a_timestamp_in_a_string_is_not_compared_with_a_time_that_lacks_its_zone() {
    let sample = || Sample::plain(r#"{"at":"2026-11-01T02:00:00Z"}"#);
    assert_eq!(sample().has("at>2026-11-01T03:00:00+13:00"), Ok(true));
    for literal in ["2026-11-01T03:00:00", "2026-11-01 03:00", "-1h"] {
        assert!(sample().has(&format!("at>{literal}")).unwrap_err().contains("is not valid for the type"), "{literal}");
    }
}

#[test]
fn a_comparison_orders_decimals_and_times_in_their_type() {
    let logical = |base, name| json!({"type": base, "logicalType": name, "precision": 38, "scale": 2});
    for (kind, value, less) in [
        (logical("bytes", "decimal"), "10.10", "10.09999999999999999999"),
        (logical("long", "timestamp-millis"), "2023-11-14T22:13:20Z", "2023-11-14T23:13:19+01:00"),
        (logical("int", "date"), "2023-11-14", "2023-11-13"),
    ] {
        let sample = Sample::avro(&record("R", &[("v", kind)]), &json!({"v": value}));
        assert_eq!(sample.has(&format!("v>{less}")), Ok(true), "{value}");
        assert_eq!(sample.has(&format!("v<={less}")), Ok(false), "{value}");
    }
}

#[test]
fn a_search_compares_in_the_type_of_the_field() {
    let logical = |base, name| json!({"type": base, "logicalType": name, "precision": 38, "scale": 2});
    for (kind, value, equal, different, invalid) in [
        (
            logical("long", "timestamp-millis"),
            json!("2023-11-14T22:13:20Z"),
            "2023-11-14T23:13:20+01:00",
            "2023-11-14T22:13:20.0001Z",
            "2023-11-14",
        ),
        (
            logical("long", "local-timestamp-micros"),
            json!("2023-11-14T22:13:00"),
            "2023-11-14 22:13",
            "2023-11-14T22:14",
            "2023-11-14T22:13Z",
        ),
        (logical("int", "date"), json!("2023-11-14"), "2023-11-14", "2023-11-15", "2023-11-14T01:00"),
        (logical("int", "time-millis"), json!("14:30:00"), "14:30", "14:31", "noon"),
        (logical("bytes", "decimal"), json!("1.10"), "1.1", "1.10000000000000000001", "1,1"),
        (json!("long"), json!(9_007_199_254_740_993_i64), "9007199254740993.0", "9007199254740992.0", "x"),
        (json!("double"), json!(-0.05), "-5e-2", "0.05", "-"),
        (json!("double"), json!(0.0), "-0", "NaN", "."),
    ] {
        // The map is wrapped after it is decoded, which moves the value in it.
        let union = json!([record("R", &[("v", json!("int"))]), {"type": "map", "values": kind}]);
        let sample = Sample::avro(&json!({"type": "array", "items": union}), &json!([{"map": {"v": value}}]));
        let [equal, different, invalid] = [equal, different, invalid].map(|text| sample.has(&format!("v={text}")));
        assert_eq!((equal, different), (Ok(true), Ok(false)), "{kind}");
        assert!(invalid.unwrap_err().contains("not valid for the type"), "{kind}");
    }
    assert_eq!(Sample::plain(r#"{"v":"1.10"}"#).has("v=1.1"), Ok(false));
}

#[test]
fn protobuf_values_keep_their_types_and_an_unknown_any_is_withheld() {
    let schema = r#"syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
        import "google/protobuf/struct.proto";
        message A { google.protobuf.Any card = 1; google.protobuf.Any other = 2; google.protobuf.Timestamp at = 3; }"#;
    let value = json!({"card": {"@type": "x/google.protobuf.Struct", "value": {"number": "4111"}}, "at": "2023-11-14T22:13:20Z"});
    let mut sample = Sample::encoded(SchemaType::Protobuf, schema, &value);
    sample.0.extend(b"\x12\x09\x0a\x03x/B\x12\x02\x08\x01");
    assert_eq!(sample.has("card.number=4111"), Ok(true));
    let sample = sample.masked("card.number");
    let shown: Value = serde_json::from_str(&sample.shown()).unwrap();
    assert_eq!([&shown["card"]["value"]["number"], &shown["other"]["value"]], ["[hidden]", Mask::WITHHELD]);
    assert_eq!(sample.has("at=2023-11-14T22:13:20.000Z"), Ok(true));
}

#[test]
fn json_in_strings_bytes_and_headers_is_masked() {
    let forms: [fn(&str) -> Sample; 6] = [
        |json| Sample::plain(json!(json).to_string()),
        |json| Sample::plain(json!({"after": json}).to_string()),
        |json| Sample::plain(json!({"after": json!(json).to_string()}).to_string()),
        |json| Sample::plain(json!({json: 1}).to_string()),
        |json| Sample::avro(&json!("string"), &json!(json)),
        |json| Sample::avro(&json!("bytes"), &json!(base64_encode(json.as_bytes()))),
    ];
    for form in forms {
        assert_eq!(form(SECRET).masked("password").shown(), form(MASKED).shown());
    }
    assert_eq!(forms[1](SECRET).has("after.password=hunter2"), Ok(true));
    let mask = mask("user.password");
    assert_eq!(mask.apply_to_header(b"User", SECRET.as_bytes()), MASKED.as_bytes());
}

#[test]
fn data_that_cannot_be_inspected_is_withheld_and_reported_by_a_search() {
    let (apicurio, glue) = (b"\0\0\0\0\0\0\0\0\x07", [&[3, 0][..], &[0xab; 16]].concat());
    let prefixed =
        [&apicurio[..], &glue, b"\xc3\x01", b"INFO ", b"{}\n"].map(|prefix| [prefix, SECRET.as_bytes()].concat());
    for data in prefixed.into_iter().chain([b"\x81\xa8password\xa7hunter2".to_vec()]) {
        assert!(Sample::plain(&data).has("password=hunter2").unwrap_err().starts_with("cannot "), "{data:?}");
        assert_eq!(Sample::plain(&data).masked("password").shown(), Mask::WITHHELD);
        assert_eq!(mask("password").apply_to_header(b"h", &data), Mask::WITHHELD.as_bytes());
    }
    let deep = (0..8).fold(SECRET.to_owned(), |inner, _| json!([inner]).to_string());
    for json in [deep, json!([SECRET[..20]]).to_string(), r#"["\ud800{\"password\":\"hunter2\"}"]"#.to_owned()] {
        let shown = Sample::plain(json).masked("password").shown();
        assert!(shown.contains(Mask::WITHHELD) && !shown.contains("hunter2"), "{shown}");
    }
}

#[test]
fn text_and_numeric_keys_and_headers_are_shown() {
    for text in ["hello {name}", r#"{"a": "[INFO] {id}\n", "b": "{\"c\": 1}"}"#, ""] {
        assert_eq!(Sample::plain(text).masked("pin").shown(), text);
    }
    let mask = mask("pin");
    let number = 42_i64.to_be_bytes();
    assert_eq!((mask.apply_to_plain(Part::Key, &number), &*mask.apply_to_header(b"n", &number)), (None, &number[..]));
    assert_eq!(&*mask.apply_to_header(b"__value_schema_id", b"\0\0\0\0\x07"), b"\0\0\0\0\x07");
}

#[test]
fn a_mask_hides_its_field_or_is_refused() {
    for (list, json) in [
        ("$.card.number", r#"{"card":{"number":4111}}"#),
        ("items[0].pin", r#"{"items":[{"pin":4111},{"pin":4111}],"items[2].pin":4111,"items.3.pin":4111}"#),
        (r#"x, $."first name","#, r#"{"First Name":4111}"#),
        ("ssn", r#"{"[pkg.ssn]":4111,"ssn.last":4111}"#),
    ] {
        assert_eq!(Sample::plain(json).masked(list).shown(), json.replace("4111", "\"[hidden]\""));
    }
    for list in [
        "\"ssn,card.number\"",
        "ssn # GDPR",
        "ssn;card.number",
        "ssn card.number",
        "card.number,'*ssn*'",
        "[ssn]",
        "a..b",
        "a.",
        "$.",
        "a[0",
        "/card/number",
    ] {
        assert!(Mask::parse("mask", list).unwrap_err().starts_with("invalid mask: cannot parse"), "{list}");
    }
    let invalid = Mask::from_properties(&Properties::parse(b"logbus.mask.fields=a;b").unwrap());
    assert_eq!(invalid.apply_to_plain(Part::Value, SECRET.as_bytes()).unwrap(), MASKED);
}
