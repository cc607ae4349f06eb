//! Requests that logbus rejects as Apache Kafka does: unusable TLS configs, and requests from unregistered brokers.

use std::path::Path;

use logbus_wire::messages::allocate_producer_ids::AllocateProducerIdsRequest;
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionRequestTopicData};
use logbus_wire::messages::assign_replicas_to_dirs::AssignReplicasToDirsRequest;
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::logins::raw_connection::RawConnection;
use super::secured_node::SecuredNode;
use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::free_port;
use crate::support::tls_proxy::fixture;

/// Returns the controller port in a properties file.
fn controller_port(properties: &Path) -> u16 {
    let text = std::fs::read_to_string(properties).unwrap();
    let servers = text.lines().find_map(|line| line.strip_prefix("controller.quorum.bootstrap.servers=")).unwrap();
    servers.rsplit(':').next().unwrap().parse().unwrap()
}

/// Returns a controller's error codes for requests from an unregistered broker.
fn unknown_broker_errors(port: u16) -> [i16; 5] {
    let (broker_id, broker_epoch) = (99, 5);
    let mut connection = RawConnection::connect(port);
    [
        connection
            .send(&BrokerHeartbeatRequest { broker_id, broker_epoch, ..Default::default() }, 1)
            .unwrap()
            .error_code,
        connection.send(&AllocateProducerIdsRequest { broker_id, broker_epoch }, 0).unwrap().error_code,
        connection
            .send(&AssignReplicasToDirsRequest { broker_id, broker_epoch, ..Default::default() }, 0)
            .unwrap()
            .error_code,
        connection
            .send(&AlterPartitionRequest { broker_id, broker_epoch, ..Default::default() }, 3)
            .unwrap()
            .error_code,
        connection
            .send(
                &AlterPartitionRequest {
                    broker_id,
                    broker_epoch,
                    topics: vec![AlterPartitionRequestTopicData::default()],
                },
                3,
            )
            .unwrap()
            .error_code,
    ]
}

/// Returns a node's responses to changes of the keystore and truststore of its `SSL` listener.
fn store_change_results(port: u16) -> Vec<(String, i16, String)> {
    let set = |pairs: &[(&str, &str)]| {
        let config = |(name, value): &(&str, &str)| AlterableConfig {
            name: format!("listener.name.ssl.{name}"),
            config_operation: 0,
            value: Some((*value).to_owned()),
        };
        let configs = pairs.iter().map(config).collect();
        let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let done = RawConnection::connect(port).send(&request, 1).unwrap().responses.remove(0);
        (format!("{pairs:?}"), done.error_code, done.error_message.unwrap_or_default())
    };
    let (own, other) = (fixture("broker.p12"), fixture("client.p12"));
    vec![
        set(&[("ssl.keystore.location", "/nowhere/broker.p12")]),
        set(&[("ssl.keystore.password", "wrong")]),
        set(&[("ssl.truststore.location", "/nowhere/trust.p12")]),
        set(&[("ssl.keystore.location", &other)]),
        set(&[("ssl.keystore.location", &own), ("ssl.keystore.password", "changeit")]),
    ]
}

#[test]
#[ignore = "slow: make test-full"]
fn unknown_brokers_and_unusable_keystores_are_rejected_like_apache_kafka() {
    let logbus = SecuredNode::start(&[], &[]);
    let (broker_errors, stores) =
        (unknown_broker_errors(controller_port(&logbus.path("server.properties"))), store_change_results(logbus.plain));
    // A rejected change has no effect, and the last request sets the current values again.
    assert_eq!(stores.iter().map(|(_, code, _)| *code).collect::<Vec<_>>(), [42, 42, 42, 42, 0], "{stores:#?}");
    assert!(stores[0].2.contains("/nowhere/broker.p12: no such file"), "{stores:#?}");

    let test = "unknown_brokers_and_unusable_keystores_are_rejected_like_apache_kafka";
    let ssl = free_port();
    let listeners = format!("PLAINTEXT://127.0.0.1:{{port}},SSL://127.0.0.1:{ssl}");
    let lines = [
        format!("listeners={listeners},CONTROLLER://127.0.0.1:{{controller}}"),
        format!("advertised.listeners={listeners}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT".to_owned(),
        format!("listener.name.ssl.ssl.keystore.location={}", fixture("broker.p12")),
        "listener.name.ssl.ssl.keystore.type=PKCS12\nlistener.name.ssl.ssl.keystore.password=changeit".to_owned(),
        format!("listener.name.ssl.ssl.truststore.location={}", fixture("trust.p12")),
        "listener.name.ssl.ssl.truststore.type=PKCS12\nlistener.name.ssl.ssl.truststore.password=changeit".to_owned(),
    ];
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let Some(kafka) = ApacheKafka::start_with(test, tempfile::tempdir().unwrap(), &lines, &[]) else { return };
    assert_eq!(broker_errors, unknown_broker_errors(controller_port(&kafka.properties())));
    let port = kafka.bootstrap().rsplit(':').next().unwrap().parse().unwrap();
    let kafka_stores = store_change_results(port);
    let codes = |stores: &[(String, i16, String)]| stores.iter().map(|(_, code, _)| *code).collect::<Vec<_>>();
    assert_eq!(codes(&stores), codes(&kafka_stores), "{stores:#?}\n{kafka_stores:#?}");
}
