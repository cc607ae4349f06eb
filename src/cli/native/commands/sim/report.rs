//! Results aggregated over seeds, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use crate::display;
use logbus_model::plural;
use logbus_sim::SeedReport;

/// The JSON document.
#[derive(Serialize)]
pub(super) struct SimulationReport<'a> {
    #[serde(flatten)]
    pub totals: &'a Totals,
    /// Seeds that violated an invariant.
    pub failed: &'a [SeedReport],
}

/// Totals over all seeds.
#[derive(Debug, Default, Serialize)]
pub(super) struct Totals {
    pub seeds: u64,
    pub seeds_failed: u64,
    pub steps: u64,
    pub events: u64,
    pub simulated_s: f64,
    pub sends: u64,
    pub acked: u64,
    pub consumed: u64,
    pub committed: u64,
    pub leader_epochs: u64,
    pub controller_epochs: u64,
    pub faults: BTreeMap<&'static str, u64>,
    pub messages_lost: u64,
    pub messages_copied: u64,
    pub messages_delayed: u64,
    pub batches_lost: u64,
    /// Fingerprint of the last seed's run. Identical runs have the same fingerprint.
    pub fingerprint: String,
}

impl Totals {
    pub(crate) fn add(&mut self, report: &SeedReport) {
        self.seeds += 1;
        self.seeds_failed += u64::from(!report.holds());
        self.steps += report.steps;
        self.events += report.events;
        self.simulated_s += report.simulated_s;
        self.sends += report.sends as u64;
        self.acked += report.acked;
        self.consumed += report.consumed;
        self.committed += report.committed as u64;
        self.leader_epochs += report.leader_epochs as u64;
        self.controller_epochs += report.controller_epochs as u64;
        for (kind, count) in &report.faults {
            *self.faults.entry(kind).or_default() += count;
        }
        self.messages_lost += report.messages_lost;
        self.messages_copied += report.messages_copied;
        self.messages_delayed += report.messages_delayed;
        self.batches_lost += report.batches_lost;
        self.fingerprint.clone_from(&report.fingerprint);
    }

    /// Returns the kinds of fault that never occurred.
    pub(crate) fn missed(&self) -> Vec<&'static str> {
        let kinds = self.faults.iter().filter(|(_, count)| **count == 0).map(|(kind, _)| *kind);
        let hits = [
            ("a lost message", self.messages_lost),
            ("a duplicated message", self.messages_copied),
            ("a delayed message", self.messages_delayed),
            ("a record lost in a power failure", self.batches_lost),
        ];
        kinds.chain(hits.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what)).collect()
    }

    pub(crate) fn to_text(&self) -> String {
        let count = |n: u64| display::count(n as i64);
        let mut text = format!(
            "{}, {}, {} in {} of simulated time\n",
            plural(count(self.seeds), "seed"),
            plural(count(self.steps), "fault"),
            plural(count(self.events), "event"),
            display::duration(std::time::Duration::from_secs(self.simulated_s as u64))
        );
        let mut add_line = |what: &str, line: String| {
            // Writing to a `String` cannot fail.
            let _ = writeln!(text, "{what:<10} {line}");
        };
        add_line(
            "records",
            format!(
                "{} sent, {} acknowledged, {} committed, {} read",
                count(self.sends),
                count(self.acked),
                count(self.committed),
                count(self.consumed)
            ),
        );
        let terms = (count(self.leader_epochs), count(self.controller_epochs));
        add_line("elections", format!("{} of partition leaders, {} of controllers", terms.0, terms.1));
        let faults: Vec<String> = self.faults.iter().map(|(kind, n)| format!("{kind} {}", count(*n))).collect();
        add_line("faults", faults.join(", "));
        add_line(
            "hits",
            format!(
                "{} lost, {} duplicated, {} delayed, {} lost in power failures",
                plural(count(self.messages_lost), "message"),
                count(self.messages_copied),
                count(self.messages_delayed),
                plural(count(self.batches_lost), "batch")
            ),
        );
        if self.seeds == 1 {
            add_line("run", self.fingerprint.clone());
        }
        let verdict = match self.seeds_failed {
            0 => "all invariants hold".to_owned(),
            failed => format!("{} violated an invariant", plural(failed, "seed")),
        };
        add_line("verdict", verdict);
        text
    }
}

/// Formats the report of a seed that violated an invariant.
pub(super) fn failure(report: &SeedReport) -> String {
    let combined = if report.combined { "combined mode" } else { "dedicated controllers" };
    let seed = report.seed;
    let brokers = plural(report.brokers, "broker");
    let partitions = plural(report.partitions, "partition");
    let mut text = format!("seed {seed}: {brokers}, {combined}, {partitions}\n");
    for violation in &report.broken {
        let _ = writeln!(text, "  {}: {}", violation.rule, violation.what);
    }
    for finding in &report.findings {
        let _ = writeln!(text, "  {}: {}: {}", finding.anomaly, finding.partition, finding.what);
    }
    text
}
