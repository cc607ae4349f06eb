//! The leader's work for one `acks=all` record: the Produce request, and one Fetch from each of two followers.
//!
//! The followers are only registrations and fetch sessions, so that all work happens on the counted thread.

use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use logbus_broker::api::call::Dispatched;
use logbus_broker::api::pipeline::Session;
use logbus_broker::api::response::Response;
use logbus_broker::server::Server;
use logbus_model::Uuid;
use logbus_state::metadata::SUPPORTED_FEATURES;
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use logbus_wire::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use logbus_wire::messages::metadata::MetadataRequest;

use super::{PARTITIONS, batch_of, connect, create_topic, encode_request, produce, ready_response, send};

/// A broker that the replay simulates.
struct Follower {
    replica: ReplicaState,
    session: Session,
    session_id: i32,
    /// The fetch that is waiting at the end of the log.
    waiting: Option<Dispatched>,
}

/// A partition with two followers that are in sync.
pub struct Replicated {
    topic: Uuid,
    followers: [Follower; 2],
    /// The offset of the next fetch that [`Replicated::requests`] encodes.
    offset: i64,
}

/// The requests for one record: its Produce, and the fetches that acknowledge it.
pub struct Requests {
    produce: Bytes,
    fetches: [Bytes; 2],
}

impl Replicated {
    pub async fn start(server: &Server, client: &mut Session) -> Replicated {
        let cluster_id = send(client, &MetadataRequest::default()).await.cluster_id.expect("a cluster ID");
        let leader = server.broker().id.get();
        let mut followers =
            [register(server, &cluster_id, leader + 1).await, register(server, &cluster_id, leader + 2).await];
        let assign = |partition_index| CreatableReplicaAssignment {
            partition_index,
            broker_ids: (leader..leader + 3).collect(),
        };
        let topic = CreatableTopic {
            name: "replicated".to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: (0..PARTITIONS).map(assign).collect(),
            ..CreatableTopic::default()
        };
        let topic = create_topic(client, topic).await;
        for follower in &mut followers {
            let mut full = FetchRequest { max_wait_ms: 0, session_epoch: 0, ..follower.fetch(topic, 0) };
            full.topics[0].partitions = (0..PARTITIONS).map(|partition| at(partition, 0)).collect();
            follower.session_id = send(&mut follower.session, &full).await.session_id;
            follower.wait(encode_request(&follower.fetch(topic, 0)));
        }
        Replicated { topic, followers, offset: 1 }
    }

    /// Encodes the requests for the next record.
    pub fn requests(&mut self) -> Requests {
        let fetches =
            self.followers.each_ref().map(|follower| encode_request(&follower.fetch(self.topic, self.offset)));
        self.offset += 1;
        Requests { produce: produce(self.topic, batch_of(1), -1), fetches }
    }

    /// Produces a record, sends it to the followers, and returns the Produce response.
    pub fn exchange(&mut self, client: &mut Session, requests: Requests) -> Response {
        let produced = pending(client.dispatch(requests.produce));
        for (follower, fetch) in self.followers.iter_mut().zip(requests.fetches) {
            drop(ready_response(follower.waiting.take().expect("a waiting fetch")));
            follower.wait(fetch);
        }
        ready_response(produced)
    }
}

impl Follower {
    /// Returns an incremental fetch. There is one for each offset, so the session epoch follows from it.
    fn fetch(&self, topic_id: Uuid, offset: i64) -> FetchRequest {
        FetchRequest {
            replica_state: self.replica.clone(),
            max_wait_ms: 30_000,
            min_bytes: 1,
            session_id: self.session_id,
            session_epoch: i32::try_from(offset + 1).expect("a short replay"),
            topics: vec![FetchTopic { topic: String::new(), topic_id, partitions: vec![at(0, offset)] }],
            ..FetchRequest::default()
        }
    }

    fn wait(&mut self, fetch: Bytes) {
        self.waiting = Some(pending(self.session.dispatch(fetch)));
    }
}

fn at(partition: i32, fetch_offset: i64) -> FetchPartition {
    FetchPartition {
        partition,
        current_leader_epoch: 0,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    }
}

/// Polls a request once, as its connection would. It must have to wait.
fn pending(dispatched: Dispatched) -> Dispatched {
    let Dispatched::Later(mut future) = dispatched else { panic!("a replicated request did not wait") };
    let polled = future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(matches!(polled, Poll::Pending), "a replicated request did not wait");
    Dispatched::Later(future)
}

/// Registers and unfences a broker.
async fn register(server: &Server, cluster_id: &str, broker_id: i32) -> Follower {
    let features = SUPPORTED_FEATURES.iter().map(|feature| Feature {
        name: feature.name.to_owned(),
        min_supported_version: feature.min,
        max_supported_version: feature.max,
    });
    let listener = &server.addresses()[0].0;
    let registration = BrokerRegistrationRequest {
        broker_id,
        cluster_id: cluster_id.to_owned(),
        incarnation_id: Uuid::random(),
        listeners: vec![Listener {
            name: listener.clone(),
            host: "127.0.0.1".to_owned(),
            port: 0,
            security_protocol: 0,
        }],
        features: features.collect(),
        log_dirs: vec![Uuid::random()],
        ..BrokerRegistrationRequest::default()
    };
    // The controller fences a broker when the connection of its heartbeats closes.
    let controller = Box::leak(Box::new(connect(server, &server.controller_addresses()[0].0)));
    let broker_epoch = send(controller, &registration).await.broker_epoch;
    let heartbeat = BrokerHeartbeatRequest {
        broker_id,
        broker_epoch,
        current_metadata_offset: broker_epoch,
        ..BrokerHeartbeatRequest::default()
    };
    assert!(!send(controller, &heartbeat).await.is_fenced, "broker {broker_id} stays fenced");
    let replica = ReplicaState { replica_id: broker_id, replica_epoch: broker_epoch };
    Follower { replica, session: connect(server, listener), session_id: 0, waiting: None }
}
