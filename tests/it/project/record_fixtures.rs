//! No persisted record may escape the comparison with Kafka's bytes in `src/base/wire/records/tests.rs`.

use std::collections::BTreeSet;
use std::fs;

use crate::support::harness::repository;

#[test]
fn every_declared_record_is_compared_with_kafkas_bytes() {
    let records = repository().join("src/base/wire/records");
    let tests = fs::read_to_string(records.join("tests.rs")).unwrap();
    let list = tests.split_once("    codecs! {").unwrap().1.split_once('}').unwrap().0;
    let listed = list.split([' ', ',', ';', '\n']).filter(|word| word.starts_with(char::is_uppercase));
    let mut declared = BTreeSet::new();
    for entry in [records.join("metadata"), records].iter().flat_map(|dir| dir.read_dir().unwrap()) {
        let path = entry.unwrap().path();
        if path.is_file() {
            let source = fs::read_to_string(path).unwrap();
            let names = source.split("message! {").skip(1).filter_map(|body| body.split_whitespace().next());
            declared.extend(names.map(str::to_owned));
        }
    }
    assert_eq!(declared, listed.map(str::to_owned).collect());
}
