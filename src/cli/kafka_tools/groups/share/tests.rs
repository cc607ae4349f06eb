use super::*;

#[test]
fn usage_errors_match_kafka() {
    let b = "--bootstrap-server 127.0.0.1:1";
    for (line, expected) in [
        ("", ABOUT),
        ("--list", "Missing required argument \"[bootstrap-server]\""),
        ("{b} --describe", "Option [describe] takes one of these options: [all-groups], [group]"),
        (
            "{b} --describe --group g --members --state",
            "Option [describe] takes at most one of these options: [members], [offsets], [state]",
        ),
        ("{b} --describe --group g --state Empty", "Option [describe] does not take a value for [state]"),
        ("{b} --delete --group g --all-groups", "Option [delete] takes either [group] or [all-groups], not both."),
        ("{b} --reset-offsets --group g", "Option [reset-offsets] takes the option: [execute] or [dry-run]"),
        (
            "{b} --reset-offsets --group g --execute --all-topics",
            "Option [reset-offsets] takes one of these options: [from-file], [to-current], [to-datetime], [to-earliest], [to-latest], [to-offset]",
        ),
        (
            "{b}",
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets.",
        ),
    ] {
        assert_eq!(TOOL.run_captured(&line.replace("{b}", b)), (1, String::new(), expected.to_owned()), "{line}");
    }
    let bad = TOOL.run_captured("--foo");
    let thrown = "Exception in thread \"main\" joptsimple.UnrecognizedOptionException: foo is not a recognized option";
    assert_eq!((bad.0, bad.2.as_str()), (1, thrown));
}

#[test]
fn invalid_timeout_exits_with_0() {
    let (code, out, err) = TOOL.run_captured("--bootstrap-server 127.0.0.1:1 --list --timeout x");
    let why = "Cannot parse argument 'x' of option timeout";
    assert_eq!((code, out), (0, format!("\nError: Executing share group command failed due to {why}\n")));
    assert_eq!(err, format!("joptsimple.OptionArgumentConversionException: {why}"));
}

#[test]
fn only_empty_share_groups_can_be_deleted() {
    let group = |state: &str| ListedGroup {
        group: "g".into(),
        kind: "Share".into(),
        protocol_type: "share".into(),
        state: state.into(),
        coordinator: 1,
    };
    let why = |listed: Option<&ListedGroup>| deletion_error("g", listed).map(|failure| failure.to_string());
    assert_eq!(why(Some(&group("Empty"))), None);
    assert_eq!(
        why(None).unwrap(),
        "org.apache.kafka.common.errors.GroupIdNotFoundException: Group 'g' is not a share group."
    );
    let stable = "org.apache.kafka.common.errors.GroupNotEmptyException: Share group 'g' is not EMPTY.";
    assert_eq!(why(Some(&group("Stable"))).unwrap(), stable);
}
