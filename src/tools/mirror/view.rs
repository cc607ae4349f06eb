//! Says whether ACLs may hide topics or groups that a copy selects.

use logbus_client::{ClientError, ErrorKind};
use logbus_ops::topic_patterns::is_pattern;

use crate::{Plan, Result};

/// Returns a sentence about what the source may be hiding.
pub(crate) async fn gap(plan: &Plan) -> Result<Option<String>> {
    let source = &plan.template.source;
    let groups = plan.groups.as_deref().unwrap_or_default();
    if !is_pattern(&plan.from) && groups.is_empty() {
        return Ok(None);
    }
    let mut view = source.visibility().await?;
    // A principal with an ACL on a prefix sees all of `prefix*`. One that may read the ACLs may have found a deny rule.
    let may_probe = !view.cluster;
    let probe = |pattern: &str| match pattern.strip_suffix('*').filter(|prefix| may_probe && !is_pattern(prefix)) {
        Some(prefix) => Some(format!("{prefix}-logbus-access-probe")),
        None => (!is_pattern(pattern)).then(|| pattern.to_owned()),
    };
    if let Some(name) = probe(&plan.from).filter(|_| !view.all_topics) {
        view.all_topics = is_allowed(source.check_not_hidden(&[name]).await)?;
    }
    if let Some(names) =
        groups.iter().map(|group| probe(group)).collect::<Option<Vec<_>>>().filter(|_| !view.all_groups)
    {
        view.all_groups = true;
        for name in names {
            view.all_groups &= is_allowed(source.check_group_not_hidden(&name).await)?;
        }
    }
    Ok(view.ignoring_cluster().gap().map(|gap| format!("in the source, {gap}")))
}

fn is_allowed(result: Result<(), ClientError>) -> Result<bool> {
    match result {
        Err(error) if error.kind() == ErrorKind::Denied => Ok(false),
        result => Ok(result.map(|()| true)?),
    }
}
