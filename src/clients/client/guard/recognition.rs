//! Recognizes the cluster of a profile from a server's first response, so that the profile's guards apply under any
//! address. Only the cluster that the user has addressed is contacted.

use std::any::Any;
use std::sync::OnceLock;

use super::Guard;
use crate::origin::is_shared_cluster_id;
use crate::{Properties, is_same_address};
use logbus_route::Route;
use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
use logbus_wire::messages::metadata::MetadataResponse;

/// All profiles of a user.
#[derive(Clone, Debug, Default)]
pub struct StoredProfiles {
    pub all: Vec<StoredProfile>,
    /// The name of the current profile.
    pub current: Option<String>,
    /// Stores the cluster ID that the servers of a profile have reported.
    pub remember: Option<fn(profile: &str, cluster_id: &str)>,
}

/// A profile, whether or not a command has selected it.
#[derive(Clone, Debug)]
pub struct StoredProfile {
    pub name: String,
    pub properties: Properties,
    /// The cluster ID that its servers last reported.
    pub cluster_id: Option<String>,
}

/// A profile that may turn out to be of the cluster that a client connects to.
#[derive(Clone, Debug, Default)]
pub struct Candidate {
    pub name: String,
    /// Its servers after any mapping. Those behind another tunnel than the client's are left out.
    pub addresses: Vec<String>,
    pub cluster_id: Option<String>,
    /// Whether the user has selected it. In its own cluster, it then replaces all other profiles.
    pub is_chosen: bool,
    pub guard: Guard,
}

impl Candidate {
    /// Returns whether one of the addresses is a server of the profile.
    pub fn has_any(&self, addresses: &[String]) -> bool {
        self.addresses.iter().any(|own| addresses.iter().any(|address| is_same_address(own, address)))
    }

    /// Returns the candidates whose guards apply to a cluster.
    pub fn of_cluster<'a>(all: &'a [Candidate], addresses: &[String], cluster_id: Option<&str>) -> Vec<&'a Candidate> {
        let cluster_id = cluster_id.filter(|id| !is_shared_cluster_id(id));
        let has_id = |candidate: &Candidate| cluster_id.is_some() && candidate.cluster_id.as_deref() == cluster_id;

        let matching = Vec::from_iter(all.iter().filter(|candidate| has_id(candidate) || candidate.has_any(addresses)));

        // A profile that has not been used yet has no ID, but may share a server with one that has.
        let is_of_cluster =
            |chosen: &Candidate| matching.iter().any(|other| other.is_chosen || chosen.has_any(&other.addresses));
        match all.iter().find(|candidate| candidate.is_chosen && is_of_cluster(candidate)) {
            Some(chosen) => vec![chosen],
            None => matching,
        }
    }
}

/// The profiles that a client compares its cluster with, and the result.
#[derive(Debug)]
pub(crate) struct Recognition {
    candidates: Vec<Candidate>,
    route: Route,
    /// The bootstrap servers after any mapping.
    bootstrap: Vec<String>,
    remember: Option<fn(&str, &str)>,
    guards: OnceLock<Vec<Guard>>,
}

/// Clones of one config are equal, whatever they have learned.
impl PartialEq for Recognition {
    fn eq(&self, other: &Recognition) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Recognition {}

impl Recognition {
    pub(crate) fn new(
        candidates: Vec<Candidate>,
        route: Route,
        bootstrap: &[String],
        remember: Option<fn(&str, &str)>,
    ) -> Recognition {
        let bootstrap = bootstrap.iter().map(|server| route.target(server)).collect();
        Recognition { candidates, route, bootstrap, remember, guards: OnceLock::new() }
    }

    /// Returns whether a request must wait until the cluster is known.
    pub(crate) fn is_pending(&self) -> bool {
        let is_settled = |candidate: &Candidate| candidate.is_chosen && candidate.has_any(&self.bootstrap);
        self.guards.get().is_none() && !self.candidates.iter().any(is_settled)
    }

    /// Returns the guards of the profiles that were recognized.
    pub(super) fn guards(&self) -> &[Guard] {
        self.guards.get().map_or(&[], Vec::as_slice)
    }

    /// Identifies the cluster from the first response that describes it.
    pub(crate) fn learn(&self, response: &dyn Any) {
        if self.guards.get().is_some() {
            return;
        }

        let target = |host: &str, port: i32| self.route.target(&logbus_model::address(host, port));
        if let Some(MetadataResponse { cluster_id, brokers, .. }) = response.downcast_ref() {
            self.conclude(cluster_id.as_deref(), brokers.iter().map(|node| target(&node.host, node.port)).collect());
        } else if let Some(DescribeClusterResponse { error_code: 0, cluster_id, brokers, .. }) = response.downcast_ref()
        {
            self.conclude(Some(cluster_id), brokers.iter().map(|node| target(&node.host, node.port)).collect());
        }
    }

    /// Selects the guards, unless that has been done.
    pub(crate) fn conclude(&self, cluster_id: Option<&str>, mut addresses: Vec<String>) {
        let cluster_id = cluster_id.filter(|id| !id.is_empty());
        addresses.extend_from_slice(&self.bootstrap);
        let recognized = Candidate::of_cluster(&self.candidates, &addresses, cluster_id);
        if self.guards.set(recognized.into_iter().map(|candidate| candidate.guard.clone()).collect()).is_err() {
            return;
        }

        let (Some(remember), Some(cluster_id)) = (self.remember, cluster_id) else { return };
        for candidate in self.candidates.iter().filter(|candidate| candidate.cluster_id.as_deref() != Some(cluster_id))
        {
            // Any of the bootstrap servers may have responded.
            if self.bootstrap.iter().all(|server| candidate.has_any(std::slice::from_ref(server))) {
                remember(&candidate.name, cluster_id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DEFAULT_CLUSTER_ID;

    fn candidate(name: &str, address: &str, cluster_id: &str) -> Candidate {
        let cluster_id = Some(cluster_id.to_owned());
        Candidate { name: name.into(), addresses: vec![address.into()], cluster_id, ..Candidate::default() }
    }

    fn names(all: &[Candidate], address: &str, cluster_id: &str) -> Vec<String> {
        let recognized = Candidate::of_cluster(all, &[address.to_owned()], Some(cluster_id));
        recognized.into_iter().map(|candidate| candidate.name.clone()).collect()
    }

    #[test]
    fn a_profile_is_recognized_by_an_address_or_by_an_id_that_is_its_own() {
        let all = [candidate("prod", "k1:9092", "abc"), candidate("local", "localhost:9092", DEFAULT_CLUSTER_ID)];
        assert_eq!(names(&all, "K1:9092", "recreated"), ["prod"]);
        assert_eq!(names(&all, "k2:9092", "abc"), ["prod"]);
        assert_eq!(names(&all, "127.0.0.1:9092", DEFAULT_CLUSTER_ID), ["local"]);
        assert_eq!(names(&all, "localhost:9093", DEFAULT_CLUSTER_ID), [""; 0]);
    }

    #[test]
    fn the_chosen_profile_replaces_the_others_only_in_its_own_cluster() {
        let chosen = Candidate { is_chosen: true, ..candidate("writable", "k2:9092", "abc") };
        let all = [candidate("read-only", "k1:9092", "abc"), candidate("other", "o1:9092", "xyz"), chosen];
        assert_eq!(names(&all, "k1:9092", "abc"), ["writable"]);
        assert_eq!(names(&all, "o1:9092", "xyz"), ["other"]);

        let unused = Candidate { is_chosen: true, cluster_id: None, ..candidate("writable", "k1:9092", "") };
        assert_eq!(names(&[all[0].clone(), unused], "proxy:9092", "abc"), ["writable"]);
    }
}
