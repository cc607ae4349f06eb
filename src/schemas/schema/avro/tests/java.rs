//! Compares parsing, printing, compatibility and the standard JSON encoding with Apache Avro's Java library.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::process::{Command, Stdio};

use logbus_model::base64_encode;
use serde_json::{Value, json};

use super::generate::Generator;
use super::{avro, decode, parse_with};
use crate::{InvalidSchema, JsonStyle, Schema};

const CASES: u64 = 20_000;

struct Case {
    references: Vec<String>,
    reader: String,
    writer: String,
    payloads: Vec<Vec<u8>>,
}

impl Case {
    fn generate(seed: u64) -> Case {
        let mut generator = Generator::new(seed);
        let references = (0..seed % 4 / 3).map(|_| generator.fixed("").to_string()).collect();
        let old = generator.schema();
        let mut new = if generator.one_in(20) { Generator::new(!seed).schema() } else { old.clone() };
        (0..=generator.below(3)).for_each(|_| generator.mutate(&mut new));
        let (reader, writer) = if generator.one_in(3) { (old, new) } else { (new, old) };
        let mut case =
            Case { references, reader: reader.to_string(), writer: writer.to_string(), payloads: Vec::new() };
        if let Ok(writer) = case.parse(&case.writer) {
            case.payloads = (0..2).filter_map(|_| generator.payload(avro(&writer))).collect();
        }
        case
    }

    fn parse(&self, text: &str) -> Result<Schema, InvalidSchema> {
        parse_with(text, &self.references.iter().map(String::as_str).collect::<Vec<_>>())
    }

    fn to_json(&self) -> Value {
        let payloads: Vec<_> = self.payloads.iter().map(|payload| base64_encode(payload)).collect();
        json!({"references": self.references, "reader": self.reader, "writer": self.writer, "payloads": payloads})
    }
}

fn run_java(cases: &[Case]) -> Vec<Value> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/suites/schemas/avro-oracle");
    let mut java = Command::new(script).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut stdin = java.stdin.take().unwrap();
    let output = std::thread::scope(|scope| {
        scope.spawn(move || {
            cases.iter().try_for_each(|case| stdin.write_all(format!("{}\n", case.to_json()).as_bytes()))
        });
        java.wait_with_output().unwrap()
    });
    assert!(output.status.success(), "{script} failed; it needs a JDK and Maven");
    String::from_utf8(output.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[derive(Default)]
struct Tally {
    counts: BTreeMap<String, usize>,
    differences: BTreeMap<String, Vec<String>>,
}

impl Tally {
    fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    fn compare<T: PartialEq + std::fmt::Debug>(&mut self, what: &str, ours: T, java: T, input: &str) {
        self.count(what);
        if ours != java {
            let difference = format!("  input: {input}\n  ours: {ours:?}\n  Java: {java:?}");
            self.differences.entry(what.to_owned()).or_default().push(difference);
        }
    }

    fn schema(&mut self, case: &Case, text: &str, java: &Value) -> Option<Schema> {
        match (case.parse(text), java["error"].as_str()) {
            (Ok(schema), None) => {
                let ours = json!({"canonical": schema.canonical(), "resolved": schema.formatted("resolved")});
                self.compare("printed schemas", &ours, java, text);
                return Some(schema);
            }
            // Unlike 1.11, Java 1.12 cannot refer from a namespace to an enclosing record without one.
            (Ok(_), Some(error)) if error.contains("Undefined schema") => self.count("schemas for Java 1.11 only"),
            (ours, java) => self.compare("invalid schemas", ours.is_err(), java.is_some(), text),
        }
        None
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn agrees_with_java_on_generated_schemas_and_values() {
    let cases: Vec<Case> = (0..CASES).map(Case::generate).collect();
    let results = run_java(&cases);
    assert_eq!(results.len(), cases.len());
    let mut tally = Tally::default();
    for (case, java) in cases.iter().zip(&results) {
        let reader = tally.schema(case, &case.reader, &java["reader"]);
        let writer = tally.schema(case, &case.writer, &java["writer"]);
        let (Some(reader), Some(writer)) = (reader, writer) else { continue };
        let ours: BTreeSet<&str> = reader.incompatibilities(&writer).iter().map(|found| found.kind).collect();
        let kinds: BTreeSet<&str> = java["kinds"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        kinds.iter().for_each(|kind| tally.count(kind));
        let input = format!("{} reads {}", case.reader, case.writer);
        tally.compare(if kinds.is_empty() { "compatible pairs" } else { "incompatible pairs" }, ours, kinds, &input);
        for (payload, java) in case.payloads.iter().zip(java["values"].as_array().unwrap()) {
            // Java fails on some recursive types, and writes nothing for records without any values.
            if java.is_null() || (java == "" && payload.is_empty()) {
                tally.count("values that Java cannot write");
                continue;
            }
            let ours = decode(&writer, payload, JsonStyle::Standard);
            tally.compare("values", ours.as_deref(), Ok(java.as_str().unwrap()), &case.writer);
        }
    }
    println!("{:#?}", tally.counts);
    for (what, differences) in &mut tally.differences {
        differences.sort_by_key(String::len);
        println!("{} {what} differ, such as:", differences.len());
        differences.iter().take(5).for_each(|difference| println!("{difference}\n"));
    }
    assert!(tally.differences.is_empty());
    for (what, minimum) in [("compatible pairs", 2000), ("incompatible pairs", 3000), ("values", 10_000)] {
        assert!(tally.counts[what] >= minimum, "too few {what}");
    }
}
