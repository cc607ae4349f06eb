//! The grants in the config file of `logbus admin`.

use std::fmt;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::file::{AccessSection, optional_list};
use logbus_actions::ActionError;
use logbus_admin::ClusterConfig;
use logbus_admin::access::{ClusterGrant, GrantTable};
use logbus_grants::{Grant, Patterns, Role, glob_matches};
use logbus_model::CollectRows as _;

/// One grant, or a list of grants.
pub struct Entry(pub(crate) Vec<GrantSection>);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct GrantSection {
    pub(crate) role: RoleName,
    pub(crate) read_records: bool,
    read_traces: bool,
    produce: Option<bool>,
    /// Whether the entry has no value at all.
    #[serde(skip)]
    is_blank: bool,
    #[serde(deserialize_with = "optional_list")]
    clusters: Option<Vec<String>>,
    #[serde(deserialize_with = "optional_list")]
    topics: Option<Vec<String>>,
    #[serde(deserialize_with = "optional_list")]
    groups: Option<Vec<String>>,
    #[serde(deserialize_with = "optional_list")]
    subjects: Option<Vec<String>>,
    #[serde(deserialize_with = "optional_list")]
    connectors: Option<Vec<String>>,
}

/// A role, or `none` for no access.
#[derive(Clone, Copy, Debug, Default, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum RoleName {
    None,
    #[default]
    Viewer,
    Operator,
    Admin,
}

/// Returns the grants of all callers. `clusters` has the names of the daemon's clusters, if they are known.
pub fn table(access: &AccessSection, clusters: Option<&[&str]>) -> Result<GrantTable, ActionError> {
    let grants = |key: &str, entry: &Entry| {
        let convert = |section: &GrantSection| section.grant(clusters).transpose();
        let grants: Result<Vec<_>, ActionError> = entry.0.iter().filter_map(convert).collect();
        grants.map_err(|error| error.about(&format!("access.{key}")))
    };
    let listed = |kind: &str, (name, entry): (&String, &Entry)| {
        let found = grants(&format!("{kind}.{name}"), entry)?;
        if found.is_empty() || found.len() < entry.0.len() {
            return Err(ActionError::usage(format!(
                "the role of {name} is `none`, but an entry can only grant access"
            ))
            .with_hint("remove the entry, and set the role of access.default to none"));
        }
        Ok((name.clone(), found))
    };
    let mut table = GrantTable {
        anonymous: access.anonymous.as_ref().map_or(Ok(Vec::new()), |entry| grants("anonymous", entry))?,
        default: access.default.as_ref().map_or(Ok(Vec::new()), |entry| grants("default", entry))?,
        is_default_built_in: access.default.is_none(),
        users: access.users.iter().map(|each| listed("users", each)).try_to_map()?,
        groups: access.groups.iter().map(|each| listed("groups", each)).try_to_map()?,
    };
    let mut entries = access.users.iter().chain(&access.groups).filter(|_| is_scoped(&table));
    if let Some((name, _)) = entries.find(|(_, entry)| entry.0.iter().any(|grant| grant.is_blank)) {
        return Err(ActionError::usage(format!("the entry of {name} is empty, which would show every cluster"))
            .with_hint("remove it, or write `{role: viewer}`"));
    }
    // Where something is hidden from a listed user, an unlisted one must not see it all.
    if access.default.is_none() && !is_scoped(&table) {
        table.default.push(ClusterGrant::everywhere(Grant::of(Role::Viewer)));
    }
    Ok(table)
}

/// Rejects a config in which no user who authenticates could get a role.
pub(crate) fn check_any_role(table: &GrantTable, has_named_users: bool) -> Result<(), ActionError> {
    let has_default = !table.default.is_empty() && (has_named_users || !table.is_default_built_in);
    if has_default || !table.anonymous.is_empty() || !table.users.is_empty() || !table.groups.is_empty() {
        return Ok(());
    }

    let error = ActionError::usage("no user can sign in, because none has a role");
    Err(error.with_hint(if has_named_users {
        "add `users: {NAME: {role: viewer}}` to `access` in the config file, or give every user a role with \
         --default-role viewer"
    } else {
        "add `groups: {GROUP: {role: viewer}}` or `users: {NAME: {role: viewer}}` to `access` in the config file; to \
         let in every user of the identity provider or the directory, add `default: {role: viewer}`"
    }))
}

/// Rejects a connector pattern that names a Connect cluster which none of its clusters has.
pub(crate) fn check_connect_clusters(table: &GrantTable, clusters: &[ClusterConfig]) -> Result<(), ActionError> {
    let names = |cluster: &ClusterConfig| {
        let all = cluster.connect_clusters().ok().flatten();
        Vec::from_iter(
            all.iter().flat_map(|all| all.clients()).filter_map(|client| client.cluster().map(str::to_owned)),
        )
    };
    let known: Vec<_> = clusters.iter().map(|cluster| (&cluster.name, names(cluster))).collect();
    for scoped in table.entries().flatten() {
        let in_reach = || known.iter().filter(|(name, _)| scoped.applies_to(name)).flat_map(|(_, names)| names);
        for pattern in scoped.grant.resources.iter().flat_map(|patterns| &patterns.connectors) {
            if pattern.split_once('/').is_some_and(|(first, _)| !in_reach().any(|name| glob_matches(first, name))) {
                return Err(ActionError::usage(format!("access: no Connect cluster matches `{pattern}`"))
                    .with_hint("check its name; with only one Connect cluster, leave out the part up to the slash"));
            }
        }
    }
    Ok(())
}

/// Returns whether any grant names clusters or resources.
pub(crate) fn is_scoped(table: &GrantTable) -> bool {
    table.entries().flatten().any(ClusterGrant::is_scoped)
}

impl GrantSection {
    fn grant(&self, clusters: Option<&[&str]>) -> Result<Option<ClusterGrant>, ActionError> {
        self.check_patterns(clusters)?;
        let GrantSection { topics, groups, subjects, connectors, .. } = self;
        let names_resources = [topics, groups, subjects, connectors].iter().any(|patterns| patterns.is_some());
        let role = match self.role {
            RoleName::None if names_resources || self.clusters.is_some() => {
                return Err(ActionError::usage("the role `none` cannot hide clusters or resources")
                    .with_hint("list what may be used instead, because grants only add up"));
            }
            RoleName::None => return Ok(None),
            RoleName::Viewer => Role::Viewer,
            RoleName::Operator => Role::Operator,
            RoleName::Admin => Role::Admin,
        };
        let all = |patterns: &Option<Vec<String>>| patterns.clone().unwrap_or_default();
        let patterns = Patterns {
            topics: all(topics),
            groups: all(groups),
            subjects: subjects.clone(),
            connectors: all(connectors),
        };
        let grant = Grant {
            role,
            can_read_records: self.read_records,
            can_read_traces: self.read_traces,
            can_produce: self.produce.unwrap_or(role >= Role::Operator),
            resources: names_resources.then_some(patterns),
        };
        Ok(Some(ClusterGrant { clusters: self.clusters.clone(), grant }))
    }

    /// Rejects patterns that can match nothing, which are most likely typos or regular expressions.
    fn check_patterns(&self, clusters: Option<&[&str]>) -> Result<(), ActionError> {
        let glob_hint = "a pattern is a name, in which * matches any text and ? matches one character";
        let lists = [&self.clusters, &self.topics, &self.groups, &self.subjects, &self.connectors];
        if lists.into_iter().flatten().flatten().any(String::is_empty) {
            return Err(ActionError::usage("a pattern is empty").with_hint(glob_hint));
        }
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-*?".contains(c);
        if let Some(pattern) = self.topics.iter().flatten().find(|pattern| !pattern.chars().all(is_legal)) {
            return Err(ActionError::usage(format!("no topic can match `{pattern}`")).with_hint(glob_hint));
        }
        if self.clusters.as_ref().is_some_and(Vec::is_empty) {
            return Err(ActionError::usage("the list of clusters is empty").with_hint("omit it to cover all clusters"));
        }
        let Some(names) = clusters else { return Ok(()) };
        match self.clusters.iter().flatten().find(|pattern| !names.iter().any(|name| glob_matches(pattern, name))) {
            Some(pattern) => Err(ActionError::usage(format!("no cluster matches `{pattern}`"))
                .with_hint(format!("the clusters are {}", names.join(", ")))),
            None => Ok(()),
        }
    }
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entry, D::Error> {
        deserializer.deserialize_any(EntryVisitor)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = Entry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a grant such as `{role: viewer}`, or a list of grants")
    }

    fn visit_unit<E: Error>(self) -> Result<Entry, E> {
        Ok(Entry(vec![GrantSection { is_blank: true, ..GrantSection::default() }]))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Entry, A::Error> {
        GrantSection::deserialize(MapAccessDeserializer::new(map)).map(|grant| Entry(vec![grant]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Entry, A::Error> {
        // A stray dash would otherwise be a viewer of every cluster.
        let grants = Vec::<Option<GrantSection>>::deserialize(SeqAccessDeserializer::new(items))?;
        let grants: Option<Vec<_>> = grants.into_iter().collect();
        grants.map(Entry).ok_or_else(|| Error::custom("an item in the list of grants is empty"))
    }
}

impl Entry {
    /// Returns an entry of the file with the options of the command line applied to each of its grants.
    pub fn with_options(entry: Option<Entry>, role: Option<RoleName>, read_records: bool) -> Option<Entry> {
        let mut entry =
            entry.or_else(|| (role.is_some() || read_records).then(|| Entry(vec![GrantSection::default()])))?;
        for grant in &mut entry.0 {
            (grant.role, grant.read_records) = (role.unwrap_or(grant.role), read_records || grant.read_records);
        }
        Some(entry)
    }
}
