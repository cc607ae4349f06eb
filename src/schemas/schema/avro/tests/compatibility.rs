//! Compatibility. The verdicts and kinds in the table are those of Java's `SchemaCompatibility`.

use super::{record, schema};

fn check(reader: &str, writer: &str) -> Vec<String> {
    let found = schema(reader).incompatibilities(&schema(writer));
    found.iter().map(|found| format!("{}: {}", found.kind, found.message)).collect()
}

fn field(kind: &str) -> String {
    record("R", &format!("{{'name':'a','type':{kind}}}"))
}

#[test]
fn only_the_promotions_of_the_specification_are_compatible() {
    let primitives = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
    let promotions = "int>long int>float int>double long>float long>double float>double bytes>string string>bytes";
    for reader in primitives {
        for writer in primitives {
            let expected = reader == writer || promotions.contains(&format!("{writer}>{reader}"));
            assert_eq!(check(&format!("'{reader}'"), &format!("'{writer}'")).is_empty(), expected, "{writer}>{reader}");
        }
    }
}

#[test]
fn verdicts_and_kinds_are_those_of_java() {
    let symbols = |rest: &str| format!("{{'type':'enum','name':'E','symbols':{rest}}}");
    let fixed = |name: &str, rest: &str| format!("{{'type':'fixed','name':'{name}','size':{rest}}}");
    let decimal = |scale| format!("{{'type':'bytes','logicalType':'decimal','precision':9,'scale':{scale}}}");
    let list = |kind| record("R", &format!("{{'name':'next','type':['null','R']}},{{'name':'a','type':'{kind}'}}"));
    let empty = record("R", "");
    let int = field("'int'");
    let both = record("R", "{'name':'a','type':'int'},{'name':'b','type':'int'}");
    let cases: &[(&str, &str, &[&str])] = &[
        (&empty, &int, &[]),
        (&field("'int','default':0"), &empty, &[]),
        (&field("'int','default':'invalid'"), &empty, &[]),
        (&field("['null','int']"), &empty, &["READER_FIELD_MISSING_DEFAULT_VALUE"]),
        (&field(&symbols("['A'],'default':'A'")), &empty, &["TYPE_MISMATCH"]),
        (&record("R", "{'name':'b','type':'long','aliases':['a']}"), &int, &[]),
        (&int, &record("R", "{'name':'b','type':'int','aliases':['a']}"), &["READER_FIELD_MISSING_DEFAULT_VALUE"]),
        (&field("'int','aliases':['b']"), &both, &["AMBIGUOUS_FIELD_ALIAS"]),
        (&symbols("['B','A']"), &symbols("['A']"), &[]),
        (&symbols("['A']"), &symbols("['A','B'],'default':'A'"), &["MISSING_ENUM_SYMBOLS"]),
        (&symbols("['A'],'default':'A'"), &symbols("['B']"), &[]),
        (&fixed("a.F", "1"), &fixed("b.F", "1"), &[]),
        (&fixed("G", "1"), &fixed("F", "2"), &["NAME_MISMATCH", "FIXED_SIZE_MISMATCH"]),
        (&fixed("a.G", "1,'aliases':['F']"), &fixed("a.F", "1"), &[]),
        (&fixed("a.G", "1,'aliases':['F']"), &fixed("b.F", "1"), &["NAME_MISMATCH"]),
        (&fixed("a.G", "1,'aliases':['.F']"), &fixed("F", "1"), &["NAME_MISMATCH"]),
        (&format!("[{},{}]", fixed("a.F", "2"), fixed("G", "1,'aliases':['a.F']")), &fixed("a.F", "1"), &[]),
        ("'bytes'", &fixed("F", "1"), &["TYPE_MISMATCH"]),
        (&decimal(2), &decimal(3), &[]),
        ("['null','long']", "'int'", &[]),
        ("'double'", "['int','float']", &[]),
        ("'int'", "[]", &[]),
        ("'int'", "['null','int']", &["TYPE_MISMATCH"]),
        ("['null','int']", "['null','long']", &["MISSING_UNION_BRANCH"]),
        ("{'type':'array','items':'int'}", "{'type':'map','values':'int'}", &["TYPE_MISMATCH"]),
        (&list("long"), &list("int"), &[]),
        (&list("int"), &list("long"), &["TYPE_MISMATCH"]),
    ];
    for &(reader, writer, kinds) in cases {
        let found: Vec<_> = schema(reader).incompatibilities(&schema(writer)).iter().map(|found| found.kind).collect();
        assert_eq!(found, kinds, "{reader} reads {writer}");
    }
}

#[test]
fn messages_name_the_field_also_inside_a_union() {
    let order = |price: &str, more: &str| {
        let item = record("Item", &format!("{{'name':'prices','type':{{'type':'map','values':'{price}'}}}}"));
        record("Order", &format!("{{'name':'items','type':['null',{{'type':'array','items':{item}}}]}}{more}"))
    };
    assert_eq!(
        check(&order("int", ",{'name':'id','type':'int'}"), &order("long", "")),
        [
            "READER_FIELD_MISSING_DEFAULT_VALUE: field id: the writer lacks this field, \
             and the reader has no default for it",
            "MISSING_UNION_BRANCH: field items[].prices.*: the reader's int cannot read the writer's long",
        ]
    );
    assert_eq!(
        check(&field("['null','int']"), &field("'string'")),
        ["MISSING_UNION_BRANCH: field a: the reader's union has no branch for the writer's string"]
    );
}

#[test]
fn a_type_that_is_used_many_times_is_compared_once() {
    let doubling = |leaf: &str| {
        (1..60).fold(record("R0", &format!("{{'name':'x','type':'{leaf}'}}")), |inner, n| {
            record(&format!("R{n}"), &format!("{{'name':'a','type':{inner}}},{{'name':'b','type':'R{}'}}", n - 1))
        })
    };
    assert!(check(&doubling("long"), &doubling("int")).is_empty());
    let found = check(&doubling("int"), &doubling("long"));
    assert!(matches!(&found[..], [only] if only.starts_with("TYPE_MISMATCH: field ...a.a.")), "{found:?}");
}

#[test]
fn a_long_chain_of_pairs_does_not_use_the_stack() {
    // Cycles of 100 and 101 records meet in 10,100 pairs before one repeats.
    let cycle = |length: usize| {
        (0..length)
            .rev()
            .fold("'n0.R'".to_owned(), |inner, n| record(&format!("n{n}.R"), &format!("{{'name':'a','type':{inner}}}")))
    };
    assert!(check(&cycle(100), &cycle(101)).is_empty());
}

#[test]
fn large_unions_are_compared_by_name_and_within_a_limit() {
    let union = |name: fn(usize) -> String, count, fields: &str| {
        format!("[{}]", (0..count).map(|n| record(&name(n), fields)).collect::<Vec<_>>().join(","))
    };
    let events = union(|n| format!("E{n}"), 2100, "");
    assert!(check(&events, &events).is_empty());
    assert_eq!(check("'int'", &events).len(), 100);

    let aliases: Vec<_> = (0..2100).map(|n| format!("'a{n}'")).collect();
    let reader = format!("{{'type':'record','name':'R','aliases':[{}],'fields':[]}}", aliases.join(","));
    let found = check(&reader, &union(|n| format!("n{n}.R"), 1000, ""));
    assert!(matches!(&found[..], [only] if only.starts_with("SCHEMA_TOO_COMPLEX")), "{found:?}");
}
