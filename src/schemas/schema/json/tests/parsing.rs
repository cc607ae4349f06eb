//! Parsing, references, and the stored text.

use super::{encode, parse_with, schema};
use crate::json::{Schema, uri};

#[test]
fn canonical_text_is_compact_and_keeps_key_order() {
    let text = "{ 'type': 'object',\n 'title': 'A b', 'x': [ 1, {'b': null, 'a': true} ], 'type': 'string' }";
    let parsed = schema(text);
    assert_eq!(parsed.canonical(), r#"{"type":"string","title":"A b","x":[1,{"b":null,"a":true}]}"#);
    assert_eq!(parsed.normalized(), r#"{"title":"A b","type":"string","x":[1,{"a":true,"b":null}]}"#);
    assert_eq!(parsed.name().as_deref(), Some("A b"));
    assert_eq!(schema("true").name(), None);
}

#[test]
fn numbers_and_strings_are_printed_as_java_prints_them() {
    for (written, stored) in [
        ("1.50", "1.50"),
        ("100.0", "100.0"),
        ("-0", "0"),
        ("-0.00", "0.00"),
        ("1e3", "1E+3"),
        ("-12.5e-1", "-1.25"),
        ("1.5e1", "15"),
        ("0.000001", "0.000001"),
        ("1e-07", "1E-7"),
        ("0.00000012", "1.2E-7"),
        ("1e999", "1E+999"),
        ("123456789012345678901234567890.123456789", "123456789012345678901234567890.123456789"),
        (r"'\u00e9\/\u001f\n\ud83d\ude00'", r#""é/\u001F\n😀""#),
    ] {
        assert_eq!(schema(&format!("{{'const':{written}}}")).canonical(), format!("{{\"const\":{stored}}}"));
    }
    assert_eq!(schema("{'\u{ff21}':1,'😀':2}").normalized(), "{\"😀\":2,\"\u{ff21}\":1}");
}

#[test]
fn errors_say_where_the_schema_is_wrong() {
    for (text, expected) in [
        ("{'a':\n 1 2}", "the schema is not valid JSON: expected `,` or `}` at line 2 column 4"),
        ("'string'", "at #: expected a schema (an object or a boolean), found \"string\""),
        ("{'properties':{'a/b':{'type':['null','text']}}}", "at #/properties/a~1b/type/1: expected null or boolean"),
        ("{'properties':{'a':'string'}}", "at #/properties/a: expected a schema"),
        ("{'items':{'required':true}}", "at #/items/required: expected an array of property names, found true"),
        ("{'anyOf':[{'maxLength':1.5}]}", "at #/anyOf/0/maxLength: expected an integer, found 1.5"),
        ("{'minimum':'1'}", "at #/minimum: expected a number"),
        ("{'pattern':'(a'}", "at #/pattern: (a is not a valid regular expression: Unclosed group"),
        (
            "{'not':{'$ref':'#/definitions/a'}}",
            "at #/not/$ref: cannot resolve #/definitions/a: nothing is at that path",
        ),
        ("{'$ref':'#a'}", "at #/$ref: cannot resolve #a: no such anchor exists"),
        ("{'$ref':'other.json#/a'}", "at #/$ref: cannot resolve other.json#/a: schemas are never fetched"),
        ("{'$ref':'broken.json'}", "at broken.json#/enum: expected an array, found 1"),
        (r"{'title':'\ud800'}", "the schema has an unpaired surrogate"),
        ("{'maximum':1e9999999999}", "the schema has a number whose exponent is too large"),
    ] {
        let error = parse_with(text, &[("broken.json", "{'enum':1}")]).unwrap_err();
        assert!(error.starts_with(expected), "{text}: {error}");
    }
    assert!(parse_with("{}", &[("a", "{")]).unwrap_err().starts_with("the referenced schema a is not valid JSON"));
}

#[test]
fn harmless_mistakes_are_accepted() {
    for text in [
        "{'$schema':'urn:unknown','title':1,'description':null,'format':'nope','x-other':{'type':1}}",
        "{'definitions':{'unused':{'$ref':'missing.json'}}}",
        "{'minLength':-1,'enum':[],'anyOf':[],'required':['a','a'],'multipleOf':0}",
        "{'minimum':1,'exclusiveMinimum':true}",
        "{@4,'exclusiveMinimum':1,'items':true}",
        "{@2020,'items':[{}]}",
        "{'$ref':'#','type':'ignored'}",
        "{'properties':{'$ref':{},'$id':{},'type':{}}}",
        "{'$ref':'http://json-schema.org/draft-07/schema#'}",
        r"{'pattern':'\\p{InGreek}\\Q(\\E'}",
    ] {
        assert_eq!(parse_with(text, &[]).err(), None, "{text}");
    }
}

#[test]
fn references_resolve_to_the_right_subschema() {
    let dependencies = [
        ("int.json", "{'type':'integer'}"),
        ("../int.json", "{'type':'string'}"),
        ("lib/types.json", "{'definitions':{'a':{'$ref':'#/definitions/b'},'b':{'$ref':'../int.json'}}}"),
        ("https://example.com/s/id.json", "{'type':'integer'}"),
        ("by-name", "{'$id':'urn:example:by-id','type':'integer'}"),
        ("copy.json", "{'$id':'urn:same','$ref':'#/definitions/a','definitions':{'a':{'type':'integer'}}}"),
    ];
    for text in [
        "{'$ref':'int.json'}",
        "{'$ref':'./int.json#'}",
        "{'$ref':'lib/types.json#/definitions/a'}",
        "{'$id':'https://example.com/s/t/root.json','allOf':[{'$ref':'../id.json'}]}",
        "{'$id':'https://example.com/s/root.json','allOf':[{'$ref':'https://example.com/s/int.json'}]}",
        "{'allOf':[{'$id':'https://example.org/inner','allOf':[{'$ref':'int.json'}]}]}",
        "{'$ref':'urn:example:by-id'}",
        "{'$id':'urn:same','$ref':'copy.json','definitions':{'a':false}}",
        "{'$ref':'#/$defs/a','definitions':{'a':{'type':'integer'}}}",
        "{'$ref':'#/x/a~1b%20c/1','x':{'a/b c':[false,{'type':'integer'}]}}",
        "{@4,'allOf':[{'$ref':'#a'}],'definitions':{'b':{'id':'#a','type':'integer'}}}",
        "{@2020,'$ref':'#a','$defs':{'b':{'$anchor':'a','type':'integer'}}}",
        "{'allOf':[{'$id':'/x','allOf':[{'$ref':'#/definitions/a'}]}],'definitions':{'a':{'type':'integer'}}}",
    ] {
        let parsed: Schema = parse_with(text, &dependencies).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(encode(&parsed, "1"), Ok(()), "{text}");
        assert_eq!(encode(&parsed, "'a'").unwrap_err(), "expected integer, found string", "{text}");
    }
}

#[test]
fn uris_resolve_against_absolute_and_relative_bases() {
    for (base, reference, expected) in [
        ("http://h/a/b?q", "c", "http://h/a/c"),
        ("http://h/a/b", "../../c", "http://h/c"),
        ("http://h/a/b/c", "..", "http://h/a/"),
        ("http://h/a/b", "/c", "http://h/c"),
        ("http://h/a/b", "//g/c", "http://g/c"),
        ("http://h/a/b?q", "?r", "http://h/a/b?r"),
        ("http://h", "c", "http://h/c"),
        ("http://h/a", "urn:x:y", "urn:x:y"),
        ("a/b", "../../c", "../c"),
        ("", "./c", "c"),
    ] {
        assert_eq!(uri::resolve(base, reference), expected);
    }
}
