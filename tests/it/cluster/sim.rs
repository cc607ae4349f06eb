//! Seeded simulation of a whole cluster: a fixed range of seeds, and the `logbus sim` command.

use std::process::Stdio;

use logbus_sim::{Fault, Options, run_seed};

use crate::support::harness::{CommandResult, command_result, logbus, run_with_stdin};

/// Number of faults per seed.
const STEPS: u64 = 100;

/// Calls `check` for every seed, spread over `threads` threads.
fn seeds_in_parallel(seeds: u64, threads: u64, check: impl Fn(u64) + Sync) {
    std::thread::scope(|scope| {
        for first in 0..threads {
            let check = &check;
            scope.spawn(move || (first..seeds).step_by(threads as usize).for_each(check));
        }
    });
}

#[test]
#[ignore = "slow: make test-full"]
fn no_seed_loses_duplicates_or_reorders_an_acknowledged_record_and_all_recover() {
    check_seeds(200);
}

#[test]
fn the_first_seeds_inject_every_fault_and_lose_no_record() {
    check_seeds(16);
}

fn check_seeds(seeds: u64) {
    let hits = std::sync::Mutex::new(([0u64; Fault::ALL.len()], 0u64, 0u64, 0u64, 0u64));
    seeds_in_parallel(seeds, 2, |seed| {
        let (report, _) = run_seed(Options::new(seed, STEPS));
        assert!(
            report.holds(),
            "`logbus sim --seed {seed} --steps {STEPS}`: {:#?} {:#?}",
            report.broken,
            report.findings
        );
        assert!(report.acked > 0 && report.consumed > 0, "seed {seed}: {report:?}");
        let mut hits = hits.lock().unwrap();
        for (sum, fault) in hits.0.iter_mut().zip(Fault::ALL) {
            *sum += report.faults[fault.name()];
        }
        hits.1 += report.messages_lost;
        hits.2 += report.messages_copied;
        hits.3 += report.messages_delayed;
        hits.4 += report.batches_lost;
    });
    let (faults, lost, copied, delayed, batches) = hits.into_inner().unwrap();
    for (fault, count) in Fault::ALL.into_iter().zip(faults) {
        assert!(count > 0, "no {} in {seeds} seeds", fault.name());
    }
    assert!(lost > 0 && copied > 0 && delayed > 0 && batches > 0, "{lost} {copied} {delayed} {batches}");
}

fn sim(words: &str) -> CommandResult {
    command_result(logbus(["sim"]).args(words.split_whitespace()).stdin(Stdio::null()).output().unwrap())
}

#[test]
fn a_run_prints_a_report_is_deterministic_and_writes_a_valid_history() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history.jsonl");
    let run = format!("--seed 7 --steps 40 -o json --history {}", file.display());
    let (first, again) = (sim(&run), sim(&run));
    assert_eq!((first.code, first.err.as_str()), (0, ""), "{}", first.out);
    assert_eq!(first.out, again.out);
    let document: serde_json::Value = serde_json::from_str(&first.out).unwrap();
    assert_eq!((&document["kind"], &document["data"]["seeds"]), (&"simulation".into(), &1.into()));
    assert!(document["data"]["acked"].as_u64().unwrap() > 0);
    let text = sim("--seed 7 --steps 40");
    assert!(text.out.ends_with("all invariants hold\n"), "{}", text.out);
    assert!(text.out.contains(document["data"]["fingerprint"].as_str().unwrap()), "{}", text.out);

    let checked = sim(&format!("check {}", file.display()));
    assert_eq!((checked.code, checked.err.as_str()), (0, ""), "{}", checked.out);
    assert!(checked.out.ends_with("no anomalies found\n"), "{}", checked.out);

    // An acknowledged record that is missing from the final read is a lost write.
    let history = std::fs::read_to_string(&file).unwrap();
    let first_read = history.lines().find(|line| line.contains("\"final\"") && line.contains("[[0,")).unwrap();
    let at = first_read.find("[[0,").unwrap();
    let end = first_read[at..].find("],").unwrap() + at;
    let without = format!("{}[{}", &first_read[..at], &first_read[end + 2..]);
    let doctored = history.replace(first_read, &without);
    let lost = run_with_stdin(&mut logbus(["sim", "check", "-"]), &doctored);
    assert_eq!(lost.code, 5, "{}", lost.out);
    assert!(lost.out.contains("A2 lost write"), "{}", lost.out);
    assert!(
        lost.err.starts_with("error: the history contains 1 anomaly") && lost.err.contains("\nhint: "),
        "{}",
        lost.err
    );
}
