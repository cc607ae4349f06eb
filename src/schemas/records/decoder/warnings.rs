//! Counts the failures of a decoder, and keeps one warning for each cause.

use std::collections::HashSet;

use crate::Part;
use logbus_model::Warning;

/// Maximum number of different warnings of one decoder. Keys can take only half, so that those of values are seen.
const MAX_WARNINGS: usize = 10;

#[derive(Default)]
pub(crate) struct Warnings {
    causes: HashSet<String>,
    /// The warnings that have not been taken, each with its part and its cause.
    unread: Vec<(Part, String, String)>,
    pub failures: u64,
}

impl Warnings {
    pub fn add(&mut self, part: Part, cause: &str, message: impl FnOnce() -> String) {
        let max = if part == Part::Key { MAX_WARNINGS / 2 } else { MAX_WARNINGS };
        if self.causes.len() < max && !self.causes.contains(cause) {
            self.causes.insert(cause.to_owned());
            self.unread.push((part, cause.to_owned(), message()));
        }
    }

    pub fn take(&mut self) -> Vec<Warning> {
        self.unread.drain(..).map(|(.., message)| Warning::observation(message)).collect()
    }

    pub fn withdraw(&mut self, part: Part) {
        for (_, cause, _) in self.unread.extract_if(.., |(other, ..)| *other == part) {
            self.causes.remove(&cause);
        }
    }

    /// Withdraws the warning whose cause is its reason.
    pub fn forget(&mut self, reason: &str) {
        self.causes.remove(reason);
        self.unread.retain(|(.., warning)| !warning.ends_with(reason));
    }
}
