//! Finds out whether ACLs may hide topics or groups that a transfer selects.
//!
//! A broker reports a denial for a name whether or not the resource exists. So this describes one name for each part of
//! the selection that ACLs can treat differently.

use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{ClientError, Cluster, ErrorKind, glob_matches};
use logbus_model::acl::{PatternType, ResourceType};
use logbus_model::{ErrorCode, TopicName};
use logbus_ops::acls::{self, Filter, Pattern};
use logbus_ops::cluster::Side;
use logbus_ops::topic_patterns::is_pattern;
use logbus_ops::{OpsError, Result};

/// The end of a name that has no ACL of its own.
const PROBE_SUFFIX: &str = "-logbus-access-probe";

/// Returns a shortfall if the principal may not see every topic that matches `include` and not `exclude`.
/// `known` has names from earlier runs, which reveal a deny rule also to a principal that cannot list the ACLs.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn topics(
    cluster: &Cluster,
    include: &[String],
    exclude: &[String],
    known: &[String],
) -> Result<Option<Shortfall>> {
    // A request that names a hidden topic fails by itself.
    let include = Vec::from_iter(include.iter().filter(|text| is_pattern(text)).cloned());
    if include.is_empty() {
        return Ok(None);
    }
    let mut names = probes(&include, exclude, &acl_patterns(cluster, ResourceType::Topic, known).await?);
    names.retain(|name| TopicName::new(name).is_ok());
    let hint = "use a principal that may, or select only the topics that this one may read, or --exclude the others";
    let fact = "the view is partial: this principal may not describe all topics";
    Ok(hides_a_topic(cluster, &names).await?.then(|| Shortfall::new(Part::Topics, fact, hint)))
}

/// Like [`topics`], for groups.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn groups(cluster: &Cluster, patterns: &[String], known: &[String]) -> Result<Option<Shortfall>> {
    if patterns.is_empty() {
        return Ok(None);
    }
    let names = probes(patterns, &[], &acl_patterns(cluster, ResourceType::Group, known).await?);
    let hint = "use a principal that may, or select only the groups that this one may read";
    let fact = "the view is partial: this principal may not describe all groups";
    Ok(cluster.hides_a_group(&names).await?.then(|| Shortfall::new(Part::Groups, fact, hint)))
}

/// Returns whether the principal may describe only the topics that ACLs name for it, as that of one team does.
pub(crate) async fn is_limited(cluster: &Cluster) -> Result<bool> {
    hides_a_topic(cluster, &[PROBE_SUFFIX.to_owned()]).await
}

/// Returns whether the principal may not describe one of these topics.
pub(crate) async fn hides_a_topic(cluster: &Cluster, names: &[String]) -> Result<bool> {
    is_denied(cluster.check_not_hidden(names).await)
}

/// Returns the resources that have ACLs, or the `known` ones if the principal cannot list the ACLs.
async fn acl_patterns(cluster: &Cluster, kind: ResourceType, known: &[String]) -> Result<Vec<Pattern>> {
    let known =
        || known.iter().map(|name| Pattern { kind, name: name.clone(), pattern: PatternType::Literal }).collect();
    if !cluster.may_describe_cluster().await? {
        return Ok(known());
    }
    match acls::list(cluster, Side::Brokers, &Filter { kind, ..Filter::default() }).await {
        Ok(found) => Ok(found.into_iter().map(|acl| acl.pattern).collect()),
        Err(OpsError::Client(error)) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(Vec::new()),
        Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => Ok(known()),
        Err(error) => Err(error),
    }
}

/// Returns the names that the principal can describe only if it sees the whole selection.
fn probes(include: &[String], exclude: &[String], acls: &[Pattern]) -> Vec<String> {
    let matches = |patterns: &[String], name: &str| patterns.iter().any(|pattern| glob_matches(pattern, name));
    let prefixes = Vec::from_iter(include.iter().filter_map(|text| Some(&text[..text.find(['*', '?'])?])));
    let is_excluded = |prefix: &str| {
        exclude.iter().filter_map(|text| text.strip_suffix('*')).any(|all| !is_pattern(all) && prefix.starts_with(all))
    };
    let mut names = Vec::from_iter(include.iter().filter(|text| !is_pattern(text)).cloned());
    names.extend(prefixes.iter().map(|prefix| format!("{prefix}{PROBE_SUFFIX}")));
    for Pattern { name, pattern, .. } in acls {
        let is_selected = match pattern {
            PatternType::Prefixed => prefixes.iter().any(|prefix| name.starts_with(prefix)) && !is_excluded(name),
            _ => name != "*" && matches(include, name) && !matches(exclude, name),
        };
        // A prefix is a name that its own ACL matches.
        names.extend(is_selected.then(|| name.clone()));
    }
    names.sort();
    names.dedup();
    names
}

fn is_denied(result: Result<(), ClientError>) -> Result<bool> {
    match result {
        Err(error) if error.kind() == ErrorKind::Denied => Ok(true),
        result => Ok(result.map(|()| false)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_acls_within_the_selection_are_probed() {
        let acl = |name: &str, pattern| Pattern { kind: ResourceType::Topic, name: name.to_owned(), pattern };
        let literal = ["*", "shop.secret", "hr"].map(|name| acl(name, PatternType::Literal));
        let acls = [&literal[..], &[acl("shop.pci.", PatternType::Prefixed)]].concat();
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        for (include, exclude, expected) in [
            ("*", "", "@ hr shop.pci. shop.secret"),
            ("*", "hr shop.*", "@"),
            ("shop.*", "shop.secret shop.pci.eu*", "shop.@ shop.pci."),
            ("*.DLT", "", "@ shop.pci."),
            ("billing", "", "billing"),
        ] {
            let found = probes(&words(include), &words(exclude), &acls);
            assert_eq!(found, words(&expected.replace('@', PROBE_SUFFIX)), "{include} without {exclude}");
        }
    }
}
