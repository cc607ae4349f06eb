//! ACL rules in a manifest, grouped by principal and with several operations per rule.
//!
//! A cluster stores one ACL per operation and resource. Rules are expanded into these ACLs to compare and apply them,
//! and ACLs are grouped into rules for export.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::spec::Scalar;
use crate::acls::{self, Acl, CLUSTER_NAME, Entry, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_model::CollectRows as _;

/// Rules by principal, such as `User:alice`.
pub type DeclaredAcls = BTreeMap<String, Vec<DeclaredAcl>>;

/// A rule that allows or denies operations on some resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DeclaredAcl {
    /// The allowed operations.
    #[serde(skip_serializing_if = "AclGrants::is_empty")]
    pub allow: AclGrants,
    /// The denied operations. A denial overrides any rule that allows them.
    #[serde(skip_serializing_if = "AclGrants::is_empty")]
    pub deny: AclGrants,
    /// Topic names. A trailing `*` matches a prefix, and `*` alone matches all.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub topic: Names,
    /// Groups.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub group: Names,
    /// Transactional IDs.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub transactional_id: Names,
    /// Delegation tokens.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub token: Names,
    /// Users for whom the principal creates delegation tokens.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub user: Names,
    /// Whether the rule applies to the cluster resource.
    #[serde(skip_serializing_if = "is_false")]
    pub cluster: bool,
    /// Client addresses that the rule applies to. Empty means all.
    #[serde(skip_serializing_if = "Names::is_empty")]
    pub host: Names,
    /// Whether a trailing `*` is part of the names.
    #[serde(skip_serializing_if = "is_false")]
    pub literal: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_false(flag: &bool) -> bool {
    !*flag
}

/// A set of operations, written as one string (`read describe`) or as a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclGrants(Vec<Access>);

/// One name, or a list of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names(Vec<String>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Operation(Operation),
    /// All operations that a producer needs.
    Produce,
    /// All operations that a consumer needs.
    Consume,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum OneOrMany {
    One(Scalar),
    Many(Vec<Scalar>),
}

impl OneOrMany {
    fn read<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
        Ok(match OneOrMany::deserialize(input)? {
            OneOrMany::One(one) => vec![one.0],
            OneOrMany::Many(all) => all.into_iter().map(|one| one.0).collect(),
        })
    }
}

impl Names {
    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Names, D::Error> {
        OneOrMany::read(input).map(Names)
    }
}

impl Serialize for Names {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match &self.0[..] {
            [one] => out.serialize_str(one),
            all => out.collect_seq(all),
        }
    }
}

impl AclGrants {
    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for AclGrants {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<AclGrants, D::Error> {
        let texts = OneOrMany::read(input)?;
        let words = texts.iter().flat_map(|text| text.split([' ', ','])).filter(|word| !word.is_empty());
        words.map(Access::parse).collect::<Result<_, _>>().map(AclGrants).map_err(serde::de::Error::custom)
    }
}

impl Serialize for AclGrants {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let words: Vec<String> = self.0.iter().map(|right| right.word()).collect();
        out.serialize_str(&words.join(" "))
    }
}

impl Access {
    fn parse(word: &str) -> Result<Access, String> {
        match word {
            "produce" => Ok(Access::Produce),
            "consume" => Ok(Access::Consume),
            _ => Operation::parse(word)
                .map(Access::Operation)
                .map_err(|e| format!("{e} (produce and consume are also accepted)")),
        }
    }

    fn word(self) -> String {
        match self {
            Access::Operation(operation) => operation.typed(),
            Access::Produce => "produce".into(),
            Access::Consume => "consume".into(),
        }
    }

    /// Returns the ACLs that allow or deny this operation or role.
    fn to_acls(
        self,
        patterns: &[Pattern],
        principals: &[String],
        hosts: &[String],
        permission: Permission,
    ) -> Vec<Acl> {
        let needed = match self {
            Access::Produce => acls::producer(patterns, false, principals, hosts),
            Access::Consume => acls::consumer(patterns, principals, hosts),
            Access::Operation(operation) => {
                let entries = Entry::of(principals, hosts, &[operation], permission);
                patterns.iter().map(|pattern| (pattern.clone(), entries.clone())).collect()
            }
        };
        let line = |(pattern, entries): (Pattern, Vec<Entry>)| {
            entries.into_iter().map(move |entry| Acl { pattern: pattern.clone(), entry })
        };
        needed.into_iter().flat_map(line).collect()
    }
}

impl DeclaredAcl {
    fn patterns(&self) -> Vec<Pattern> {
        let named = [
            (&self.topic, ResourceType::Topic),
            (&self.group, ResourceType::Group),
            (&self.transactional_id, ResourceType::TransactionalId),
            (&self.token, ResourceType::DelegationToken),
            (&self.user, ResourceType::User),
        ];
        let mut found: Vec<Pattern> = Vec::new();
        for (names, kind) in named {
            found.extend(names.0.iter().map(|name| match name.strip_suffix('*') {
                Some(beginning) if !beginning.is_empty() && !self.literal => {
                    Pattern { kind, name: beginning.to_owned(), pattern: PatternType::Prefixed }
                }
                _ => Pattern { kind, name: name.clone(), pattern: PatternType::Literal },
            }));
        }
        if self.cluster {
            let kind = ResourceType::Cluster;
            let pattern = PatternType::Literal;
            found.push(Pattern { kind, name: CLUSTER_NAME.to_owned(), pattern });
        }
        found
    }

    /// Returns the ACLs for each operation or role of the rule.
    fn acls_by_access(&self, principal: &str) -> Vec<(Access, Vec<Acl>)> {
        let patterns = self.patterns();
        let principals = [principal.to_owned()];
        let anywhere = ["*".to_owned()];
        let hosts = if self.host.is_empty() { &anywhere[..] } else { &self.host.0 };
        let of = |permissions: &AclGrants, permission| -> Vec<(Access, Vec<Acl>)> {
            permissions
                .0
                .iter()
                .map(|right| (*right, right.to_acls(&patterns, &principals, hosts, permission)))
                .collect()
        };
        [of(&self.allow, Permission::Allow), of(&self.deny, Permission::Deny)].concat()
    }

    fn check(&self, principal: &str) -> Result<(), String> {
        let patterns = self.patterns();
        if patterns.is_empty() {
            return Err("a rule names no resource: add topic, group, transactional_id, cluster, token or user".into());
        }
        if self.allow.is_empty() && self.deny.is_empty() {
            return Err(format!("the rule for {} has neither allow nor deny", patterns[0]));
        }
        if self.deny.0.iter().any(|right| matches!(right, Access::Produce | Access::Consume)) {
            return Err("produce and consume can only be allowed: list the individual operations to deny".into());
        }
        let lines = self.acls_by_access(principal);
        if let Some((right, _)) = lines.iter().find(|(_, lines)| lines.is_empty()) {
            return Err(format!("{} does not apply to {}", right.word(), patterns[0]));
        }
        for pattern in &patterns {
            let mut about = lines.iter().flat_map(|(_, lines)| lines).filter(|acl| acl.pattern == *pattern).peekable();
            if about.peek().is_none() {
                return Err(format!("no operation in the rule applies to {pattern}"));
            }
            about.try_for_each(|acl| pattern.kind.check(acl.entry.operation))?;
        }
        Ok(())
    }
}

/// Rejects rules that are invalid or have no effect.
pub(super) fn check(declared: &DeclaredAcls) -> Result<(), String> {
    for (principal, rules) in declared {
        let about = |why: String| format!("acls: {principal}: {why}");
        acls::parse_principal(principal)
            .map_err(|_| about("a principal must be TYPE:NAME, such as User:alice".into()))?;
        rules.iter().try_for_each(|rule| rule.check(principal)).map_err(about)?;
    }
    Ok(())
}

/// Expands rules into ACLs.
pub(super) fn expand(declared: &DeclaredAcls) -> BTreeSet<Acl> {
    let rules = declared.iter().flat_map(|(principal, rules)| rules.iter().map(move |rule| (principal, rule)));
    rules.flat_map(|(principal, rule)| rule.acls_by_access(principal)).flat_map(|(_, lines)| lines).to_set()
}

/// Groups ACLs into equivalent rules, one for all operations of a principal on a resource.
pub(super) fn group_into_rules(lines: Vec<Acl>) -> DeclaredAcls {
    let mut together: BTreeMap<(String, Pattern, String, Permission), Vec<Access>> = BTreeMap::new();
    for Acl { pattern, entry } in lines {
        let key = (entry.principal, pattern, entry.host, entry.permission);
        together.entry(key).or_default().push(Access::Operation(entry.operation));
    }
    let mut declared = DeclaredAcls::new();
    for ((principal, pattern, host, permission), permissions) in together {
        let mut rule = DeclaredAcl::default();
        let is_prefix = pattern.pattern == PatternType::Prefixed;
        rule.literal = !is_prefix && pattern.name.len() > 1 && pattern.name.ends_with('*');
        let name = Names(vec![if is_prefix { format!("{}*", pattern.name) } else { pattern.name }]);
        match pattern.kind {
            ResourceType::Topic => rule.topic = name,
            ResourceType::Group => rule.group = name,
            ResourceType::TransactionalId => rule.transactional_id = name,
            ResourceType::DelegationToken => rule.token = name,
            ResourceType::User => rule.user = name,
            ResourceType::Cluster => rule.cluster = true,
            ResourceType::Unknown | ResourceType::Any => continue,
        }
        if host != "*" {
            rule.host = Names(vec![host]);
        }
        match permission {
            Permission::Deny => rule.deny = AclGrants(permissions),
            _ => rule.allow = AclGrants(permissions),
        }
        declared.entry(principal).or_default().push(rule);
    }
    declared
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Declared;

    fn lines(rules: &str) -> Vec<String> {
        let declared = Declared::parse(&format!("acls: {{'User:a': [{rules}]}}")).unwrap();
        let line = |acl: Acl| {
            let Entry { host, operation, permission, .. } = acl.entry;
            format!(
                "{} {} on {:?} {} from {host}",
                permission.word(),
                operation.word(),
                acl.pattern.pattern,
                acl.pattern
            )
        };
        expand(&declared.acls.unwrap()).into_iter().map(line).collect()
    }

    #[test]
    fn a_rule_expands_to_each_operation_on_each_resource() {
        assert_eq!(
            lines("{allow: read describe, topic: [clicks, team.*]}"),
            [
                "Allow Read on Literal topic clicks from *",
                "Allow Describe on Literal topic clicks from *",
                "Allow Read on Prefixed topic team.* from *",
                "Allow Describe on Prefixed topic team.* from *",
            ]
        );
        assert_eq!(
            lines(
                "{allow: consume, topic: clicks, group: '*'}, {deny: [alter-configs], cluster: true, host: 10.0.0.1}"
            ),
            [
                "Allow Read on Literal topic clicks from *",
                "Allow Describe on Literal topic clicks from *",
                "Allow Read on Literal group * from *",
                "Deny AlterConfigs on Literal cluster from 10.0.0.1",
            ]
        );
    }

    #[test]
    fn acls_are_grouped_into_equivalent_rules() {
        let written = "acls: {'User:a': [{deny: write, topic: clicks}, {allow: read describe, topic: clicks},
            {allow: all, topic: team.*, host: 10.0.0.1}, {allow: read, group: '*'},
            {allow: read, group: odd*, literal: true}, {allow: create, cluster: true}]}";
        let declared = Declared::parse(written).unwrap().acls.unwrap();
        let expanded = expand(&declared);
        let folded = group_into_rules(expanded.iter().cloned().collect());
        assert_eq!(expand(&folded), expanded);
        assert_eq!(folded["User:a"].len(), declared["User:a"].len());
        let json = serde_json::to_string(&folded).unwrap();
        assert!(json.contains(r#"{"allow":"read describe","topic":"clicks"}"#), "{json}");
        assert!(json.contains(r#"{"allow":"read","group":"odd*","literal":true}"#), "{json}");
        let read: DeclaredAcls = serde_json::from_str(&json).unwrap();
        assert_eq!(read, folded);
    }

    #[test]
    fn rejects_invalid_and_ineffective_rules() {
        for (rule, why) in [
            ("{allow: idempotent-write, topic: t}", "a topic does not support the operation idempotent-write"),
            ("{allow: raed, topic: t}", "unknown operation raed"),
            ("{allow: read}", "names no resource"),
            ("{topic: t}", "neither allow nor deny"),
            ("{allow: produce, topic: t, group: g}", "no operation in the rule applies to group g"),
            ("{allow: read produce, group: g}", "produce does not apply to group g"),
            ("{deny: consume, topic: t}", "can only be allowed"),
            ("{allow: read, topics: t}", "topics"),
        ] {
            let refused = Declared::parse(&format!("acls: {{'User:a': [{rule}]}}")).unwrap_err().to_string();
            assert!(refused.contains(why), "{rule}: {refused}");
        }
        let refused = Declared::parse("acls: {alice: []}").unwrap_err().to_string();
        assert_eq!(refused, "acls: alice: a principal must be TYPE:NAME, such as User:alice");
    }
}
