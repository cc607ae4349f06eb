//! Detection of voters that run Apache Kafka, for the handover of the quorum during a migration (decision 0014).
//!
//! The two kinds of voters cannot elect each other, but each can follow a leader of the other kind. So the kind that has
//! the majority leads the quorum, and the other kind waits.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::identity::{Identity, NotVerified, log_outsider, verify_kafka_leader};
use super::observer::leader_known_to;
use super::types::Voter;
use super::{Quorum, QuorumSettings};
use crate::runtime::cluster::peers::channel::Channel;
use crate::runtime::cluster::peers::connector::Connector;
use logbus_client::Connection;
use logbus_model::SortRows as _;
use logbus_model::address;
use logbus_wire::api::ApiKey;

/// The pause between two polls of the other voters.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What a starting controller does if other voters run Apache Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnKafkaVoters {
    /// It stops with an error.
    Exit,
    /// It takes part in a handover (`logbus.quorum.handover.enable`).
    HandOver,
}

/// Returns whether the controller at the other end runs Apache Kafka. logbus does not advertise BeginQuorumEpoch.
pub(super) fn is_apache_kafka(connection: &Connection) -> bool {
    connection.versions().ranges.contains_key(&ApiKey::BeginQuorumEpoch.code())
}

/// The voters that responded to a poll and run Apache Kafka.
#[derive(Debug, Default)]
struct KafkaVoters {
    addresses: Vec<String>,
    /// Whether one of them reports itself as the leader. A follower may still name a leader that has stopped.
    has_leader: bool,
}

impl KafkaVoters {
    /// Returns whether they lead a quorum of this size, or can elect a leader.
    fn control_quorum_of(&self, voter_count: usize) -> bool {
        self.has_leader || self.addresses.len() > voter_count / 2
    }

    /// Returns the reason that a controller does not start next to them, if there are any.
    fn startup_error(&self) -> Option<String> {
        (!self.addresses.is_empty()).then(|| {
            format!(
                "Apache Kafka runs the controller at {}, and its voters cannot share a quorum with those of logbus. \
                 Start Kafka on this node again, and run `logbus migrate plan` for the steps of a migration. To hand \
                 the quorum over, set logbus.quorum.handover.enable=true",
                self.addresses.join(" and ")
            )
        })
    }
}

/// A controller to poll.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// `None` for a bootstrap server.
    voter: Option<Voter>,
    pub(super) address: String,
}

/// The connection to a target, and the result of its last poll.
struct Polled {
    connection: Connection,
    /// Whether the voter is at the other end, runs Apache Kafka, and reports itself as the leader.
    is_kafka_leader: bool,
}

/// Polls other controllers, and keeps the connections between polls.
pub(super) struct VoterPoll {
    own: Arc<Identity>,
    connector: Connector,
    channels: HashMap<String, Arc<Channel>>,
    connections: HashMap<String, Polled>,
}

/// Returns the channel's connection. A controller that is known to be down must not delay the polls of the others.
async fn connect(channel: &Channel) -> Option<Connection> {
    if channel.is_failing() {
        channel.connect_in_background();
        return None;
    }
    channel.connection().await.ok()
}

/// Polls one controller. Returns `None` if it does not respond, or is not the voter that it should be.
async fn poll_one(
    target: &Target,
    channel: &Channel,
    last: Option<Polled>,
    own: &Identity,
    timeout: Duration,
) -> Option<Polled> {
    let (connection, is_verified) = match last.filter(|last| !last.connection.is_closed()) {
        Some(last) => (last.connection, last.is_kafka_leader),
        None => (connect(channel).await?, false),
    };
    if !is_apache_kafka(&connection) {
        return Some(Polled { connection, is_kafka_leader: false });
    }
    let leader = leader_known_to(&connection, &own.cluster_id, timeout).await.ok()?;
    let Some((voter, (_, epoch))) = target.voter.as_ref().zip(leader).filter(|(voter, (id, _))| voter.id == *id) else {
        return Some(Polled { connection, is_kafka_leader: false });
    };
    if !is_verified && let Err(error) = verify_kafka_leader(&connection, own, voter, epoch).await {
        if let NotVerified::Outsider { .. } = error {
            log_outsider(voter.id, &error);
        }
        connection.close("it does not lead to the voter");
        return None;
    }
    Some(Polled { connection, is_kafka_leader: true })
}

impl VoterPoll {
    pub(super) fn new(settings: &QuorumSettings, connector: &Connector) -> VoterPoll {
        let timeout = Duration::from_millis(settings.election_timeout_ms.max(1_000));
        let request_timeout = connector.client.request_timeout.max(timeout);
        let mut connector =
            connector.for_client(format!("voter-{}", settings.node_id), request_timeout).without_failure_log();
        // The node's start waits for the first attempt, also to a host that is down. Later attempts get more time.
        connector.client.connect_timeout = timeout;
        VoterPoll {
            own: Arc::new(Identity::of(settings)),
            connector,
            channels: HashMap::new(),
            connections: HashMap::new(),
        }
    }

    fn channel(&mut self, target: &Target) -> Arc<Channel> {
        let create = || Arc::new(Channel::new(&self.connector, &target.address));
        Arc::clone(self.channels.entry(target.address.clone()).or_insert_with(create))
    }

    /// Returns the voters other than this node.
    pub(super) fn targets(&self, voters: &[Voter]) -> Vec<Target> {
        let target = |voter: &Voter| {
            let at = voter.endpoint(&self.connector.listener)?;
            Some(Target { voter: Some(voter.clone()), address: address(&at.host, at.port) })
        };
        voters.iter().filter(|voter| voter.id != self.own.node_id).filter_map(target).collect()
    }

    async fn poll(&mut self, targets: &[Target]) -> KafkaVoters {
        let mut polls = logbus_tasks::JoinSet::new();
        for target in targets.iter().cloned() {
            let last = self.connections.remove(&target.address);
            let own = Arc::clone(&self.own);
            let channel = self.channel(&target);
            let timeout = self.connector.client.request_timeout;
            polls.spawn(async move {
                let polled = poll_one(&target, &channel, last, &own, timeout).await?;
                Some((target.address, polled))
            });
        }
        let mut found = KafkaVoters::default();
        for (address, polled) in polls.join_all().await.into_iter().flatten() {
            if is_apache_kafka(&polled.connection) {
                found.addresses.push(address.clone());
                found.has_leader |= polled.is_kafka_leader;
            }
            self.connections.insert(address, polled);
        }
        found.addresses.sort_rows();
        found
    }

    /// Resolves with the other voters once one that runs Apache Kafka is the leader. Polls only while `voter` knows no
    /// leader.
    ///
    /// # Errors
    /// With [`OnKafkaVoters::Exit`], fails if it finds such voters before it has known a leader.
    pub(super) async fn wait_for_kafka_leader(
        mut self,
        voter: &dyn Quorum,
        mut policy: OnKafkaVoters,
    ) -> Result<OtherVoters, String> {
        let mut leadership = voter.leadership();
        loop {
            if leadership.borrow().working_leader(self.own.node_id).is_some() {
                // A node that is serving must not exit because Kafka was started on another one.
                policy = OnKafkaVoters::HandOver;
                self.channels.clear();
                self.connections.clear();
                if leadership.wait_for(|now| now.working_leader(self.own.node_id).is_none()).await.is_err() {
                    return std::future::pending().await;
                }
            }
            let targets = self.targets(&voter.status().voter_set());
            let found = self.poll(&targets).await;
            if let (OnKafkaVoters::Exit, Some(error)) = (policy, found.startup_error()) {
                return Err(error);
            }
            if found.has_leader {
                return Ok(OtherVoters(targets));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Resolves once `observer` has lost its leader, and the voters that run Apache Kafka have none and are too few to
    /// elect one.
    pub(super) async fn wait_for_kafka_minority(mut self, observer: &dyn Quorum, OtherVoters(mut others): OtherVoters) {
        loop {
            if let Some(voters) = observer.voters().borrow().as_deref().filter(|voters| !voters.is_empty()) {
                others = self.targets(voters);
            }
            let found = self.poll(&others).await;
            // A slow voter misses a poll too. A voter gets no metadata from Kafka, so this node must not switch by mistake.
            let has_leader = observer.leadership().borrow().leader.is_some();
            if !has_leader && !found.control_quorum_of(others.len() + 1) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The voters other than this node.
#[derive(Clone, Debug)]
pub(super) struct OtherVoters(pub(super) Vec<Target>);

impl OtherVoters {
    pub(super) fn addresses(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|target| target.address.clone())
    }
}

/// Checks that none of the configured controllers runs Apache Kafka. Needs no files, so that a node that was started by
/// mistake leaves its directories as they were.
///
/// # Errors
/// Returns the message for the operator.
pub(crate) async fn refuse_kafka_voters(
    settings: &QuorumSettings,
    connector: &Connector,
    bootstrap: &[String],
) -> Result<(), String> {
    let mut poll = VoterPoll::new(settings, connector);
    let mut targets = poll.targets(&settings.static_voters);
    if settings.static_voters.is_empty() {
        targets.extend(bootstrap.iter().map(|address| Target { voter: None, address: address.clone() }));
    }
    poll.poll(&targets).await.startup_error().map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(count: usize, has_leader: bool) -> KafkaVoters {
        KafkaVoters { addresses: (1..=count).map(|n| format!("k{n}:9093")).collect(), has_leader }
    }

    #[test]
    fn kafka_keeps_the_quorum_while_it_has_a_leader_or_a_majority() {
        for (voter_count, majority) in [(2, 2), (3, 2), (4, 3), (5, 3)] {
            assert!(found(majority, false).control_quorum_of(voter_count));
            assert!(!found(majority - 1, false).control_quorum_of(voter_count));
            assert!(found(1, true).control_quorum_of(voter_count));
        }
    }

    #[test]
    fn the_startup_error_names_the_controllers_that_run_kafka() {
        assert_eq!(found(0, false).startup_error(), None);
        assert!(found(2, false).startup_error().unwrap().contains("at k1:9093 and k2:9093,"));
    }
}
