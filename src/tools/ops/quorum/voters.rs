//! Adds and removes voters of the metadata quorum (KIP-853).

use std::path::Path;

use serde::Serialize;

use crate::Result;
use crate::cluster::{self, Side};
use logbus_client::{ClientError, Cluster, Properties, Target};
use logbus_log::files::MetaProperties;
use logbus_model::{Uuid, address, uuid_as_text};
use logbus_wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use logbus_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;

/// A controller to add as a voter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NewVoter {
    /// `node.id`.
    pub id: i32,
    /// The id of its metadata directory.
    #[serde(serialize_with = "uuid_as_text::serialize")]
    pub directory_id: Uuid,
    /// Its controller listeners: name, host, port.
    pub endpoints: Vec<(String, String, u16)>,
}

impl NewVoter {
    /// Returns `LISTENER://host:port` for each listener.
    pub fn addresses(&self) -> Vec<String> {
        self.endpoints.iter().map(|(name, host, port)| format!("{name}://{}", address(host, port))).collect()
    }
}

/// Adds a voter. Returns when the new voter set is committed.
pub async fn add_voter(cluster: &Cluster, side: Side, voter: &NewVoter) -> Result<()> {
    let cluster = cluster::administrator(cluster, side).await?;
    let endpoints = voter.endpoints.iter();
    let request = AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX),
        voter_id: voter.id,
        voter_directory_id: voter.directory_id,
        listeners: endpoints
            .map(|(name, host, port)| Listener { name: name.clone(), host: host.clone(), port: *port })
            .collect(),
        ..Default::default()
    };
    let response = cluster.request(Target::Any, &request).await?;
    let about = || format!("cannot add controller {}", voter.id);
    Ok(ClientError::check(response.error_code, response.error_message.as_deref(), about)?)
}

/// Removes a voter.
pub async fn remove_voter(cluster: &Cluster, side: Side, id: i32, directory_id: Uuid) -> Result<()> {
    let cluster = cluster::administrator(cluster, side).await?;
    let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: id, voter_directory_id: directory_id };
    let response = cluster.request(Target::Any, &request).await?;
    let about = || format!("cannot remove controller {id}");
    Ok(ClientError::check(response.error_code, response.error_message.as_deref(), about)?)
}

/// Builds a new voter from a controller's config.
///
/// # Errors
/// Kafka's message for the missing or invalid setting.
pub fn new_voter(properties: &Properties) -> Result<NewVoter, String> {
    let properties = properties.resolved().map_err(|error| error.to_string())?;
    let id = properties
        .get("node.id")
        .ok_or("node.id not found in configuration file. Is this a valid controller configuration file?")?;
    let id: i32 = id.parse().ok().filter(|id| *id >= 0).ok_or_else(|| format!("Invalid node.id {id}"))?;
    let list = |key: &str| -> Vec<String> {
        let words = properties.get(key).unwrap_or_default().split(',').map(str::trim);
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    };
    let names = list("controller.listener.names");
    if names.is_empty() {
        return Err("controller.listener.names was not found. Is this a valid controller configuration file?".into());
    }
    if !list("process.roles").iter().any(|role| role == "controller") {
        return Err("process.roles did not contain 'controller'. Is this a valid controller configuration file?".into());
    }
    let directory =
        properties.get("metadata.log.dir").map(str::to_owned).or_else(|| list("log.dirs").into_iter().next());
    let directory = directory
        .or_else(|| properties.get("log.dir").map(str::to_owned))
        .ok_or("Neither metadata.log.dir nor log.dirs was found. Is this a valid controller configuration file?")?;
    let unreadable = || format!("Unable to read meta.properties from {directory}");
    let meta = MetaProperties::read(Path::new(&directory)).ok().flatten().ok_or_else(unreadable)?;
    let directory_id = meta.directory_id.ok_or_else(|| format!("No directory id found in {directory}"))?;
    let listeners = list("listeners");
    let advertised = list("advertised.listeners");
    let endpoint = |name: &String| {
        let of = |all: &[String]| all.iter().find(|l| l.split_once("://").is_some_and(|(n, _)| n == name)).cloned();
        let found = of(&advertised).or_else(|| of(&listeners));
        let (host, port) = found
            .as_deref()
            .and_then(|text| text.split_once("://")?.1.rsplit_once(':'))
            .ok_or_else(|| format!("Cannot find information about controller listener name: {name}"))?;
        let port = port.parse::<u16>().map_err(|_| format!("Invalid port {port} of controller listener {name}"))?;
        let host = if host.is_empty() { "localhost" } else { host };
        Ok((name.clone(), host.trim_matches(['[', ']']).to_owned(), port))
    };
    let endpoints = names.iter().map(endpoint).collect::<Result<Vec<_>, String>>()?;
    Ok(NewVoter { id, directory_id, endpoints })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_config_that_is_not_a_controllers() {
        let mut properties = Properties::default();
        assert!(new_voter(&properties).unwrap_err().starts_with("node.id not found in configuration file."));
        properties.set("node.id", "3");
        assert!(new_voter(&properties).unwrap_err().starts_with("controller.listener.names was not found."));
        properties.set("controller.listener.names", "CONTROLLER");
        assert!(new_voter(&properties).unwrap_err().starts_with("process.roles did not contain 'controller'."));
        properties.set("process.roles", "controller");
        properties.set("log.dirs", "/nowhere/at/all");
        assert_eq!(new_voter(&properties).unwrap_err(), "Unable to read meta.properties from /nowhere/at/all");
    }
}
