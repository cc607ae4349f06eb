//! Refuses a manifest that changes what is outside its `owns`, or leaves access to a principal that has left it.

use std::collections::{BTreeMap, BTreeSet};

use super::Differences;
use crate::{ActionError, Result, list};
use logbus_client::Cluster;
use logbus_ops::manifest::{self, Change, Comparison, Declared, Kind, Kinds};

/// Fails if a change is outside `owns`.
pub(super) fn check_owned(declared: &Declared, differences: &Differences) -> Result<()> {
    let of_cluster = differences.changes.iter().filter(|change| !declared.may_change(change)).map(label);
    let subjects = differences.subjects.iter().filter(|change| !declared.may_change_name(&change.subject));
    let outside = BTreeSet::from_iter(of_cluster.chain(subjects.map(|change| format!("subject {}", change.subject))));
    if outside.is_empty() {
        return Ok(());
    }

    let message = format!("the manifest would change what is outside its `owns`: {}", list(outside));
    Err(ActionError::blocked(message, "remove that from the manifest, add it to `owns` if it is yours, or add --force"))
}

/// Fails if pruning would leave a principal that the manifest no longer has with some of its access.
pub(super) async fn check_leavers(cluster: &Cluster, declared: &Declared, compared: &Comparison) -> Result<()> {
    let mut in_omitted_sections = Vec::new();
    if let Some(omitted) = declared.omitted_access() {
        let read = Box::pin(manifest::read(cluster, Kinds { lenient: true, ..Kinds::of(&omitted) })).await?;
        in_omitted_sections = manifest::compare(&omitted, &read, true).changes;
    }

    let mut kept: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for change in declared.kept_by_leavers(compared, &in_omitted_sections) {
        let section = match change.kind {
            Kind::User => "credentials",
            Kind::Quota => "quotas",
            _ => "ACLs",
        };
        kept.entry(change.principal().unwrap_or_default()).or_default().insert(section);
    }
    if kept.is_empty() {
        return Ok(());
    }

    let each = kept.into_iter().map(|(principal, what)| format!("{principal} ({})", Vec::from_iter(what).join(", ")));
    let message = format!("--prune would leave access to a principal that the manifest no longer has: {}", list(each));
    let hint = "to revoke it all, keep the principal in `owns`, and keep the sections, as in `users: {}`, `acls: {}` and \
                `quotas: []`; if the principal is another team's, add --force";
    Err(ActionError::blocked(message, hint))
}

fn label(change: &Change) -> String {
    let name = &change.name;
    match change.kind {
        Kind::Topic => format!("topic {name}"),
        Kind::Broker => format!("the configs of broker {name}"),
        Kind::Group => format!("the configs of group {name}"),
        Kind::Quota => format!("the quota of {name}"),
        Kind::User => format!("user {name}"),
        Kind::Acl => format!("an ACL of {name}"),
    }
}
