use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::access::{AccessPolicy, address_text};
use logbus_model::Uuid;

fn principal(name: &str) -> Principal {
    Principal { kind: "User".into(), name: name.into() }
}

/// Parses `allow User:alice read topic orders* 10.0.0.7`. A trailing `*` makes the pattern prefixed.
fn entry(text: &str) -> AccessControlEntryRecord {
    let words: Vec<&str> = text.split(' ').collect();
    let [permission, principal, operation, kind, name, host] = words[..] else { panic!("{text}") };
    let (name, pattern) = match name.strip_suffix('*') {
        Some(name) if !name.is_empty() => (name, PatternType::Prefixed),
        _ => (name, PatternType::Literal),
    };
    AccessControlEntryRecord {
        id: Uuid::ZERO,
        resource_type: ResourceType::from_word(kind).unwrap().code(),
        resource_name: name.into(),
        pattern_type: pattern.code(),
        principal: principal.into(),
        host: host.into(),
        operation: Operation::from_word(operation).unwrap().code(),
        permission_type: Permission::from_word(permission).unwrap().code(),
    }
}

/// Returns the verdict for alice at 10.0.0.7.
fn verdict(entries: &[&str], operation: Operation, kind: ResourceType, name: &str) -> &'static str {
    let entries: Vec<_> = entries.iter().map(|text| entry(text)).collect();
    let rules = AccessRules::new(&entries);
    let resolved = rules.resolve(&principal("alice"), "10.0.0.7".parse().unwrap());
    match rules.authorize(resolved, operation, kind, name) {
        Verdict::Denied(_) => "denied",
        Verdict::Allowed(_) => "allowed",
        Verdict::NotAllowed => "not allowed",
        Verdict::NoEntry => "no entry",
    }
}

#[test]
fn deny_wins_over_allow_for_any_pattern() {
    let read = |entries: &[&str]| verdict(entries, Operation::Read, ResourceType::Topic, "orders");
    assert_eq!(read(&[]), "no entry");
    assert_eq!(read(&["allow User:bob read topic orders *"]), "not allowed");
    assert_eq!(read(&["allow User:bob read topic payments *", "allow User:bob read group orders *"]), "no entry");
    for name in ["orders", "ord*", "*"] {
        assert_eq!(read(&[&format!("allow User:alice read topic {name} *")]), "allowed", "{name}");
        assert_eq!(read(&[&format!("allow User:* all topic {name} 10.0.0.0/8")]), "allowed", "{name}");
        let deny = format!("deny User:* read topic {name} *");
        assert_eq!(read(&["allow User:alice read topic orders *", &deny]), "denied", "{name}");
    }
    assert_eq!(read(&["allow User:alice read topic ordering* *"]), "no entry");
    assert_eq!(read(&["allow User:alice read topic orders 10.0.0.8"]), "not allowed");
    assert_eq!(read(&["deny User:alice write topic orders *", "allow User:alice read topic orders *"]), "allowed");
}

#[test]
fn allow_implies_describe_but_deny_does_not() {
    let describe = |entries: &[&str]| verdict(entries, Operation::Describe, ResourceType::Topic, "t");
    for right in ["read", "write", "delete", "alter", "describe", "all"] {
        assert_eq!(describe(&[&format!("allow User:alice {right} topic t *")]), "allowed", "{right}");
    }
    assert_eq!(describe(&["allow User:alice create topic t *"]), "not allowed");
    assert_eq!(describe(&["deny User:alice read topic t *", "allow User:alice write topic t *"]), "allowed");
    let configs = |entries: &[&str]| verdict(entries, Operation::DescribeConfigs, ResourceType::Topic, "t");
    assert_eq!(configs(&["allow User:alice alterConfigs topic t *"]), "allowed");
    assert_eq!(configs(&["allow User:alice alter topic t *"]), "not allowed");
}

fn can_write_any_topic(entries: &[&str]) -> bool {
    let entries: Vec<_> = entries.iter().map(|text| entry(text)).collect();
    let rules = AccessRules::new(&entries);
    let resolved = rules.resolve(&principal("alice"), "10.0.0.7".parse().unwrap());
    rules.allows_somewhere(resolved, Operation::Write, ResourceType::Topic, false)
}

#[test]
fn authorizes_by_resource_type_unless_fully_denied() {
    assert!(!can_write_any_topic(&[]));
    assert!(can_write_any_topic(&["allow User:alice write topic t *"]));
    assert!(can_write_any_topic(&["allow User:alice write topic t* *"]));
    assert!(!can_write_any_topic(&["allow User:alice read topic t *", "allow User:bob write topic t *"]));
    assert!(!can_write_any_topic(&["allow User:alice write topic t *", "deny User:* write topic * *"]));
    assert!(!can_write_any_topic(&["allow User:alice write topic t *", "deny User:alice write topic t *"]));
    assert!(!can_write_any_topic(&["allow User:alice write topic test *", "deny User:alice all topic te* *"]));
    assert!(can_write_any_topic(&["allow User:alice write topic t* *", "deny User:alice write topic t *"]));
    assert!(can_write_any_topic(&["allow User:alice write topic t* *", "deny User:alice write topic te* *"]));
    assert!(!can_write_any_topic(&["allow User:alice write topic t* *", "deny User:alice write topic t* *"]));
}

/// Reference implementation that scans every ACL.
fn naive(
    entries: &[AccessControlEntryRecord],
    who: &Principal,
    host: IpAddr,
    operation: Operation,
    kind: ResourceType,
    name: &str,
) -> &'static str {
    let here = address_text(host);
    let matches_resource = |e: &&AccessControlEntryRecord| {
        e.resource_type == kind.code()
            && match PatternType::from_code(e.pattern_type) {
                PatternType::Literal => e.resource_name == name || e.resource_name == "*",
                _ => name.starts_with(&e.resource_name),
            }
    };
    let applies = |e: &&AccessControlEntryRecord| {
        let is_allow = e.permission_type == Permission::Allow.code();
        let implied: &[Operation] = match operation {
            Operation::Describe => &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter],
            Operation::DescribeConfigs => &[Operation::AlterConfigs],
            _ => &[],
        };
        let has = Operation::from_code(e.operation);
        (e.principal == who.to_string() || e.principal == "User:*")
            && (e.host == "*" || e.host == here || (e.host == "10.0.0.0/24" && here.starts_with("10.0.0.")))
            && (has == Operation::All || has == operation || is_allow && implied.contains(&has))
    };
    let all: Vec<_> = entries.iter().filter(matches_resource).collect();
    let mut permissions: Vec<i8> = all.iter().copied().filter(applies).map(|e| e.permission_type).collect();
    permissions.sort_unstable();
    match permissions.first() {
        Some(2) => "denied",
        Some(_) => "allowed",
        None if all.is_empty() => "no entry",
        None => "not allowed",
    }
}

const OPERATIONS: [Operation; 8] = [
    Operation::All,
    Operation::Read,
    Operation::Write,
    Operation::Describe,
    Operation::Alter,
    Operation::Create,
    Operation::DescribeConfigs,
    Operation::AlterConfigs,
];
const NAMES: [&str; 9] = ["*", "a", "ab", "abc", "b", "ba", "é", "éa", "*a"];

prop_compose! {
    fn any_entry()(
        kind in select(&[ResourceType::Topic, ResourceType::Group][..]),
        name in select(&NAMES[..]),
        pattern in select(&[PatternType::Literal, PatternType::Prefixed][..]),
        principal in select(&["User:alice", "User:bob", "User:*", "Group:alice"][..]),
        host in select(&["*", "10.0.0.7", "10.0.0.0/24", "10.9.9.9"][..]),
        operation in select(&OPERATIONS[..]),
        permission in select(&[Permission::Allow, Permission::Allow, Permission::Deny][..]),
    ) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            id: Uuid::ZERO,
            resource_type: kind.code(),
            resource_name: name.into(),
            pattern_type: pattern.code(),
            principal: principal.into(),
            host: host.into(),
            operation: operation.code(),
            permission_type: permission.code(),
        }
    }
}

proptest! {
    #[test]
    fn index_agrees_with_linear_scan(
        entries in prop::collection::vec(any_entry(), 0..12),
        name in select(&NAMES[..]),
        operation in select(&OPERATIONS[1..]),
        who in select(&["alice", "bob", "carol"][..]),
        host in select(&["10.0.0.7", "10.0.0.8", "10.9.9.9"][..]),
    ) {
        let (who, host): (Principal, IpAddr) = (principal(who), host.parse().unwrap());
        let rules = AccessRules::new(&entries);
        let said = match rules.authorize(rules.resolve(&who, host), operation, ResourceType::Topic, name) {
            Verdict::Denied(entry) => {
                prop_assert_eq!(entry.permission_type, Permission::Deny.code());
                "denied"
            }
            Verdict::Allowed(entry) => {
                prop_assert_eq!(entry.permission_type, Permission::Allow.code());
                "allowed"
            }
            Verdict::NotAllowed => "not allowed",
            Verdict::NoEntry => "no entry",
        };
        prop_assert_eq!(said, naive(&entries, &who, host, operation, ResourceType::Topic, name));
    }

    #[test]
    fn allowed_by_name_implies_allowed_by_resource_type(
        entries in prop::collection::vec(any_entry(), 0..12),
        name in select(&NAMES[1..]),
    ) {
        let rules = AccessRules::new(&entries);
        let whose = rules.resolve(&principal("alice"), "10.0.0.7".parse().unwrap());
        if rules.authorize(whose, Operation::Write, ResourceType::Topic, name).allows(false) {
            prop_assert!(rules.allows_somewhere(whose, Operation::Write, ResourceType::Topic, false));
        }
    }
}

#[test]
fn policy_applies_only_to_resources_without_acls() {
    let policy = AccessPolicy::parse(None, Some("true")).unwrap();
    assert!(Verdict::NoEntry.allows(policy.is_open) && !Verdict::NotAllowed.allows(policy.is_open));
}
