//! Parsing and printing.

use super::{assert_error, parse_with, quotes, record, schema};

#[test]
fn the_canonical_text_is_what_java_prints() {
    for (text, canonical) in [
        ("{'type':'string'}", "'string'"),
        ("/* a */ [ 'null', // b\n {'type':'int','doc':'dropped'} ]", "['null','int']"),
        ("{'z':'// /*','type':'long','logicalType':'date'}", "{'type':'long','z':'// /*','logicalType':'date'}"),
        (
            "{'x':[1e7,1e-4,5e-324,1.50,2,'\\u001f\\/é'],'values':'int','type':'map'}",
            "{'type':'map','values':'int','x':[1.0E7,1.0E-4,4.9E-324,1.5,2,'\\u001F/é']}",
        ),
        (
            "{'aliases':['a.F','b.G','F'],'p':1,'default':'X','symbols':['X'],'doc':'d','name':'a.E','type':'enum'}",
            "{'type':'enum','name':'E','namespace':'a','doc':'d','symbols':['X'],'default':'X',\
             'p':1,'aliases':['F','b.G']}",
        ),
        (
            &record("R", "{'p':1,'aliases':['b'],'order':'IGNORE','default':'1','doc':'d','type':'float','name':'a'}"),
            &record("R", "{'name':'a','type':'float','doc':'d','default':1.0,'order':'ignore','aliases':['b'],'p':1}"),
        ),
        (
            &record("a.R", "{'name':'a','type':['a.R',{'type':'fixed','name':'F','namespace':'','size':1}]}"),
            "{'type':'record','name':'R','namespace':'a','fields':[{'name':'a','type':\
             ['R',{'type':'fixed','name':'F','namespace':'','size':1}]}]}",
        ),
        (
            "[{'type':'array','items':'F'},{'type':'fixed','name':'F','size':1}]",
            "[{'type':'array','items':{'type':'fixed','name':'F','size':1}},'F']",
        ),
    ] {
        assert_eq!(schema(text).canonical(), quotes(canonical));
    }
}

#[test]
fn normalizing_sorts_properties_and_aliases() {
    let decimal = "{'type':'bytes','scale':2,'a':{'y':1,'x':2},'precision':4,'logicalType':'decimal'}";
    let fields =
        format!("{{'name':'d','type':{decimal},'aliases':['z','y']}},{{'name':'f','type':'double','default':1}}");
    let decimal = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2,'a':{'x':2,'y':1}}";
    let sorted =
        format!("{{'name':'d','type':{decimal},'aliases':['y','z']}},{{'name':'f','type':'double','default':1.0}}");
    assert_eq!(schema(&record("R", &fields)).normalized(), quotes(&record("R", &sorted)));
}

#[test]
fn referenced_types_are_printed_by_name_unless_resolved() {
    let id = quotes("{'type':'fixed','name':'Id','namespace':'a','size':1}");
    let user = quotes(&record("b.User", "{'name':'id','type':'a.Id'}"));
    let union = parse_with(&quotes("['b.User', 'a.Id']"), &[&id, &user]).unwrap();
    assert_eq!(union.canonical(), quotes("['b.User','a.Id']"));
    let resolved =
        format!("[{{'type':'record','name':'User','namespace':'b','fields':[{{'name':'id','type':{id}}}]}},'a.Id']");
    assert_eq!(union.formatted("resolved"), Some(quotes(&resolved)));
    assert_eq!(union.name(&[]), None);
    assert_eq!(parse_with(&quotes("'b.User'"), &[&id, &user, &id]).unwrap().name(&[]).as_deref(), Some("b.User"));
    assert_error(parse_with(&quotes("'int'"), &[&user]), "reference other: the type \"a.Id\" is not defined");
}

#[test]
fn schemas_from_older_registries_are_accepted() {
    for (text, name) in [
        (record("my-db.1st.R", ""), "my-db.1st.R"),
        (record("Größe", "{'name':'年','type':['null',{'type':'Größe'}]}"), "Größe"),
        (record("R", "{'name':'a','type':{'type':'bytes','logicalType':'decimal','precision':'4'}}"), "R"),
        (record("R", "{'name':'a','type':'string','default':null,'doc':5}"), "R"),
        ("{'type':'error','name':'E','namespace':null,'fields':[]}".to_owned(), "E"),
    ] {
        assert_eq!(schema(&text).name(&[]).as_deref(), Some(name));
    }
}

#[test]
fn defaults_are_validated_only_on_request() {
    let inner = record("S", "{'name':'x','type':'int'},{'name':'y','type':'int','default':1}");
    for (kind, default, is_valid) in [
        ("'string'", "null", false),
        ("'int'", "2147483648", false),
        ("'long'", "1.0", false),
        ("'double'", "'NaN'", true),
        ("['string','null']", "null", true),
        ("{'type':'array','items':'int'}", "[1,'a']", false),
        (&inner, "{'x':1}", true),
        (&inner, "{'y':1}", false),
        ("'R'", "{}", false),
    ] {
        let result =
            schema(&record("R", &format!("{{'name':'a','type':{kind},'default':{default}}}"))).validate_defaults();
        assert_eq!(result.is_ok(), is_valid, "{default} for {kind}");
        assert!(result.err().is_none_or(|error| error.0.starts_with("invalid default for field a of record R: ")));
    }
}

#[test]
fn an_invalid_schema_is_rejected_with_the_reason() {
    let fixed = |size| format!("{{'type':'fixed','name':'F','size':{size}}}");
    let field = |kind: &str| record("R", &format!("{{'name':'a','type':{kind}}}"));
    for (text, error) in [
        ("", "not valid JSON"),
        ("'int' 1", "not valid JSON: trailing characters at line 1 column 7"),
        ("'int' /* open", "not valid JSON"),
        ("5", "expected a type"),
        ("{'type':{'type':'int'}}", "\"type\" must be a string"),
        ("'strng'", "the type \"strng\" is not defined"),
        ("['int',{'type':'int','logicalType':'date'}]", "the union contains int twice"),
        ("['int',['long']]", "cannot directly contain another union"),
        (&field("{'type':'array'}"), "field a: an array needs the attribute \"items\""),
        (&field("'int','order':'up'"), "field a: expected the order"),
        (&field("'int','aliases':'b'"), "must be an array of strings"),
        (&field("'float','default':'x'"), "the default \"x\" is not a number"),
        (&field(&record("R", "")), "defined again inside itself"),
        (&record("R", "{'name':'a','type':'int'},{'name':'a','type':'int'}"), "record R has two fields named a"),
        (&record("R", "{'name':'a-b','type':'int'}"), "the field name \"a-b\" is invalid"),
        (&record("R", "'a'"), "each field of record R must be an object"),
        (&record("1R", ""), "the type name \"1R\" is invalid"),
        (&record("int", ""), "the name of the primitive type int"),
        (&record(&"R".repeat(1025), ""), "longer than 1024 bytes"),
        ("{'type':'enum','name':'E','symbols':['A','A']}", "the symbol A twice"),
        ("{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "not one of its symbols"),
        (&fixed(-1), "must be a number of bytes, not -1"),
        (&format!("[{},{{'type':'map','values':{}}}]", fixed(1), fixed(2)), "F has two different definitions"),
    ] {
        assert_error(parse_with(&quotes(text), &[]), error);
    }
}

#[test]
fn nesting_is_limited_before_the_stack_runs_out() {
    let arrays = |depth| "{'type':'array','items':".repeat(depth) + "'int'" + &"}".repeat(depth);
    let records = (0..133)
        .fold("'int'".to_owned(), |inner, n| record(&format!("R{n}"), &format!("{{'name':'a','type':{inner}}}")));
    let property = format!("{{'type':'int','p':{}1{}}}", "{'a':".repeat(399), "}".repeat(399));
    for text in [arrays(400), records, property] {
        assert_eq!(schema(&text).normalized(), quotes(&text));
    }
    assert_error(parse_with(&quotes(&arrays(401)), &[]), "nested more than 400 levels");

    let link = |n| record(&format!("R{n}"), &format!("{{'name':'a','type':'R{}'}}", (n + 1) % 500));
    let chain = format!("[{}]", (0..500).map(link).collect::<Vec<_>>().join(","));
    assert_error(parse_with(&quotes(&chain), &[]), "with its types inlined, the schema is nested more than 400");
}

#[test]
fn a_long_namespace_cannot_multiply_the_size_of_a_schema() {
    let union = format!("{{'name':'a','type':[{}'R']}}", "'R',".repeat(40_000));
    assert_error(parse_with(&quotes(&record(&format!("{}.R", "n".repeat(1000)), &union)), &[]), "more than 32 MiB");
}
