//! A blocking test client that sends requests in order on one connection.

use std::time::Duration;

use crate::support::harness::test_timeout;
use bytes::Bytes;
use logbus_client::{
    ClientConfig, ClientError, Cluster, Connection, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord,
    StartAt, Target,
};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::compression::{Codec, Compression};
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use logbus_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use logbus_wire::schema::Request;

/// A blocking client of one cluster.
pub struct TestClient {
    runtime: tokio::runtime::Runtime,
    cluster: Cluster,
    connection: Connection,
}

impl TestClient {
    /// Connects with the default client ID.
    pub fn connect(bootstrap: &str) -> TestClient {
        TestClient::from_config(ClientConfig::new(vec![bootstrap.to_owned()]))
    }

    /// Connects with the given client ID.
    pub fn with_client_id(client_id: &str, bootstrap: &str) -> TestClient {
        let client_id = client_id.to_owned();
        TestClient::from_config(ClientConfig { client_id, ..ClientConfig::new(vec![bootstrap.to_owned()]) })
    }

    fn from_config(config: ClientConfig) -> TestClient {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let cluster = Cluster::new(config);
        let connection = runtime.block_on(cluster.connection(Target::Any)).unwrap();
        TestClient { runtime, cluster, connection }
    }

    /// Sends a request and returns the response.
    pub fn send<R: Request>(&self, request: &R) -> R::Response {
        self.try_send(request).unwrap()
    }

    /// Sends a request that may get no response.
    pub fn try_send<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.runtime.block_on(self.connection.send(request))
    }

    /// Sends a request in the given version.
    pub fn send_version<R: Request>(&self, request: &R, version: i16) -> R::Response {
        self.runtime.block_on(self.connection.send_in(request, version, test_timeout())).unwrap()
    }

    /// Sends two requests without waiting for the first response.
    pub fn send_pipelined<R: Request>(&self, requests: [&R; 2], version: i16) -> [R::Response; 2] {
        let send = |request| self.connection.send_in(request, version, test_timeout());
        let (first, second) = self.runtime.block_on(async { tokio::join!(send(requests[0]), send(requests[1])) });
        [first.unwrap(), second.unwrap()]
    }

    /// Creates a topic with configs, each as `name=value`.
    pub fn create(&self, topic: &str, partitions: i32, settings: &[&str]) {
        let configs = settings.iter().map(|setting| {
            let (name, value) = setting.split_once('=').unwrap();
            CreatableTopicConfig { name: name.to_owned(), value: Some(value.to_owned()) }
        });
        let topics = vec![CreatableTopic {
            name: topic.to_owned(),
            num_partitions: partitions,
            replication_factor: 1,
            configs: configs.collect(),
            ..CreatableTopic::default()
        }];
        let response = self.send(&CreateTopicsRequest { topics, ..CreateTopicsRequest::default() });
        assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
    }

    /// Produces one batch unchanged and returns the partition's response.
    pub fn produce(&self, topic: &str, partition: i32, batch: impl Into<Bytes>) -> PartitionProduceResponse {
        let data = PartitionProduceData { index: partition, records: Some(batch.into()) };
        let topic =
            TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..TopicProduceData::default() };
        let request =
            ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic], ..ProduceRequest::default() };
        let mut response = self.send(&request);
        response.responses.remove(0).partition_responses.remove(0)
    }

    /// Produces values with the idempotent producer of the tools and waits until all are acknowledged.
    pub fn produce_all(&self, topic: &str, partition: i32, codec: Codec, values: impl IntoIterator<Item = Vec<u8>>) {
        let compression = Compression::of(codec);
        self.runtime.block_on(async {
            let mut producer =
                Producer::new(self.cluster.clone(), ProducerConfig { compression, ..ProducerConfig::default() });
            for value in values {
                let record = ProducerRecord {
                    topic,
                    partition: Some(partition),
                    value: Some(&value),
                    ..ProducerRecord::default()
                };
                producer.send(&record).await.unwrap();
            }
            producer.flush().await.unwrap();
        });
    }

    /// Sends one Fetch request and returns the partition's response.
    pub fn fetch(&self, topic: &str, partition: i32, fetch_offset: i64) -> PartitionData {
        self.fetch_at_most(topic, partition, fetch_offset, 1 << 20)
    }

    /// Like [`TestClient::fetch`], with a size limit. The first batch is returned even if it is larger.
    pub fn fetch_at_most(&self, topic: &str, partition: i32, fetch_offset: i64, bytes: i32) -> PartitionData {
        let partition =
            FetchPartition { partition, fetch_offset, partition_max_bytes: bytes, ..FetchPartition::default() };
        let topics = vec![FetchTopic { topic: topic.to_owned(), partitions: vec![partition], ..FetchTopic::default() }];
        let request = FetchRequest { max_wait_ms: 500, min_bytes: 1, topics, ..FetchRequest::default() };
        let mut response = self.send(&request);
        response.responses.remove(0).partitions.remove(0)
    }

    /// Reads `count` values from the start of a partition.
    pub fn read(&self, topic: &str, partition: i32, count: usize) -> Vec<Vec<u8>> {
        let at = vec![((topic.to_owned(), partition), StartAt::Earliest)];
        self.runtime.block_on(async {
            let deadline = tokio::time::Instant::now() + crate::support::harness::test_timeout();
            // A tiered partition is not served until its new leader has loaded the metadata of the remote segments.
            let mut consumer = loop {
                match Consumer::assign(self.cluster.clone(), ConsumerConfig::default(), at.clone()).await {
                    Err(ClientError::Refused { code: ErrorCode::NotLeaderOrFollower, .. })
                        if tokio::time::Instant::now() < deadline => {}
                    assigned => break assigned.unwrap(),
                }
            };
            let mut values: Vec<Vec<u8>> = Vec::new();
            while values.len() < count && tokio::time::Instant::now() < deadline {
                for records in consumer.poll(Duration::from_millis(500)).await.unwrap() {
                    let after = records
                        .for_each(|record| {
                            values.push(record.value.unwrap_or_default().to_vec());
                            true
                        })
                        .unwrap();
                    consumer.used_until(topic, partition, after);
                }
            }
            values
        })
    }
}

/// Builds a batch with one record.
pub fn batch_of(value: &[u8], timestamp: TimestampMs) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    builder.append(&RecordToWrite { timestamp, key: Some(b"key"), value: Some(value), ..RecordToWrite::default() });
    builder.build().unwrap()
}

/// Returns the error code of a partition's produce response.
pub fn code(response: &PartitionProduceResponse) -> ErrorCode {
    ErrorCode::from_code(response.error_code)
}
