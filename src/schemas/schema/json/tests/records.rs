//! Decoding, and validation while encoding.

use serde_json::json;

use super::{encode, schema};

fn decode(payload: &[u8]) -> Result<String, String> {
    let mut json = Vec::new();
    schema("false").decode(payload, crate::MAX_JSON_BYTES, &mut json).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(json).unwrap())
}

#[test]
fn decoding_only_removes_whitespace() {
    let payload =
        "\u{feff} {\r\n\t\"a \\\" [\": [1.10, 1e999, -0, 123456789012345678901234567890],\n \"\\\\\": \"é \" }\n";
    let expected = r#"{"a \" [":[1.10,1e999,-0,123456789012345678901234567890],"\\":"é "}"#;
    assert_eq!(decode(payload.as_bytes()).unwrap(), expected);
}

#[test]
fn decoding_refuses_what_is_not_json() {
    for payload in
        [&b""[..], b" ", b"1 2", b"t rue", b"[1,]", b"{\"a\"", b"\"\\", b"\"a\nb\"", b"\"\xff\"", b"01", b"]"]
    {
        assert!(decode(payload).unwrap_err().starts_with("the payload is not valid JSON: "), "{payload:?}");
    }
}

#[test]
fn encoding_appends_compact_json() {
    let mut payload = b"\0".to_vec();
    schema("{'type':'object'}").encode(&json!({"b": [1, 2.5], "a": null}), &mut payload).unwrap();
    assert_eq!(payload, b"\0{\"b\":[1,2.5],\"a\":null}");
}

#[test]
fn each_keyword_accepts_and_refuses() {
    for (text, valid, invalid, message) in [
        ("{'type':['integer','null']}", "1.0", "1.5", "expected integer or null, found number"),
        ("{'enum':[1,'a']}", "1.0", "'b'", "expected one of [\"a\", 1], found \"b\""),
        ("{'const':{'a':1,'b':2}}", "{'b':2.0,'a':1}", "{}", "expected {\"a\":1,\"b\":2}, found {}"),
        ("{'minimum':1}", "1", "0.5", "expected at least 1, found 0.5"),
        ("{'maximum':9007199254740992}", "9007199254740992", "9007199254740993", "expected at most 9007199254740992"),
        ("{'exclusiveMinimum':0}", "1e-300", "-0.0", "expected more than 0"),
        ("{@4,'maximum':3,'exclusiveMaximum':true}", "2", "3", "expected less than 3, found 3"),
        ("{'multipleOf':0.01}", "19.99", "19.999", "expected a multiple of 0.01"),
        ("{'multipleOf':30}", "3e200", "1e200", "expected a multiple of 30"),
        ("{'maxLength':1}", "'😀'", "'ab'", "expected at most 1 character, found 2"),
        ("{'pattern':'^a','format':'email'}", "'ab'", "'ba'", "\"ba\" does not match the pattern ^a"),
        ("{'minItems':2}", "[1,2]", "[1]", "expected at least 2 items, found 1"),
        ("{'uniqueItems':true}", "[1,'1']", "[1,2,1.0]", "field [2]: the items must be unique"),
        ("{'items':[{}],'additionalItems':false}", "[1]", "[1,2]", "field [1]: the schema does not allow a value"),
        ("{@2020,'prefixItems':[{}],'items':{'type':'null'}}", "[1,null]", "[1,2]", "field [1]: expected null"),
        ("{'contains':{'const':1}}", "[2,1]", "[2]", "expected at least 1 \"contains\" match, found 0"),
        ("{@2019,'contains':{'const':1},'maxContains':1}", "[2,1]", "[1,1]", "expected at most 1 \"contains\""),
        ("{@2020,'contains':{'const':1},'unevaluatedItems':false}", "[1,1]", "[1,2]", "field [1]: the schema does"),
        ("{'maxProperties':1}", "{'a':1}", "{'a':1,'b':2}", "expected at most 1 property, found 2"),
        ("{'required':['a']}", "{'a':null}", "{}", "field a: this required property is missing"),
        (
            "{'patternProperties':{'^x':{}},'additionalProperties':false}",
            "{'x1':1}",
            "{'y':1}",
            "field y: the schema has",
        ),
        ("{'propertyNames':{'maxLength':1}}", "{'a':1}", "{'ab':1}", "field ab: the property name is not valid"),
        ("{'dependencies':{'a':['b']}}", "{'b':1}", "{'a':1}", "field b: this property is required when a is present"),
        ("{@2019,'dependentSchemas':{'a':{'required':['b']}}}", "{}", "{'a':1}", "field b: this required"),
        ("{'not':{'type':'null'}}", "1", "null", "the value matches a schema that \"not\" excludes"),
        ("{'allOf':[{'minimum':1},{'maximum':2}]}", "2", "3", "expected at most 2"),
        ("{'anyOf':[{'type':'null'},{'type':'string'}]}", "null", "1", "no schema of anyOf matches (expected null"),
        ("{'oneOf':[{'minimum':1},{'maximum':2}]}", "3", "2", "the value matches oneOf/0 and oneOf/1"),
        ("{'if':{'minimum':5},'then':{'const':7},'else':{'const':1}}", "1", "6", "expected 7, found 6"),
        ("{@2019,'$ref':'#/$defs/a','maximum':2,'$defs':{'a':{}}}", "2", "3", "expected at most 2"),
        (
            "{@2019,'anyOf':[{'properties':{'a':{'const':1}}},{'properties':{'b':{}}}],'unevaluatedProperties':false}",
            "{'a':1,'b':1}",
            "{'a':2,'b':1}",
            "field a: the schema has no such property",
        ),
        (
            "{@2020,'$dynamicAnchor':'n','maxItems':1,'$ref':'list',
              '$defs':{'l':{'$id':'list','$dynamicAnchor':'n','items':{'$dynamicRef':'#n'}}}}",
            "[[1]]",
            "[[1,2]]",
            "field [0]: expected at most 1 item",
        ),
        (
            "{@2019,'$recursiveAnchor':true,'maxItems':1,'$ref':'list',
              '$defs':{'l':{'$id':'list','$recursiveAnchor':true,'items':{'$recursiveRef':'#'}}}}",
            "[[1]]",
            "[[1,2]]",
            "field [0]: expected at most 1 item",
        ),
    ] {
        let parsed = schema(text);
        assert_eq!(encode(&parsed, valid), Ok(()), "{text}");
        let error = encode(&parsed, invalid).expect_err(text);
        assert!(error.starts_with(message), "{text}: {error}");
    }
}

#[test]
fn errors_name_the_field_inside_the_intended_branch() {
    let parsed = schema(
        "{'properties':{'items':{'items':{'oneOf':[
            {'type':'null'},
            {'type':'object','properties':{'kind':{'const':'gift'}},'required':['from']},
            {'type':'object','properties':{'kind':{'const':'sale'},'price':{'type':'number'}}}]}}}}",
    );
    let error = encode(&parsed, "{'items':[null,{'kind':'sale','price':1},{'kind':'sale','price':'1'}]}");
    assert_eq!(error.unwrap_err(), "field items[2].price: expected number, found string");
}

#[test]
fn patterns_follow_ecma_262() {
    for (pattern, matching, other) in [
        (r"^\d+$", "12", "١٢"),
        (r"^[\w-.]+$", "a-b.c", "é"),
        (r"^a$", "a", "a\n"),
        (r"^\s\S$", "\u{a0}a", "  "),
        (r"^[[a&&b]+$", "[a&", "c"),
        (r"^[+--]$", ",", "."),
        (r"^{\w+}\/\<$", "{a}/<", "a"),
        (r"^\cJ\u00e9\p{Lu}{2}[^]$", "\néAB\n", "\néab\n"),
        (r"^\Qa.b\E$", "a.b", "a-b"),
        (r"^(a|b)\1$", "aa", "ab"),
        (r"^(?!aws:)[\p{L}\p{Z}\p{N}_.:/=+\-@]{1,128}$", "team:é", "aws:a"),
    ] {
        let parsed = schema(&json!({"items": {"pattern": pattern}}).to_string());
        assert_eq!(parsed.encode(&json!(vec![matching; 100]), &mut Vec::new()), Ok(()), "{pattern}");
        let error = parsed.encode(&json!([other]), &mut Vec::new()).expect_err(pattern);
        assert!(error.reason.contains("does not match"), "{pattern}: {error}");
    }
}
