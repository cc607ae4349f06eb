//! Uses a file's own ZooKeeper to ensure that only one broker runs the file as a single node.
//!
//! Below the chroot of `zookeeper.connect`, the persistent znode `/logbus` names the first broker (see `owner`), so that no other
//! takes over with an empty log directory while that one restarts. Its ephemeral child `lock` excludes brokers that it cannot
//! tell apart.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use zookeeper_client::{Acls, Client, CreateMode, Error};

use super::SingleBroker;
use super::owner::Claimant;
use crate::error::CliError;
use logbus_model::{BrokerId, Uuid};

/// How long the lock outlives a broker that was killed, unless ZooKeeper's minimum is higher.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a node waits for a ZooKeeper that starts beside it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The right to run a file for ZooKeeper as a single node.
pub(crate) struct Lock {
    broker: SingleBroker,
    claimant: Claimant,
    servers: String,
    chroot: String,
    client: Option<Client>,
}

/// The error of a node that may not start.
pub(crate) struct Refusal {
    pub(crate) error: CliError,
    /// Whether another broker uses this ZooKeeper.
    pub(crate) has_other_broker: bool,
}

/// Why a node does not have the lock.
enum Failure {
    ZooKeeper(Error),
    /// Another session has it. That may be this broker's before it was killed, which expires within the timeout.
    Held {
        session_timeout: Duration,
    },
    OtherBroker {
        owner: String,
    },
    KafkaCluster,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::ZooKeeper(error)
    }
}

impl Lock {
    /// Takes the lock for a node whose metadata directory has this ID, or is not formatted yet.
    pub(crate) async fn acquire(
        broker: SingleBroker,
        node_id: BrokerId,
        directory_id: Option<Uuid>,
    ) -> Result<Lock, Refusal> {
        let address = broker.zookeeper_connect();
        let (servers, chroot) = address.split_at(address.find('/').unwrap_or(address.len()));
        let servers =
            servers.split(',').map(str::trim).filter(|server| !server.is_empty()).collect::<Vec<_>>().join(",");
        let chroot = chroot.trim_end_matches('/').to_owned();
        info!("waiting for the lock in ZooKeeper at {address}");

        let claimant = Claimant { node_id, has_own_id: broker.has_own_id(), directory_id: None };
        let mut lock = Lock { broker, claimant, servers, chroot, client: None };
        lock.bind_to(directory_id).await?;

        warn!(
            "running as a single KRaft node, with ZooKeeper only as a lock: programs that read ZooKeeper find no broker \
             and no topics there, and must use a bootstrap server"
        );
        Ok(lock)
    }

    /// Takes the lock for this directory. A new node must do so after its format, and before it accepts records.
    pub(crate) async fn bind_to(&mut self, directory_id: Option<Uuid>) -> Result<(), Refusal> {
        self.claimant.directory_id = directory_id;
        let Err(failure) = self.take().await else { return Ok(()) };

        let has_other_broker = matches!(failure, Failure::OtherBroker { .. } | Failure::Held { .. });
        Err(Refusal { error: self.refusal(&failure), has_other_broker })
    }

    /// Keeps the lock, and returns when another broker has appeared. Like Kafka, the node keeps serving without ZooKeeper.
    pub(crate) async fn hold(&mut self) -> CliError {
        let mut is_reported = false;
        loop {
            sleep(CHECK_INTERVAL).await;
            match self.take().await {
                Ok(()) if is_reported => {
                    info!("renewed the lock in ZooKeeper at {}", self.servers);
                    is_reported = false;
                }
                Ok(()) => {}
                Err(Failure::ZooKeeper(_)) if is_reported => {}
                Err(Failure::ZooKeeper(error)) => {
                    warn!(%error, "cannot renew the lock in ZooKeeper at {}; retrying", self.servers);
                    is_reported = true;
                }
                Err(failure) => return self.refusal(&failure),
            }
        }
    }

    /// Lets the next start of this broker proceed at once. If that fails, it waits for the session to expire.
    pub(crate) async fn release(self) {
        let Some(client) = self.client else { return };
        let mut states = client.state_watcher();

        // Dropping the client closes its session, which deletes the ephemeral znode.
        drop(client);
        let closed = async {
            while !states.state().is_terminated() {
                states.changed().await;
            }
        };
        let _ = timeout(RELEASE_TIMEOUT, closed).await;
    }

    /// Repeats [`Lock::try_take`] while its failure may pass.
    async fn take(&mut self) -> Result<(), Failure> {
        let started = Instant::now();
        let mut held_since = None;
        loop {
            let attempt = timeout(CONNECT_TIMEOUT, self.try_take()).await;
            let Err(failure) = attempt.unwrap_or(Err(Error::Timeout.into())) else { return Ok(()) };

            let may_pass = match &failure {
                Failure::ZooKeeper(Error::NoAuth | Error::AuthFailed | Error::BadArguments(_)) => false,
                Failure::ZooKeeper(_) => {
                    // A ZooKeeper that restarts gives each session its full timeout again.
                    held_since = None;
                    started.elapsed() < CONNECT_TIMEOUT
                }
                // ZooKeeper rounds the expiry up to its next tick, which is at most half a timeout.
                Failure::Held { session_timeout } => {
                    held_since.get_or_insert_with(Instant::now).elapsed() < *session_timeout * 2
                }
                Failure::OtherBroker { .. } | Failure::KafkaCluster => false,
            };
            if !may_pass {
                return Err(failure);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Takes the lock, or verifies that this session has it.
    async fn try_take(&mut self) -> Result<(), Failure> {
        let client = self.connect().await?;
        if client.check_stat(&format!("{}/cluster/id", self.chroot)).await?.is_some() {
            return Err(Failure::KafkaCluster);
        }

        let owner_path = self.owner_path();
        let claim = self.claimant.claim();
        if client.check_stat(&owner_path).await?.is_none() {
            if !self.chroot.is_empty() {
                client.mkdir(&self.chroot, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
            }
            create(&client, &owner_path, &claim, CreateMode::Persistent).await?;
        }
        let (stored, stat) = client.get_data(&owner_path).await?;
        if let Some(owner) = self.claimant.other_owner(&String::from_utf8_lossy(&stored)) {
            return Err(Failure::OtherBroker { owner });
        }

        let lock_path = format!("{owner_path}/lock");
        if client.check_stat(&lock_path).await?.is_none() {
            create(&client, &lock_path, "", CreateMode::Ephemeral).await?;
        }
        let holder = client.check_stat(&lock_path).await?.map(|stat| stat.ephemeral_owner);
        if holder != Some(client.session_id().0) {
            return Err(Failure::Held { session_timeout: client.session_timeout() });
        }

        if stored != claim.as_bytes() {
            client.set_data(&owner_path, claim.as_bytes(), Some(stat.version)).await?;
        }
        Ok(())
    }

    /// Returns the client, with a new session if the last one has ended.
    async fn connect(&mut self) -> Result<Client, Error> {
        if let Some(client) = self.client.as_ref().filter(|client| !client.state().is_terminated()) {
            return Ok(client.clone());
        }

        // Old files come with ZooKeeper 3.4, which lacks the newer requests.
        let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT).with_server_version(3, 4, 0);
        let client = connector.with_fail_eagerly().connect(&self.servers).await?;
        Ok(self.client.insert(client).clone())
    }

    fn owner_path(&self) -> String {
        format!("{}/logbus", self.chroot)
    }

    fn refusal(&self, failure: &Failure) -> CliError {
        let zookeeper = format!("ZooKeeper at {}", self.broker.zookeeper_connect());
        match failure {
            Failure::ZooKeeper(error) => CliError::failed(format!("cannot take the lock in {zookeeper}: {error}"))
                .with_hint("start ZooKeeper or correct its address; to run without it, see docs/broker/containers.md"),
            Failure::Held { .. } => {
                self.broker.refusal_for_cluster(&format!("another broker has the lock in {zookeeper}"))
            }
            Failure::OtherBroker { owner } => self.broker.refusal_for_cluster(&format!(
                "{owner} uses {zookeeper}; if it is gone for good, delete the znode {}",
                self.owner_path()
            )),
            Failure::KafkaCluster => self.broker.refusal(&format!("{zookeeper} has a Kafka cluster")),
        }
    }
}

/// Creates a znode, unless another broker has just done so.
async fn create(client: &Client, path: &str, data: &str, mode: CreateMode) -> Result<(), Error> {
    match client.create(path, data.as_bytes(), &mode.with_acls(Acls::anyone_all())).await {
        Ok(_) | Err(Error::NodeExists) => Ok(()),
        Err(error) => Err(error),
    }
}
