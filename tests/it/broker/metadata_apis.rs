//! Admin requests that the tools do not send in this form, such as paginated DescribeTopicPartitions and legacy
//! AlterConfigs.

use std::collections::BTreeMap;

use logbus_model::ErrorCode;
use logbus_wire::messages::alter_configs::{AlterConfigsRequest, AlterConfigsResource, AlterableConfig};
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsRequestCursor, TopicRequest,
};
use logbus_wire::messages::find_coordinator::FindCoordinatorRequest;
use logbus_wire::messages::init_producer_id::InitProducerIdRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};

use crate::support::harness::{Broker, wait_until};
use crate::support::test_client::TestClient;

const TOPIC: i8 = 2;
/// DYNAMIC_TOPIC_CONFIG: set on the topic itself.
const SET_ON_TOPIC: i8 = 1;

#[test]
fn describe_topic_partitions_returns_every_partition_once_across_pages() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    let topics = [("a", 5), ("b", 1), ("c", 3)];
    topics.iter().for_each(|(name, partitions)| client.create(name, *partitions, &[]));
    let names = topics.iter().map(|(name, _)| TopicRequest { name: (*name).to_owned() });
    let mut request = DescribeTopicPartitionsRequest {
        topics: names.rev().collect(),
        response_partition_limit: 2,
        ..DescribeTopicPartitionsRequest::default()
    };
    let mut seen = Vec::new();
    let mut pages = 0;
    loop {
        let response = client.send(&request);
        pages += 1;
        let mut on_page = 0;
        for topic in response.topics {
            assert_eq!(topic.error_code, 0);
            on_page += topic.partitions.len();
            let name = topic.name.unwrap();
            seen.extend(topic.partitions.iter().map(|partition| (name.clone(), partition.partition_index)));
        }
        assert!(on_page <= 2, "{on_page} partitions on page {pages}");
        let Some(next) = response.next_cursor else { break };
        request.cursor = Some(DescribeTopicPartitionsRequestCursor {
            topic_name: next.topic_name,
            partition_index: next.partition_index,
        });
    }
    let all = topics.iter().flat_map(|(name, n)| (0..*n).map(|index| ((*name).to_owned(), index)));
    assert_eq!(seen, all.collect::<Vec<_>>(), "sorted by name, regardless of the order in the request");
    assert_eq!(pages, 5, "nine partitions, two per page");
}

/// Returns a topic's config overrides.
fn topic_overrides(client: &TestClient, topic: &str) -> BTreeMap<String, String> {
    let resource =
        DescribeConfigsResource { resource_type: TOPIC, resource_name: topic.to_owned(), configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
    let result = client.send(&request).results.remove(0);
    let own = result.configs.into_iter().filter(|config| config.config_source == SET_ON_TOPIC);
    own.map(|config| (config.name, config.value.unwrap_or_default())).collect()
}

fn replace(client: &TestClient, topic: &str, settings: &[(&str, &str)], validate_only: bool) -> ErrorCode {
    let configs = settings
        .iter()
        .map(|(name, value)| AlterableConfig { name: (*name).to_owned(), value: Some((*value).to_owned()) });
    let resource =
        AlterConfigsResource { resource_type: TOPIC, resource_name: topic.to_owned(), configs: configs.collect() };
    let response = client.send(&AlterConfigsRequest { resources: vec![resource], validate_only });
    ErrorCode::from_code(response.responses[0].error_code)
}

fn pairs(settings: &[(&str, &str)]) -> BTreeMap<String, String> {
    settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn legacy_alter_configs_replaces_everything_that_was_set_on_a_topic() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("orders", 1, &["retention.ms=1000", "cleanup.policy=compact"]);
    client.create("other", 1, &["retention.ms=7"]);
    let new = [("retention.ms", "2000"), ("max.message.bytes", "5000")];
    assert_eq!(replace(&client, "orders", &new, true), ErrorCode::None);
    let before = pairs(&[("retention.ms", "1000"), ("cleanup.policy", "compact")]);
    assert_eq!(topic_overrides(&client, "orders"), before, "validate_only changes nothing");
    assert_eq!(replace(&client, "orders", &new, false), ErrorCode::None);
    assert_eq!(topic_overrides(&client, "orders"), pairs(&new));
    assert_eq!(replace(&client, "orders", &[("retention.ms", "soon")], false), ErrorCode::InvalidConfig);
    assert_eq!(topic_overrides(&client, "orders"), pairs(&new), "a rejected request changes nothing");
    assert_eq!(replace(&client, "orders", &[], false), ErrorCode::None);
    assert_eq!(topic_overrides(&client, "orders"), pairs(&[]));
    assert_eq!(topic_overrides(&client, "other"), pairs(&[("retention.ms", "7")]), "no other topic is touched");
}

#[test]
fn the_metadata_request_that_auto_creates_a_topic_gets_unknown_topic_and_a_retry_finds_it() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    for (version, names) in [(1, &["old"][..]), (12, &["new"]), (12, &["twice", "twice"])] {
        let topic = |name: &&str| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() };
        let request = MetadataRequest { topics: Some(names.iter().map(topic).collect()), ..Default::default() };
        let first = client.send_version(&request, version).topics.remove(0);
        assert_eq!((first.error_code, first.partitions.len()), (3, 0), "{names:?}");
        assert!(wait_until(|| client.send_version(&request, version).topics[0].partitions.len() == 1), "{names:?}");
    }
}

#[test]
fn list_transactions_takes_re2_patterns_and_rejects_look_around_and_oversized_ones() {
    const ID: &str = "connect-cluster-orders-jdbc-source-connector-eu-west-1-task-0";
    let broker = Broker::with(&["transaction.state.log.num.partitions=1"]);
    let client = TestClient::connect(&broker.bootstrap());
    let find = FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![ID.into()], ..Default::default() };
    let init = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    };
    assert!(wait_until(
        || client.send(&find).coordinators[0].error_code == 0 && client.send_version(&init, 4).error_code == 0
    ));
    let list = |pattern: &str| {
        let request = ListTransactionsRequest { transactional_id_pattern: Some(pattern.into()), ..Default::default() };
        let response = client.send(&request);
        (ErrorCode::from_code(response.error_code), response.transaction_states.len())
    };
    assert_eq!(list(r"\Qconnect-\E.*-\d"), (ErrorCode::None, 1));
    assert_eq!(list("([a-z0-9]+-?)+!"), (ErrorCode::None, 0));
    for pattern in [&"a".repeat(9000), "((a{1000}){1000}){1000}", r"(a)\1", "([a-z0-9]+-?)+(?<!-0)"] {
        assert_eq!(list(pattern), (ErrorCode::InvalidRegularExpression, 0), "{pattern:.40}");
    }
}
