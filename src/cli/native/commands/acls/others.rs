//! Points out the prefixed and wildcard ACLs that apply to a resource, which a filter for its name does not select.

use crate::connection::block_on;
use logbus_cli_common::terminal::line_for_err;
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::acls::{self, Acl, Filter, Pattern, PatternType, ResourceType};
use logbus_ops::cluster::Side;

/// Prints a note for each selected resource to which other ACLs of these principals apply. No principal means all.
pub(super) fn report(cluster: &Cluster, side: Side, selected: &[Pattern], principals: &[String]) {
    for resource in selected {
        let Some(option) = option_of(resource.kind) else { continue };
        let filter = Filter { pattern: PatternType::Match, ..Filter::about(resource) };
        // The command has its own result, which a missing note does not spoil.
        let Ok(Ok(mut others)) = block_on(acls::list(cluster, side, &filter)) else { continue };
        others.retain(|acl| !is_selected(acl, resource));
        others.retain(|acl| principals.is_empty() || principals.contains(&acl.entry.principal));
        let Some(first) = others.first() else { continue };

        let origin = match first.pattern.pattern {
            PatternType::Prefixed => format!("the prefix {}", first.pattern.name),
            _ => format!("the name {}", first.pattern.name),
        };
        let is_only_origin = others.iter().all(|acl| acl.pattern == first.pattern);
        let message = format!(
            "{} {} is also covered by {} on {origin}{}",
            resource.kind.spoken(),
            resource.name,
            plural(others.len(), "ACL"),
            if is_only_origin { "" } else { " and on other patterns" },
        );
        note!("note: {}", line_for_err(&message));

        let command = SuggestedCommand::new("acls list").option(option, &resource.name).flag("--applying");
        note!("next: {command}");
    }
}

fn is_selected(acl: &Acl, resource: &Pattern) -> bool {
    let has_type = resource.pattern == PatternType::Any || resource.pattern == acl.pattern.pattern;
    has_type && acl.pattern.name == resource.name
}

/// Returns the option that selects a resource of this type by its name.
const fn option_of(kind: ResourceType) -> Option<&'static str> {
    match kind {
        ResourceType::Topic => Some("--topic"),
        ResourceType::Group => Some("--group"),
        ResourceType::TransactionalId => Some("--transactional-id"),
        ResourceType::DelegationToken => Some("--token"),
        ResourceType::User => Some("--user"),
        ResourceType::Cluster | ResourceType::Any | ResourceType::Unknown => None,
    }
}
