//! Schemas and values that are built to exhaust time, memory or the stack.

use serde_json::{Value, json};

use super::{encode, kinds, parse_with, schema};
use crate::json::Schema;
use crate::{MAX_DEPTH, MAX_JSON_BYTES};

/// Returns a schema of `length` definitions. In `link`, `NEXT` stands for a reference to the next one.
fn chain(length: usize, link: &str, last: &str) -> Schema {
    let link = |index: usize| link.replace("NEXT", &format!("{{'$ref':'#/x/{}'}}", index + 1)) + ",";
    schema(&format!("{{@2020,'$ref':'#/x/0','x':[{}{last}]}}", (0..length).map(link).collect::<String>()))
}

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    format!("{}{inner}{}", open.repeat(depth), close.repeat(depth))
}

#[test]
fn nesting_and_size_are_limited() {
    let decode =
        |payload: &[u8]| schema("{}").decode(payload, MAX_JSON_BYTES, &mut Vec::new()).map_err(|error| error.reason);
    assert_eq!(decode(nested("[", "", "]", MAX_DEPTH).as_bytes()), Ok(()));
    assert_eq!(decode(&[b'['; MAX_DEPTH + 1]).unwrap_err(), "the payload is nested more than 100 levels deep");
    assert_eq!(decode(&vec![0; MAX_JSON_BYTES + 1]).unwrap_err(), "the payload is larger than 64 MiB");
    let error = encode(&schema("{}"), &nested("[", "", "]", MAX_DEPTH + 1));
    assert_eq!(error.unwrap_err(), "the value is nested more than 100 levels deep");

    let deepest = nested("{'not':", "{'type':1}", "}", 255);
    assert!(parse_with(&deepest, &[]).unwrap_err().contains("/not/type: expected"));
    assert_eq!(schema(&nested("{'a':", "{}", "}", 255)).normalized().len(), 255 * 6 + 2);
    let error = parse_with(&nested("{'not':", "{}", "}", 256), &[]).unwrap_err();
    assert_eq!(error, "the schema is nested more than 256 levels deep");
    let error = parse_with(&nested("{'$id':'0123456789/','not':", "{}", "}", 250), &[]).unwrap_err();
    assert!(error.ends_with("the URI of the schema is longer than 2048 bytes"));
}

#[test]
fn a_recursive_schema_validates_the_deepest_value() {
    let parsed = schema("{'oneOf':[{'type':'null'},{'type':'object','properties':{'a':{'allOf':[{'$ref':'#'}]}}}]}");
    assert_eq!(encode(&parsed, &nested("{'a':", "null", "}", MAX_DEPTH)), Ok(()));
}

#[test]
fn cycles_that_consume_no_input_are_errors() {
    for text in [
        "{'$ref':'#'}",
        "{'anyOf':[{'$ref':'#'},{}]}",
        "{'not':{'$ref':'#'}}",
        "{'if':{'$ref':'#'}}",
        "{'dependencies':{'a':{'$ref':'#'}}}",
    ] {
        assert!(encode(&schema(text), "{'a':1}").unwrap_err().ends_with("a cycle of $ref"), "{text}");
    }
    assert_eq!(kinds(&schema("{'type':'null'}"), &schema("{'$ref':'#'}")), "SCHEMA_TOO_COMPLEX");
}

#[test]
fn exponential_references_end_validation_but_can_be_compared() {
    let with = |last| chain(60, "{'anyOf':[NEXT,{'allOf':[NEXT]}]}", last);
    let integer = with("{'type':'integer'}");
    let number = with("{'type':'number'}");
    assert!(encode(&integer, "'a'").unwrap_err().starts_with("validation takes too many steps"));
    assert_eq!(kinds(&integer, &number), "");
    assert!(kinds(&number, &integer).starts_with("COMBINED_TYPE_SUBSCHEMAS_CHANGED"));
}

#[test]
fn a_long_chain_of_references_is_compared_without_recursion() {
    let with = |last| chain(3000, "{'properties':{'a':NEXT}}", last);
    let found = with("{'type':'integer'}").incompatibilities(&with("{'type':'number'}"));
    assert_eq!(found.iter().map(|found| found.kind).collect::<Vec<_>>(), ["TYPE_NARROWED"]);
    assert!(found[0].message.len() < 500);
}

#[test]
fn a_large_union_can_grow() {
    let with = |members: Vec<Value>| schema(&json!({"oneOf": members}).to_string());
    let constants = |step| (0..4000).step_by(step).map(|value| json!({"const": value})).collect();
    assert_eq!(kinds(&with(constants(2)), &with(constants(1))), "");
}

#[test]
fn the_number_of_messages_is_limited() {
    let properties: Value = (0..500).map(|index| (format!("p{index}"), json!({"type": "null"}))).collect();
    let reader = schema(&json!({"properties": properties}).to_string());
    assert_eq!(reader.incompatibilities(&schema("{'type':'object'}")).len(), 100);
}

#[test]
fn patterns_that_cannot_be_evaluated_are_errors() {
    let name = "a".repeat(2000);
    let slow = schema(r"{'patternProperties':{'^(a|aa)+\\1(?=b)':{}}}");
    assert!(encode(&slow, &format!("{{'{name}{name}{name}{name}':1}}")).unwrap_err().contains("too many steps"));
    let folded = schema(&json!({"pattern": format!("(?i){}", r"\p{Any}".repeat(1000))}).to_string());
    assert!(encode(&folded, "'a'").unwrap_err().contains("too many steps"));
    let unknown = schema(r"{'patternProperties':{'\\p{InGreek}':{}}}");
    assert!(encode(&unknown, "{'a':1}").unwrap_err().starts_with(r"the pattern \p{InGreek} cannot be evaluated"));
    assert_eq!(kinds(&unknown, &schema("{'properties':{'a':{}}}")), "SCHEMA_TOO_COMPLEX");
}

#[test]
fn patterns_with_surrogates_or_long_repetitions_are_evaluated() {
    for (pattern, matching, other) in [
        (r"^[^\uD800-\uDFFF]+$", "abc😀", ""),
        (r"^[a\uD800-\uDBFF\uDFFF]$", "a", "b"),
        (r"^[\u0020-\uD800]+[\uDFFF-\uFFFF]$", "abc\u{FFFD}", "abc"),
        (r"^[\uD83D\uDE00-\uD83D\uDE4F]\uD800?$", "😁", "a"),
        (r"^[\p{L} ]{1,500}$", &"é".repeat(500), &"é".repeat(501)),
        (r"^(?!x)[\p{L} ]{1,500}$", "abc", "xyz"),
        (r"^.{1,65535}$", &"a".repeat(65535), ""),
    ] {
        let schema = schema(&json!({ "pattern": pattern }).to_string());
        assert_eq!(encode(&schema, &format!("'{matching}'")), Ok(()), "{pattern}");
        let error = encode(&schema, &format!("'{other}'")).unwrap_err();
        assert!(error.contains("match"), "{pattern}: {error}");
    }
}
