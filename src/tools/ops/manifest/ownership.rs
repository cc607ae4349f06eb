//! Decides what a manifest may change, from the prefixes and the principals in a manifest's `owns`.

use std::collections::{BTreeMap, BTreeSet};

use super::Read;
use super::diff::{Action, Change, Comparison, Kind, Step, diff};
use super::spec::{Declared, DeclaredConfigs};
use crate::acls::ResourceType;
use crate::tiering::protection::is_coordinator_topic;

/// The prefix of the topics in which logbus keeps plans and failovers. An export omits them.
const OWN_TOPICS: &str = "__logbus_";

impl Declared {
    /// Returns whether pruning may delete a topic. Without `owns`, it deletes none.
    pub(super) fn may_prune_topic(&self, name: &str) -> bool {
        !is_coordinator_topic(name) && !name.starts_with(OWN_TOPICS) && self.owns_name(name)
    }

    /// Returns whether a change is within `owns`. Without `owns`, the manifest describes the whole cluster.
    pub fn may_change(&self, change: &Change) -> bool {
        // Only the empty prefix matches the empty name, so only it owns what all teams share.
        self.may_change_name(owned_name(change).unwrap_or_default())
            || change.principal().is_some_and(|principal| self.owns_principal(&principal))
    }

    /// Like [`Declared::may_change`], for a name such as that of a subject.
    pub fn may_change_name(&self, name: &str) -> bool {
        self.owns.is_empty() || self.owns_name(name)
    }

    /// Like [`Declared::may_change`], but an owned principal does not make the resource of its ACL the manifest's.
    pub(super) fn owns_resource(&self, change: &Change) -> bool {
        match change.kind {
            Kind::Acl => self.may_change_name(owned_name(change).unwrap_or_default()),
            _ => self.may_change(change),
        }
    }

    /// Returns a manifest that prunes the owned principals in the sections that this one lacks.
    pub fn omitted_access(&self) -> Option<Declared> {
        let omitted = Declared {
            owns: self.owns.iter().filter(|owned| owned.starts_with("User:")).cloned().collect(),
            quotas: self.quotas.is_none().then(Vec::new),
            users: self.users.is_none().then(BTreeMap::new),
            acls: self.acls.is_none().then(BTreeMap::new),
            ..Declared::default()
        };
        (!omitted.owns.is_empty() && !omitted.is_empty()).then_some(omitted)
    }

    /// Returns what principals would keep although they have left the manifest: what is outside `owns` if pruning takes
    /// something else from them, and the deletions of [`Declared::omitted_access`].
    pub fn kept_by_leavers<'a>(&self, compared: &'a Comparison, omitted: &'a [Change]) -> Vec<&'a Change> {
        let deletions = compared.changes.iter().filter(|change| change.action == Action::Delete);
        let revoked = BTreeSet::from_iter(deletions.filter_map(Change::principal));
        let is_revoked = |change: &&Change| change.principal().is_some_and(|principal| revoked.contains(&principal));

        let declared = self.principals();
        let kept = compared.unowned.iter().filter(is_revoked).chain(omitted);
        kept.filter(|change| change.principal().is_some_and(|principal| !declared.contains(&principal))).collect()
    }

    /// Returns the principals that have a credential or an ACL in the manifest.
    fn principals(&self) -> BTreeSet<String> {
        let users = self.users.iter().flatten().map(|(name, _)| format!("User:{name}"));
        users.chain(self.acls.iter().flatten().map(|(principal, _)| principal.clone())).collect()
    }

    /// Returns what the manifest declares, but could not prune once that is removed from it.
    pub fn unprunable(&self) -> Vec<Change> {
        let now = Declared {
            topics: Some(BTreeMap::new()),
            configs: Some(DeclaredConfigs::default()),
            quotas: Some(Vec::new()),
            users: Some(BTreeMap::new()),
            acls: Some(BTreeMap::new()),
            ..Declared::default()
        };

        let mut declared = diff(self, &Read { now, ..Read::default() }, false);
        declared.retain(|change| !self.may_change(change));
        declared
    }

    /// A principal is matched exactly unless it ends with `*`, so that `User:app` does not cover `User:app-billing`.
    fn owns_principal(&self, principal: &str) -> bool {
        self.owns.iter().any(|owned| match owned.strip_suffix('*') {
            // `User:*` is the principal of ACLs that apply to everyone, and no pattern.
            Some(prefix) if prefix.contains(':') && !prefix.ends_with(':') => principal.starts_with(prefix),
            _ => owned == principal,
        })
    }

    fn owns_name(&self, name: &str) -> bool {
        self.owns.iter().any(|prefix| name.starts_with(prefix.as_str()))
    }
}

impl Change {
    /// Returns the principal whose credential, ACL or quota this changes.
    pub fn principal(&self) -> Option<String> {
        match &self.step {
            Step::AddAcl(acl) | Step::RemoveAcl(acl) => Some(acl.entry.principal.to_string()),
            Step::Quota { entity, .. } => Some(format!("User:{}", entity.get("user")?.as_ref()?)),
            Step::User { .. } => Some(format!("User:{}", self.name)),
            _ => None,
        }
    }
}

/// Returns the name that decides which manifest a change belongs to, or `None` if it concerns the whole cluster.
fn owned_name(change: &Change) -> Option<&str> {
    match &change.step {
        // The owner of a resource decides who may use it, whatever the principal.
        Step::AddAcl(acl) | Step::RemoveAcl(acl) => {
            (acl.pattern.kind != ResourceType::Cluster).then_some(&acl.pattern.name)
        }
        Step::Quota { entity, .. } => ["user", "client-id"].into_iter().find_map(|kind| entity.get(kind)?.as_deref()),
        _ => (change.kind != Kind::Broker).then_some(&change.name),
    }
}

#[cfg(test)]
mod tests {
    use super::super::compare;
    use super::*;

    const CLUSTER: &str = "
topics:
  a.old: {}
  a.used: {configs: {retention.ms: -1}}
  b.old: {}
  shared: {configs: {retention.ms: -1}}
  __logbus_failover: {}
configs:
  all_brokers: {log.retention.ms: -1}
  brokers: {'1': {log.cleaner.threads: 2}}
  groups: {a.group: {consumer.session.timeout.ms: 50000}, b.group: {consumer.session.timeout.ms: 50000}}
quotas:
  - {entity: {user: a.app}, limits: {producer_byte_rate: 1}}
  - {entity: {user: null, client-id: a.client}, limits: {producer_byte_rate: 1}}
  - {entity: {user: b.app, client-id: a.client}, limits: {producer_byte_rate: 1}}
  - {entity: {user: null}, limits: {producer_byte_rate: 1}}
  - {entity: {ip: 10.0.0.1}, limits: {connection_creation_rate: 1}}
users:
  a.app: {SCRAM-SHA-256: {iterations: 4096}}
  b.app: {SCRAM-SHA-256: {iterations: 4096}}
acls:
  User:a.app: [{allow: read, topic: [a.*, b.old, a*, '*']}, {allow: describe, cluster: true}]
  User:b.app: [{allow: read, topic: [a.old, b.*], group: [a.group, b.group]}]
";

    const SECTIONS: &str = "
topics: {a.used: {}, shared: {}}
configs: {brokers: {'1': {}}, groups: {a.group: {}, b.group: {}}}
quotas: []
users: {}
acls: {}
";

    /// Returns the deletions of a manifest with these prefixes, and the number of those that they prevent.
    fn pruned(owns: &str) -> (Vec<String>, usize) {
        let read = Read { now: Declared::parse(CLUSTER).unwrap(), ..Read::default() };
        let compared = compare(&Declared::parse(&format!("owns: [{owns}]{SECTIONS}")).unwrap(), &read, true);
        let line = |change: &Change| format!("{} {}", change.name, change.what).trim_end().to_owned();
        (compared.changes.iter().map(line).collect(), compared.unowned.len())
    }

    #[test]
    fn pruning_removes_nothing_outside_the_owned_prefixes() {
        let (deletions, unowned) = pruned("a.");
        let expected = [
            "a.old",
            "a.used retention.ms",
            "a.group consumer.session.timeout.ms",
            "user <default>, client-id a.client producer_byte_rate",
            "user a.app producer_byte_rate",
            "a.app SCRAM-SHA-256",
            "User:a.app read on topic a.*",
            "User:b.app read on topic a.old",
            "User:b.app read on group a.group",
        ];
        assert_eq!(deletions, expected);
        assert_eq!(unowned, 14);
    }

    #[test]
    fn a_principal_covers_its_credentials_quotas_and_acls() {
        let expected = [
            "user b.app, client-id a.client producer_byte_rate",
            "b.app SCRAM-SHA-256",
            "User:b.app read on topic a.old",
            "User:b.app read on topic b.*",
            "User:b.app read on group a.group",
            "User:b.app read on group b.group",
        ];
        for owns in ["'User:b.app'", "'User:b*'"] {
            assert_eq!(pruned(owns).0, expected, "{owns}");
        }
        assert_eq!(pruned("'User:b', 'User:*', 'User*'").0, [""; 0]);
    }

    #[test]
    fn what_is_unprunable_is_what_pruning_would_keep() {
        for owns in ["a.", "b., 'User:a.app'", "''"] {
            let declared = Declared::parse(&format!("owns: [{owns}]{CLUSTER}")).unwrap();
            let read = Read { now: declared.clone(), ..Read::default() };
            let emptied = Declared::parse(&format!("owns: [{owns}]\nquotas: []\nusers: {{}}\nacls: {{}}")).unwrap();

            let name = |change: &Change| (change.name.clone(), change.what.clone());
            let is_access = |change: &&Change| matches!(change.kind, Kind::Quota | Kind::User | Kind::Acl);
            let unprunable = Vec::from_iter(declared.unprunable().iter().filter(is_access).map(name));
            assert_eq!(unprunable, Vec::from_iter(compare(&emptied, &read, true).unowned.iter().map(name)), "{owns}");
        }
    }

    #[test]
    fn no_prefix_matches_the_cluster_a_broker_or_an_address_by_accident() {
        assert_eq!(pruned("kafka-, all, '1', user").0, [""; 0]);
    }

    #[test]
    fn the_empty_prefix_owns_everything_but_the_topics_of_logbus() {
        let (everything, unowned) = pruned("''");
        assert_eq!((everything.len(), unowned), (24, 0));
        assert!(!everything.iter().any(|line| line.starts_with("__")), "{everything:?}");
    }

    #[test]
    fn without_owns_everything_but_topics_is_pruned() {
        let (mut expected, _) = pruned("''");
        expected.retain(|line| !["a.old", "b.old"].contains(&line.as_str()));
        assert_eq!(pruned(""), (expected, 0));
    }
}
