//! Checks a manifest's `owns`, and reports how far `--prune` reaches.

use std::collections::BTreeSet;

use crate::error::CliError;
use crate::note;
use logbus_actions::manifest::Differences;
use logbus_model::{Warning, plural};
use logbus_ops::manifest::{Action, Change, Declared, Kind, Manifest};

/// Refuses an `owns` that covers less than it seems to.
pub(super) fn check_owns(manifest: &Manifest) -> Result<(), CliError> {
    let owns = &manifest.cluster.owns;
    let (message, hint) = if manifest.owns_nothing {
        let hint = "list the prefixes that this manifest owns, or remove `owns` to describe the whole cluster";
        ("`owns` is empty, so nothing may be changed".to_owned(), hint)
    } else if owns.iter().any(String::is_empty) && owns.iter().any(|prefix| !prefix.is_empty() && !prefix.contains(':'))
    {
        let hint = "check for an unset variable; to own the whole cluster, remove the other prefixes";
        ("`owns` has an empty prefix beside others, and that would cover every name".to_owned(), hint)
    } else if let Some(pattern) = owns.iter().find(|prefix| prefix.ends_with('*') && !prefix.contains(':')) {
        (format!("`owns` has prefixes, not patterns such as {pattern}"), "remove the `*`")
    } else if let Some(principal) = owns.iter().find(|prefix| prefix.starts_with("user:")) {
        (format!("{principal} in `owns` is no principal"), "write `User:` with a capital letter")
    } else {
        return Ok(());
    };
    Err(CliError::failed(message).with_hint(hint))
}

/// Refuses a manifest that gives a principal something which `--prune` could never take away again.
pub(super) fn check_revocable(file: &str, declared: &Declared) -> Result<(), CliError> {
    let principals = BTreeSet::from_iter(declared.unprunable().iter().filter_map(Change::principal));
    if principals.is_empty() {
        return Ok(());
    }

    let names = logbus_actions::list(principals.iter().cloned());
    let message =
        format!("{file}: --prune could never revoke what the manifest grants to {names}, because it is outside `owns`");
    let owns = serde_json::Value::from_iter(declared.owns.iter().cloned().chain(principals));
    Err(CliError::failed(message).with_hint(format!(
        "write `owns: {owns}`, and keep a principal there until it has been pruned; this covers all of its ACLs, so leave \
         a principal that other teams share to a manifest of its own"
    )))
}

/// What a manifest says about the reach of pruning.
pub(super) struct Owns {
    prefixes: Vec<String>,
    has_topics: bool,
    /// The topics, brokers, groups and quotas that it declares outside its prefixes.
    unprunable: BTreeSet<String>,
}

impl Owns {
    pub(super) fn of(declared: &Declared) -> Owns {
        let label = |change: &Change| match change.kind {
            Kind::Broker => format!("configs of broker {}", change.name),
            Kind::Group => format!("configs of group {}", change.name),
            Kind::Quota => format!("quota of {}", change.name),
            Kind::Topic | Kind::User | Kind::Acl => change.name.clone(),
        };

        Owns {
            prefixes: declared.owns.clone(),
            has_topics: declared.topics.is_some(),
            unprunable: declared.unprunable().iter().map(label).collect(),
        }
    }

    /// Prints what pruning covers and what it keeps.
    pub(super) fn report(&self, differences: &Differences) {
        if self.prefixes.is_empty() {
            if self.has_topics {
                note!("note: no topics are pruned, because the manifest lists no topic prefixes in `owns`");
            }
            let is_unnamed = |change: &&Change| {
                change.action == Action::Delete && matches!(change.kind, Kind::Acl | Kind::User | Kind::Quota)
            };
            if let Some(counts) = counts(&Vec::from_iter(differences.changes.iter().filter(is_unnamed))) {
                let effect = format!("without `owns`, --prune covers all teams, and deletes {counts}");
                note::warning(&Warning::effect(effect));
            }
        } else if self.has_topics && self.prefixes.iter().any(String::is_empty) {
            let effect = "`owns` has an empty prefix, so every topic that the manifest omits is pruned";
            note::warning(&Warning::effect(effect));
        }

        if !self.unprunable.is_empty() {
            let names = logbus_actions::list(self.unprunable.iter().cloned());
            let fact = format!("--prune will never remove what the manifest declares outside `owns`: {names}");
            note::warning(&Warning::observation(fact));
        }
        if let Some(counts) = counts(&Vec::from_iter(&differences.unowned)) {
            note!("note: --prune keeps what is outside `owns`: {counts}");
        }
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
