//! Polls of a mock broker, and the events that follow from them.

use parking_lot::Mutex;

use super::*;
use crate::ClusterSnapshot;
use logbus_client::scripted::{self, MockRequest};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_acls::DescribeAclsResponse;
use logbus_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult,
};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataResponseTopic};

const OVERRIDE: i8 = 1;
const DEFAULT: i8 = 5;

/// The response for every topic, and the number of topics described so far.
#[derive(Default)]
struct Mock {
    config: DescribeConfigsResourceResult,
    error_code: i16,
    topic_id: Uuid,
    described: usize,
}

impl Mock {
    fn configs(&mut self, request: &MockRequest) -> DescribeConfigsResponse {
        let result = |DescribeConfigsResource { resource_type, resource_name, .. }| {
            let is_topic = !resource_name.is_empty();
            self.described += usize::from(is_topic);
            let configs = Vec::from_iter((is_topic && self.error_code == 0).then(|| self.config.clone()));
            DescribeConfigsResult {
                error_code: self.error_code,
                error_message: None,
                resource_type,
                resource_name,
                configs,
            }
        };
        let results = request.read::<DescribeConfigsRequest>().resources.into_iter().map(result).collect();
        DescribeConfigsResponse { results, ..Default::default() }
    }
}

struct Fixture {
    mock: Arc<Mutex<Mock>>,
    cluster: Cluster,
    topics: Vec<String>,
    poller: InventoryPoller,
    snapshot: ClusterSnapshot,
}

impl Fixture {
    async fn new(topics: usize) -> Fixture {
        let mock = Arc::<Mutex<Mock>>::default();
        let shared = Arc::clone(&mock);
        let cluster = scripted::cluster(move |request| match request.key {
            ApiKey::DescribeConfigs => request.answer(&shared.lock().configs(request)),
            ApiKey::DescribeAcls => request.answer(&DescribeAclsResponse::default()),
            ApiKey::Metadata => {
                let (named, topic_id) = (request.read::<MetadataRequest>().topics, shared.lock().topic_id);
                let topic = |name| MetadataResponseTopic { name, topic_id, ..scripted::topic("", &[1]) };
                request.metadata(&Vec::from_iter(named.into_iter().flatten().map(|named| topic(named.name))))
            }
            _ => None,
        });
        let (poller, snapshot) = Default::default();
        let topics = (0..topics).map(|n| format!("t{n:04}")).collect();
        Fixture { mock, cluster: cluster.await.for_polling(), topics, poller, snapshot }
    }

    /// Sets the config `key`, polls once, and returns the new events.
    async fn poll(&mut self, value: &str, source: i8) -> Vec<String> {
        {
            let config = &mut self.mock.lock().config;
            (config.name, config.value, config.config_source) = ("key".into(), Some(value.into()), source);
        }
        let topics: Vec<_> = self.topics.iter().map(|name| (name.as_str(), Uuid::ZERO)).collect();
        self.poller.poll(&self.cluster, &[], &topics).await;
        self.snapshot.take_inventory(self.poller.known.clone(), 1);
        self.snapshot.incidents.drain(..).map(|event| event.text).collect()
    }
}

#[tokio::test]
async fn a_failed_or_denied_poll_is_not_a_change() {
    let mut fixture = Fixture::new(1).await;
    assert!(fixture.poll("1", OVERRIDE).await.is_empty());
    fixture.mock.lock().error_code = ErrorCode::UnknownServerError.code();
    assert!(fixture.poll("2", OVERRIDE).await.is_empty());
    fixture.mock.lock().error_code = 0;
    assert_eq!(fixture.poll("2", OVERRIDE).await, ["topic t0000: key 1 → 2"]);
    fixture.mock.lock().error_code = ErrorCode::TopicAuthorizationFailed.code();
    for _ in 0..3 {
        assert!(fixture.poll("3", OVERRIDE).await.is_empty());
    }
    assert_eq!((fixture.mock.lock().described, fixture.poller.known.topics.len()), (4, 0));
}

#[tokio::test]
async fn inherited_values_and_recreated_topics_are_not_config_changes() {
    let mut fixture = Fixture::new(1).await;
    fixture.poll("1", DEFAULT).await;
    assert!(fixture.poll("2", DEFAULT).await.is_empty());
    fixture.mock.lock().topic_id = Uuid(7);
    assert!(fixture.poll("3", OVERRIDE).await.is_empty());
}

#[tokio::test]
async fn secrets_are_hidden_even_if_the_broker_returns_them() {
    let mut fixture = Fixture::new(1).await;
    fixture.poll("", DEFAULT).await;
    let url = "https://ann:(hidden)@example.org";
    let events = fixture.poll("https://ann:s3cret@example.org", OVERRIDE).await;
    assert_eq!(events, [format!("topic t0000: key \"\" (default) → {url}")]);
    fixture.mock.lock().config.is_sensitive = true;
    assert_eq!(fixture.poll("s3cret", OVERRIDE).await, [format!("topic t0000: key {url} → (hidden)")]);
}

#[tokio::test]
async fn a_large_cluster_is_read_in_turns_and_equal_configs_are_stored_once() {
    let mut fixture = Fixture::new(4_000).await;
    let turns = 4_000 / TOPICS_PER_POLL;
    for _ in 0..turns {
        fixture.poll("1", DEFAULT).await;
    }
    let mut events = Vec::new();
    for _ in 0..turns {
        events.extend(fixture.poll("2", OVERRIDE).await);
    }
    assert_eq!(events[0], "250 topics: key 1 (default) → 2 (t0000, t0001, t0002 and 247 more)");
    assert_eq!((events.len(), fixture.mock.lock().described), (turns, 8_000));
    assert!(fixture.poller.distinct_configs.len() <= 2);
}
