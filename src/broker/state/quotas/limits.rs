//! Finds the most specific quota for a user and client ID (`ClientQuotaManager`).

use std::collections::{BTreeMap, HashMap};

use super::Resource;
use crate::metadata::QuotaEntity;

/// The user and client ID whose usage is counted together. An empty name means that all values share the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Holder<'a> {
    /// The user.
    pub user: &'a str,
    /// The client id.
    pub client_id: &'a str,
}

/// Quotas by name, and the default for all other names.
#[derive(Clone, Debug, Default, PartialEq)]
struct ByName {
    named: HashMap<Box<str>, f64>,
    others: Option<f64>,
}

impl ByName {
    fn set(&mut self, name: Option<&str>, limit: f64) {
        match name {
            Some(name) => drop(self.named.insert(name.into(), limit)),
            None => self.others = Some(limit),
        }
    }

    fn of(&self, name: &str) -> Option<f64> {
        self.named.get(name).copied().or(self.others)
    }
}

/// The quotas of one user, or of the default user.
#[derive(Clone, Debug, Default, PartialEq)]
struct OfUser {
    own: Option<f64>,
    clients: ByName,
}

/// All quotas of one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Limits {
    users: HashMap<Box<str>, OfUser>,
    other_users: OfUser,
    clients: ByName,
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
            let (user, client_id) = (part("user"), part("client-id"));
            let Some(user) = user else {
                if let Some(client_id) = client_id {
                    limits.clients.set(client_id, limit);
                }
                continue;
            };
            let of_user = match user {
                Some(name) => limits.users.entry(name.into()).or_default(),
                None => &mut limits.other_users,
            };
            match client_id {
                Some(client_id) => of_user.clients.set(client_id, limit),
                None => of_user.own = Some(limit),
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
    pub fn of<'a>(&self, user: &'a str, client_id: &'a str) -> Option<(Holder<'a>, f64)> {
        let of_client = |clients: &ByName| clients.of(client_id).filter(|_| !client_id.is_empty());
        for of_user in [self.users.get(user), Some(&self.other_users)].into_iter().flatten() {
            if let Some(limit) = of_client(&of_user.clients) {
                return Some((Holder { user, client_id }, limit));
            }
            if let Some(limit) = of_user.own {
                return Some((Holder { user, client_id: "" }, limit));
            }
        }
        of_client(&self.clients).map(|limit| (Holder { user: "", client_id }, limit))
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
    fn levels() -> [(QuotaEntity, Holder<'static>); 8] {
        let (user, client, both) = (
            Holder { user: "alice", client_id: "" },
            Holder { user: "", client_id: "app" },
            Holder { user: "alice", client_id: "app" },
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
            assert_eq!(limits(&all[strongest..]).of("alice", "app"), expected, "level {}", strongest + 1);
            assert_eq!(
                limits(&all[strongest..=strongest]).of("alice", "app"),
                expected,
                "level {} alone",
                strongest + 1
            );
        }
        assert_eq!(limits(&[]).of("alice", "app"), None);
        assert!(limits(&[]).is_empty() && !limits(&all[7..]).is_empty());
    }

    #[test]
    fn ignores_quotas_of_other_entities_and_resources() {
        let levels = levels();
        let named: Vec<(usize, &QuotaEntity)> = [0, 2, 3, 6].map(|i| (i, &levels[i].0)).to_vec();
        assert_eq!(limits(&named).of("bob", "other"), None);
        assert_eq!(limits(&named).of("bob", "app").map(|(_, limit)| limit), Some(3.0));
        assert_eq!(limits(&named).of("alice", "other").map(|(_, limit)| limit), Some(2.0));
        let values = BTreeMap::from([("consumer_byte_rate".to_owned(), 5.0)]);
        assert!(Limits::new(Resource::Produce, [(&levels[5].0, &values)].into_iter()).is_empty());
    }

    #[test]
    fn only_user_quotas_apply_without_a_client_id() {
        let levels = levels();
        let all: Vec<(usize, &QuotaEntity)> = levels.iter().enumerate().map(|(i, (entity, _))| (i, entity)).collect();
        assert_eq!(limits(&all).of("alice", ""), Some((levels[2].1, 2.0)));
        assert_eq!(limits(&all[6..]).of("alice", ""), None);
    }
}
