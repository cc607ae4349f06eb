//! Applies the guards of profiles that a command has not selected, but whose cluster it addresses.
//!
//! An address of the profile is recognized here. The client recognizes the cluster's other addresses when it connects.

use logbus_client::{Candidate, Guard, Properties, StoredProfile, StoredProfiles};
use logbus_route::{PROXY_CONFIG, Route, SSH_CONFIG};

use crate::{BOOTSTRAP, Layer, ProfileChoice, Service, Source, addresses, guards};

/// Returns the profiles that have guards, and the `chosen` one, which can replace them. `own` has the client's route.
pub(crate) fn candidates(stored: &StoredProfiles, chosen: Option<&str>, own: &Properties) -> Vec<Candidate> {
    let has_guards = |profile: &StoredProfile| guards_of(&profile.properties).iter().next().is_some();
    if !stored.all.iter().any(has_guards) {
        return Vec::new();
    }

    let relevant = stored.all.iter().filter(|profile| has_guards(profile) || chosen == Some(&profile.name));
    relevant.map(|profile| candidate(profile, chosen == Some(&profile.name), own)).collect()
}

fn candidate(profile: &StoredProfile, is_chosen: bool, own: &Properties) -> Candidate {
    let properties = profile.properties.partly_resolved();
    let route = Route::from_configs(|key| properties.get(key)).unwrap_or_default();

    let mut servers = Vec::new();
    if has_same_tunnel(&properties, own) {
        for key in [BOOTSTRAP, "bootstrap.controllers"] {
            servers.extend(addresses::servers(properties.get(key).unwrap_or_default()));
        }
    }

    // A guard that cannot be read may forbid anything.
    let guard = Guard::from_properties(&properties).unwrap_or_else(|error| {
        let mut guard = Guard::default();
        guard.refuse_changes(&format!("profile {} has this cluster, and an invalid guard: {error}", profile.name));
        guard
    });

    Candidate {
        name: profile.name.clone(),
        addresses: servers.iter().map(|server| route.target(server)).collect(),
        cluster_id: profile.cluster_id.clone(),
        is_chosen,
        guard,
    }
}

/// Behind two bastions, one name can mean two clusters.
fn has_same_tunnel(first: &Properties, second: &Properties) -> bool {
    let is_set = |value: &&str| !value.is_empty();
    [SSH_CONFIG, PROXY_CONFIG].iter().all(|key| first.get(key).filter(is_set) == second.get(key).filter(is_set))
}

/// Replaces the candidates' addresses with those of their service.
pub(crate) fn of_service(
    candidates: &[Candidate],
    stored: &StoredProfiles,
    service: Service,
    own: &Properties,
) -> Vec<Candidate> {
    let with_urls = |candidate: &Candidate| {
        let properties = &stored.all.iter().find(|profile| profile.name == candidate.name)?.properties;
        let addresses = service.urls(properties).flat_map(|(_, urls)| addresses::of_urls(urls)).collect();
        has_same_tunnel(properties, own).then(|| Candidate { addresses, ..candidate.clone() })
    };
    candidates.iter().filter_map(with_urls).collect()
}

/// Returns the guards of a profile as a source of settings, unless it has none.
pub(crate) fn layer(profile: &StoredProfile) -> Option<Layer> {
    let mut properties = guards_of(&profile.properties.partly_resolved());
    properties.iter().next()?;

    properties.set(Guard::LENDER, &profile.name);
    Some(Layer { source: Source::Profile(profile.name.clone(), ProfileChoice::SameAddress), properties })
}

fn guards_of(profile: &Properties) -> Properties {
    let mut properties = Properties::default();
    guards::add_guards(&mut properties, profile);
    properties
}
