use super::*;

fn kinds(reader: &Schema, writer: &Schema) -> String {
    reader.incompatibilities(writer).iter().map(|found| found.kind).collect::<Vec<_>>().join(" ")
}

#[test]
fn changes_to_a_message_are_classified() {
    let proto3_cases = [
        ("int32 a = 1; string b = 2;", "bool renamed = 1; double c = 3;", ""),
        ("sint32 a = 1; fixed64 b = 2; bytes c = 3;", "sint64 a = 1; sfixed64 b = 2; string c = 3;", ""),
        ("enum E { X = 0; Y = 1; } E a = 1; E b = 2;", "enum F { Z = 0; } F a = 1; uint64 b = 2;", ""),
        ("float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("fixed32 a = 1;", "fixed64 a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("bytes a = 1;", "M a = 1;", "FIELD_KIND_CHANGED"),
        ("message N {} N a = 1;", "message N {} M a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("message N { bool a = 1; }", "message N { M a = 1; } message O {}", "FIELD_KIND_CHANGED"),
        ("map<int32, M> a = 1; map<bool, M> b = 2;", "map<int64, M> renamed = 1;", ""),
        ("map<int32, M> a = 1;", "map<string, M> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("map<int32, M> a = 1;", "repeated M a = 1;", "FIELD_KIND_CHANGED"),
        (
            "bool a = 1; bool b = 2; optional M c = 3;",
            "repeated bool a = 1; optional bool b = 2; repeated M c = 3;",
            "",
        ),
        ("optional bool a = 1;", "repeated bool a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("optional M a = 1;", "oneof o { M a = 1; M b = 2; }", ""),
        ("oneof o { M a = 1; M b = 2; }", "oneof renamed { M a = 1; M b = 2; }", ""),
        ("oneof o { M a = 1; M b = 2; }", "M a = 1; M b = 2;", ""),
        ("oneof o { M a = 1; M b = 2; }", "oneof o { M a = 1; }", "ONEOF_FIELD_REMOVED"),
        ("M a = 1; M b = 2;", "oneof o { M a = 1; M b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("oneof o { M a = 1; } M b = 2;", "oneof o { M a = 1; M b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"),
    ];
    let proto2_cases = [
        ("", "required M a = 1;", "REQUIRED_FIELD_ADDED"),
        ("optional M a = 1;", "required M a = 1;", "REQUIRED_FIELD_ADDED"),
        ("required M a = 1;", "", "REQUIRED_FIELD_REMOVED"),
        ("required M a = 1;", "optional M a = 1;", "REQUIRED_FIELD_REMOVED"),
        ("optional group G = 1 {}", "message G {} optional G g = 1;", "FIELD_KIND_CHANGED"),
    ];
    for (syntax, cases) in [("proto3", &proto3_cases[..]), ("proto2", &proto2_cases[..])] {
        let schema = |body| parse(&format!("syntax = '{syntax}'; package p; message M {{ {body} }}"));
        for (writer, reader, expected) in cases {
            assert_eq!(kinds(&schema(reader), &schema(writer)), *expected, "from {writer} to {reader}");
        }
    }
}

#[test]
fn a_changed_package_is_reported_once() {
    let schema = |package| proto3(&format!("{package} message M {{ M m = 1; }}"));
    assert_eq!(kinds(&schema("package a.b;"), &schema("")), "PACKAGE_CHANGED");
    assert_eq!(kinds(&schema(""), &schema("package a.b;")), "PACKAGE_CHANGED");
}

#[test]
fn imported_field_types_are_compared_and_the_field_is_named() {
    let schema = |kind: &str| {
        let imported = format!("syntax = 'proto3'; package q; message Id {{ {kind} id = 1; Id next = 2; }}");
        parse_with("import 'id'; message M { optional q.Id a = 1; }", &[("id", &imported)]).unwrap()
    };
    let found = schema("string").incompatibilities(&schema("int64"));
    let messages: Vec<&str> = found.iter().map(|found| &found.message[..]).collect();
    assert_eq!(messages, ["field q.Id.id (number 1) has type string in the reader, but int64 in the writer"]);
}

#[test]
fn a_schema_is_compatible_with_its_descriptor() {
    for schema in [parse(PROTO2), parse(PROTO3)] {
        let other = parse(&logbus_model::base64_encode(&linked(&schema).encode_to_vec()));
        assert_eq!(kinds(&schema, &other) + &kinds(&other, &schema), "");
    }
}
