//! Finds the topics that a group's consumers may not read.
//!
//! Kafka reports neither denied requests nor a member's principal. The ACLs that name a group show whose it is, though.

use std::collections::{BTreeMap, BTreeSet};

use super::{Suspect, if_allowed};
use crate::group::details::MissingAcl;
use logbus_client::Cluster;
use logbus_ops::acls::{self, Acl, Filter, Operation, PatternType, Permission, ResourceType};
use logbus_ops::authorization::{self, Seen};
use logbus_ops::cluster::Side;

const WILDCARD: &str = "*";
const ANY_USER: &str = "User:*";
const OPEN_WITHOUT_ACLS: &str = "allow.everyone.if.no.acl.found";

/// Returns the missing ACLs by group, or `None` if a request has failed.
pub(super) async fn missing<'a>(
    cluster: &Cluster,
    suspects: &[Suspect<'a>],
) -> Option<BTreeMap<&'a str, Vec<MissingAcl>>> {
    let filter = Filter::default();
    let listing = acls::list(cluster, Side::Brokers, &filter);
    let all = if_allowed(cluster, logbus_client::Permission::DescribeCluster, listing).await?;

    let mut by_group = BTreeMap::new();
    for suspect in suspects {
        let group = suspect.group.group.as_str();
        let topics = BTreeSet::from_iter(suspect.rows.iter().map(|row| row.topic.as_str()));
        by_group.insert(group, Vec::from_iter(topics.into_iter().filter_map(|topic| missing_acl(&all, group, topic))));
    }

    // The first ACL on a topic that is open to everyone would lock out its other clients.
    let has_acls = |missing: &MissingAcl| all.iter().any(|acl| matches(acl, ResourceType::Topic, &missing.topic));
    if !by_group.values().flatten().all(has_acls) && may_be_open(cluster, all.first()?).await {
        by_group.values_mut().for_each(|missing| missing.retain(has_acls));
    }
    Some(by_group)
}

async fn may_be_open(cluster: &Cluster, any: &Acl) -> bool {
    let Ok(known) = authorization::about(cluster, &any.pattern, &[OPEN_WITHOUT_ACLS]).await else { return true };
    match &known.settings[..] {
        [Seen::Unset] => false,
        [Seen::Value(value)] => !value.eq_ignore_ascii_case("false"),
        _ => true,
    }
}

fn matches(acl: &Acl, kind: ResourceType, name: &str) -> bool {
    let pattern = &acl.pattern;
    pattern.kind == kind
        && match pattern.pattern {
            PatternType::Prefixed => name.starts_with(&pattern.name),
            _ => pattern.name == name || pattern.name == WILDCARD,
        }
}

/// Returns one of the group's principals, if none of them may read the topic.
fn missing_acl(all: &[Acl], group: &str, topic: &str) -> Option<MissingAcl> {
    let about_reads = |kind, name| {
        let is_read = |acl: &&Acl| matches!(acl.entry.operation, Operation::Read | Operation::All);
        Vec::from_iter(all.iter().filter(is_read).filter(|acl| matches(acl, kind, name)))
    };

    // An ACL for all groups is that of an operator or a tool.
    let names_group = |acl: &&Acl| acl.entry.permission == Permission::Allow && acl.pattern.name != WILDCARD;
    let of_group = about_reads(ResourceType::Group, group).into_iter().filter(names_group);
    let principals = BTreeSet::from_iter(of_group.map(|acl| acl.entry.principal.as_str()));

    let of_topic = about_reads(ResourceType::Topic, topic);
    let entries = |principal: &str, permission| {
        let all = of_topic.iter().map(|acl| &acl.entry).filter(|entry| entry.permission == permission);
        Vec::from_iter(all.filter(|entry| entry.principal == principal || entry.principal == ANY_USER))
    };
    let is_denied = |principal: &str| entries(principal, Permission::Deny).iter().any(|entry| entry.host == WILDCARD);
    let may_read = |principal: &&str| !entries(principal, Permission::Allow).is_empty() && !is_denied(principal);
    if principals.contains(ANY_USER) || principals.iter().any(may_read) {
        return None;
    }

    let principal = *principals.first()?;
    Some(MissingAcl { principal: principal.to_owned(), topic: topic.to_owned(), is_denied: is_denied(principal) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ResourceType::{Group, Topic};
    use logbus_ops::acls::{Entry, Pattern};

    fn allow(user: &str, kind: ResourceType, name: &str) -> Acl {
        let (name, pattern) = match name.strip_suffix("..") {
            Some(prefix) => (prefix, PatternType::Prefixed),
            None => (name, PatternType::Literal),
        };
        let principal = format!("User:{user}");
        let entry =
            Entry { principal, host: WILDCARD.into(), operation: Operation::Read, permission: Permission::Allow };
        Acl { pattern: Pattern { kind, name: name.to_owned(), pattern }, entry }
    }

    fn missing_beside(others: &[Acl]) -> Option<MissingAcl> {
        missing_acl(&[&[allow("ledger", Group, "ledger")], others].concat(), "ledger", "postings")
    }

    #[test]
    fn an_operator_who_may_read_everything_does_not_hide_a_missing_acl() {
        let missing = missing_beside(&[allow("admin", Group, "*"), allow("admin", Topic, "*")]).unwrap();
        assert_eq!((&*missing.principal, missing.is_denied), ("User:ledger", false));
    }

    #[test]
    fn no_acl_is_missing_if_any_principal_of_the_group_may_read_the_topic() {
        assert_eq!(missing_beside(&[allow("ledger", Topic, "post..")]), None);
        assert_eq!(missing_beside(&[allow("*", Topic, "postings")]), None);
        assert_eq!(missing_beside(&[allow("new", Group, "led.."), allow("new", Topic, "postings")]), None);
        assert_eq!(missing_acl(&[], "ledger", "postings"), None);
    }

    #[test]
    fn a_denial_overrides_an_acl_that_allows() {
        let mut deny = allow("ledger", Topic, "postings");
        deny.entry.permission = Permission::Deny;
        assert!(missing_beside(&[allow("ledger", Topic, "*"), deny]).unwrap().is_denied);
    }
}
