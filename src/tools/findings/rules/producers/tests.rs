use super::*;
use logbus_model::ErrorCode;
use logbus_model::acl::{Operation, ResourceType};

/// Returns a producer that has got an error every second for a minute.
fn refused_with(error: ErrorCode) -> BlockedClient {
    BlockedClient {
        principal: "User:app".to_owned(),
        address: "10.0.0.7".to_owned(),
        client_id: "billing".to_owned(),
        error_code: error.code(),
        operation: Operation::Write.code(),
        resource_type: ResourceType::Topic.code(),
        resource_name: "orders".to_owned(),
        occurrences: 60,
        age_ms: 60_000,
        ..BlockedClient::default()
    }
}

fn found(clients: &[BlockedClient]) -> Vec<Finding> {
    combine(refused::problems(&Vec::from_iter(clients), "monitor"), &[], 0).findings
}

fn next_of(client: BlockedClient) -> String {
    found(&[client]).remove(0).next.to_string()
}

#[test]
fn errors_count_only_while_they_last() {
    let is_reported = |occurrences, age_ms, idle_ms| {
        let client = BlockedClient { occurrences, age_ms, idle_ms, ..refused_with(ErrorCode::InvalidRecord) };
        !found(&[client]).is_empty()
    };

    assert!(is_reported(12, 12_000, 500));
    assert!(is_reported(3, 170_000, 50_000), "once a minute");
    assert!(!is_reported(5, 5_000, 0), "has just begun");
    assert!(!is_reported(2, 60_000, 0), "twice");
    assert!(!is_reported(60, 72_000, 12_000), "has ended");
}

#[test]
fn the_errors_on_all_brokers_add_up_and_a_denied_write_decides_the_command() {
    let write = BlockedClient { occurrences: 1, idle_ms: 60_000, ..refused_with(ErrorCode::TopicAuthorizationFailed) };
    let describe = BlockedClient { operation: Operation::Describe.code(), age_ms: 900, idle_ms: 900, ..write.clone() };

    let found = found(&[describe.clone(), write, describe]);
    assert_eq!(
        found[0].cause,
        "client billing (user app at 10.0.0.7) keeps getting TOPIC_AUTHORIZATION_FAILED on topic orders"
    );
    assert_eq!(
        found[0].next.to_string(),
        "logbus acls add --allow User:app --operation write --topic orders --dry-run"
    );
}

#[test]
fn no_acl_is_suggested_that_would_not_help_or_would_allow_too_much() {
    let denied = refused_with(ErrorCode::TopicAuthorizationFailed);

    assert!(next_of(BlockedClient { has_deny_acl: true, ..denied.clone() }).starts_with("logbus acls explain"));
    for client in [
        BlockedClient { operation: Operation::Describe.code(), ..denied.clone() },
        BlockedClient { resource_name: "*".to_owned(), ..denied.clone() },
        BlockedClient { resource_name: String::new(), ..denied },
    ] {
        assert!(next_of(client).starts_with("give the user"));
    }
}

#[test]
fn the_denied_reads_of_the_checks_themselves_are_no_finding() {
    let denied = refused_with(ErrorCode::TopicAuthorizationFailed);
    for client_id in ["logbus", "monitor"] {
        let read = BlockedClient { client_id: client_id.into(), operation: Operation::Read.code(), ..denied.clone() };
        assert_eq!(found(&[read]), []);
    }
}

#[test]
fn the_suggested_size_fits_the_largest_batch() {
    let client = BlockedClient { batch_bytes: 2_000_000, ..refused_with(ErrorCode::MessageTooLarge) };
    assert_eq!(next_of(client), "logbus configs set --topic orders max.message.bytes=3145728 --dry-run");
}

#[test]
fn many_clients_give_few_findings() {
    let client = |n: usize, topic: usize| BlockedClient {
        client_id: format!("client-{n}"),
        resource_name: format!("topic-{topic}"),
        ..refused_with(ErrorCode::InvalidRecord)
    };

    let fleet = found(&Vec::from_iter((0..500).map(|n| client(n, 0))));
    assert_eq!(fleet.len(), 1);
    assert_eq!(fleet[0].effects.last().unwrap(), "the same happens to 499 other clients of this user");
    assert_eq!(found(&Vec::from_iter((0..500).map(|n| client(n, n)))).len(), MAX_FINDINGS);
}

#[test]
fn a_client_that_is_not_listed_is_not_cleared() {
    let client = |n: usize| BlockedClient {
        client_id: format!("client-{n:02}"),
        resource_name: format!("topic-{}", n / 2),
        ..refused_with(ErrorCode::InvalidRecord)
    };
    let clients = Vec::from_iter((0..40).map(client));
    let outcome = combine(refused::problems(&Vec::from_iter(&clients), "monitor"), &[], 0);

    let is_cleared = |client_id: &str| outcome.cleared.contains(&Subject::Client(client_id.to_owned()));
    assert_eq!(["client-01", "client-38", "other"].map(is_cleared), [false, false, true]);
}

#[test]
fn a_producer_is_throttled_only_if_it_waits_most_of_a_long_time() {
    let is_reported = |age_ms, throttled_ms, remaining_ms| {
        let quota = "producer_byte_rate".to_owned();
        let client = BlockedClient { quota, age_ms, throttled_ms, remaining_ms, ..BlockedClient::default() };
        !throttled::select(&[&client]).is_empty()
    };

    assert!(is_reported(1_000, 292_000, 291_000), "one long throttle time");
    assert!(is_reported(60_000, 55_000, 100), "always at its quota");
    assert!(!is_reported(8_000, 9_000, 1_000), "a burst");
    assert!(!is_reported(600_000, 60_000, 100), "now and then");
}
