//! The compatibility rules.

use super::{kinds, parse_with, schema};

/// Checks rows of two schemas, the kinds when the second reads the first, and the kinds for the reverse.
fn check(rows: &[(&str, &str, &str, &str)]) {
    for (old, new, backward, forward) in rows {
        assert_eq!(kinds(&schema(old), &schema(new)), *backward, "{new} reads {old}");
        assert_eq!(kinds(&schema(new), &schema(old)), *forward, "{old} reads {new}");
    }
}

fn messages(writer: &str, reader: &str) -> Vec<String> {
    schema(reader).incompatibilities(&schema(writer)).into_iter().map(|found| found.message).collect()
}

#[test]
fn a_reader_may_loosen_a_limit_but_not_add_or_tighten_one() {
    for (kind, limit, [min, max]) in [
        ("number", "", ["minimum", "maximum"]),
        ("number", "EXCLUSIVE_", ["exclusiveMinimum", "exclusiveMaximum"]),
        ("string", "_LENGTH", ["minLength", "maxLength"]),
        ("array", "_ITEMS", ["minItems", "maxItems"]),
        ("object", "_PROPERTIES", ["minProperties", "maxProperties"]),
    ] {
        for (keyword, end, tighter, change) in [(min, "MIN", 6, "INCREASED"), (max, "MAX", 4, "DECREASED")] {
            let name = if kind == "number" { format!("{limit}{end}IMUM") } else { format!("{end}{limit}") };
            let with = |value| format!("{{'type':'{kind}','{keyword}':{value}}}");
            check(&[
                (&format!("{{'type':'{kind}'}}"), &with(5), &format!("{name}_ADDED"), ""),
                (&with(5), &with(tighter), &format!("{name}_{change}"), ""),
            ]);
        }
    }
}

#[test]
fn a_reader_may_widen_types_and_values() {
    check(&[
        ("{'type':'integer'}", "{'type':'number'}", "", "TYPE_NARROWED"),
        ("{'type':'integer'}", "{'type':'string'}", "TYPE_CHANGED", "TYPE_CHANGED"),
        ("{'type':'string'}", "{}", "", "TYPE_CHANGED"),
        ("false", "{'type':'string'}", "", "TYPE_CHANGED"),
        ("{'type':'string'}", "{'type':['null','string']}", "", "TYPE_CHANGED"),
        ("{'type':'string','title':'a'}", "{'type':['string'],'title':'b','default':''}", "", ""),
        ("{'type':'string','connect.type':'bytes'}", "{'type':'number','connect.type':'bytes'}", "", ""),
        ("{'enum':[1]}", "{'enum':[2,1.0]}", "", "ENUM_ARRAY_NARROWED"),
        ("{'enum':[1,3]}", "{'enum':[1,2]}", "ENUM_ARRAY_CHANGED", "ENUM_ARRAY_CHANGED"),
        ("{'const':1}", "{'const':2}", "ENUM_ARRAY_CHANGED", "ENUM_ARRAY_CHANGED"),
        ("{'type':'string','enum':['a']}", "{'type':'string'}", "", "TYPE_CHANGED"),
        ("{'multipleOf':0.1}", "{'multipleOf':0.05}", "", "MULTIPLE_OF_EXPANDED"),
        ("{'multipleOf':2}", "{'multipleOf':3}", "MULTIPLE_OF_CHANGED", "MULTIPLE_OF_CHANGED"),
        ("{'multipleOf':2}", "{'type':'number'}", "", "MULTIPLE_OF_ADDED"),
        ("{'pattern':'a'}", "{'pattern':'b'}", "PATTERN_CHANGED", "PATTERN_CHANGED"),
        ("{'pattern':'a'}", "{'type':'string'}", "", "PATTERN_ADDED"),
        ("{'not':{'enum':[1,2]}}", "{'not':{'enum':[1]}}", "", "NOT_TYPE_EXTENDED"),
    ]);
}

#[test]
fn adding_and_removing_properties_depends_on_the_content_model() {
    let open = "{'type':'object'}";
    let closed = "{'additionalProperties':false}";
    let partial = "{'additionalProperties':{'type':'integer'}}";
    let removed = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL";
    check(&[
        (open, "{'properties':{'a':{'type':'null'}}}", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ""),
        (open, "{'properties':{'a':{}}}", "", ""),
        (closed, "{'properties':{'a':{}},'additionalProperties':false}", "", removed),
        (closed, "{'properties':{'a':false},'additionalProperties':false}", "", ""),
        (
            "{@2020,'unevaluatedProperties':false}",
            "{@2020,'properties':{'a':{}},'unevaluatedProperties':false}",
            "",
            removed,
        ),
        (
            closed,
            "{'properties':{'a':{}},'required':['a'],'additionalProperties':false}",
            "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
            removed,
        ),
        (closed, "{'properties':{'a':{'default':1}},'required':['a'],'additionalProperties':false}", "", removed),
        (
            partial,
            "{'properties':{'a':{'type':'number'}},'additionalProperties':{'type':'integer'}}",
            "",
            "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL TYPE_NARROWED",
        ),
        (
            "{'patternProperties':{'^a':{'type':'number'}}}",
            "{'patternProperties':{'^a':{'type':'number'}},'properties':{'ab':{'type':'integer'}}}",
            "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL TYPE_NARROWED",
            "",
        ),
        (closed, open, "", "ADDITIONAL_PROPERTIES_REMOVED"),
        (partial, open, "", "ADDITIONAL_PROPERTIES_NARROWED"),
        (partial, "{'additionalProperties':{'type':'number'}}", "", "TYPE_NARROWED"),
        ("{@2019,'unevaluatedProperties':false}", open, "", "UNEVALUATED_PROPERTIES_REMOVED"),
    ]);
}

#[test]
fn a_reader_may_not_require_more() {
    check(&[
        ("{'properties':{'a':{}},'required':['a']}", "{'properties':{'a':{}}}", "", "REQUIRED_ATTRIBUTE_ADDED"),
        ("{'properties':{'a':{'default':null}},'required':['a']}", "{'properties':{'a':{}}}", "", ""),
        ("{'dependencies':{'a':['b']}}", "{'type':'object'}", "", "DEPENDENCY_ARRAY_ADDED"),
        (
            "{'dependencies':{'a':['b','c']}}",
            "{@2019,'dependentRequired':{'a':['b']}}",
            "",
            "DEPENDENCY_ARRAY_EXTENDED",
        ),
        (
            "{'dependencies':{'a':['b']}}",
            "{'dependencies':{'a':['c']}}",
            "DEPENDENCY_ARRAY_CHANGED",
            "DEPENDENCY_ARRAY_CHANGED",
        ),
        ("{'dependencies':{'a':{'maxProperties':1}}}", "{'type':'object'}", "", "DEPENDENCY_SCHEMA_ADDED"),
        (
            "{'dependencies':{'a':{'maxProperties':1}}}",
            "{'dependencies':{'a':{'type':'object'}}}",
            "",
            "MAX_PROPERTIES_ADDED",
        ),
    ]);
}

#[test]
fn tuples_have_content_models_too() {
    check(&[
        ("{'items':{'type':'integer'}}", "{'items':{'type':'number'}}", "", "TYPE_NARROWED"),
        ("{'items':{'type':'integer'}}", "{'type':'array'}", "", "SCHEMA_ADDED"),
        ("{'uniqueItems':true}", "{'type':'array'}", "", "UNIQUE_ITEMS_ADDED"),
        ("{'items':[{'type':'integer'}]}", "{@2020,'prefixItems':[{'type':'number'}]}", "", "TYPE_NARROWED"),
        ("{'items':[{},{'type':'null'}]}", "{'items':[{}]}", "", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
        ("{'items':[{}],'additionalItems':false}", "{'items':[{}]}", "", "ADDITIONAL_ITEMS_REMOVED"),
        (
            "{'items':[{}],'additionalItems':false}",
            "{'items':[{},{}],'additionalItems':false}",
            "",
            "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        ),
        (
            "{'items':[],'additionalItems':{'type':'null'}}",
            "{'items':[{'type':'string'}],'additionalItems':{'type':'null'}}",
            "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL TYPE_CHANGED",
            "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL TYPE_CHANGED",
        ),
        ("{@2019,'contains':{},'minContains':2}", "{@2019,'contains':{}}", "", "MIN_CONTAINS_INCREASED"),
    ]);
}

#[test]
fn members_of_combined_schemas_are_matched_one_to_one() {
    let changed = "COMBINED_TYPE_SUBSCHEMAS_CHANGED";
    check(&[
        ("{'type':['null','string']}", "{'type':['string','array','null']}", "", "SUM_TYPE_NARROWED"),
        ("{'type':['null','string']}", "{'type':['null','array']}", changed, changed),
        ("{'oneOf':[{'const':1},{'const':2}]}", "{'anyOf':[{'const':2},{'const':1}]}", "", "COMBINED_TYPE_CHANGED"),
        ("{'anyOf':[{'const':1},{'const':1}]}", "{'oneOf':[{'const':1}]}", "", ""),
        ("{'allOf':[{'minimum':1},{'maximum':2}]}", "{'allOf':[{'maximum':2}]}", "", "PRODUCT_TYPE_EXTENDED"),
        // The first member takes the only partner of the second, and has to give it up.
        (
            "{'anyOf':[{'enum':[1]},{'enum':[2]}]}",
            "{'anyOf':[{'enum':[1,2]},{'enum':[1]}]}",
            "",
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED ENUM_ARRAY_NARROWED",
        ),
    ]);
}

#[test]
fn references_are_compared_by_their_targets() {
    let list = |kind| format!("{{'properties':{{'next':{{'$ref':'#'}},'value':{{'type':'{kind}'}}}}}}");
    check(&[
        (&list("integer"), &list("number"), "", "TYPE_NARROWED"),
        ("{'type':'null'}", "{'$ref':'#/definitions/a','definitions':{'a':{'type':'null'}}}", "", ""),
    ]);
    let with = |kind| parse_with("{'$ref':'a.json'}", &[("a.json", &list(kind))]).unwrap();
    assert_eq!(kinds(&with("number"), &with("integer")), "TYPE_NARROWED");
}

#[test]
fn an_assumption_inside_a_cycle_is_withdrawn_when_it_fails() {
    // `b` looks compatible while `a` is being compared, but `a` then fails, and the second property depends on `b`.
    let with = |kind, spare| {
        schema(&format!(
            "{{'properties':{{'p':{{'anyOf':[{{'$ref':'#/x/a'}}{spare}]}},'q':{{'$ref':'#/x/b'}}}},
              'x':{{'a':{{'properties':{{'b':{{'$ref':'#/x/b'}},'z':{{'type':'{kind}'}}}}}},
                    'b':{{'properties':{{'a':{{'$ref':'#/x/a'}}}}}}}}}}"
        ))
    };
    let found = with("integer", ",{}").incompatibilities(&with("number", ""));
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].message, "property q.a.z: the reader's type is integer, but the writer's is number");
}

#[test]
fn messages_name_the_property() {
    let nullable = |symbols| {
        format!(
            "{{'properties':{{'a':{{'items':{{'type':['object','null'],
              'properties':{{'b':{{'enum':{symbols}}}}}}}}}}}}}"
        )
    };
    assert_eq!(
        messages(&nullable("['x','y']"), &nullable("['x']")),
        [
            "property a[*]: the writer's subschema for object has no compatible counterpart in the reader",
            "property a[*].b: the reader's enum lacks \"y\", which the writer allows",
        ]
    );
    assert_eq!(
        messages("{'type':['string','null']}", "{'type':'string'}"),
        ["the top-level value: the reader expects string, but the writer has string or null"]
    );
    assert_eq!(
        messages("{'items':[{'maxLength':9}]}", "{'items':[{'maxLength':5}]}"),
        ["item [0]: the reader's maxLength is 5, but the writer's is 9"]
    );
}
