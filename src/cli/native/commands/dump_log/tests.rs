use super::*;
use clap::Parser;

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    dump: DumpLog,
}

fn run_dump(args: &[&str]) -> (Exit, String, String) {
    let args = std::iter::once("dump-log").chain(args.iter().copied());
    let cli = Cli::try_parse_from(args).unwrap();
    let mut out = Vec::new();
    let mut err = Vec::new();
    let filter = cli.dump.filter().unwrap();
    let code = cli.dump.dump(&cli.dump.paths, &filter, &Progress::none(), &mut out, &mut err).unwrap();
    (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
}

const TXN: &str = "../../../tests/data/golden/dump-log/txn-0/00000000000000000000.log";

#[test]
fn prints_files_like_kafka_dump_log() {
    let (code, out, _) = run_dump(&[TXN, "-p", "--from-offset", "2", "--to-offset", "3"]);
    assert_eq!(code, Exit::Done);
    let offsets: Vec<&str> =
        out.lines().filter_map(|line| line.strip_prefix("| offset: ")).map(|rest| &rest[..1]).collect();
    assert_eq!(offsets, ["2", "3"]);
    assert!(out.contains(" key: k2 payload: tx0-2"));
}

#[test]
fn prints_one_json_document_per_line() {
    let (code, out, _) = run_dump(&[TXN, "-p", "-o", "json", "--to-offset", "5"]);
    assert_eq!(code, Exit::Done);
    let lines: Vec<serde_json::Value> = out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines[0]["kind"], "batch");
    assert_eq!(lines[3]["headers"][0]["key"], "trace");
    assert_eq!(lines.last().unwrap()["control"]["type"], "COMMIT");
}

#[test]
fn prints_a_directory_as_a_table_of_segments() {
    let (code, out, err) = run_dump(&["../../../tests/data/golden/dump-log/torn-0"]);
    assert_eq!(code, Exit::Partly);
    let lines: Vec<&str> = out.lines().collect();
    assert!(lines[0].starts_with("SEGMENT               LAST OFFSET  RECORDS   SIZE"), "{out}");
    assert!(lines[1].ends_with("torn tail"), "{out}");
    assert!(err.contains("hint: `logbus dump-log "), "{err}");
}

#[test]
fn decodes_internal_topics_by_directory_name() {
    let (_, out, _) = run_dump(&["../../../tests/data/golden/dump-log/__transaction_state-0", "-p"]);
    assert!(out.contains(r#"key: {"type":"0","data":{"transactionalId":"tx-1"}}"#));
}

#[test]
fn unreadable_path_prints_error_and_hint_and_exits_1() {
    let (code, _, err) = run_dump(&["../../../tests/data/golden/dump-log/nowhere.log"]);
    assert_eq!(code, Exit::Failed);
    let lines: Vec<&str> = err.lines().collect();
    assert!(lines.len() == 2 && lines[0].starts_with("error: ") && lines[1].starts_with("hint: "), "{err}");
}

#[test]
fn a_missing_path_fails_whatever_its_suffix_and_the_output_format() {
    for args in [&["nowhere"][..], &["nowhere.txt", "-p"], &["nowhere", "-o", "json"], &[TXN, "nowhere"]] {
        let (code, _, err) = run_dump(args);
        assert_eq!(code, Exit::Failed, "{args:?}");
        assert!(err.contains(": no such file or directory"), "{err}");
    }
}

#[test]
fn filters_select_records_and_their_batches() {
    let (_, out, _) = run_dump(&[TXN, "-p", "-o", "json", "--key", "k2"]);
    let lines: Vec<serde_json::Value> = out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.iter().map(|l| l["kind"].as_str().unwrap()).collect::<Vec<_>>()[..2], ["batch", "record"]);
    assert!(lines.iter().filter(|l| l["kind"] == "record").all(|l| l["key"] == "k2"), "{out}");
    let (_, out, _) = run_dump(&[TXN, "-p", "--key-regex", "^k[0-9]$", "--to-offset", "1"]);
    assert_eq!(out.lines().filter(|line| line.starts_with("| offset: ")).count(), 2, "{out}");
    let (_, out, _) = run_dump(&[TXN, "-o", "name", "--from-offset", "2", "--to-offset", "3"]);
    assert_eq!(out, "txn-0:2\ntxn-0:3\n");
    let (_, none, _) = run_dump(&[TXN, "-o", "name", "--since", "2100-01-01T00:00Z"]);
    assert_eq!(none, "");
}

#[test]
fn prints_files_in_order_with_selected_columns() {
    let lz4 = "../../../tests/data/golden/dump-log/lz4-0/00000000000000000000.log";
    let gzip = "../../../tests/data/golden/dump-log/gzip-0";
    let (code, out, _) = run_dump(&[lz4, gzip, lz4, "-p", "-o", "csv", "--columns", "partition,offset,key"]);
    assert_eq!(code, Exit::Done);
    let partitions: Vec<&str> = out.lines().map(|line| line.split(',').next().unwrap()).collect();
    assert_eq!(partitions[0], "PARTITION");
    let mut runs = partitions[1..].to_vec();
    runs.dedup();
    assert_eq!(runs, ["lz4-0", "gzip-0", "lz4-0"], "{out}");
}

#[test]
fn merges_directories_into_one_table_and_summarizes_transactions() {
    let (_, out, _) = run_dump(&[
        "../../../tests/data/golden/dump-log/lz4-0",
        "../../../tests/data/golden/dump-log/gzip-0",
        "-o",
        "csv",
    ]);
    let firsts: Vec<&str> = out.lines().map(|line| line.split(',').next().unwrap()).collect();
    assert_eq!(firsts, ["PARTITION", "lz4-0", "gzip-0"]);
    let (_, out, _) =
        run_dump(&["../../../tests/data/golden/dump-log/txn-0", "--summary", "transactions", "-o", "json"]);
    let document: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(document["kind"], "transactions");
    assert_eq!(document["data"][0]["partition"], "txn-0");
    assert!(document["data"].as_array().unwrap().iter().any(|t| t["state"] == "committed"), "{out}");
}

fn end_of(segment: &str) -> i64 {
    logbus_offline::dump::SegmentSummary::read(Path::new(segment), 0, &mut |_| ()).unwrap().last_offset.unwrap() + 1
}

#[test]
fn rebuilds_indexes_unless_a_broker_has_locked_the_directory() {
    let data = tempfile::tempdir().unwrap();
    let partition = data.path().join("txn-0");
    std::fs::create_dir(&partition).unwrap();
    std::fs::write(data.path().join("meta.properties"), "").unwrap();
    for file in ["00000000000000000000.log", "00000000000000000000.index", "00000000000000000000.timeindex"] {
        std::fs::copy(Path::new("../../../tests/data/golden/dump-log/txn-0").join(file), partition.join(file)).unwrap();
    }
    // A later segment seals the first, which then needs its indexes.
    std::fs::write(partition.join(format!("{:020}.log", end_of(TXN))), "").unwrap();
    let times = partition.join("00000000000000000000.timeindex");
    let before = std::fs::read(&times).unwrap();
    std::fs::remove_file(&times).unwrap();
    let args = [partition.to_str().unwrap(), "--rebuild-indexes"];
    let (_, out, err) = run_dump(&[&args[..], &["--dry-run"]].concat());
    assert!(out.contains("missing") && err.contains("Nothing was changed") && !times.exists(), "{out}{err}");
    let (_, out, err) = run_dump(&args);
    assert!(out.contains("rebuilt") && err.starts_with("rebuilt "), "{out}{err}");
    assert_eq!(std::fs::read(&times).unwrap(), before);
    let lock = logbus_log::files::DirLock::try_acquire(data.path()).unwrap();
    let cli = Cli::try_parse_from(["dump-log"].iter().chain(&args)).unwrap();
    let refused =
        cli.dump.dump(&cli.dump.paths, &Filter::default(), &Progress::none(), &mut Vec::new(), &mut Vec::new());
    assert!(refused.unwrap_err().to_string().contains("is locked by a running broker"));
    drop(lock);
}
