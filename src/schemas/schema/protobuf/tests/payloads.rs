use super::*;
use crate::JsonStyle::{Readable, Standard};
use crate::protobuf::wire;

#[test]
fn the_styles_differ_in_names_and_in_64_bit_integers() {
    let schema = proto3(
        "message M { int64 order_id = 1; uint32 n = 2 [json_name = 'N']; optional bool b = 3; M m = 4;
        oneof o { string s = 5; } repeated fixed64 list = 6; map<string, bytes> map = 7; }",
    );
    let payload = b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
    let readable = r#"{"order_id":9223372036854775807,"n":0,"list":[],"map":{}}"#;
    let standard = r#"{"orderId":"9223372036854775807","N":0,"list":[],"map":{}}"#;
    for (style, json) in [(Readable, readable), (Standard, standard)] {
        assert_eq!(decode(&schema, &[0], payload, style).unwrap(), json);
        assert_eq!(encode(&schema, &[0], json).unwrap(), payload);
    }
    assert_eq!(encode(&schema, &[0], r#"{"b":false,"s":"","m":null,"n":1e2}"#).unwrap(), b"\x10\x64\x18\0\x2a\0");
}

#[test]
fn fields_can_repeat_and_come_in_any_order() {
    let schema = parse(
        "message M { optional int32 a = 1; optional M m = 2; repeated int32 l = 3;
        oneof o { int32 x = 4; M y = 5; } map<sint32, string> p = 6; }",
    );
    let cases: [(&[u8], &str); 6] = [
        (b"\x08\x01\x08\x02", r#"{"a":2}"#),
        (b"\x12\x02\x20\x01\x08\x03\x12\x02\x08\x02", r#"{"a":3,"m":{"a":2,"x":1}}"#),
        (b"\x18\x01\x1a\x02\x02\x03\x18\x04", r#"{"l":[1,2,3,4]}"#),
        (b"\x2a\x02\x08\x01\x20\x01\x2a\x02\x20\x02", r#"{"y":{"x":2}}"#),
        (b"\x32\x02\x08\x14\x32\x02\x08\x04\x32\x05\x12\x01z\x08\x14\x32\0", r#"{"p":{"0":"","2":"","10":"z"}}"#),
        (b"\x78\x01\x7b\x7b\x7c\x7c\x08\x01", r#"{"a":1}"#),
    ];
    for (payload, expected) in cases {
        let json = decode(&schema, &[0], payload, Readable).unwrap();
        let without_empty =
            [r#","l":[]"#, r#""l":[],"#, r#","p":{}"#].iter().fold(json, |json, empty| json.replace(empty, ""));
        assert_eq!(without_empty, expected);
    }
}

#[test]
fn groups_and_extensions_are_converted() {
    let schema = parse(PROTO2);
    let json = r#"{"id":0,"level":"TOP","samples":[],"part":[{}],"right":{},"levels":{},"[old.tags]":["t"]}"#;
    let payload = b"\x08\0\x28\x07\x3b\x3c\x53\x54\xa2\x06\x01t";
    assert_eq!(encode(&schema, &[0], json).unwrap(), payload);
    assert_eq!(decode(&schema, &[0], payload, Readable).unwrap(), json);
    assert_eq!(encode(&schema, &[0], "{}").unwrap_err(), "field id: the required field is missing");
}

#[test]
fn well_known_types_have_their_own_forms() {
    let schema = parse(PROTO3);
    for (field, input, output) in [
        ("time", r#""1970-01-01T01:00:00.5+01:00""#, r#""1970-01-01T00:00:00.500Z""#),
        ("time", r#""1969-12-31T23:59:59.000001Z""#, ""),
        ("time", r#""0001-01-01T00:00:00Z""#, ""),
        ("time", r#""9999-12-31T23:59:59.999999999Z""#, ""),
        ("time", r#"{"seconds":1767225600000,"nanos":0}"#, ""),
        ("duration", r#""-0.5s""#, r#""-0.500s""#),
        ("duration", r#"{"seconds":1,"nanos":-1}"#, ""),
        ("mask", r#""a.orderId,b""#, ""),
        ("mask", r#"{"paths":["Upper"]}"#, ""),
        ("object", r#"{"b":[1.5,null,{}],"a":true}"#, r#"{"a":true,"b":[1.5,null,{}]}"#),
        ("value", "null", ""),
        ("count", "0", ""),
        ("any", "{}", ""),
        ("any", r#"{"@type":"x/shop.v1.Order.Audit","user":7}"#, ""),
        ("any", r#"{"@type":"x/google.protobuf.Duration","value":"3s"}"#, ""),
        ("any", r#"{"@type":"x/google.protobuf.Empty"}"#, ""),
        ("any", r#"{"@type":"x/not.Known","value":"CAE="}"#, ""),
    ] {
        let payload = encode(&schema, &[2], &format!(r#"{{"{field}":{input}}}"#)).unwrap();
        let expected = format!(r#"{{"{field}":{},"names":[]}}"#, if output.is_empty() { input } else { output });
        assert_eq!(decode(&schema, &[2], &payload, Readable).unwrap(), expected);
    }
}

#[test]
fn a_type_with_a_well_known_name_but_other_fields_is_ordinary() {
    let schema = proto3("package google.protobuf; message Value { string text = 1; }");
    assert_eq!(decode(&schema, &[0], b"\n\x01a", Readable).unwrap(), r#"{"text":"a"}"#);
}

#[test]
fn decimals_are_readable() {
    let schema = proto3("import 'confluent/type/decimal.proto'; message M { confluent.type.Decimal d = 1; }");
    for (readable, standard) in [
        ("12.50", r#""value":"BOI=","precision":4,"scale":2"#),
        ("-0.001", r#""value":"/w==","precision":1,"scale":3"#),
        ("128", r#""value":"AIA=","precision":3,"scale":0"#),
        ("0", r#""value":"AA==","precision":1,"scale":0"#),
    ] {
        let (readable, standard) = (format!(r#"{{"d":"{readable}"}}"#), format!(r#"{{"d":{{{standard}}}}}"#));
        let payload = encode(&schema, &[0], &readable).unwrap();
        assert_eq!(decode(&schema, &[0], &payload, Readable).unwrap(), readable);
        assert_eq!(decode(&schema, &[0], &payload, Standard).unwrap(), standard);
        assert_eq!(encode(&schema, &[0], &standard).unwrap(), payload);
    }
}

#[test]
fn encoding_errors_name_the_field() {
    let schema = parse(PROTO3);
    for (json, expected) in [
        ("[]", "expected an object (shop.v1.Order), found an array"),
        (r#"{"items":[{},{"skew":1}]}"#, "field items[1].skew: message shop.v1.Order.Item has no such field"),
        (r#"{"items":[null]}"#, "field items[0]: expected an object (shop.v1.Order.Item), found null"),
        (r#"{"by_name":{"k":{"sku":1}}}"#, "field by_name.k.sku: expected a string, found 1"),
        (r#"{"history":{"x":0}}"#, "field history.x: invalid map key: expected an integer, found \"x\""),
        (r#"{"history":{"1":0,"01":0}}"#, "field history.01: invalid map key: another key is the same number"),
        (r#"{"scalars":{"c":2147483648}}"#, "field scalars.c: 2147483648 is out of range for int32"),
        (r#"{"scalars":{"f":-1}}"#, "field scalars.f: -1 is out of range for uint64"),
        (r#"{"scalars":{"d":-9223372036854775809}}"#, "field scalars.d: expected an integer within range"),
        (r#"{"scalars":{"p":[1,1.5]}}"#, "field scalars.p[1]: expected an integer, found 1.5"),
        (r#"{"scalars":{"b":"1e39"}}"#, "field scalars.b: \"1e39\" is out of range for float"),
        (r#"{"scalars":{"o":"?"}}"#, "field scalars.o: expected a string in base64, found \"?\""),
        (r#"{"status":"OLD"}"#, "field status: expected a value of enum shop.v1.Status (LOST, NEW, PAID), found"),
        (r#"{"card":"","voucher":{}}"#, "field voucher: it is in the same oneof as card"),
        (r#"{"order_id":1,"orderId":1}"#, "field orderId: the field is also set as order_id"),
        (r#"{"known":{"time":"2026-01-01T00:00:00"}}"#, "field known.time: expected a timestamp such as"),
        (r#"{"known":{"any":{"@type":"x/Y","a":1}}}"#, "field known.any.@type: the schema does not define this type"),
    ] {
        let error = encode(&schema, &[0], json).unwrap_err();
        assert!(error.starts_with(expected), "{json}: {error}");
    }
}

#[test]
fn decoding_errors_name_the_field() {
    let schema = parse(PROTO3);
    let cases: [(&[u8], &str); 5] = [
        (b"\x1a\0\x1a\x03\n\x01\xff", "field items[1].sku: the string is not valid UTF-8"),
        (b"\x12\xff\xff\xff\xff\x0f", "field note: the message is truncated: expected 4294967295 bytes, found 0"),
        (b"\x0a\0", "field order_id: expected a varint, found a length-delimited value"),
        (b"\0", "0 is not a valid field number"),
        (b"\x7c", "a group ends that has not started"),
    ];
    for (payload, expected) in cases {
        assert_eq!(decode(&schema, &[0], payload, Readable).unwrap_err(), expected);
    }
}

#[test]
fn depth_is_bounded() {
    let schema = parse("message M { optional M m = 1; }");
    let payload = |depth: usize| {
        (1..depth).fold(Vec::new(), |inner, _| {
            let mut outer = vec![0x0a];
            wire::put_bytes(&mut outer, &inner);
            outer
        })
    };
    let deepest = decode(&schema, &[0], &payload(100), Readable).unwrap();
    assert_eq!(encode(&schema, &[0], &deepest).unwrap(), payload(100));
    assert!(decode(&schema, &[0], &payload(101), Readable).unwrap_err().ends_with("more than 100 levels deep"));
    assert!(encode(&schema, &[0], &format!(r#"{{"m":{deepest}}}"#)).unwrap_err().ends_with("100 levels deep"));
    assert_eq!(decode(&schema, &[0], &[0x7b; 100_000], Readable).unwrap_err(), "the message is truncated");
}

#[test]
fn output_size_is_bounded() {
    let schema = proto3(&format!("message M {{ repeated M m = 1 [json_name = '{}']; }}", "x".repeat(100_000)));
    let error = decode(&schema, &[0], &b"\n\0".repeat(1000), Standard).unwrap_err();
    assert!(error.ends_with("the JSON is larger than 64 MiB"), "{error}");
}
