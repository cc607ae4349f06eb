//! Runs the required tests of json-schema-org/JSON-Schema-Test-Suite, from the checkout that `JSON_SCHEMA_SUITE` names.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::Schema;
use crate::Dependency;

const DRAFTS: [(&str, &str); 5] = [
    ("draft4", "http://json-schema.org/draft-04/schema#"),
    ("draft6", "http://json-schema.org/draft-06/schema#"),
    ("draft7", "http://json-schema.org/draft-07/schema#"),
    ("draft2019-09", "https://json-schema.org/draft/2019-09/schema"),
    ("draft2020-12", "https://json-schema.org/draft/2020-12/schema"),
];

fn entries(directory: &Path) -> BTreeSet<PathBuf> {
    let entries = directory.read_dir().unwrap_or_else(|error| panic!("cannot read {}: {error}", directory.display()));
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Prints a schema with its draft, which the suite implies by the directory.
fn with_draft(mut schema: Value, uri: &str) -> String {
    if let Some(keywords) = schema.as_object_mut() {
        keywords.entry("$schema").or_insert(uri.into());
    }
    schema.to_string()
}

/// Returns the schemas that the suite expects a web server to have. They become references, so nothing is fetched.
fn remotes(directory: &Path, url: &str, draft: &str, uri: &str) -> Vec<Dependency> {
    let mut found = Vec::new();
    for path in entries(directory) {
        let file = path.file_name().unwrap().to_str().unwrap();
        let name = format!("{url}/{file}");
        if path.is_file() {
            found.push(Dependency { name, text: with_draft(read(&path), uri) });
        } else if file == draft || !(file.starts_with("draft") || file == "v1") {
            found.extend(remotes(&path, &name, draft, uri));
        }
    }
    found
}

#[test]
#[ignore = "needs a checkout of the suite: make test-json-schema SUITE=DIRECTORY"]
fn the_official_suite_has_only_the_known_failures() {
    let root = PathBuf::from(std::env::var_os("JSON_SCHEMA_SUITE").expect("JSON_SCHEMA_SUITE is not set"));
    let mut failures = Vec::new();
    for (draft, uri) in DRAFTS {
        let remotes = remotes(&root.join("remotes"), "http://localhost:1234", draft, uri);
        let mut passed = 0;
        let mut total = 0;
        for path in entries(&root.join("tests").join(draft)).iter().filter(|path| path.is_file()) {
            let file = format!("{draft}/{}", path.file_name().unwrap().display());
            let mut failed = 0;
            for group in read(path).as_array().unwrap() {
                let schema = Schema::parse(&with_draft(group["schema"].clone(), uri), &remotes);
                for test in group["tests"].as_array().unwrap() {
                    let outcome = schema.as_ref().map(|schema| schema.encode(&test["data"], &mut Vec::new()));
                    total += 1;
                    if outcome.as_ref().is_ok_and(|validated| test["valid"] == validated.is_ok()) {
                        passed += 1;
                    } else {
                        failed += 1;
                        println!("{file}: {}, {}: {outcome:?}", group["description"], test["description"]);
                    }
                }
            }
            failures.extend((failed > 0).then(|| format!("{file} {failed}")));
        }
        println!("{draft}: {passed} of {total} tests passed");
        assert!(total > 0, "{draft} has no tests");
    }
    let known = include_str!("official-failures.txt").lines().filter(|line| !line.starts_with('#'));
    assert_eq!(failures, known.collect::<Vec<_>>());
}
