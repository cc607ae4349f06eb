//! The broker destroys files only through the crate `removal`.

use std::collections::BTreeSet;

use super::source::{Source, root, sources};

/// Calls that can destroy the contents of a file or an object.
const DESTRUCTIVE: &str = "remove_file remove_dir fs::rename renameat unlink( unlinkat set_len( ftruncate .truncate(true) \
    File::create( fs::write( fs::copy( .delete_stream(";

/// The crates that hold a broker's records.
const STORE_RECORDS: [&str; 7] = [
    "storage/log",
    "storage/set_aside",
    "storage/tiering",
    "storage/segment_objects",
    "storage/remote_reader",
    "broker/state",
    "broker/node",
];

/// The files of the broker that may make such a call, and why that is safe.
const MAY_DESTROY: &[(&str, &str, &str)] = &[
    ("src/storage/log/files/atomic.rs", ".truncate(true)", "a temporary file"),
    ("src/storage/log/files/disk_failure.rs", "File::create(", "an empty marker"),
    ("src/storage/set_aside/deletion.rs", "fs::write(", "a marker with one offset"),
    ("src/storage/log/files/reserve.rs", "File::create(", "the reserve has no records"),
    ("src/storage/log/compaction/rewrite.rs", "File::create(", "`.cleaned` files, which no log has loaded"),
    ("src/storage/log/storage/checkpoint.rs", "File::create(", "a `.part` file"),
    ("src/broker/node/runtime/cluster/quorum/peers.rs", "File::create(", "a `.part` file"),
    ("src/broker/node/runtime/cluster/quorum/observer/local_log.rs", "File::create(", "a `.part` file"),
];

#[test]
fn the_broker_destroys_files_only_through_the_removal_crate() {
    let stores_records = |file: &&Source| STORE_RECORDS.contains(&file.crate_dir.as_str());
    let is_test =
        |file: &Source| file.module.iter().any(|module| module.ends_with("tests") || module == "flipped_bits");
    let mut found = BTreeSet::new();
    for file in sources().iter().filter(stores_records).filter(|file| !is_test(file)) {
        let calls = DESTRUCTIVE.split_whitespace().filter(|call| file.code.contains(call));
        found.extend(calls.map(|call| format!("{}: {call}", file.path.display())));
    }
    let allowed: BTreeSet<_> = MAY_DESTROY.iter().map(|(path, call, _)| format!("{path}: {call}")).collect();
    assert_eq!(found, allowed, "call logbus_removal instead, with the reason");
}

#[test]
fn every_crate_that_stores_records_exists() {
    for crate_dir in STORE_RECORDS {
        assert!(root().join("src").join(crate_dir).join("Cargo.toml").exists(), "src/{crate_dir} is not a crate");
    }
}
