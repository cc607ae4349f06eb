//! Finds out whether ACLs may hide topics or groups that a transfer selects.

use logbus_client::{ClientError, Cluster, ErrorKind};
use logbus_ops::Result;
use logbus_ops::topic_patterns::is_pattern;
use logbus_shortfall::{Part, Shortfall};

/// Returns a shortfall if the principal may not see every topic that matches these patterns.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn topics(cluster: &Cluster, patterns: &[String]) -> Result<Option<Shortfall>> {
    // A request that names a hidden topic fails by itself.
    let patterns = Vec::from_iter(patterns.iter().filter(|text| is_pattern(text)).cloned());
    if patterns.is_empty() {
        return Ok(None);
    }
    let view = cluster.visibility().await?;
    let sees_all = match probes(&patterns, view.cluster) {
        Some(names) if !view.all_topics => is_allowed(cluster.check_not_hidden(&names).await)?,
        _ => view.all_topics,
    };
    Ok((!sees_all).then(|| partial_view(Part::Topics, "topics")))
}

/// Like [`topics`], for groups.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn groups(cluster: &Cluster, patterns: &[String]) -> Result<Option<Shortfall>> {
    if patterns.is_empty() {
        return Ok(None);
    }
    let view = cluster.visibility().await?;
    if view.all_groups {
        return Ok(None);
    }
    let Some(names) = probes(patterns, view.cluster) else { return Ok(Some(partial_view(Part::Groups, "groups"))) };
    for name in names {
        if !is_allowed(cluster.check_group_not_hidden(&name).await)? {
            return Ok(Some(partial_view(Part::Groups, "groups")));
        }
    }
    Ok(None)
}

fn partial_view(part: Part, resources: &str) -> Shortfall {
    let fact = format!("the view is partial: this principal may not describe all {resources}");
    Shortfall::new(
        part,
        fact,
        format!("use a principal that may, or select only the {resources} that this one may read"),
    )
}

/// Returns names that the principal can describe only if it sees everything that the patterns match. An ACL on a
/// prefix covers all of `prefix*`. A principal that may read the ACLs may have found a deny rule within that prefix.
fn probes(patterns: &[String], may_read_acls: bool) -> Option<Vec<String>> {
    let probe = |pattern: &String| match pattern.strip_suffix('*') {
        Some(prefix) if !may_read_acls && !is_pattern(prefix) => Some(format!("{prefix}-logbus-access-probe")),
        _ => (!is_pattern(pattern)).then(|| pattern.clone()),
    };
    patterns.iter().map(probe).collect()
}

fn is_allowed(result: Result<(), ClientError>) -> Result<bool> {
    match result {
        Err(error) if error.kind() == ErrorKind::Denied => Ok(false),
        result => Ok(result.map(|()| true)?),
    }
}
