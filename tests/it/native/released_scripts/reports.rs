//! Health checks, exports, reports and connection options.

use crate::support::harness::{Broker, CommandResult, logbus, run_with_stdin};

#[track_caller]
fn expect(broker: &Broker, code: i32, line: &str, input: &str) -> CommandResult {
    let ran = run_with_stdin(logbus(line.split(' ')).args(["-b", &broker.bootstrap()]), input);
    assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
    ran
}

#[test]
fn strict_health_fails_for_the_lag_of_a_stopped_group() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1"]);
    expect(&broker, 0, "topics create orders -p 1", "");
    expect(&broker, 0, "produce orders", &"x\n".repeat(1_500));
    expect(&broker, 0, "groups reset-offsets billing --topic orders --to-earliest --execute", "");
    for sample in ["0", "200ms"] {
        let failed = expect(&broker, 5, &format!("health --strict --sample {sample} --disk 100 -o name"), "");
        assert_eq!(failed.out, "consumer lag\n");
    }
    expect(&broker, 0, "groups reset-offsets billing --topic orders --to-offset 1400 --execute", "");
    expect(&broker, 0, "health --strict --sample 0 --disk 100", "");
}

#[test]
fn a_limited_principal_exports_and_sizes_what_it_may_see() {
    let broker = Broker::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    expect(&broker, 0, "topics create own secret -p 1", "");
    expect(&broker, 0, "acls add --allow User:ANONYMOUS --operation all --topic own", "");
    // Once a resource has an ACL, it is closed to everyone else.
    expect(&broker, 0, "acls add --allow User:other --operation all --topic *", "");
    expect(&broker, 0, "acls add --allow User:other --operation all --cluster", "");
    for line in ["export", "export --only topics", "report capacity"] {
        let ran = expect(&broker, 0, line, "");
        assert!(ran.out.contains("own") && !ran.out.contains("secret"), "{line}\n{}", ran.out);
        assert!(ran.err.contains("note: the view is partial"), "{line}\n{}", ran.err);
    }
    expect(&broker, 1, "export --only acls", "");
    expect(&broker, 1, "export --topic secret", "");
    expect(&broker, 1, "report capacity secret", "");
}
