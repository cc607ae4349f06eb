//! What a statement has noticed without failing: what its result lacks, and what has no bearing on it. No I/O.

use std::collections::BTreeMap;
use std::ops::Range;

use logbus_client::At;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{Warning, format, plural};
use logbus_transfer::bounded::Omission;

/// The number of times that something has happened, with a description of the first.
#[derive(Default)]
pub(crate) struct Incidents {
    pub count: u64,
    first: String,
}

impl Incidents {
    pub fn add(&mut self, describe: impl FnOnce() -> String) {
        if self.count == 0 {
            self.first = describe();
        }
        self.count += 1;
    }

    fn shortfall(&self, noun: &str, problem: &str, hint: &str) -> Option<Shortfall> {
        let count = plural(format::grouped(self.count), noun);
        let fact = format!("{count} {problem}; the first is {}", self.first);
        (self.count > 0).then(|| Shortfall::new(Part::Records, fact, hint))
    }
}

/// The things that went wrong without failing the statement.
#[derive(Default)]
pub(crate) struct Tally {
    pub undecodable: Incidents,
    /// The JSON paths that were applied to other text.
    pub not_json: Incidents,
    /// The values with digits that `epoch_ms` could not read.
    pub not_time: Incidents,
    /// The records that were dropped, because their window was closed or their event time was NULL.
    pub late: Incidents,
    /// The records that were dropped, because their event time was too far in the future.
    pub future: Incidents,
    /// Number of offsets in each partition that retention deleted before they were read.
    pub deleted: BTreeMap<At, u64>,
    held_back: BTreeMap<At, Range<i64>>,
    warnings: Vec<Warning>,
    /// What else the result lacks, by its subject.
    missing: BTreeMap<String, Shortfall>,
}

impl Tally {
    /// Notes offsets behind an open transaction. `is_partial` means that committed records are among them.
    pub fn add_held_back(&mut self, at: At, offsets: Range<i64>, is_partial: bool) {
        if is_partial {
            let reason = "they are committed, but follow an open transaction";
            self.add_missing(Part::Records, newest_records(&at.0), reason);
        }
        self.held_back.insert(at, offsets);
    }

    pub fn add_missing(&mut self, part: Part, subject: String, reason: &str) {
        let shortfall = Shortfall::new(part, format!("{subject}: {reason}"), "");
        self.missing.insert(subject, shortfall);
    }

    pub fn add_shortfall(&mut self, shortfall: Shortfall) {
        self.missing.insert(shortfall.fact.clone(), shortfall);
    }

    pub fn add_warning(&mut self, warning: Warning) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Returns whether an open transaction is known to hide committed records of a topic.
    pub fn is_cut_short(&self, topic: &str) -> bool {
        self.missing.contains_key(&newest_records(topic))
    }

    pub fn warnings(&self) -> Vec<Warning> {
        // Committed records among these offsets are a shortfall of their own.
        let held_back = Omission::held_back(self.held_back.iter().map(|(at, offsets)| (at, offsets.clone())));
        let held_back = held_back.iter().map(|omission| Warning::observation(omission.to_string()));
        self.warnings.iter().cloned().chain(held_back).collect()
    }

    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let of_records = [
            self.undecodable.shortfall(
                "record",
                "could not be decoded and gave NULLs",
                "pass --schema-registry URL, --key-format or --value-format, or skip values that are not JSON with \
                 WHERE json_valid(value)",
            ),
            self.not_json.shortfall(
                "path lookup",
                "gave NULL because the data was not JSON",
                "skip such records with WHERE json_valid(value)",
            ),
            self.not_time.shortfall(
                "value",
                "in no known time format gave NULL in epoch_ms",
                "rearrange such text into ISO 8601 with substr, or remove it with nullif",
            ),
            self.late.shortfall(
                "record",
                "had a closed window or no event time, and gave no row",
                "raise the grace of tumble; without --follow or --name, the same statement includes late records",
            ),
            self.future.shortfall(
                "record",
                "gave no row, because the event time is further in the future than tumble's max_ahead",
                "fix the clock or the time unit of the producer, or raise max_ahead",
            ),
        ];

        let mut all = Vec::from_iter(self.missing.values().cloned());
        all.extend(Omission::deleted(&self.deleted).iter().map(Omission::shortfall));
        all.extend(of_records.into_iter().flatten());
        all
    }
}

fn newest_records(topic: &str) -> String {
    format!("the newest records of {topic}")
}
