use super::*;
use crate::runtime::security::access::testing::{image_with, permissions_for};
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::create_partitions::CreatePartitionsTopic;
use logbus_wire::messages::create_topics::CreatableTopic;
use logbus_wire::messages::delete_topics::DeleteTopicState;
use logbus_wire::messages::incremental_alter_configs::{AlterConfigsResource, IncrementalAlterConfigsRequest};

const MINE: Uuid = Uuid(1000);
const VISIBLE: Uuid = Uuid(1001);

/// Screens a request from a user with all operations on `mine` and `mine-new`, and Describe on `visible` and
/// `visible-new`. The image does not have the two new topics yet. Returns the part for the controller, and the response
/// to the rest.
fn screened<R: Screened>(mut request: R) -> (R, R::Response) {
    let acls = [
        ("mine", Operation::All),
        ("mine-new", Operation::All),
        ("visible", Operation::Describe),
        ("visible-new", Operation::Describe),
    ];
    let image = image_with(&acls, &[("mine", MINE), ("visible", VISIBLE)]);
    let mut response = R::Response::default();
    match screen(&mut request, &Principal::anonymous(), &permissions_for(&image), &image) {
        Screening::Allowed => {}
        Screening::Partial(complete) => complete(&mut response),
        Screening::Denied(denied) => response = denied,
    }
    (request, response)
}

#[test]
fn delete_topics_forwards_only_names_that_the_user_may_delete() {
    let names = ["mine", "mine-new", "visible", "visible-new", "hidden"];
    let (left, response) =
        screened(DeleteTopicsRequest { topic_names: names.map(String::from).into(), ..Default::default() });
    assert_eq!(left.topic_names, ["mine", "mine-new"]);
    let results: Vec<_> = response.responses.iter().map(|r| (r.name.as_deref().unwrap(), r.error_code)).collect();
    assert_eq!(results, [("visible", 29), ("visible-new", 3), ("hidden", 29)]);
}

#[test]
fn delete_topics_forwards_no_unknown_id_and_no_malformed_entry() {
    let entry = |name: Option<&str>, topic_id| DeleteTopicState { name: name.map(String::from), topic_id };
    let topics = vec![
        entry(None, MINE),
        entry(None, VISIBLE),
        entry(None, Uuid(1002)),
        entry(Some("mine"), VISIBLE),
        entry(None, Uuid::ZERO),
    ];
    let (left, response) = screened(DeleteTopicsRequest { topics, ..Default::default() });
    assert_eq!(left.topics, [entry(None, MINE)]);
    let results: Vec<_> = response.responses.iter().map(|r| (r.name.as_deref(), r.error_code)).collect();
    assert_eq!(results, [(Some("mine"), 42), (None, 42), (Some("visible"), 29), (None, 100)]);
}

#[test]
fn repeating_an_unauthorized_entry_does_not_get_it_to_the_controller() {
    let name = || "visible".to_owned();
    let topics = vec![CreatableTopic { name: name(), ..Default::default() }; 2];
    let (left, response) = screened(CreateTopicsRequest { topics, ..Default::default() });
    assert_eq!((left.topics.len(), response.topics.len(), response.topics[0].error_code), (0, 1, 42));

    let (left, response) = screened(DeleteTopicsRequest { topic_names: vec![name(); 2], ..Default::default() });
    assert_eq!((left.topic_names.len(), response.responses.len(), response.responses[0].error_code), (0, 1, 42));

    let topics = vec![CreatePartitionsTopic { name: name(), count: 9, assignments: None }; 2];
    let (left, response) = screened(CreatePartitionsRequest { topics, ..Default::default() });
    assert_eq!((left.topics.len(), response.results.len(), response.results[0].error_code), (0, 1, 42));

    let resources = vec![AlterConfigsResource { resource_type: 2, resource_name: name(), configs: Vec::new() }; 2];
    let (left, response) = screened(IncrementalAlterConfigsRequest { resources, validate_only: false });
    assert_eq!((left.resources.len(), response.responses.len(), response.responses[0].error_code), (0, 1, 42));
}

#[test]
fn a_config_resource_of_an_unknown_type_is_not_forwarded() {
    let resources = vec![AlterConfigsResource { resource_type: 99, resource_name: "mine".into(), configs: Vec::new() }];
    let (left, response) = screened(IncrementalAlterConfigsRequest { resources, validate_only: false });
    assert_eq!((left.resources.len(), response.responses[0].error_code), (0, 42));
}

#[test]
fn a_forwarded_token_request_for_another_owner_needs_create_tokens() {
    let (_, response) = screened(CreateDelegationTokenRequest {
        owner_principal_type: Some("User".into()),
        owner_principal_name: Some("admin".into()),
        ..Default::default()
    });
    assert_eq!(response.error_code, ErrorCode::DelegationTokenAuthorizationFailed.code());
}
