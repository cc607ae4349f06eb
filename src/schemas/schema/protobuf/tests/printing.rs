use logbus_model::base64_encode;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

use super::*;

#[test]
fn canonical_text_has_the_layout_of_confluents_registry() {
    assert_eq!(parse(PROTO2).canonical(), PROTO2);
    let schema = proto3(
        "enum E { A = 0; } // comment
        message M { message N {} oneof o { N n = 3; } optional E e = 2; map<string, N> m = 1; }
        service S { rpc Get(M) returns (stream M.N); }",
    );
    let expected = r#"syntax = "proto3";

message M {
  optional E e = 2;
  map<string, N> m = 1;

  oneof o {
    N n = 3;
  }

  message N {}
}
enum E {
  A = 0;
}

service S {
  rpc Get (M) returns (stream M.N);
}
"#;
    assert_eq!(schema.canonical(), expected);
}

#[test]
fn normalizing_sorts_and_qualifies() {
    let schema = proto3(
        "package p; import 'google/type/date.proto'; import 'google/protobuf/any.proto';
        option java_package = 'j'; option go_package = 'g';
        message M { reserved 6, 4 to 5; reserved 'z', 'y'; E e = 2; map<int32, M> m = 1; }
        enum E { A = 0; C = 2; B = -1; }",
    );
    let expected = r#"syntax = "proto3";
package p;

import "google/protobuf/any.proto";
import "google/type/date.proto";

option go_package = "g";
option java_package = "j";

message M {
  reserved 4 to 6;
  reserved "y", "z";

  map<int32, .p.M> m = 1;
  .p.E e = 2;
}
enum E {
  A = 0;
  B = -1;
  C = 2;
}
"#;
    assert_eq!(schema.normalized(), expected);
}

#[test]
fn every_form_of_a_schema_parses_back_to_it() {
    for text in [PROTO2, PROTO3] {
        let schema = parse(text);
        // The linked file does not record which imports are public.
        let private = parse(&text.replace("import public", "import"));
        assert_eq!(parse(&base64_encode(&linked(&private).encode_to_vec())).normalized(), private.normalized());
        for form in [schema.canonical(), serialized(&schema)] {
            assert_eq!(parse(&form).canonical(), schema.canonical());
        }
        for form in [schema.canonical(), schema.normalized()] {
            assert_eq!(parse(&form).normalized(), schema.normalized());
        }
    }
}

#[test]
fn printing_keeps_the_descriptors_of_the_well_known_types() {
    for file in prost_reflect::DescriptorPool::global().files() {
        let original = Schema::from_descriptor_set(
            &FileDescriptorSet { file: vec![file.file_descriptor_proto().clone()] }.encode_to_vec(),
        );
        let printed = parse(&original.unwrap().canonical());
        let before = file.file_descriptor_proto();
        let after = linked(&printed).file_descriptor_proto();
        assert_eq!(before.options, after.options);
        assert_eq!(before.enum_type, after.enum_type);
        assert_eq!(before.message_type.len(), after.message_type.len());
        for (before, after) in before.message_type.iter().zip(&after.message_type) {
            // An empty set of options is printed like none.
            let fields = |message: &DescriptorProto| -> Vec<_> {
                let all = message.field.iter().cloned();
                all.map(|field| FieldDescriptorProto { options: Some(field.options.unwrap_or_default()), ..field })
                    .collect()
            };
            assert_eq!((fields(before), &before.reserved_range), (fields(after), &after.reserved_range));
        }
    }
}

#[test]
fn type_names_are_as_short_as_their_scope_allows() {
    let schema = proto3(
        "package a.b; import 'google/protobuf/empty.proto'; message T { message U {} } message group {}
        message M { .a.b.T.U u = 1; .google.protobuf.Empty e = 2; b.M m = 3; a.b.group g = 4; }
        message N { message T {} message google {} b.T outer = 1; N.T inner = 2; .google.protobuf.Empty e = 3; }
        service S { rpc T(a.b.T) returns (a.b.M); }",
    );
    let text = schema.canonical();
    for expected in [
        "{\n  T.U u = 1;\n  google.protobuf.Empty e = 2;\n  M m = 3;\n  .a.b.group g = 4;\n",
        "{\n  .a.b.T outer = 1;\n  T inner = 2;\n  .google.protobuf.Empty e = 3;\n",
        "rpc T (.a.b.T) returns (M);",
    ] {
        assert!(text.contains(expected), "{text}");
    }
    assert_eq!(parse(&text).normalized(), schema.normalized());
}

#[test]
fn confluents_options_need_no_import() {
    let schema = proto3(
        "package io.confluent.example;
        message M { int32 a = 1 [(confluent.field_meta) = { params: [{ key: 'connect.type', value: 'int8' }] }]; }",
    );
    let text = schema.canonical();
    assert!(text.contains("a = 1 [(confluent.field_meta) = {\n    params: [\n      {\n") && !text.contains("import"));
    assert_eq!(parse(&serialized(&schema)).canonical(), text);
}

#[test]
fn an_option_whose_package_is_hidden_gets_a_leading_dot() {
    let options = "package acme; import 'google/protobuf/descriptor.proto';
        extend google.protobuf.FileOptions { optional double limit = 50000; }";
    let text = "package org.acme; import 'o.proto'; option (.acme.limit) = -1e999;";
    let printed = parse_with(text, &[("o.proto", options)]).unwrap().canonical();
    assert!(printed.ends_with("option (.acme.limit) = -1e999;\n"), "{printed}");
}

const MAP_FIRST: &str = "message M { map<int32, int32> m = 1; message A { int32 a = 1; } message B { string b = 1; } }";

#[test]
fn the_map_entries_of_a_descriptor_keep_their_indexes() {
    let from_descriptor = parse(&base64_encode(&linked(&proto3(MAP_FIRST)).encode_to_vec()));
    assert!(from_descriptor.canonical().contains("  message MEntry {\n    option map_entry = true;\n"));
    for schema in [parse(&from_descriptor.canonical()), parse(&serialized(&from_descriptor))] {
        assert_eq!(schema.find_message("B"), Some(vec![0, 2]));
        assert_eq!(schema.name(&[0, 1]).unwrap(), "M.A");
        // Java skips the entry when it normalizes.
        assert_eq!(schema.name(&[0, 0]).unwrap(), "M.A");
        assert_eq!(decode(&schema, &[0], b"\n\x04\x08\x01\x10\x02", JsonStyle::Readable).unwrap(), r#"{"m":{"1":2}}"#);
    }
}

#[test]
fn the_map_entries_of_a_text_come_last_but_other_indexes_are_tolerated() {
    let from_text = proto3(MAP_FIRST);
    for schema in [parse(&serialized(&from_text)), from_text] {
        assert_eq!(schema.find_message("M.B"), Some(vec![0, 1]));
        assert_eq!(decode(&schema, &[0, 1], b"\n\x01x", JsonStyle::Readable).unwrap(), r#"{"b":"x"}"#);
        // These are the indexes of a client that was generated by protoc.
        assert_eq!(decode(&schema, &[0, 1], b"\x08\x07", JsonStyle::Readable).unwrap(), r#"{"a":7}"#);
        assert_eq!(schema.name(&[0, 2]).unwrap(), "M.B");
        assert_eq!(schema.name(&[0, 3]), None);
    }
}
