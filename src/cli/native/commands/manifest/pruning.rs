//! Reports how far `--prune` reaches.

use logbus_actions::manifest::Differences;
use logbus_model::plural;
use logbus_ops::manifest::{Action, Change, Declared, Kind};

/// Returns the lines about the manifest's `owns`, for stderr.
pub(super) fn remarks(owns: &Owns, differences: &Differences) -> Vec<String> {
    let mut lines = Vec::new();
    if owns.prefixes.is_empty() {
        if owns.has_topics {
            lines.push("note: no topics are pruned, because the manifest lists no topic prefixes in `owns`".to_owned());
        }
        let is_unnamed = |change: &&Change| {
            change.action == Action::Delete && matches!(change.kind, Kind::Acl | Kind::User | Kind::Quota)
        };
        if let Some(counts) = counts(&Vec::from_iter(differences.changes.iter().filter(is_unnamed))) {
            lines.push(format!("warning: without `owns`, --prune covers all teams, and deletes {counts}"));
        }
    } else if owns.has_topics && owns.prefixes.iter().any(String::is_empty) {
        lines.push("warning: `owns` has an empty prefix, so every topic that the manifest omits is pruned".to_owned());
    }
    if owns.prefixes.iter().any(|prefix| prefix.ends_with('*')) {
        lines.push("warning: `owns` has prefixes, not patterns, so remove the `*` from them".to_owned());
    }
    if let Some(counts) = counts(&Vec::from_iter(&differences.unowned)) {
        lines.push(format!("note: --prune keeps what is outside `owns`: {counts}"));
    }
    lines
}

/// What a manifest says about the reach of pruning.
pub(super) struct Owns {
    prefixes: Vec<String>,
    has_topics: bool,
}

impl Owns {
    pub(super) fn of(declared: &Declared) -> Owns {
        Owns { prefixes: declared.owns.clone(), has_topics: declared.topics.is_some() }
    }
}

/// Counts deletions by what they remove, as in `5 ACLs, 1 credential`. Returns `None` if there are none.
fn counts(deletions: &[&Change]) -> Option<String> {
    let noun = |change: &Change| match change.kind {
        Kind::Acl => "ACL",
        Kind::User => "credential",
        Kind::Quota => "quota",
        Kind::Topic | Kind::Broker | Kind::Group => "config",
    };
    let mut parts = Vec::new();
    for name in ["ACL", "credential", "quota", "config"] {
        let count = deletions.iter().filter(|change| noun(change) == name).count();
        parts.extend((count > 0).then(|| plural(count, name)));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}
