//! `logbus dump-log` on the objects of a tiered topic, which Aiven's plug-in wrote.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/fixtures/aiven");
const TOPIC: &str = "my-orders-EREREREREREiIiIiIiIiIg";
const NAME: &str = "00000000000000000100-----------9ERERERERERA";
const OTHER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

struct Dump {
    code: i32,
    out: String,
    err: String,
}

/// Runs the command, and checks that it neither names nor leaves a temporary file.
fn dump(target: &str, options: &str) -> Dump {
    let temporary = TempDir::new().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_logbus"));
    command.env_clear().env("HOME", temporary.path()).env("TMPDIR", temporary.path());
    let output = command.args(["dump-log", target]).args(options.split_whitespace()).output().unwrap();
    let (out, err) = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert!(!out.contains("logbus-dump-") && !err.contains("logbus-dump-"), "{out}{err}");
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
    Dump { code: output.status.code().unwrap(), out, err }
}

fn succeeds(target: &str, options: &str) -> String {
    let Dump { code, out, err } = dump(target, options);
    assert_eq!(code, 0, "{target} {options}: {out}{err}");
    out
}

fn ends_with(code: i32, message: &str, target: &str, options: &str) -> String {
    let dump = dump(target, options);
    assert!(dump.code == code && dump.err.contains(message), "{target} {options}: {} {}", dump.code, dump.err);
    dump.out
}

/// A copy of a fixture.
struct Objects(TempDir);

impl Objects {
    fn of(fixture: &str) -> Objects {
        let objects = Objects(TempDir::new().unwrap());
        fs::create_dir_all(objects.file("log").parent().unwrap()).unwrap();
        for suffix in ["log", "indexes", "rsm-manifest"] {
            fs::copy(format!("{FIXTURES}/{fixture}/{TOPIC}/3/{NAME}.{suffix}"), objects.file(suffix)).unwrap();
        }
        objects
    }

    fn file(&self, suffix: &str) -> PathBuf {
        self.0.path().join(format!("{TOPIC}/3/{NAME}.{suffix}"))
    }

    fn object(&self, suffix: &str) -> String {
        url(&self.file(suffix))
    }

    fn root(&self) -> String {
        url(self.0.path())
    }

    fn flip(&self, suffix: &str, position: usize) {
        let mut bytes = fs::read(self.file(suffix)).unwrap();
        bytes[position] ^= 1;
        fs::write(self.file(suffix), bytes).unwrap();
    }

    /// Adds another attempt with the same bytes, whose manifest says that it starts at `start`.
    fn add_attempt(&self, start: i64) -> PathBuf {
        let stem = self.file("log").with_file_name(format!("{start:020}-{OTHER_ID}"));
        for suffix in ["log", "indexes"] {
            fs::copy(self.file(suffix), stem.with_extension(suffix)).unwrap();
        }
        let mut manifest: Value = serde_json::from_slice(&fs::read(self.file("rsm-manifest")).unwrap()).unwrap();
        let metadata = &mut manifest["remoteLogSegmentMetadata"];
        metadata["remoteLogSegmentId"]["id"] = json!(OTHER_ID);
        (metadata["startOffset"], metadata["endOffset"]) = (json!(start), json!(start + 43));
        fs::write(stem.with_extension("rsm-manifest"), manifest.to_string()).unwrap();
        stem
    }
}

fn url(path: &Path) -> String {
    format!("file://{}", path.display())
}

#[test]
fn a_url_prints_what_the_local_segment_prints() {
    let local = TempDir::new().unwrap();
    let log = local.path().join("my-orders-3/00000000000000000100.log");
    fs::create_dir(log.parent().unwrap()).unwrap();
    fs::copy(format!("{FIXTURES}/source/segment.log"), &log).unwrap();
    let log = log.to_str().unwrap();
    let objects = Objects::of("compressed");
    for options in [
        "-p",
        "-p -o json --from-offset 120 --to-offset 125",
        "-p -o csv --key-prefix order-13",
        "--deep-iteration -o name --since @1700000000",
        "--summary transactions",
        "--summary producers -o json",
    ] {
        let expected = succeeds(log, options).replace(log, &objects.object("log"));
        assert!(expected.lines().count() > 2 || options.ends_with("json"), "{options}: {expected}");
        for target in [objects.object("log"), objects.root()] {
            assert_eq!(succeeds(&target, options), expected, "{target} {options}");
        }
    }
}

#[test]
fn a_prefix_a_topic_and_a_partition_are_listed_from_manifests() {
    let root = format!("file://{FIXTURES}/custom");
    for target in [root.clone(), format!("{root}/old/eu-{TOPIC}/"), format!("{root}/old/eu-{TOPIC}/3")] {
        let out = ends_with(0, "may overlap, a log start offset moved by DeleteRecords is not known", &target, "");
        let row: Vec<&str> = out.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!((&row[..3], row[row.len() - 1]), (&["my-orders-3", "100", "143"][..], "complete"), "{out}");
    }
    let listed: Value = serde_json::from_str(&succeeds(&root, "-o json")).unwrap();
    let row = &listed["data"][0];
    assert_eq!((&row["bytes"], &row["leader_epochs"]), (&json!(5143), &json!([2, 5])), "{listed}");
    assert!(succeeds(row["url"].as_str().unwrap(), "-p").contains("key: order-143"));
}

#[test]
fn indexes_and_manifests_are_printed() {
    let objects = Objects::of("plain");
    let indexes = objects.object("indexes");
    let text = succeeds(&indexes, "");
    for part in [&format!("Dumping {indexes}#timestamp\n"), "offset: 131 position: ", "epoch: 5 startOffset: 122"] {
        assert!(text.contains(part), "{text}");
    }
    let lines = succeeds(&indexes, "-o json");
    for kind in ["offset_entry", "time_entry", "producer", "leader_epoch", "aborted_transaction"] {
        assert!(lines.contains(&format!("{{\"kind\":\"{kind}\",\"partition\":\"my-orders-3\"")), "{lines}");
    }
    assert!(succeeds(&objects.root(), "--index-sanity-check").contains("#offset passed sanity check"));
    let manifest: Value = serde_json::from_str(&succeeds(&objects.object("rsm-manifest"), "-o json")).unwrap();
    assert_eq!(manifest["manifest"]["chunkIndex"]["originalFileSize"], 5143);
}

#[test]
fn a_bad_checksum_fails_every_dump_that_reads_it() {
    let objects = Objects::of("plain");
    objects.flip("log", 1000);
    let message =
        format!("{} is damaged: a batch does not match its checksum; lost offsets 100 to 110", objects.object("log"));
    for options in ["-p", "-p -o json", "--summary producers", "--verify-index-only", "--rebuild-indexes --dry-run"] {
        ends_with(1, &message, &objects.root(), options);
    }
}

#[test]
fn a_wrong_index_fails_verification() {
    assert!(succeeds(&Objects::of("plain").root(), "--rebuild-indexes --dry-run").contains("transaction"));
    // The low bytes of the first offset in the offset index and the time index, and a byte of the snapshot.
    for position in [3, 27, 60] {
        let objects = Objects::of("plain");
        objects.flip("indexes", position);
        ends_with(1, " is damaged: ", &objects.object("indexes"), "");
        ends_with(1, &objects.object("indexes"), &objects.root(), "--rebuild-indexes --dry-run");
    }
    ends_with(2, "cannot change the objects", &Objects::of("plain").root(), "--rebuild-indexes");
}

#[test]
fn a_missing_or_encrypted_object_fails_with_its_url() {
    for suffix in ["log", "indexes"] {
        let objects = Objects::of("plain");
        fs::remove_file(objects.file(suffix)).unwrap();
        assert!(ends_with(1, &objects.object(suffix), &objects.root(), "").contains("damaged"));
        ends_with(1, &objects.object(suffix), &objects.object(suffix), "");
    }
    let objects = Objects::of("encrypted");
    for target in [objects.root(), objects.object("rsm-manifest")] {
        ends_with(1, "rsm-manifest is not supported: the segment is encrypted", &target, "");
    }
    ends_with(1, "no remote segments", &format!("file://{FIXTURES}/source"), "");
    ends_with(2, "not an object of a remote segment", &format!("file://{FIXTURES}/source/segment.log"), "");
    ends_with(2, "cannot be mixed", &objects.root(), FIXTURES);
}

#[test]
fn overlapping_attempts_are_marked_and_summarized_once() {
    let objects = Objects::of("plain");
    let expected = succeeds(&objects.root(), "--summary producers");
    let attempt = objects.add_attempt(100);
    assert!(ends_with(0, "have the offsets 100 to 143", &objects.root(), "").contains("complete, overlaps"));
    assert_eq!(succeeds(&objects.root(), "--summary producers"), expected);
    fs::remove_file(attempt.with_extension("rsm-manifest")).unwrap();
    ends_with(0, "no manifest: another attempt has its first offset", &objects.root(), "-p");
}

#[test]
fn a_gap_or_a_lost_manifest_makes_the_result_partial() {
    let objects = Objects::of("plain");
    let attempt = objects.add_attempt(200);
    ends_with(4, "no segment of my-orders-3 has the offsets 144 to 199", &objects.root(), "");
    // The filter excludes the gap, and the later segment is not downloaded.
    assert!(!succeeds(&objects.root(), "-p --to-offset 143").contains(OTHER_ID));
    ends_with(1, "found offsets 100 to 143 where offset 200 was expected", &objects.root(), "-p");
    fs::remove_file(attempt.with_extension("rsm-manifest")).unwrap();
    assert!(ends_with(4, "which has no manifest", &objects.root(), "").contains("no manifest"));
}
