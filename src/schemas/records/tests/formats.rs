//! Named formats, and formats that need no registry.

use std::io::Write as _;
use std::sync::Arc;

use logbus_model::{Offset, TimestampMs};
use logbus_schema::{Schema, SchemaType};
use logbus_wire::batch::{Headers, Record};
use proptest::prelude::*;
use serde_json::json;

use super::{SECRET, mask, record};
use crate::{
    Decoder, Encoding, Format, FormatRules, LocalSchema, Mask, Part, Search, Source, header_number, parse_hex,
};

/// 2023-11-14T22:13:20Z, and a minute later.
pub(crate) const START: &str = "0000018bcfe56800";
const END: &str = "0000018bcfe65260";
const FORMATS: [&str; 16] = [
    "auto",
    "text",
    "hex",
    "short",
    "integer",
    "long",
    "float",
    "double",
    "uuid",
    "msgpack",
    "confluent",
    "apicurio",
    "glue",
    "consumer-offsets",
    "time-windowed:text",
    "session-windowed:hex",
];

pub(crate) fn hex(text: &str) -> Vec<u8> {
    parse_hex(&text.replace(' ', "")).unwrap()
}

pub(crate) fn named(decoder: Decoder, format: &str) -> Decoder {
    decoder.with_formats([format.parse().unwrap(), format.parse().unwrap()])
}

/// Returns the JSON, `plain`, or the reason why the data was not decoded.
pub(crate) fn read_source(decoder: &Decoder, source: &Source<'_>) -> Result<String, String> {
    let mut buffer = Vec::new();
    let content = decoder.show(source, &mut buffer);
    match content.encoding {
        Encoding::Plain => Ok("plain".to_owned()),
        Encoding::Decoded(_) => Ok(String::from_utf8(content.bytes.to_vec()).unwrap()),
        Encoding::Undecodable(_, reason) => Err(reason),
    }
}

pub(crate) fn read(decoder: &Decoder, part: Part, data: &[u8]) -> Result<String, String> {
    read_source(decoder, &Source::new("t", part, data, None))
}

pub(crate) fn finds(decoder: &Decoder, key: &[u8], search: &str) -> bool {
    let record = Record {
        offset: Offset(0),
        timestamp: TimestampMs(0),
        offset_delta: 0,
        attributes: 0,
        key: Some(key),
        value: Some(key),
        headers: Headers::default(),
        size_in_bytes: 0,
    };
    Search::parse(search).unwrap().matches(decoder, "t", &record, &mut Vec::new())
}

fn with_file(kind: SchemaType, text: &str) -> Decoder {
    let file = LocalSchema { schema: Arc::new(Schema::parse(kind, text, &[]).unwrap()), message: None };
    Decoder::default().with_file(Part::Value, Some(file))
}

fn glue(body: &[u8], is_compressed: bool) -> Vec<u8> {
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    zlib.write_all(body).unwrap();
    let body = if is_compressed { zlib.finish().unwrap() } else { body.to_vec() };
    [&[3, if is_compressed { 5 } else { 0 }][..], &[0xab; 16], &body].concat()
}

#[test]
fn each_format_decodes_to_json_and_encodes_to_the_same_bytes() {
    let uuid = "123e4567-e89b-12d3-a456-426614174000";
    for (format, data, json) in [
        ("hex", hex("00ff"), r#""00ff""#),
        ("short", hex("fffe"), "-2"),
        ("integer", hex("0000002a"), "42"),
        ("long", hex("0000000001808601"), "25200129"),
        ("float", hex("3dcccccd"), "0.1"),
        ("double", hex("fff0000000000000"), r#""-Infinity""#),
        ("uuid", uuid.into(), &format!("\"{uuid}\"")),
        ("msgpack", hex("82 a161 92ffc0 a162 cfffffffffffffffff"), r#"{"a":[-1,null],"b":18446744073709551615}"#),
        ("time-windowed", hex(&format!("61 {START}")), r#"{"key":"a","window_start":"2023-11-14T22:13:20.000Z"}"#),
        (
            "session-windowed:integer",
            hex(&format!("00000007 {END} {START}")),
            r#"{"key":7,"window_start":"2023-11-14T22:13:20.000Z","window_end":"2023-11-14T22:14:20.000Z"}"#,
        ),
    ] {
        assert_eq!(read(&named(Decoder::default(), format), Part::Key, &data).as_deref(), Ok(json));
        assert_eq!(format.parse::<Format>().unwrap().encode(json.as_bytes(), None), Ok(data), "{format}");
    }
}

#[test]
fn messagepack_keeps_times_bytes_and_integer_keys() {
    let decoder = named(Decoder::default(), "msgpack");
    let data = hex("83 a174 d6ff6553f100 01 c402fffe a178 d40507");
    let json = r#"{"t":"2023-11-14T22:13:20Z","1":"//4=","x":{"extension":5,"data":"Bw=="}}"#;
    assert_eq!(read(&decoder, Part::Value, &data).as_deref(), Ok(json));
    assert!(finds(&decoder, &data, "field:t=2023-11-14T23:13:20+01:00"));
}

#[test]
fn data_and_names_that_do_not_fit_are_refused_with_the_reason() {
    for (format, data, reason) in [
        ("long", hex("0000002a"), "it has 4 bytes instead of 8"),
        ("msgpack", hex("ddffffffff01"), "ends in the middle"),
        ("msgpack", hex("0101"), "bytes after the end"),
        ("msgpack", vec![0x91; 500], "nested too deeply"),
        ("time-windowed", b"only some text".to_vec(), "times of a window"),
        ("time-windowed", hex(&format!("00000007 {START}")), "name its format"),
        ("avro", hex("02"), "no schema file"),
    ] {
        let error = read(&named(Decoder::default(), format), Part::Key, &data).unwrap_err();
        assert!(error.contains(reason), "{format}: {error}");
    }
    for rules in ["lng", "long:text", "time-windowed:time-windowed", "=long", "'a*=long'"] {
        assert!(rules.parse::<FormatRules>().is_err(), "{rules}");
    }
    for (format, json) in [("short", "70000"), ("float", "1e39"), ("hex", "abc"), ("session-windowed", r#"{"key":1}"#)]
    {
        assert!(format.parse::<Format>().unwrap().encode(json.as_bytes(), None).is_err(), "{format}");
    }
}

#[test]
fn the_first_matching_pattern_names_the_format_of_a_topic() {
    let rules: FormatRules = "counts-raw=hex, counts-*=long,text".parse().unwrap();
    assert_eq!(["counts-raw", "counts-eu", "other"].map(|topic| rules.of(topic).to_string()), ["hex", "long", "text"]);
}

#[test]
fn a_search_finds_a_number_or_a_windowed_key_and_reports_one_that_it_cannot_read() {
    for (format, key, search) in
        [("integer", hex("0000002a"), "key:42"), ("time-windowed", hex(&format!("61 {START}")), "key:a")]
    {
        let decoder = named(Decoder::default(), format);
        assert!(finds(&decoder, &key, search) && !finds(&decoder, &key, "key:43"), "{format}");
        let unnamed = Decoder::default();
        assert!(!finds(&unnamed, &key, search));
        assert!(unnamed.failures() == 1 && unnamed.take_warnings()[0].text.contains("name its format"), "{format}");
    }
}

#[test]
fn bare_avro_that_also_fits_as_a_frame_is_reported_until_the_topic_or_the_user_decides() {
    let schema = record("B", &[("shard", json!("int")), ("xs", json!({"type": "array", "items": "int"}))]).to_string();
    let (both, bare, framed) =
        (hex("000c 02040608020c 00"), r#"{"shard":0,"xs":[1,2,3,4,1,6]}"#, r#"{"shard":4,"xs":[6]}"#);
    let new = || with_file(SchemaType::Avro, &schema);
    assert!(read(&new(), Part::Value, &both).unwrap_err().contains("ambiguous"));
    for (format, earlier, json) in [("avro", "0200", bare), ("confluent", "0000000001 0200", framed)] {
        assert_eq!(read(&named(new(), format), Part::Value, &both).as_deref(), Ok(json));
        let decoder = new();
        read(&decoder, Part::Value, &hex(earlier)).unwrap();
        assert_eq!(read(&decoder, Part::Value, &both).as_deref(), Ok(json));
    }
}

#[test]
fn a_schema_file_decodes_the_framings_of_glue_and_apicurio() {
    let avro = with_file(SchemaType::Avro, &record("A", &[("n", json!("string"))]).to_string());
    for data in [glue(b"\x02x", false), glue(b"\x02x", true), hex("00 0000000000000007 0278")] {
        assert_eq!(read(&avro, Part::Value, &data).as_deref(), Ok(r#"{"n":"x"}"#));
    }
    assert!(
        read(&Decoder::default(), Part::Value, &glue(b"\x02x", true)).unwrap_err().contains("Glue needs a schema file")
    );
    let proto =
        with_file(SchemaType::Protobuf, "syntax = \"proto3\"; message A { int32 a = 1; } message B { int32 b = 1; }");
    assert_eq!(read(&proto, Part::Value, &hex("00 0000000000000007 030a0142 0805")).as_deref(), Ok(r#"{"b":5}"#));
    assert!(read(&proto, Part::Value, &glue(b"\x01\x08\x05", false)).unwrap_err().contains("several messages"));
}

#[test]
fn internal_topics_are_decoded_without_an_option() {
    let key = hex("0001 000167 000174 00000003");
    let value = hex("0003 0000000000000007 ffffffff 0000 0000000000000009");
    let read = |part, data, key| read_source(&Decoder::default(), &Source::new("__consumer_offsets", part, data, key));
    assert_eq!(read(Part::Key, &key, None).unwrap(), r#"{"type":1,"data":{"group":"g","topic":"t","partition":3}}"#);
    for key in [Some(&key[..]), None] {
        let json = r#"{"version":3,"data":{"offset":7,"leaderEpoch":-1,"metadata":"","commitTimestamp":9}}"#;
        assert_eq!(read(Part::Value, &value, key).as_deref(), Ok(json));
    }
    let group = hex("0003 000167");
    let epoch = hex("0000 00000005 00");
    assert!(read(Part::Value, &epoch, Some(&group)).unwrap().contains(r#""epoch":5"#));
    assert!(read(Part::Value, &epoch, None).unwrap_err().contains("without its key"));
}

#[test]
fn no_format_that_a_viewer_chooses_reveals_a_masked_field() {
    let avro = || with_file(SchemaType::Avro, &record("A", &[("password", json!("string"))]).to_string());
    let msgpack = b"\x81\xa8password\xa7hunter2";
    let samples: [(&dyn Fn() -> Decoder, Vec<u8>); 8] = [
        (&Decoder::default, SECRET.into()),
        (&Decoder::default, r#"{"p":12}"#.into()),
        (&Decoder::default, [SECRET.as_bytes(), &hex(START)].concat()),
        (&Decoder::default, msgpack.into()),
        (&Decoder::default, b"\x84hunter2!".into()),
        (&Decoder::default, b"\0\0\0\0\x07\x04hu".into()),
        (&avro, b" hunter2hunter2hu".into()),
        (&|| named(Decoder::default(), "msgpack"), msgpack.into()),
    ];
    for ((new, data), format) in samples.iter().flat_map(|sample| FORMATS.map(|format| (sample, format))) {
        let decoder = new().with_mask(mask("password,p")).with_chosen_formats([None, format.parse().ok()]);
        let mut buffer = Vec::new();
        let shown =
            str::from_utf8(decoder.decode("t", Part::Value, data, Headers::default(), &mut buffer).bytes).unwrap();
        assert!([Mask::WITHHELD, super::MASKED, r#"{"p":"[hidden]"}"#].contains(&shown), "{format}: {shown}");
    }
    let chosen =
        |format: &str| Decoder::default().with_mask(mask("password")).with_chosen_formats([format.parse().ok(); 2]);
    assert_eq!(read(&chosen("long"), Part::Key, &42_i64.to_be_bytes()).as_deref(), Ok("42"));
    assert_eq!(read(&chosen("msgpack"), Part::Value, msgpack).as_deref(), Ok(super::MASKED));
    assert!(
        read(&named(Decoder::default(), "hex").with_mask(mask("password")), Part::Value, SECRET.as_bytes()).is_err()
    );
}

#[test]
fn data_that_decodes_to_more_than_the_maximum_is_too_large() {
    let nulls = || with_file(SchemaType::Avro, r#"{"type":"array","items":"null"}"#);
    let proto = with_file(SchemaType::Protobuf, "syntax = \"proto3\"; message A { repeated bool a = 1; }");
    for (decoder, data) in [
        (nulls(), hex("d00f00")),
        (nulls().with_mask(mask("pin")), hex("d00f00")),
        (nulls(), glue(&[0; 5000], true)),
        (proto, [hex("0a e807"), vec![0; 1000]].concat()),
        (with_file(SchemaType::Json, "{}"), vec![b'1'; 2000]),
        (named(Decoder::default(), "hex"), vec![0; 1000]),
        (named(Decoder::default(), "msgpack"), [hex("dc 03e8"), vec![0xc0; 1000]].concat()),
    ] {
        let error = read(&decoder.with_max_decoded_bytes(1024), Part::Value, &data).unwrap_err();
        assert!(error.starts_with("it is too large"), "{error}");
    }
}

#[test]
fn the_binary_numbers_in_springs_headers_are_read() {
    assert_eq!(header_number(b"kafka_dlt-original-partition", &3_i32.to_be_bytes()), Some(3));
    assert_eq!(header_number(b"kafka_dlt-original-offset", &4711_i64.to_be_bytes()), Some(4711));
    assert_eq!((header_number(b"x-original-offset", b"4711"), header_number(b"other", &[0; 4])), (None, None));
}

proptest! {
    #[test]
    fn any_bytes_give_valid_json_or_a_reason_in_every_format(data in prop::collection::vec(prop_oneof![Just(0_u8), any::<u8>()], 0..26)) {
        for format in FORMATS {
            match read(&named(Decoder::default(), format), Part::Key, &data) {
                Ok(json) => prop_assert!(json == "plain" || serde_json::from_str::<serde::de::IgnoredAny>(&json).is_ok(), "{format}: {json}"),
                Err(reason) => prop_assert!(!reason.is_empty()),
            }
        }
    }
}
