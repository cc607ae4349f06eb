use super::*;

fn checked(line: &str) -> Result<(), Stop> {
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut err = Vec::new();
    validate_options(&parse(OPTIONS, &args).unwrap(), &mut Streams { out: &mut out, err: &mut err })
}

fn error_message(line: &str) -> String {
    match checked(line) {
        Err(Stop::Usage(message) | Stop::Failure(message)) => message,
        other => panic!("{line}: {other:?}"),
    }
}

#[test]
fn option_validation_matches_kafka() {
    assert_eq!(error_message("--list"), "--bootstrap-server must be specified");
    assert_eq!(error_message("--bootstrap-server b:1 --create"), "Missing required argument \"[topic]\"");
    assert_eq!(error_message("--bootstrap-server b:1 --alter --topic t"), "Missing required argument \"[partitions]\"");
    assert_eq!(
        error_message("--bootstrap-server b:1 --list --partitions 3"),
        "Option \"[partitions]\" can't be used with option \"[list]\""
    );
    assert_eq!(
        error_message("--bootstrap-server b:1 --describe --if-exists"),
        "--topic or --topic-id is required to describe a topic"
    );
    assert!(error_message("--list --describe").starts_with("Command must include exactly one action"));
    for good in ["--create --topic t", "--describe --under-replicated", "--delete --topic t --if-exists"] {
        assert!(checked(&format!("--bootstrap-server b:1 {good}")).is_ok(), "{good}");
    }
}

#[test]
fn parses_assignments_and_configs_like_kafka() {
    assert_eq!(parse_assignment("1:2, 2:3").unwrap(), [[1, 2], [2, 3]]);
    assert_eq!(
        parse_assignment("1:1").unwrap_err().message,
        "Partition replica lists may not contain duplicate entries: 1"
    );
    assert_eq!(parse_assignment("1:2,3").unwrap_err().message, "Partition 1 has different replication factor: [3]");
    assert_eq!(parse_configs(&["a = 1", "a=2"]).unwrap(), [("a".to_owned(), "2".to_owned())]);
    assert!(parse_configs(&["novalue"]).is_err());
}
