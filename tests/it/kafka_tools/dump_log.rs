//! Checks that `kafka-dump-log` prints the same output as Kafka's tool.
//!
//! `tests/data/golden/dump-log` contains files written by an Apache Kafka 4.3.1 broker (for v0 and v1, by its record
//! builder). `cases.txt` lists the command lines. `expected` has the stdout and then the stderr of the 4.4.0 tool, with
//! shortened paths.

use std::fs;
use std::path::Path;

use logbus_kafka_common::grammar::usage::Streams;
use logbus_kafka_tools::node::dump_log;

const FOLDER: &str = "tests/data/golden/dump-log/";

#[test]
fn every_golden_case_matches_kafkas_output() {
    let here = std::env::current_dir().unwrap();
    let prefix = format!("{}/{FOLDER}", here.display());
    let cases = fs::read_to_string(Path::new(FOLDER).join("cases.txt")).unwrap();
    for line in cases.lines() {
        let (name, words) = line.split_once(' ').unwrap();
        let mut args: Vec<String> = words.split(' ').map(str::to_owned).collect();
        let files = args.last_mut().unwrap();
        *files = files.split(',').map(|file| format!("{FOLDER}{file}")).collect::<Vec<_>>().join(",");
        let (mut out, mut err) = (Vec::new(), Vec::new());
        dump_log::run(&args, &mut Streams { out: &mut out, err: &mut err }).unwrap();
        out.extend(err);
        let printed = String::from_utf8(out).unwrap().replace(&prefix, "").replace(FOLDER, "");
        let expected = fs::read_to_string(Path::new(FOLDER).join("expected").join(format!("{name}.out"))).unwrap();
        assert_eq!(printed, expected, "case {name}: {words}");
    }
}
