//! ACL evaluation (`StandardAuthorizerData.java`). DENY takes precedence over ALLOW.
//!
//! ACLs are indexed once, by principal and then by resource name, so a check costs a few lookups regardless of their
//! number.

use core::net::IpAddr;
use std::collections::HashMap;

use foldhash::fast::RandomState;
use logbus_model::Principal;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_wire::records::metadata::AccessControlEntryRecord;

use super::WILDCARD;
use super::hosts::Hosts;
use super::pattern_index::PatternIndex;

/// Resource name that no ACL is likely to name. Kafka uses it to check for access to a whole resource type.
const PROBE_RESOURCE_NAME: &str = "hardcode";

/// All ACLs, indexed for authorization.
#[derive(Debug, Default)]
pub struct AccessRules {
    entries: Vec<AccessControlEntryRecord>,
    /// Indexes into `grants`.
    principals: HashMap<Principal, usize, RandomState>,
    /// Index of `User:*`.
    wildcard: Option<usize>,
    grants: Vec<ByResourceType<Vec<Rule>>>,
    /// Resource patterns that have an ACL for any principal.
    protected: ByResourceType<()>,
}

/// Few resource types have ACLs, so a list is smaller than a map.
type ByResourceType<T> = Vec<(ResourceType, PatternIndex<T>)>;

/// One ACL of a principal on a resource pattern.
#[derive(Clone, Copy, Debug)]
struct Rule {
    hosts: Hosts,
    operation: Operation,
    allows: bool,
    /// Index of the full record in `entries`.
    entry: usize,
}

/// A principal and client address, resolved once against [`AccessRules`].
#[derive(Clone, Copy, Debug)]
pub struct ResolvedPrincipal {
    host: IpAddr,
    own: Option<usize>,
    wildcard: Option<usize>,
}

/// The result of evaluating ACLs, with the ACL that decided it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict<'a> {
    /// This ACL denies the operation.
    Denied(&'a AccessControlEntryRecord),
    /// This ACL allows the operation, and none denies it.
    Allowed(&'a AccessControlEntryRecord),
    /// The resource has ACLs, but none allows the operation.
    NotAllowed,
    /// The resource has no ACLs, so `allow.everyone.if.no.acl.found` decides.
    NoEntry,
}

impl Verdict<'_> {
    /// Returns whether the operation is allowed. `is_open` is the default for resources without ACLs.
    pub const fn allows(self, is_open: bool) -> bool {
        match self {
            Verdict::Allowed(_) => true,
            Verdict::NoEntry => is_open,
            Verdict::Denied(_) | Verdict::NotAllowed => false,
        }
    }
}

fn find_or_insert<T>(kinds: &mut ByResourceType<T>, kind: ResourceType) -> &mut PatternIndex<T> {
    let at = kinds.iter().position(|(of, _)| *of == kind).unwrap_or_else(|| {
        kinds.push((kind, PatternIndex::default()));
        kinds.len() - 1
    });
    &mut kinds[at].1
}

fn find<T>(kinds: &ByResourceType<T>, kind: ResourceType) -> Option<&PatternIndex<T>> {
    kinds.iter().find(|(of, _)| *of == kind).map(|(_, names)| names)
}

impl Rule {
    /// Returns whether the rule allows or denies an operation, or `None` if it does not apply. Allowing Read, Write,
    /// Delete or Alter implies Describe. Denying them does not deny Describe.
    fn evaluate(&self, operation: Operation) -> Option<bool> {
        use Operation as O;
        let applies = self.operation == O::All
            || self.operation == operation
            || self.allows
                && match operation {
                    O::Describe => matches!(self.operation, O::Read | O::Write | O::Delete | O::Alter),
                    O::DescribeConfigs => self.operation == O::AlterConfigs,
                    _ => false,
                };
        applies.then_some(self.allows)
    }
}

impl AccessRules {
    /// Builds the index.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a AccessControlEntryRecord>) -> AccessRules {
        let mut rules = AccessRules::default();
        for entry in entries {
            // A principal without a colon matches no user. The controller never writes one.
            let Some((kind, name)) = entry.principal.split_once(':') else { continue };
            let principal = Principal { kind: kind.to_owned(), name: name.to_owned() };
            let resource = ResourceType::from_code(entry.resource_type);
            let pattern = PatternType::from_code(entry.pattern_type);
            let rule = Rule {
                hosts: Hosts::parse(&entry.host),
                operation: Operation::from_code(entry.operation),
                allows: Permission::from_code(entry.permission_type) == Permission::Allow,
                entry: rules.entries.len(),
            };
            let index = *rules.principals.entry(principal).or_insert_with(|| {
                rules.grants.push(ByResourceType::new());
                rules.grants.len() - 1
            });
            find_or_insert(&mut rules.grants[index], resource).entry(&entry.resource_name, pattern).push(rule);
            find_or_insert(&mut rules.protected, resource).entry(&entry.resource_name, pattern);
            rules.entries.push(entry.clone());
        }
        let wildcard = Principal { kind: "User".to_owned(), name: WILDCARD.to_owned() };
        rules.wildcard = rules.principals.get(&wildcard).copied();
        rules
    }

    /// Resolves the ACLs that apply to a principal connecting from `host`.
    pub fn resolve(&self, principal: &Principal, host: IpAddr) -> ResolvedPrincipal {
        let own = self.principals.get(principal).copied();
        ResolvedPrincipal { host: host.to_canonical(), own, wildcard: self.wildcard }
    }

    /// Returns the rules that apply to a principal for one resource type.
    fn rules_for(
        &self,
        principal: ResolvedPrincipal,
        kind: ResourceType,
    ) -> impl Iterator<Item = &PatternIndex<Vec<Rule>>> {
        let own = principal.own.filter(|own| Some(*own) != principal.wildcard);
        own.into_iter().chain(principal.wildcard).filter_map(move |at| find(self.grants.get(at)?, kind))
    }

    /// Authorizes an operation on a resource.
    pub fn authorize(
        &self,
        principal: ResolvedPrincipal,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> Verdict<'_> {
        let mut allowed = None;
        for names in self.rules_for(principal, kind) {
            for rule in names.matching(name).flatten().filter(|rule| rule.hosts.contain(principal.host)) {
                match rule.evaluate(operation) {
                    Some(false) => return Verdict::Denied(&self.entries[rule.entry]),
                    Some(true) => allowed = Some(rule.entry),
                    None => {}
                }
            }
        }
        if let Some(entry) = allowed {
            return Verdict::Allowed(&self.entries[entry]);
        }
        let is_protected = find(&self.protected, kind).is_some_and(|names| names.matching(name).next().is_some());
        if is_protected { Verdict::NotAllowed } else { Verdict::NoEntry }
    }

    /// Returns whether the operation may be allowed on at least one resource of a type
    /// (`Authorizer.authorizeByResourceType`).
    pub fn allows_somewhere(
        &self,
        principal: ResolvedPrincipal,
        operation: Operation,
        kind: ResourceType,
        is_open: bool,
    ) -> bool {
        if self.authorize(principal, operation, kind, PROBE_RESOURCE_NAME).allows(is_open) {
            return true;
        }
        let (mut allowed, mut denied): (PatternIndex<bool>, PatternIndex<bool>) = Default::default();
        for (name, pattern, rules) in self.rules_for(principal, kind).flat_map(PatternIndex::iter) {
            let applies = |rule: &&Rule| matches!(rule.operation, Operation::All) || rule.operation == operation;
            for rule in rules.iter().filter(applies).filter(|rule| rule.hosts.contain(principal.host)) {
                if !rule.allows && pattern == PatternType::Literal && name == WILDCARD {
                    return false;
                }
                *if rule.allows { &mut allowed } else { &mut denied }.entry(name, pattern) = true;
            }
        }
        let is_usable = |(name, pattern, _): (&str, PatternType, &bool)| {
            let is_denied = |(denied_name, denied_pattern, _): (&str, PatternType, &bool)| match denied_pattern {
                PatternType::Prefixed => name.starts_with(denied_name),
                _ => pattern == PatternType::Literal && name == denied_name,
            };
            (pattern == PatternType::Literal && name == WILDCARD) || !denied.iter().any(is_denied)
        };
        allowed.iter().any(is_usable)
    }
}

#[cfg(test)]
mod tests;
