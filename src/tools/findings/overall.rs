//! The overall level of a cluster. Every exit code and status comes from it.

use crate::{Evaluation, Finding, Severity, Unknown, UnknownKind};
use logbus_ops::health::Level;

/// The overall level of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Overall {
    /// The first that applies of fail, unknown, warn and ok. What is unknown may hide a failure, so it outranks a warning.
    pub level: Level,
    /// The reasons why the cluster is not known to be healthy. A cluster that fails may have some too.
    pub unknown: Vec<Unknown>,
}

impl Overall {
    /// Returns the reasons of one kind.
    pub fn unknown_of(&self, kind: UnknownKind) -> impl Iterator<Item = &Unknown> {
        self.unknown.iter().filter(move |unknown| unknown.kind == kind)
    }
}

impl Evaluation {
    /// Returns the overall level. With `is_strict`, a warning fails, and a guess or a running group without a verdict is
    /// unknown.
    pub fn overall(&self, is_strict: bool) -> Overall {
        let counts = |unknown: &&Unknown| is_strict || unknown.kind != UnknownKind::Undecided;
        let mut unknown = Vec::from_iter(self.unknown.iter().filter(counts).cloned());
        if is_strict && let Some(guess) = self.findings.iter().find(|finding| finding.is_guess()) {
            let reason = Unknown::new(UnknownKind::Guess, guess.cause.clone()).with_next(guess.next.clone());
            unknown.push(Unknown { check: guess.check, ..reason });
        }

        let severity =
            |finding: &Finding| if is_strict && !finding.is_guess() { Severity::Fail } else { finding.severity };
        let level = match self.findings.iter().chain(&self.effects).map(severity).min() {
            Some(Severity::Fail) => Level::Fail,
            _ if !unknown.is_empty() => Level::Unknown,
            Some(Severity::Warn) => Level::Warn,
            None => Level::Ok,
        };
        Overall { level, unknown }
    }
}
