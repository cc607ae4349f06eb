//! What every rule gets and returns. The checks, the overall level and the end of an alert all follow from that.

use std::collections::BTreeSet;

use crate::collect::Collected;
use crate::reading::Reading;
use crate::{CheckId, Finding, Kind, Next, Severity, Snapshot, Subject, Unknown};
use logbus_ops::health::Limits;

/// A row of the table in [`crate::rules`].
pub(crate) struct Rule {
    pub(crate) check: CheckId,
    pub(crate) kinds: &'static [Kind],
    pub(crate) needs: &'static [Need],
    pub(crate) evaluate: Evaluate,
}

/// A rule's pure function.
#[derive(Clone, Copy)]
pub(crate) enum Evaluate {
    /// It is applied to the latest polls.
    Polled(fn(&Input<'_>) -> Outcome),
    /// It is applied once to each survey's costly evidence, and its outcome lasts until the next survey.
    Surveyed(fn(&Input<'_>, &Collected) -> Outcome),
}

/// A part of the evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// The brokers and the controller.
    Brokers,
    /// The leaders and replicas.
    Partitions,
    /// `min.insync.replicas`.
    MinIsr,
    /// The end offsets.
    Ends,
    /// The sizes of logs and disks.
    Sizes,
    /// The groups, their offsets and their declarations.
    Groups,
    /// The storage notices of logbus brokers.
    Notices,
    /// The tiered topics.
    Tiers,
    /// The connectors.
    Connectors,
    /// What a survey reads from every node: the quorum, reassignments, transactions, coordinators and certificates.
    Nodes,
    /// A sample of the ISRs and the request latency over time.
    Sample,
    /// The reassignment plans and throttles.
    Plans,
    /// The load and the clients that the brokers report, and their followers' end offsets.
    Loads,
    /// The configs of topics and brokers.
    Configs,
    /// Lookups by timestamp.
    Retention,
    /// The producer state of partitions.
    Producers,
    /// The test records of `--probe`.
    Probe,
}

/// The input of a rule.
#[derive(Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) snapshot: &'a Snapshot,
    /// The findings of the rules before this one in the table, which may explain what it sees.
    pub(crate) earlier: &'a [Finding],
}

impl<'a> Input<'a> {
    pub(crate) const fn limits(&self) -> &'a Limits {
        &self.snapshot.thresholds.limits
    }
}

/// The result of a rule. The default says that it has seen everything, and found nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) findings: Vec<Finding>,
    /// The symptoms that an earlier finding explains. They count toward the check and the level, but are not listed.
    pub(crate) effects: Vec<Finding>,
    pub(crate) cleared: Cleared,
    /// What it could not see.
    pub(crate) unseen: Vec<Unknown>,
    /// The value for its check. Without one, the check appears only while it has something to report.
    pub(crate) reading: Option<Reading>,
}

impl Outcome {
    /// Creates the outcome of a rule that has seen everything.
    pub(crate) fn of(findings: impl IntoIterator<Item = Finding>) -> Outcome {
        Outcome { findings: Vec::from_iter(findings), ..Outcome::default() }
    }

    /// Creates the outcome of a rule that has no evidence, and needs none: it clears nothing, and lacks nothing.
    pub(crate) fn unchecked() -> Outcome {
        Outcome { cleared: Cleared::nothing(), ..Outcome::default() }
    }

    /// Creates the outcome of a reading, with a finding about the whole cluster if it is above its limit.
    pub(crate) fn above_limit(
        reading: Reading,
        check: CheckId,
        kind: Kind,
        severity: Severity,
        next: impl Into<Next>,
    ) -> Outcome {
        let finding = reading.is_above_limit().then(|| reading.finding(check, kind, severity, next));
        Outcome::of(finding).with_reading(reading)
    }

    /// Turns its findings into effects, if an earlier finding explains them.
    pub(crate) fn explained_if(mut self, is_explained: bool) -> Outcome {
        if is_explained {
            self.effects.append(&mut self.findings);
        }
        self
    }

    pub(crate) fn with_reading(self, reading: Reading) -> Outcome {
        Outcome { reading: Some(reading), ..self }
    }

    pub(crate) fn with_cleared(self, cleared: Cleared) -> Outcome {
        Outcome { cleared, ..self }
    }

    /// Adds what the rule could not see. It then clears nothing, unless [`Outcome::with_cleared`] follows.
    pub(crate) fn lacking(mut self, unseen: impl IntoIterator<Item = Unknown>) -> Outcome {
        for unknown in unseen {
            self.unseen.push(unknown);
            self.cleared = Cleared::nothing();
        }
        self
    }
}

/// The subjects that a rule has checked. Any of them without a finding is known not to have the problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cleared {
    /// All subjects, including those that no longer exist, other than these.
    AllBut(BTreeSet<Subject>),
    /// Only these.
    Only(BTreeSet<Subject>),
}

impl Default for Cleared {
    fn default() -> Cleared {
        Cleared::AllBut(BTreeSet::new())
    }
}

impl Cleared {
    pub(crate) const fn nothing() -> Cleared {
        Cleared::Only(BTreeSet::new())
    }

    pub(crate) fn contains(&self, subject: &Subject) -> bool {
        match self {
            Cleared::AllBut(unknown) => {
                let mut connect_clusters = unknown.range(Subject::ConnectCluster(String::new())..);
                !unknown.contains(subject) && !connect_clusters.any(|each| each.owns(subject))
            }
            Cleared::Only(cleared) => cleared.contains(subject),
        }
    }
}
