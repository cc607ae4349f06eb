//! Finds the replicas that the log cleaner has given up on, which grow without limit. Only logbus reports them.

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Kind, Next, Severity};
use logbus_model::SuggestedCommand;
use logbus_ops::health::{Absence, Fact, Inspection};

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let Inspection { facts, absences, .. } = &collected.inspection;
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let replicas = dirs.flat_map(|(id, dir)| dir.replicas.iter().map(move |replica| (id, dir, replica)));
    let found = Vec::from_iter(replicas.filter(|(.., replica)| replica.is_uncleanable));

    let Some((broker, dir, first)) = found.first() else {
        let has_failed = matches!(absences.of(Fact::LogDirs), Some(Absence::Failed(_)));
        return if has_failed || !facts.evidence.is_complete() { Outcome::unchecked() } else { Outcome::default() };
    };

    let next = Next::from("the replica repairs itself if another is in sync; otherwise locate the damage with ")
        .then(SuggestedCommand::new("dump-log").arg(format!("{}/{}-{}", dir.path, first.topic, first.partition)))
        .then(format!(" on broker {broker}, and follow the runbook for a corrupt partition"));
    let names = found.iter().map(|(id, _, replica)| format!("{}-{} on broker {id}", replica.topic, replica.partition));
    let reading = Reading::count(found.len(), 0, abbreviated_list(names));
    Outcome::above_limit(reading, CheckId::Uncleanable, Kind::CompactionFailed, Severity::Warn, next)
}
