use super::*;
use crate::api::table::TABLE;
use logbus_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

#[test]
fn every_controller_mutation_is_audited() {
    let changes = |key| key != ApiKey::ListPartitionReassignments;
    for api in TABLE.iter().filter(|api| api.decide.is_some() && changes(api.key)) {
        assert!(api.audit.is_some(), "{} changes something but is not audited", api.key);
    }
}

#[test]
fn logs_config_values_but_hides_secrets() {
    let set = |name: &str, value: &str| AlterableConfig {
        name: name.to_owned(),
        config_operation: 0,
        value: Some(value.to_owned()),
    };
    let removed = AlterableConfig { name: "log.retention.ms".to_owned(), config_operation: 1, value: None };
    let configs = vec![
        set("log.cleaner.threads", "2"),
        set("listener.name.ssl.ssl.keystore.password", "secret"),
        set("listener.name.sasl_ssl.plain.sasl.jaas.config", "x required user_a=secret;"),
        set("my.plugin.key", "secret"),
        removed,
    ];
    let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".to_owned(), configs };
    let done = AlterConfigsResourceResponse { resource_type: 4, resource_name: "1".to_owned(), ..Default::default() };
    let response = IncrementalAlterConfigsResponse { responses: vec![done], ..Default::default() };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let changes = request.changes(&response);
    assert_eq!((changes[0].kind, changes[0].name.as_deref()), ("BROKER", Some("1")));
    assert_eq!(
        Value::Object(changes[0].changes.clone()),
        json!({
            "log.cleaner.threads": "2",
            "listener.name.ssl.ssl.keystore.password": "[hidden]",
            "listener.name.sasl_ssl.plain.sasl.jaas.config": "[hidden]",
            "my.plugin.key": "[hidden]",
            "log.retention.ms": null,
        })
    );
    assert!(IncrementalAlterConfigsRequest { validate_only: true, ..request }.changes(&response).is_empty());
}

#[test]
fn logs_a_topic_as_it_was_created() {
    let configs = vec![CreatableTopicConfig { name: "retention.ms".to_owned(), value: Some("1000".to_owned()) }];
    let requested = CreatableTopic {
        name: "t".to_owned(),
        num_partitions: -1,
        replication_factor: 1,
        configs,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![requested], ..CreateTopicsRequest::default() };
    let created = CreatableTopicResult { name: "t".to_owned(), num_partitions: 3, ..CreatableTopicResult::default() };
    let response = CreateTopicsResponse { topics: vec![created], ..CreateTopicsResponse::default() };
    let changes = request.changes(&response);
    let expected = json!({ "partitions": 3, "replication_factor": 1, "configs": { "retention.ms": "1000" } });
    assert_eq!((changes.len(), Value::Object(changes[0].changes.clone())), (1, expected));
}
