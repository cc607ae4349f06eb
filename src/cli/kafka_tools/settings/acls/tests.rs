use super::*;

fn options(line: &str) -> Options {
    parse(OPTIONS, &line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).unwrap()
}

fn error_message(line: &str) -> String {
    match validate_options(&options(line)) {
        Err(Stop::Usage(message)) => message,
        other => panic!("{line}: {other:?}"),
    }
}

fn lines(line: &str) -> Vec<String> {
    let options = options(line);
    let Ok(wanted) = requested_acls(&options, PatternType::Literal) else { panic!("{line}") };
    wanted
        .iter()
        .flat_map(|(p, entries)| entries.iter().map(move |e| format!("{} {} {}", p.kind, e.operation, e.permission)))
        .collect()
}

#[test]
fn conflicting_option_errors_match_kafka() {
    for (line, message) in [
        ("--list", "One of --bootstrap-server or --bootstrap-controller must be specified"),
        ("--bootstrap-server a:1", "Command must include exactly one action: --list, --add, --remove. "),
        ("--bootstrap-server a:1 --add --producer", PRODUCER),
        ("--bootstrap-server a:1 --add --consumer --topic t", CONSUMER),
        ("--bootstrap-server a:1 --list --producer", "Option \"[list]\" can't be used with option \"[producer]\""),
    ] {
        assert_eq!(error_message(line), message, "{line}");
    }
}

#[test]
fn merges_producer_and_consumer_acls_on_the_same_topic() {
    assert_eq!(
        lines("--producer --consumer --topic t --group g --allow-principal User:a"),
        ["TOPIC READ ALLOW", "TOPIC WRITE ALLOW", "TOPIC CREATE ALLOW", "TOPIC DESCRIBE ALLOW", "GROUP READ ALLOW"]
    );
    assert_eq!(
        lines("--cluster --operation alter --allow-principal User:a --deny-principal User:b"),
        ["CLUSTER ALTER ALLOW", "CLUSTER ALTER DENY"]
    );
}

#[test]
fn rejects_operation_that_the_resource_type_does_not_support() {
    let options = options("--topic t --operation idempotentwrite --allow-principal User:a");
    let Err(AclsError::Stop(Stop::Usage(message))) = requested_acls(&options, PatternType::Literal) else { panic!() };
    assert!(message.starts_with("ResourceType TOPIC only supports operations [Read, Write, "), "{message}");
}
