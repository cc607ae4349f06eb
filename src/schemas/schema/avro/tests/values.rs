//! Decoding and encoding.

use super::{assert_error, decode, encode, quotes, record, schema};
use crate::JsonStyle::{Readable, Standard};
use crate::avro::encode::write_long;

const DECIMAL: &str = "{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}";
const ENUM: &str = "{'type':'enum','name':'a.E','symbols':['A','B']}";
const MAP: &str = "{'type':'map','values':'int'}";

fn logical(base: &str, name: &str) -> String {
    format!("{{'type':'{base}','logicalType':'{name}'}}")
}

fn fixed(size: usize, name: &str) -> String {
    format!("{{'type':'fixed','name':'F','size':{size},'logicalType':'{name}','precision':4,'scale':1}}")
}

fn long(number: i64) -> Vec<u8> {
    let mut payload = Vec::new();
    write_long(number, &mut payload);
    payload
}

#[test]
fn values_convert_in_both_styles_and_directions() {
    let pair = record("R", "{'name':'a','type':'long'},{'name':'b','type':['null','string']}");
    let cases: &[(&str, &[u8], &str, &str)] = &[
        (&pair, b"\x36\x02\x06foo", "{'a':27,'b':'foo'}", "{'a':27,'b':{'string':'foo'}}"),
        (&pair, b"\x81\x01\x00", "{'a':-65,'b':null}", "{'a':-65,'b':null}"),
        ("'string'", b"\x0c\x1f\n\xf0\x9f\x98\x80", "'\\u001F\\n😀'", "'\\u001F\\n\\uD83D\\uDE00'"),
        ("'bytes'", b"\x04\x00\xff", "'AP8='", "'\\u0000ÿ'"),
        ("'double'", &1e7f64.to_le_bytes(), "10000000.0", "1.0E7"),
        ("'double'", &f64::NEG_INFINITY.to_le_bytes(), "'-Infinity'", "'-Infinity'"),
        ("'float'", &(5398.0f32 + 29.0 / 32.0).to_le_bytes(), "5398.9062", "5398.9062"),
        ("'float'", &f32::NAN.to_le_bytes(), "'NaN'", "'NaN'"),
        ("'float'", &7.038531e-26f32.to_le_bytes(), "7.038531e-26", "7.038531E-26"),
        (&format!("['null',{ENUM}]"), b"\x02\x02", "'B'", "{'a.E':'B'}"),
        (DECIMAL, b"\x02\xfb", "'-0.05'", "'û'"),
        (DECIMAL, b"\x04\x30\x39", "'123.45'", "'09'"),
        (&fixed(3, "decimal"), b"\xff\xff\xf1", "'-1.5'", "'ÿÿñ'"),
        (&fixed(1, "decimal"), b"a", "'YQ=='", "'a'"),
        (&logical("bytes", "big-decimal"), b"\x06\x02a\x03", "'97E+2'", "'\\u0002a\\u0003'"),
        (&fixed(16, "uuid"), b"0123456789abcdef", "'30313233-3435-3637-3839-616263646566'", "'0123456789abcdef'"),
        (&fixed(12, "duration"), b"aaaabbbbcccc", "'P1633771873M1650614882DT1667457.891S'", "'aaaabbbbcccc'"),
    ];
    for &(text, payload, readable, standard) in cases {
        for (style, json) in [(Readable, quotes(readable)), (Standard, quotes(standard))] {
            assert_eq!(decode(&schema(text), payload, style).as_ref(), Ok(&json), "{text}");
            assert_eq!(encode(&schema(text), &json, style).as_deref(), Ok(payload), "{text}");
        }
    }
}

#[test]
fn times_are_iso_8601_or_the_number_if_out_of_range() {
    for (base, name, number, json) in [
        ("int", "date", 19_874, "'2024-05-31'"),
        ("int", "date", -719_528, "'0000-01-01'"),
        ("int", "date", -719_529, "-719529"),
        ("int", "time-millis", 86_399_999, "'23:59:59.999'"),
        ("int", "time-millis", 86_400_000, "86400000"),
        ("long", "time-micros", 1, "'00:00:00.000001'"),
        ("long", "timestamp-millis", -1, "'1969-12-31T23:59:59.999Z'"),
        ("long", "timestamp-millis", 253_402_300_799_999, "'9999-12-31T23:59:59.999Z'"),
        ("long", "timestamp-millis", 253_402_300_800_000, "253402300800000"),
        ("long", "timestamp-micros", 1_717_165_800_000_000, "'2024-05-31T14:30:00.000000Z'"),
        ("long", "timestamp-nanos", i64::MIN, "'1677-09-21T00:12:43.145224192Z'"),
        ("long", "local-timestamp-millis", 0, "'1970-01-01T00:00:00.000'"),
        ("long", "local-timestamp-micros", i64::MAX, "9223372036854775807"),
        ("long", "local-timestamp-nanos", 1, "'1970-01-01T00:00:00.000000001'"),
        ("int", "timestamp-millis", 5, "5"),
    ] {
        let schema = schema(&logical(base, name));
        assert_eq!(decode(&schema, &long(number), Readable), Ok(quotes(json)), "{name}");
        assert_eq!(encode(&schema, &quotes(json), Readable), Ok(long(number)), "{name}");
        assert_eq!(encode(&schema, &number.to_string(), Readable), Ok(long(number)), "{name}");
    }
}

#[test]
fn a_union_value_is_wrapped_only_if_it_would_change_its_branch() {
    let one = |name, field| record(name, &format!("{{'name':'{field}','type':'int'}}"));
    let records = format!("[{},{},{},{MAP}]", one("A", "x"), one("B", "x"), one("C", "y"));
    for (union, standard, readable) in [
        ("['int','long']", "{'int':1}", "1"),
        ("['int','long']", "{'long':1}", "{'long':1}"),
        ("['int','long']", "{'long':5000000000}", "5000000000"),
        ("['double','long']", "{'long':1}", "1"),
        ("['double','long']", "{'double':1}", "1.0"),
        ("['float','double']", "{'double':0.5}", "{'double':0.5}"),
        ("['float','double']", "{'double':0.123456789012}", "0.123456789012"),
        ("['string','double']", "{'double':'NaN'}", "{'double':'NaN'}"),
        ("['bytes','string']", "{'string':'abcd'}", "'abcd'"),
        ("['bytes','string']", "{'bytes':'abc'}", "{'bytes':'YWJj'}"),
        (&format!("[{ENUM},'string']"), "{'string':'C'}", "'C'"),
        (&format!("[{ENUM},'string']"), "{'string':'A'}", "{'string':'A'}"),
        (&records, "{'A':{'x':1}}", "{'x':1}"),
        (&records, "{'B':{'x':1}}", "{'B':{'x':1}}"),
        (&records, "{'C':{'y':1}}", "{'y':1}"),
        (&records, "{'map':{'z':1}}", "{'z':1}"),
        (&records, "{'map':{'y':1}}", "{'map':{'y':1}}"),
        (&records, "{'map':{'A':1}}", "{'map':{'A':1}}"),
        (&format!("['int',{}]", one("A", "int")), "{'A':{'int':1}}", "{'A':{'int':1}}"),
    ] {
        let union = schema(union);
        let payload = encode(&union, &quotes(standard), Standard).unwrap();
        assert_eq!(decode(&union, &payload, Readable), Ok(quotes(readable)));
        assert_eq!(encode(&union, &quotes(readable), Readable).as_ref(), Ok(&payload));
    }
}

#[test]
fn readable_input_has_other_spellings_and_may_omit_defaults() {
    let inner = record("S", "{'name':'x','type':'int','default':7}");
    let defaults = record(
        "R",
        &format!(
            "{{'name':'a','type':['string','null'],'default':null}},{{'name':'b','type':{DECIMAL},'default':'ÿ'}},\
             {{'name':'c','type':['null',{inner}],'default':{{}}}}"
        ),
    );
    for (text, input, output) in [
        (defaults.as_str(), "{}", "{'a':null,'b':'-0.01','c':{'x':7}}"),
        (&defaults, "{'c':{},'b':0,'a':{'string':'s'}}", "{'a':'s','b':'0.00','c':{'x':7}}"),
        (&format!("['null',{ENUM}]"), "{'E':'A'}", "'A'"),
        (DECIMAL, "19.9", "'19.90'"),
        (DECIMAL, "'-1.2300e2'", "'-123.00'"),
        (&format!("['null',{DECIMAL}]"), "5", "'5.00'"),
        ("'int'", "5.0", "5"),
        (&logical("long", "timestamp-millis"), "'2024-05-31T16:30:00+02:00'", "'2024-05-31T14:30:00.000Z'"),
        (&logical("int", "time-millis"), "'14:30'", "'14:30:00.000'"),
        (&fixed(12, "duration"), "'P1Y1W1DT1H1M1.5S'", "'P12M8DT3661.500S'"),
    ] {
        let schema = schema(text);
        assert_eq!(decode(&schema, &encode(&schema, &quotes(input), Readable).unwrap(), Readable), Ok(quotes(output)));
    }
}

#[test]
fn a_value_that_does_not_fit_is_rejected_with_its_path() {
    let item = record("Item", "{'name':'id','type':'int'},{'name':'note','type':'string','default':null}");
    let items = format!("{{'type':'array','items':['null',{item}]}}");
    let timestamp = logical("long", "timestamp-millis");
    for (text, json, error) in [
        (items.as_str(), "[null,{'id':'1'}]", "field v[1].id: expected an int, found \"1\""),
        (&items, "[{'note':''}]", "field v[0].id: the field is missing, and has no default"),
        (
            &items,
            "[{'idd':1,'note':''}]",
            "field v[0].idd: record Item has no such field; the fields without a value are id",
        ),
        (
            &items,
            "[{'id':1}]",
            "field v[0].note: the field is missing, and its default cannot be used: expected a string",
        ),
        (MAP, "{'k':2147483648}", "field v.k: 2147483648 is out of range for an int"),
        ("'int'", "'1'", "field v: expected a value of the union [null, int], found \"1\""),
        ("'long'", "9223372036854775808", "out of range for a long"),
        ("'long'", "-9223372036854775809", "out of range for a long"),
        ("'long'", "1.5", "without a fraction"),
        ("'float'", "1e39", "out of range for a float"),
        ("'bytes'", "'a!'", "expected bytes in base64"),
        (&fixed(2, "none"), "'YQ=='", "expected 2 bytes, found 1"),
        (ENUM, "'C'", "expected a symbol of enum a.E (A, B)"),
        (DECIMAL, "1.005", "field v: 1.005 does not fit decimal(5, 2), which has 2 digits after the point"),
        (DECIMAL, "'1000'", "which has 3 digits before the point"),
        (DECIMAL, "'1e2000000000'", "before the point"),
        (DECIMAL, "'1e-2000000000'", "after the point"),
        (DECIMAL, "'1,5'", "expected a decimal"),
        (&logical("bytes", "big-decimal"), "0.12345678901234567891", "write the decimal as a string"),
        (&timestamp, "'2024-05-31T14:30:00'", "expected a timestamp with an offset"),
        (&timestamp, "'2024-05-31T14:30:00.0001Z'", "too precise"),
        (&logical("long", "timestamp-nanos"), "'2300-01-01T00:00:00Z'", "out of range"),
        (&logical("long", "local-timestamp-millis"), "'2024-05-31T14:30:00Z'", "without an offset"),
        (&logical("int", "date"), "'2024-02-30'", "expected a date"),
        (&logical("int", "time-millis"), "'14:30:00+02:00'", "expected a time"),
        (&fixed(12, "duration"), "'PT0.0001S'", "expected a duration"),
    ] {
        let schema = schema(&record("R", &format!("{{'name':'v','type':['null',{text}]}}")));
        assert_error(encode(&schema, &quotes(&format!("{{'v':{json}}}")), Readable), error);
    }
    let optional = schema(&record("R", "{'name':'v','type':['null','int'],'default':null}"));
    assert_error(encode(&optional, "{\"v\":1}", Standard), "written as {\"type\": value}");
    assert_error(encode(&optional, "{}", Standard), "field v: the field is missing");
}

#[test]
fn arrays_and_maps_may_have_several_blocks_with_sizes() {
    let array = schema("{'type':'array','items':'int'}");
    assert_eq!(decode(&array, b"\x03\x04\x02\x04\x02\x06\x00", Readable).unwrap(), "[1,2,3]");
    assert_eq!(decode(&schema(MAP), b"\x01\x06\x02a\x02\x02\x02b\x04\x00", Readable), Ok(quotes("{'a':1,'b':2}")));
}

#[test]
fn an_invalid_payload_is_rejected_with_the_reason() {
    let nested = record("R", "{'name':'a','type':{'type':'array','items':'string'}}");
    let nulls = "{'type':'array','items':'null'}";
    let cases: &[(&str, &[u8], &str)] = &[
        ("'int'", b"\x02\x00", "1 byte after the end of the value"),
        ("'int'", &long(1 << 31), "2147483648 is out of range for an int"),
        ("'long'", &[0xff; 11], "more than 64 bits"),
        ("'boolean'", b"\x02", "must be 0 or 1, not 2"),
        ("'bytes'", b"\x01", "the length -1 is negative"),
        ("'bytes'", &long(i64::MAX), "ends in the middle"),
        (&nested, b"\x04\x00\x02\xff\x00", "field a[1]: the string is not valid UTF-8"),
        (&nested, &long(i64::MAX), "field a[0]: the payload ends"),
        (ENUM, b"\x04", "the enum symbol index is 2, but the schema has only 2"),
        ("['null']", b"\x01", "the union branch index is -1"),
        (nulls, &[long(i64::MIN), long(0)].concat(), "more than 1000000 items of zero bytes"),
        (nulls, &[long(1), long(1_000_000)].concat(), "more than 1000000 items of zero bytes"),
        (DECIMAL, &[long(1025), vec![1; 1025]].concat(), "larger than 1024 bytes"),
        (&record("R", "{'name':'a','type':'R'}"), b"", "nested more than 100 levels"),
    ];
    for &(text, payload, error) in cases {
        assert_error(decode(&schema(text), payload, Readable), error);
    }
}

#[test]
fn values_nest_up_to_the_limit() {
    let list = schema(&record("R", "{'name':'a','type':['null','R']}"));
    let json = |depth| "{\"a\":".repeat(depth) + "null" + &"}".repeat(depth);
    let payload = |depth: usize| [vec![2; depth - 1], vec![0]].concat();
    assert_eq!(decode(&list, &payload(100), Readable), Ok(json(100)));
    assert_eq!(encode(&list, &json(100), Readable), Ok(payload(100)));
    assert_error(decode(&list, &payload(101), Readable), "nested more than 100 levels");
    assert_error(decode(&list, &payload(51), Standard), "nested more than 100 levels");
    assert_error(encode(&list, &json(101), Readable), "nested more than 100 levels");
}

#[test]
fn a_small_schema_cannot_expand_without_limit() {
    let doubling = |name: &str| {
        schema(&(1..60).fold(record("R0", ""), |inner, n| {
            let second = format!("{{'name':'b','type':'R{}','default':{{}}}}", n - 1);
            record(&format!("R{n}"), &format!("{{'name':'{name}','type':{inner},'default':{{}}}},{second}"))
        }))
    };
    assert_error(decode(&doubling(&"a".repeat(1000)), b"", Readable), "larger than 64 MiB");
    assert_error(encode(&doubling("a"), "{}", Readable), "the defaults exceed 1000000 values");
    assert_error(doubling("a").validate_defaults(), "expand to more than 1000000 values");
}
