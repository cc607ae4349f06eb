use logbus_model::base64_encode;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

use super::*;

fn error(text: &str, dependencies: &[(&str, &str)]) -> String {
    parse_with(text, dependencies).map(drop).unwrap_err().0
}

#[test]
fn errors_give_the_position_and_the_reason() {
    for (text, expected) in [
        (" \n", "the schema is empty"),
        ("message M {\n  optional int32 é = 1;\n}", "line 2, column 18: invalid token"),
        ("message M {\n", "line 2, column 1: expected"),
        ("message M {\n  optional Gone a = 1;\n}", "line 2, column 12: name 'Gone' is not defined"),
        ("// new\nedition = \"2023\";", "line 2, column 1: Protobuf editions are not supported"),
        ("\nimport 'a/b.proto';", "line 2, column 1: the import \"a/b.proto\" was not found"),
        ("import 'default';", "line 1, column 1: the import of \"default\" forms a cycle"),
        ("\n\noption (gone) = 1;", "line 3, column 1: name 'gone' is not defined"),
        ("\nmessage M { option map_entry = true; }", "line 2, column 1: the map entry M must have"),
        ("message M { reserved 1 to 5, 5; }", "line 1, column 1: two reserved or extension ranges of M contain 5"),
        ("nonsense", "the input is neither .proto text nor a base64 FileDescriptorProto"),
    ] {
        let found = error(text, &[]);
        assert!(found.starts_with(expected), "{text}: {found}");
    }
    assert!(error("import 'a';", &[("a", "\nmessage {}")]).starts_with("in a: line 2, column 9: expected"));
    assert!(error("import 'a';", &[("a", "import 'b';"), ("b", "import 'a';")]).ends_with("\"a\" forms a cycle"));
}

#[test]
fn a_descriptor_that_text_cannot_express_is_refused() {
    let file = |syntax: &str, name: &str| {
        let message_type = vec![DescriptorProto { name: Some(name.into()), ..Default::default() }];
        let file = FileDescriptorProto { syntax: Some(syntax.into()), message_type, ..Default::default() };
        base64_encode(&file.encode_to_vec())
    };
    assert_eq!(parse(&file("proto3", "A")).name(&[]).unwrap(), "A");
    assert!(error(&file("editions", "A"), &[]).starts_with("Protobuf editions are not supported"));
    assert!(error(&file("proto3", "A {} message B"), &[]).ends_with("is not a valid name"));
}

#[test]
fn references_can_be_text_or_descriptors_and_can_be_exported() {
    let base = serialized(&proto3("package base; message Id { int32 id = 1; }"));
    let dependencies = [("c", &base[..]), ("b", "import public 'c';"), ("a", "import public 'b';"), ("unused", "?")];
    let schema = parse_with("import 'a'; message M { optional base.Id id = 1; }", &dependencies).unwrap();
    assert_eq!(decode(&schema, &[0], b"\n\x02\x08\x05", JsonStyle::Readable).unwrap(), r#"{"id":{"id":5}}"#);
    assert_eq!(parse_with(&serialized(&schema), &dependencies).unwrap().canonical(), schema.canonical());
    // No message indexes can refer to it.
    assert_eq!(schema.find_message("base.Id"), None);
}

#[test]
fn common_imports_are_built_in() {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text \
        money month phone_number postal_address quaternion timeofday";
    let confluent = ["meta", "type/decimal", "type/variant", "types/decimal"].map(|name| format!("confluent/{name}"));
    let paths = google.split(' ').map(|name| format!("google/type/{name}")).chain(confluent);
    let imports: String = paths.map(|path| format!("import '{path}.proto';")).collect();
    let text = format!("{imports} message M {{ optional google.type.Month month = 1; }}");
    assert_eq!(decode(&parse(&text), &[0], b"\x08\x0c", JsonStyle::Readable).unwrap(), r#"{"month":"DECEMBER"}"#);
    assert_eq!(Schema::protobuf_imports(&text), [""; 0]);
}

#[test]
fn imports_are_listed_without_parsing_the_rest() {
    let text = r#"syntax = "proto3"; // import "no.proto";
        import "a.proto"; import public 'b/' "\x63.proto"; /* import "no.proto"; */ import "google/protobuf/any.proto";
        option x = "; import 'no.proto';"; import "../no.proto"; message M { import import = 1; } import weak "d"; ?"#;
    assert_eq!(Schema::protobuf_imports(text), ["a.proto", "b/c.proto", "d"]);
}

#[test]
fn messages_are_found_by_full_or_simple_name() {
    let schema = proto3("package p; message A { message X {} message B {} } message B { message X {} }");
    for (name, expected) in
        [("p.A", Some(vec![0])), (".p.A.B", Some(vec![0, 1])), ("B", Some(vec![1])), ("B.X", Some(vec![1, 0]))]
    {
        assert_eq!(schema.find_message(name), expected, "{name}");
    }
    assert_eq!((schema.find_message("X"), schema.find_message("C")), (None, None));
    assert_eq!(schema.name(&[1, 0]).unwrap(), "p.B.X");
    let error = decode(&schema, &[2], b"", JsonStyle::Readable).unwrap_err();
    assert_eq!(error, "the schema has no message with the indexes [2]");
}

#[test]
fn a_descriptor_set_gives_access_to_all_its_files() {
    let schema = Schema::from_descriptor_set(&linked(&parse(PROTO3)).parent_pool().encode_to_vec()).unwrap();
    assert_eq!(schema.name(&[0]).unwrap(), "shop.v1.Order");
    let money = schema.find_message("Money").unwrap();
    assert_eq!(schema.name(&money).unwrap(), "google.type.Money");
    assert_eq!(encode(&schema, &money, r#"{"units":3}"#).unwrap(), b"\x10\x03");
    assert_eq!(Schema::from_descriptor_set(b"").unwrap_err().0, "the descriptor set has no files");
    assert!(Schema::from_descriptor_set(PROTO3.as_bytes()).unwrap_err().0.contains("not a FileDescriptorSet"));
}

const RECURSIVE_OPTION: &str = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; }
    extend google.protobuf.FileOptions { optional R r = 50000; }";

#[test]
fn schemas_past_the_limits_are_refused() {
    let mut nested = Vec::new();
    for _ in 0..1000 {
        let inner = std::mem::replace(&mut nested, vec![0x1a]);
        crate::protobuf::wire::put_bytes(&mut nested, &inner);
    }
    nested[0] = 0x22;
    for (text, expected) in [
        ("message M {".repeat(100_000), "nested more than 64 levels"),
        (format!("{}{}", "message M {".repeat(40), "}".repeat(40)), "nest"),
        (format!("{RECURSIVE_OPTION} option (r) = {{{}}};", "r <".repeat(100_000)), "nested more than 64 levels"),
        (format!("{RECURSIVE_OPTION} option (r){} = {{}};", ".r".repeat(100_000)), "more than 32 parts"),
        (format!("package {};", "p".repeat(513)), "longer than 512 bytes"),
        (";".repeat(200_001), "more than 200000 declarations"),
        (format!("message M {{ extensions {}1 [(a) = '{}']; }}", "1,".repeat(999), "x".repeat(20_000)), "200000"),
        (base64_encode(&nested), "nested more than 64 levels"),
    ] {
        let found = error(&text, &[]);
        assert!(found.contains(expected) && found.len() < 1100, "{expected}: {found}");
    }
}

#[test]
fn schemas_at_the_limits_fit_on_the_stack() {
    parse(&format!("{}{}", "message M {".repeat(31), "}".repeat(31)));
    parse(&format!("{RECURSIVE_OPTION} option (r) = {{{}{}}};", "r {".repeat(63), "}".repeat(63)));
    let long = "é€😀x".repeat(20_000);
    parse(&format!("// {long}\n/* {long} */ option java_package = '{long}';"));
    let names: Vec<String> = (0..=1000).map(|index| index.to_string()).collect();
    let texts: Vec<String> = (1..=1000).map(|next| format!("import '{next}';")).chain([";".into()]).collect();
    let chain: Vec<(&str, &str)> = names.iter().zip(&texts).map(|(name, text)| (&name[..], &text[..])).collect();
    parse_with("import '2';", &chain).unwrap();
    assert!(error("import '1';", &chain).contains("more than 1000 files"));
}

#[test]
fn a_panic_in_the_linker_becomes_an_error() {
    let text =
        "package google.protobuf; option java_package = 1; message FileOptions { optional int32 java_package = 1; }";
    assert!(error(text, &[]).starts_with("the Protobuf library failed"));
}
