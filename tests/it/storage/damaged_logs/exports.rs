//! Compares what each output format prints with the records that are intact.

use std::collections::BTreeSet;

use serde_json::Value;

use super::truth::Content;
use super::{Case, dump_log};
use crate::support::harness::CommandResult;
use crate::support::mutation::SeededRng;

/// Returns the exact bytes of a key or value.
fn bytes(object: &Value, name: &str) -> Option<Vec<u8>> {
    let from_hex =
        |hex: &str| (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
    object[format!("{name}_hex")].as_str().map(from_hex).or_else(|| object[name].as_str().map(Vec::from))
}

fn content(record: &Value) -> Content {
    let headers = record["headers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|header| (bytes(header, "key").unwrap(), bytes(header, "value")));
    (bytes(record, "key"), bytes(record, "value"), headers.collect())
}

impl Case<'_> {
    /// Checks that every intact record is printed, and that the exit code reports any missing one.
    fn check_offsets(&self, printed: &BTreeSet<i64>, result: &CommandResult) {
        assert!(matches!(result.code, 0 | 4) && (result.code == 0 || self.verdict.is_damaged), "{}", result.err);
        for (i, batch) in self.truth.batches.iter().enumerate() {
            let is_printed = batch.records.iter().all(|(offset, _)| printed.contains(offset));
            // A file with a single batch of another segment looks like a wrong base offset.
            let is_whole = self.damaged.is_intact[i]
                || (self.damaged.is_moved[i]
                    && self.damaged.steps.len() == 1
                    && !result.err.contains("has the base offset"));
            assert!(is_printed || !is_whole, "the intact batch at offset {} is missing: {}", batch.first, result.err);
            let is_reported =
                result.code == 4 || self.is_declared(i) || (self.source.is_compacted && self.verdict.is_damaged);
            assert!(is_printed || is_reported, "the batch at offset {} is missing without an error", batch.first);
        }
    }

    fn outcome_at(&self, offset: i64) -> Option<&str> {
        let batch = self.truth.batches.iter().find(|batch| (batch.first..=batch.last).contains(&offset))?;
        batch.transaction.map(|(_, outcome)| outcome)
    }
}

/// Dumps some of the segment files. What they lack must be reported as it is for the directory.
pub fn check_some_segments(case: &Case<'_>, rng: &mut SeededRng) {
    let names: Vec<String> = super::damage::files(case.dir).into_keys().filter(|name| name.ends_with(".log")).collect();
    let from = rng.next_below(names.len());
    let names = &names[from..=from + rng.next_below(names.len() - from)];
    let others = names[1..].iter().map(|name| case.dir.join(name).display().to_string()).collect::<Vec<_>>();
    let result = dump_log(&case.dir.join(&names[0]), &format!("{} --deep-iteration -o name", others.join(" ")));
    assert!(result.code == 0 || (result.code == 4 && case.verdict.is_damaged), "{names:?}: {}", result.err);
    for (i, batch) in case.truth.batches.iter().enumerate().filter(|(_, batch)| names.contains(&batch.file)) {
        let is_printed = batch.records.iter().all(|(offset, _)| result.out.contains(&format!(":{offset}\n")));
        let is_reported =
            result.code == 4 || case.is_declared(i) || (case.source.is_compacted && case.verdict.is_damaged);
        assert!(is_printed || is_reported, "{names:?} lack offset {} without an error", batch.first);
    }
}

pub fn check_json(case: &Case<'_>) {
    let result = dump_log(case.dir, "-p -o json");
    let lines: Vec<Value> = result.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let of_kind = |kind: &'static str| lines.iter().filter(move |line| line["kind"] == kind);
    let printed: BTreeSet<i64> = of_kind("record").map(|record| record["offset"].as_i64().unwrap()).collect();
    case.check_offsets(&printed, &result);
    assert_eq!(of_kind("damage").count() > 0, result.code == 4, "{}", result.err);
    let has_wrong_offsets =
        of_kind("damage").any(|line| line["problem"] == "bad_offset") || result.err.contains("base offset");
    let is_named = |offset: i64| {
        let has_it = |line: &Value| {
            line["first_lost_offset"].as_i64().is_some_and(|first| first <= offset)
                && line["last_lost_offset"].as_i64().is_none_or(|last| offset <= last)
        };
        of_kind("damage").any(has_it)
    };
    for record in of_kind("record").filter(|record| record["control"].is_null()) {
        let (offset, found) = (record["offset"].as_i64().unwrap(), content(record));
        let is_record = |i: usize, (at, expected): &(i64, Content)| {
            *expected == found
                && (*at == offset
                    || (!case.damaged.is_intact[i] && (has_wrong_offsets || is_named(*at) || case.is_declared(i))))
        };
        let mut origins = case
            .truth
            .batches
            .iter()
            .enumerate()
            .filter(|(i, batch)| batch.records.iter().any(|record| is_record(*i, record)))
            .peekable();
        assert!(origins.peek().is_some(), "a record that was never written: {record}");
        let is_in_place = case.damaged.is_intact.iter().all(|intact| *intact);
        // In a copy only the leader epochs show the log start offset, and old formats have none.
        let has_epochs = !case.damaged.changed.contains("leader-epoch-checkpoint")
            && !case.source.traits.iter().any(|name| name == "old formats");
        let has_start = case.source.recovery.log_start_offset.0 > 0 || has_epochs;
        assert!(
            offset >= case.source.log_start || record["deleted"].is_string() || !is_in_place || !has_start,
            "{record}"
        );
        assert!(
            offset < case.source.log_start
                || record["deleted"].is_null()
                || (record["deleted"] == "probably" && !is_in_place)
                || case.damaged.changed.contains("leader-epoch-checkpoint"),
            "{record}"
        );
        let outcome = record["transaction"].as_str();
        let is_vague = matches!(outcome, Some("open" | "unknown")) && !case.damaged.changed.is_empty();
        let is_right = origins.any(|(_, batch)| batch.transaction.map(|(_, outcome)| outcome) == outcome);
        assert!(is_right || is_vague || result.code == 4 && outcome == Some("unknown"), "a wrong outcome: {record}");
    }
    for (i, batch) in case.truth.batches.iter().enumerate().filter(|_| !has_wrong_offsets && !case.source.is_compacted)
    {
        let unnamed = batch
            .records
            .iter()
            .find(|(offset, _)| *offset >= case.source.log_start && !printed.contains(offset) && !is_named(*offset));
        // Old formats have no leader epoch that could show where the log began.
        let is_head =
            batch.bytes[16] < 2 && result.code == 4 && printed.first().is_none_or(|first| batch.last < *first);
        let is_tail = !case.source.recovery.clean_shutdown && printed.last().is_none_or(|last| *last < batch.first);
        assert!(
            unnamed.is_none() || case.is_declared(i) || is_head || is_tail,
            "offset {} is lost and not named: {}",
            batch.first,
            result.err
        );
    }
}

/// Checks one of the other formats, and returns its options.
pub fn check_another_format(case: &Case<'_>, rng: &mut SeededRng) -> &'static str {
    const FORMATS: [(&str, &str); 5] = [
        ("--deep-iteration", "| offset: "),
        ("--deep-iteration -o yaml", "offset: "),
        ("--deep-iteration -o name", "-0:"),
        ("-p -o csv --columns partition,offset", "-0,"),
        ("--summary transactions -o json", ""),
    ];
    let (options, prefix) = FORMATS[rng.next_below(FORMATS.len())];
    let result = dump_log(case.dir, options);
    if prefix.is_empty() {
        check_summary(case, &result);
        return options;
    }
    let offset = |line: &str| {
        let rest = if prefix.starts_with('-') { line.split_once(prefix)?.1 } else { line.strip_prefix(prefix)? };
        rest.split(' ').next()?.parse().ok()
    };
    // The YAML form of damage has an offset too.
    let parts = result.out.split("---\n").filter(|part| !part.contains("kind: damage"));
    case.check_offsets(&parts.flat_map(str::lines).filter_map(offset).collect(), &result);
    options
}

fn check_summary(case: &Case<'_>, result: &CommandResult) {
    let document: Value = serde_json::from_str(&result.out).unwrap();
    let rows = document["data"].as_array().unwrap();
    for row in rows.iter().filter(|row| matches!(row["state"].as_str(), Some("committed" | "aborted"))) {
        let expected = row["first_offset"].as_i64().and_then(|first| case.outcome_at(first));
        let may_differ = case.damaged.kinds.iter().any(|kind| kind == "flip .log") && case.has_declared_loss();
        assert!(expected.is_none() || expected == row["state"].as_str() || may_differ, "a wrong outcome: {row}");
    }
    let counted: usize = rows.iter().map(|row| row["records"].as_u64().unwrap() as usize).sum();
    let written: usize =
        case.truth.batches.iter().filter(|batch| batch.transaction.is_some()).map(|batch| batch.records.len()).sum();
    let is_reported =
        result.code == 4 || case.has_declared_loss() || (case.source.is_compacted && case.verdict.is_damaged);
    assert!(counted == written || is_reported, "{counted} of {written} records: {result:?}");
}
