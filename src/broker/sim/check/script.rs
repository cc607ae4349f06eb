//! A builder of small histories, for testing the checks.

use super::super::history::{Event, History, HistoryError, Part, Seen, Setup};
use super::{Anomaly, Report, check};

/// Builds a history of one topic. An event's time is its index.
pub(super) struct Script {
    pub history: History,
    pub next_value: u64,
}

/// The producer.
const P: &str = "p1";
/// A consumer.
pub(super) const C: &str = "c1";

impl Script {
    pub(crate) fn new() -> Script {
        Script { history: History::new(Setup::default()), next_value: 100 }
    }

    pub(crate) fn with(setup: Setup) -> Script {
        Script { history: History::new(setup), next_value: 100 }
    }

    pub(crate) fn part(&mut self) -> Part {
        self.history.part("t", 0)
    }

    pub(crate) fn push(&mut self, event: Event) {
        self.history.push(self.history.entries().len() as u64, event);
    }

    /// Adds a send without an outcome and returns its value.
    pub(crate) fn send(&mut self, seq: u64, txn: Option<u64>) -> u64 {
        let part = self.part();
        self.send_to(part, seq, txn, None)
    }

    /// Adds a send that copies a record to another topic.
    pub(crate) fn copy(&mut self, seq: u64, txn: u64, of: u64) -> u64 {
        let part = self.copies();
        self.send_to(part, seq, Some(txn), Some(of))
    }

    fn send_to(&mut self, part: Part, seq: u64, txn: Option<u64>, copy_of: Option<u64>) -> u64 {
        let value = self.next_value;
        self.next_value += 1;
        let client = self.history.client(P);
        self.push(Event::Send { client, seq, part, value, txn, copy_of });
        value
    }

    /// Returns the partition that receives copies.
    fn copies(&mut self) -> Part {
        self.history.part("copies", 0)
    }

    pub(crate) fn copies_at_end(&mut self, records: &[(i64, u64)]) {
        let part = self.copies();
        let at = self.history.entries().len() as u64;
        self.history.read_at_end(at, part, 0, &seen(records));
    }

    pub(crate) fn acked(&mut self, seq: u64, offset: i64) {
        let client = self.history.client(P);
        self.push(Event::Acked { client, seq, offset: Some(offset) });
    }

    pub(crate) fn acked_somewhere(&mut self, seq: u64) {
        let client = self.history.client(P);
        self.push(Event::Acked { client, seq, offset: None });
    }

    pub(crate) fn failed_send(&mut self, seq: u64) -> u64 {
        let value = self.send(seq, None);
        let client = self.history.client(P);
        self.push(Event::Failed { client, seq });
        value
    }

    /// Adds sends that are acknowledged at offsets 0, 1, 2… and returns their values.
    pub(crate) fn log(&mut self, n: u64) -> Vec<u64> {
        let put = |seq: u64| {
            let value = self.send(seq, None);
            self.acked(seq, seq as i64);
            value
        };
        (0..n).map(put).collect()
    }

    pub(crate) fn poll(&mut self, consumer: &str, records: &[(i64, u64)]) {
        self.poll_in(consumer, records, None);
    }

    pub(crate) fn poll_in(&mut self, consumer: &str, records: &[(i64, u64)], txn: Option<u64>) {
        let consumer = self.history.client(consumer);
        let part = self.part();
        let at = self.history.entries().len() as u64;
        self.history.poll(at, consumer, part, &seen(records), txn);
    }

    pub(crate) fn assigned(&mut self, consumer: &str) {
        let consumer = self.history.client(consumer);
        let part = self.part();
        self.push(Event::Assigned { consumer, part });
    }

    pub(crate) fn power_cut(&mut self) {
        self.push(Event::PowerCut);
    }

    pub(crate) fn read_at_end(&mut self, start: i64, records: &[(i64, u64)]) {
        let part = self.part();
        let at = self.history.entries().len() as u64;
        self.history.read_at_end(at, part, start, &seen(records));
    }

    pub(crate) fn end(&mut self, txn: u64, commit: bool) {
        let client = self.history.client(P);
        self.push(Event::End { client, txn, commit });
    }

    pub(crate) fn ended(&mut self, txn: u64, committed: bool) {
        let client = self.history.client(P);
        self.push(Event::Ended { client, txn, committed });
    }

    /// Asserts that the checker finds exactly these anomalies, each with valid line numbers.
    #[track_caller]
    pub(crate) fn assert_anomalies(self, expected: &[Anomaly]) -> Report {
        self.assert_result(check(&self.history), expected)
    }

    /// Like `assert_anomalies`, for an existing result.
    #[track_caller]
    pub(crate) fn assert_result(&self, result: Result<Report, HistoryError>, expected: &[Anomaly]) -> Report {
        let report = result.unwrap();
        let found: Vec<Anomaly> = report.findings.iter().map(|finding| finding.anomaly).collect();
        assert_eq!(found, expected, "{:#?}", report.findings);
        let lines = self.history.entries().len() + 1;
        for finding in &report.findings {
            assert!(!finding.lines.is_empty() && finding.lines.iter().all(|line| (2..=lines).contains(line)));
        }
        report
    }
}

fn seen(records: &[(i64, u64)]) -> Vec<Seen> {
    records.iter().map(|&(offset, value)| Seen { offset, value }).collect()
}
