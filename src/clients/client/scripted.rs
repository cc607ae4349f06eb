//! A scripted mock broker, for tests of this crate and of the crates that depend on it.

#![allow(clippy::unwrap_used)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::{ClientConfig, Cluster};
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::{RequestHeader, write_response_header};
use logbus_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use logbus_wire::messages::find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use logbus_wire::messages::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use logbus_wire::schema::{Message, Request};

/// The mock broker's node id.
pub const NODE: i32 = 1;

/// A request that the mock broker received.
pub struct MockRequest {
    /// The API key.
    pub key: ApiKey,
    version: i16,
    frame: Bytes,
    pub(crate) local_address: SocketAddr,
}

impl MockRequest {
    /// Decodes the request.
    pub fn read<R: Request>(&self) -> R {
        assert_eq!(self.key, R::KEY);
        let mut input = Reader::new(self.frame.clone());
        RequestHeader::read(&mut input).unwrap();
        R::read(&mut input, self.version).unwrap()
    }

    /// Encodes a response to the request.
    pub fn answer(&self, response: &impl Message) -> Option<Bytes> {
        Some(response.to_bytes(self.version))
    }

    /// Encodes a Metadata response with these topics and this broker as the only one.
    pub fn metadata(&self, topics: &[MetadataResponseTopic]) -> Option<Bytes> {
        let named = |name: &Option<String>| topics.iter().find(|topic| topic.name == *name).cloned();
        let missing = |name| MetadataResponseTopic {
            error_code: ErrorCode::UnknownTopicOrPartition.code(),
            name,
            ..Default::default()
        };
        let topics = match self.read::<MetadataRequest>().topics {
            None => topics.to_vec(),
            Some(requested) => {
                requested.into_iter().map(|t| named(&t.name).unwrap_or_else(|| missing(t.name))).collect()
            }
        };
        let host = self.local_address.ip().to_string();
        let port = i32::from(self.local_address.port());
        let broker = MetadataResponseBroker { node_id: NODE, host, port, ..Default::default() };
        self.answer(&MetadataResponse { brokers: vec![broker], controller_id: NODE, topics, ..Default::default() })
    }

    /// Responds to ApiVersions as Kafka 2.8 with ZooKeeper does, as far as the client cares. Leaves other requests alone.
    pub fn versions_of_kafka_2_8(&self) -> Option<Bytes> {
        let version = |key: &ApiKey| {
            let max_version = match key {
                ApiKey::DescribeQuorum => return None,
                _ if key.code() > ApiKey::DescribeProducers.code() => return None,
                ApiKey::AlterPartitionReassignments | ApiKey::UpdateFeatures | ApiKey::DescribeCluster => 0,
                ApiKey::CreateDelegationToken | ApiKey::DescribeLogDirs => 2,
                ApiKey::ListGroups => 4,
                ApiKey::ListOffsets => 6,
                _ => *key.versions().end(),
            };
            Some(ApiVersion { api_key: key.code(), min_version: 0, max_version })
        };
        let api_keys = ApiKey::ALL.iter().filter_map(version).collect();
        (self.key == ApiKey::ApiVersions)
            .then(|| ApiVersionsResponse { api_keys, ..Default::default() }.to_bytes(self.version))
    }

    /// Returns the default response for requests that the script does not handle. `None` closes the connection.
    fn default_response(&self) -> Option<Bytes> {
        match self.key {
            ApiKey::ApiVersions => {
                let version = |key: &ApiKey| ApiVersion {
                    api_key: key.code(),
                    min_version: *key.versions().start(),
                    max_version: *key.versions().end(),
                };
                let api_keys = ApiKey::ALL.iter().map(version).collect();
                self.answer(&ApiVersionsResponse { api_keys, ..Default::default() })
            }
            ApiKey::Metadata => self.metadata(&[]),
            ApiKey::FindCoordinator => {
                let coordinator = |key| Coordinator {
                    key,
                    node_id: NODE,
                    host: self.local_address.ip().to_string(),
                    port: i32::from(self.local_address.port()),
                    ..Default::default()
                };
                let coordinators = self.read::<FindCoordinatorRequest>().coordinator_keys;
                let coordinators = coordinators.into_iter().map(coordinator).collect();
                self.answer(&FindCoordinatorResponse { coordinators, ..Default::default() })
            }
            _ => None,
        }
    }
}

/// Builds a topic's metadata from the leader of each partition, with -1 for no leader.
pub fn topic(name: &str, leaders: &[i32]) -> MetadataResponseTopic {
    let partition = |(partition_index, &leader_id)| MetadataResponsePartition {
        error_code: if leader_id < 0 { ErrorCode::LeaderNotAvailable.code() } else { 0 },
        partition_index,
        leader_id,
        replica_nodes: vec![NODE],
        ..Default::default()
    };
    MetadataResponseTopic {
        name: Some(name.to_owned()),
        partitions: (0..).zip(leaders).map(partition).collect(),
        ..Default::default()
    }
}

/// Starts a mock broker and returns a client for it. If `script` returns `None`, the broker gives a default response to
/// discovery requests and disconnects on any other.
pub async fn cluster(script: impl FnMut(&MockRequest) -> Option<Bytes> + Send + 'static) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let local_address = listener.local_addr().unwrap();
    let script = Arc::new(Mutex::new(script));
    logbus_tasks::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let script = Arc::clone(&script);
            logbus_tasks::spawn(async move { serve(stream, local_address, |request| (*script.lock())(request)).await });
        }
    });
    let mut config = ClientConfig::new(vec![local_address.to_string()]);
    config.retry_backoff = Duration::from_millis(1);
    config.retry_backoff_max = Duration::from_millis(5);
    Cluster::new(config)
}

async fn serve(
    mut stream: TcpStream,
    local_address: SocketAddr,
    mut script: impl FnMut(&MockRequest) -> Option<Bytes>,
) {
    while let Ok(len) = stream.read_u32().await {
        let mut frame = vec![0; len as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let frame = Bytes::from(frame);
        let header = RequestHeader::read(&mut Reader::new(frame.clone())).unwrap();
        let key = ApiKey::from_code(header.api_key).unwrap();
        let request = MockRequest { key, version: header.api_version, frame, local_address };
        let Some(response) = script(&request).or_else(|| request.default_response()) else { return };
        let mut out = vec![0; 4];
        write_response_header(&mut out, key, request.version, header.correlation_id);
        out.extend_from_slice(&response);
        let length = (out.len() - 4) as u32;
        out[..4].copy_from_slice(&length.to_be_bytes());
        if stream.write_all(&out).await.is_err() {
            return;
        }
    }
}
