//! Finds the most specific quota for a user and client ID (`ClientQuotaManager`).

use std::collections::{BTreeMap, HashMap};

use super::Resource;
use crate::metadata::QuotaEntity;

/// The user and client ID whose usage is counted together. An empty name means that all values share the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QuotaKey<'a> {
    /// The user.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
}

/// Quotas by name, and the default for all other names.
#[derive(Clone, Debug, Default, PartialEq)]
struct NamedLimits {
    named: HashMap<Box<str>, f64>,
    default: Option<f64>,
}

impl NamedLimits {
    fn set(&mut self, name: Option<&str>, limit: f64) {
        match name {
            Some(name) => drop(self.named.insert(name.into(), limit)),
            None => self.default = Some(limit),
        }
    }

    fn get(&self, name: &str) -> Option<f64> {
        self.named.get(name).copied().or(self.default)
    }
}

/// The quotas of one user, or of the default user.
#[derive(Clone, Debug, Default, PartialEq)]
struct UserLimits {
    user_limit: Option<f64>,
    clients: NamedLimits,
}

/// All quotas of one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Limits {
    users: HashMap<Box<str>, UserLimits>,
    default_user: UserLimits,
    clients: NamedLimits,
}

impl Limits {
    /// Indexes the quotas for one resource.
    pub fn new<'a>(
        resource: Resource,
        quotas: impl Iterator<Item = (&'a QuotaEntity, &'a BTreeMap<String, f64>)>,
    ) -> Limits {
        let mut limits = Limits::default();
        for (entity, values) in quotas {
            let Some(&limit) = values.get(resource.key()) else { continue };
            let part = |kind: &str| entity.iter().find(|(known, _)| known == kind).map(|(_, name)| name.as_deref());
            let user = part("user");
            let client_id = part("client-id");
            let Some(user) = user else {
                if let Some(client_id) = client_id {
                    limits.clients.set(client_id, limit);
                }
                continue;
            };
            let user_limits = match user {
                Some(name) => limits.users.entry(name.into()).or_default(),
                None => &mut limits.default_user,
            };
            match client_id {
                Some(client_id) => user_limits.clients.set(client_id, limit),
                None => user_limits.user_limit = Some(limit),
            }
        }
        limits
    }

    /// Returns whether there are no quotas.
    pub fn is_empty(&self) -> bool {
        *self == Limits::default()
    }

    /// Returns the quota for a client and the key that shares it, or `None` if the client is unlimited. Only user
    /// quotas apply to an empty client ID.
    pub fn lookup<'a>(&self, user: &'a str, client_id: &'a str) -> Option<(QuotaKey<'a>, f64)> {
        let client_limit = |clients: &NamedLimits| clients.get(client_id).filter(|_| !client_id.is_empty());
        for user_limits in [self.users.get(user), Some(&self.default_user)].into_iter().flatten() {
            if let Some(limit) = client_limit(&user_limits.clients) {
                return Some((QuotaKey { user, client_id }, limit));
            }
            if let Some(limit) = user_limits.user_limit {
                return Some((QuotaKey { user, client_id: "" }, limit));
            }
        }
        client_limit(&self.clients).map(|limit| (QuotaKey { user: "", client_id }, limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(parts: &[(&str, Option<&str>)]) -> QuotaEntity {
        let mut parts: QuotaEntity =
            parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))).collect();
        parts.sort();
        parts
    }

    /// Returns the eight quota levels in order of precedence, each with its quota key.
    fn levels() -> [(QuotaEntity, QuotaKey<'static>); 8] {
        let (user, client, both) = (
            QuotaKey { user: "alice", client_id: "" },
            QuotaKey { user: "", client_id: "app" },
            QuotaKey { user: "alice", client_id: "app" },
        );
        [
            (entity(&[("user", Some("alice")), ("client-id", Some("app"))]), both),
            (entity(&[("user", Some("alice")), ("client-id", None)]), both),
            (entity(&[("user", Some("alice"))]), user),
            (entity(&[("user", None), ("client-id", Some("app"))]), both),
            (entity(&[("user", None), ("client-id", None)]), both),
            (entity(&[("user", None)]), user),
            (entity(&[("client-id", Some("app"))]), client),
            (entity(&[("client-id", None)]), client),
        ]
    }

    fn limits(levels: &[(usize, &QuotaEntity)]) -> Limits {
        let key = Resource::Produce.key().to_owned();
        let quotas: Vec<_> =
            levels.iter().map(|(level, entity)| (*entity, BTreeMap::from([(key.clone(), *level as f64)]))).collect();
        Limits::new(Resource::Produce, quotas.iter().map(|(entity, values)| (*entity, values)))
    }

    #[test]
    fn most_specific_of_eight_levels_applies() {
        let levels = levels();
        let all: Vec<(usize, &QuotaEntity)> = levels.iter().enumerate().map(|(i, (entity, _))| (i, entity)).collect();
        for strongest in 0..all.len() {
            let expected = Some((levels[strongest].1, strongest as f64));
            assert_eq!(limits(&all[strongest..]).lookup("alice", "app"), expected, "level {}", strongest + 1);
            assert_eq!(
                limits(&all[strongest..=strongest]).lookup("alice", "app"),
                expected,
                "level {} alone",
                strongest + 1
            );
        }
        assert_eq!(limits(&[]).lookup("alice", "app"), None);
        assert!(limits(&[]).is_empty() && !limits(&all[7..]).is_empty());
    }

    #[test]
    fn ignores_quotas_of_other_entities_and_resources() {
        let levels = levels();
        let named: Vec<(usize, &QuotaEntity)> = [0, 2, 3, 6].map(|i| (i, &levels[i].0)).to_vec();
        assert_eq!(limits(&named).lookup("bob", "other"), None);
        assert_eq!(limits(&named).lookup("bob", "app").map(|(_, limit)| limit), Some(3.0));
        assert_eq!(limits(&named).lookup("alice", "other").map(|(_, limit)| limit), Some(2.0));
        let values = BTreeMap::from([("consumer_byte_rate".to_owned(), 5.0)]);
        assert!(Limits::new(Resource::Produce, [(&levels[5].0, &values)].into_iter()).is_empty());
    }

    #[test]
    fn only_user_quotas_apply_without_a_client_id() {
        let levels = levels();
        let all: Vec<(usize, &QuotaEntity)> = levels.iter().enumerate().map(|(i, (entity, _))| (i, entity)).collect();
        assert_eq!(limits(&all).lookup("alice", ""), Some((levels[2].1, 2.0)));
        assert_eq!(limits(&all[6..]).lookup("alice", ""), None);
    }
}
