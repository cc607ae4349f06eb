//! The reasons why records are not converted through `prost-reflect`'s `DynamicMessage` (decision 10).

use std::collections::HashSet;

use prost_reflect::DynamicMessage;
use prost_reflect::prost::{DecodeError, Message as _};

use super::*;
use crate::{Output, Tags};

fn dynamic(schema: &Schema, payload: &[u8]) -> Result<DynamicMessage, DecodeError> {
    DynamicMessage::decode(linked(schema).messages().next().unwrap(), payload)
}

/// Equal record keys must have equal bytes, or they go to different partitions and are not compacted.
#[test]
fn it_writes_the_entries_of_a_map_in_random_order() {
    let schema = proto3("message M { map<string, int32> m = 1; }");
    let json = r#"{"m":{"a":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8}}"#;
    let payload = encode(&schema, &[0], json).unwrap();

    let ours: HashSet<_> = (0..20).map(|_| encode(&schema, &[0], json).unwrap()).collect();
    let theirs: HashSet<_> = (0..20).map(|_| dynamic(&schema, &payload).unwrap().encode_to_vec()).collect();
    assert_eq!(ours.len(), 1);
    assert!(theirs.len() > 1);
}

#[test]
fn its_errors_do_not_name_the_field() {
    let schema = parse(PROTO3);
    let payload = b"\x1a\0\x1a\x03\n\x01\xff";

    let ours = decode(&schema, &[0], payload, JsonStyle::Readable).unwrap_err();
    let theirs = dynamic(&schema, payload).unwrap_err().to_string();
    assert!(ours.starts_with("field items[1].sku:"), "{ours}");
    assert!(theirs.contains("UTF-8") && !theirs.contains("items") && !theirs.contains("sku"), "{theirs}");
}

/// It builds the whole message before a caller can apply a limit, and a packed number grows from one byte to dozens.
#[test]
fn it_has_no_limit_on_memory() {
    const MAX_BYTES: usize = 1 << 16;
    let schema = proto3("message M { repeated int32 numbers = 1; }");
    let mut payload = vec![0x0a];
    crate::protobuf::wire::put_bytes(&mut payload, &[1; MAX_BYTES]);

    let output = Output { max_bytes: MAX_BYTES, ..Output::default() };
    let ours = schema.decode_to(&payload, &[0], output, &mut Vec::new(), &mut Tags::default());
    assert!(ours.unwrap_err().is_too_large());

    let theirs = dynamic(&schema, &payload).unwrap();
    let bytes = size_of_val(theirs.get_field_by_name("numbers").unwrap().as_list().unwrap());
    assert!(bytes >= 32 * MAX_BYTES, "{bytes}");
}
