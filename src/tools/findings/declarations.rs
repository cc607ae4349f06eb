//! Loads the [`Policy`] that groups are evaluated with.
//!
//! A frontend has only a [`PolicyConfig`], from a profile or the daemon's file. The only way from there to a `Policy`
//! reads the cluster's declarations, so no frontend can leave them out.

mod reader;
pub mod record;

use std::time::Duration;

use futures_util::future::join_all;

use self::reader::Reader;
pub use self::reader::{Stored, own_client};
use crate::connectors::paused_groups;
use logbus_client::{BoxFuture, Cluster, DECLARATIONS_TOPIC, ErrorKind, Permission, warn_once};
use logbus_connect::{ConnectClient, ConnectClusters};
use logbus_lag::Policy;
use logbus_model::Warning;
use logbus_ops::{OpsError, Result};

/// The time for reading the declarations.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a poller that has earlier ones, so that a hung leader does not delay its other data.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for fetching the connectors, so that an outage of Connect does not hold up a command about groups.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// What a profile or the daemon's file says about groups.
#[derive(Clone, Debug, Default)]
pub struct PolicyConfig {
    configured: Policy,
    connect: Option<ConnectClusters>,
}

/// The result of [`PolicyConfig::load`].
#[derive(Debug)]
pub struct LoadedPolicy {
    /// The policy. After an error it has only the config, and [`Policy::read_error`] says so.
    pub policy: Policy,
    /// The reason why the declarations are unknown. An ACL denial is only a warning, so that a principal with nothing
    /// but Describe can still monitor the cluster.
    pub error: Option<OpsError>,
}

impl PolicyConfig {
    /// Reads the configs through `value`.
    ///
    /// # Errors
    /// Returns a message that names the invalid config.
    pub fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<PolicyConfig, String> {
        Ok(PolicyConfig { configured: Policy::read(value)?, connect: None })
    }

    /// Lets [`PolicyConfig::load`] find the paused connectors, for a caller that does not fetch the connectors itself.
    #[must_use]
    pub fn with_connect(self, connect: Option<ConnectClusters>) -> PolicyConfig {
        PolicyConfig { connect: connect.map(|clusters| clusters.with_timeout(CONNECT_TIMEOUT)), ..self }
    }

    /// Reads the cluster's declarations, and combines them with the config.
    pub fn load<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, LoadedPolicy> {
        Box::pin(self.load_after(cluster, Listing::Unknown))
    }

    /// Returns the policy with these declarations.
    pub fn with(&self, stored: &Stored) -> Policy {
        let declared = stored.declarations.iter().map(|(pattern, declaration)| (pattern.clone(), *declaration));
        self.configured.clone().with_declarations(declared.collect(), Vec::from_iter(stored.warning()))
    }

    /// Returns the policy of a cluster whose declarations are unknown.
    pub(crate) fn unread(&self, reason: &str) -> Policy {
        self.configured.clone().with_read_error(format!("the groups' declarations are unknown: {reason}"))
    }

    async fn load_after(&self, cluster: &Cluster, listing: Listing) -> LoadedPolicy {
        let mut reader = Reader::default();
        let (read, paused) = tokio::join!(reader.read(cluster, listing, READ_TIMEOUT), self.fetch_paused_groups());

        let mut loaded = self.combine(read);
        loaded.policy.set_paused(paused);
        if let Some(grants) = cluster.config().guard.grants() {
            loaded.policy = loaded.policy.visible_to(grants);
        }

        loaded.policy.warnings().iter().for_each(|fact| warn_once(&Warning::observation(fact)));
        loaded
    }

    async fn fetch_paused_groups(&self) -> Vec<String> {
        let clients = self.connect.iter().flat_map(ConnectClusters::clients);

        let mut groups = Vec::new();
        for result in join_all(clients.map(ConnectClient::connectors)).await {
            match result {
                Ok(connectors) => groups.extend(paused_groups(connectors.iter().map(|each| each.in_cluster(None)))),
                Err(error) => warn_once(&Warning::observation(format!(
                    "the group of a paused connector may look stalled: {error}"
                ))),
            }
        }
        groups
    }

    fn combine(&self, read: Result<Stored>) -> LoadedPolicy {
        match read {
            Ok(stored) => LoadedPolicy { policy: self.with(&stored), error: None },
            Err(error) if error.kind() == ErrorKind::Denied => {
                let warning = format!(
                    "groups are evaluated without their declarations: grant this principal Read on topic {DECLARATIONS_TOPIC}"
                );
                LoadedPolicy {
                    policy: self.configured.clone().with_declarations(Vec::new(), vec![warning]),
                    error: None,
                }
            }
            Err(error) => LoadedPolicy { policy: self.unread(&error.to_string()), error: Some(error) },
        }
    }
}

/// Whether a client's cached metadata shows if the topic exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// It does, because the client has just listed all topics, or does so regularly.
    Cached,
    /// That takes a request.
    Unknown,
}

/// Reads the cluster's declarations.
///
/// # Errors
/// [`OpsError`] if the topic exists but cannot be read.
pub fn read(cluster: &Cluster) -> BoxFuture<'_, Result<Stored>> {
    Box::pin(async move { Reader::default().read(cluster, Listing::Unknown, READ_TIMEOUT).await })
}

/// Follows the declarations, for `top` and the daemon.
#[derive(Debug, Default)]
pub struct PolicyPoller {
    config: PolicyConfig,
    reader: Reader,
    last_read: Option<Stored>,
}

impl PolicyPoller {
    /// Creates a poller that has read nothing yet.
    pub fn new(config: PolicyConfig) -> PolicyPoller {
        PolicyPoller { config, ..PolicyPoller::default() }
    }

    /// Reads the new records, and returns the policy. After a failure, it keeps the declarations that it read last.
    pub fn poll<'a>(&'a mut self, cluster: &'a Cluster, listing: Listing) -> BoxFuture<'a, Policy> {
        Box::pin(async move {
            let timeout = if self.last_read.is_some() { REFRESH_TIMEOUT } else { READ_TIMEOUT };
            let (read, paused) =
                tokio::join!(self.reader.read(cluster, listing, timeout), self.config.fetch_paused_groups());
            if read.as_ref().is_err_and(|error| error.kind() == ErrorKind::Denied) {
                cluster.record_denial(Permission::ReadTopic(DECLARATIONS_TOPIC.to_owned()));
            }

            let known = self.last_read.as_ref().filter(|stored| stored.exists());
            let mut policy = match (read, known) {
                (Ok(stored), Some(known)) if stored.is_hidden => self.keep(known, "ACLs hide their topic"),
                (Ok(stored), _) => self.config.with(self.last_read.insert(stored)),
                (Err(error), Some(known)) => self.keep(known, &error.to_string()),
                (Err(error), None) => self.config.combine(Err(error)).policy,
            };
            policy.set_paused(paused);

            for warning in policy.warnings() {
                warn_once(&Warning::observation(format!(
                    "cluster at {}: {warning}",
                    cluster.config().bootstrap.join(",")
                )));
            }
            policy
        })
    }

    fn keep(&self, known: &Stored, reason: &str) -> Policy {
        let policy = self.config.with(known);
        let declared = policy.declarations().cloned().collect();
        let warning = format!("the groups' declarations cannot be read, so the last known ones apply: {reason}");
        policy.with_declarations(declared, vec![warning])
    }
}
