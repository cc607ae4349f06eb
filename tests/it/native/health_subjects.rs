//! `logbus health SUBJECT`, and the limits that every frontend takes.

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

/// Starts a broker on which `billing` has 100 unread records on `orders`, and `audit` none on `logins`.
fn broker_with_two_groups() -> Broker {
    let broker = Broker::start();
    for (topic, group, target) in [("orders", "billing", "earliest"), ("logins", "audit", "latest")] {
        assert_eq!(run(&broker, &format!("topics create {topic} -p 1")).code, 0);
        let produce = &mut logbus(["produce", topic, "-b", &broker.bootstrap()]);
        assert_eq!(run_with_stdin(produce, &"x\n".repeat(100)).code, 0);

        let reset = format!("groups reset-offsets {group} --topic {topic} --to-{target} --create --execute");
        assert_eq!(run(&broker, &reset).code, 0);
    }
    broker
}

#[test]
fn a_subject_gets_only_its_own_findings_and_exit_code() {
    let broker = broker_with_two_groups();
    // The test machine's disk may be nearly full.
    let health = |subject: &str| run(&broker, &format!("health {subject} --lag 10 --disk 100"));

    for subject in ["billing", "orders", "bill*", "audit orders"] {
        let result = health(subject);
        assert_eq!(result.code, 5, "{subject}: {}{}", result.out, result.err);
        assert!(result.out.contains("group billing lags by 100 records on orders"), "{subject}: {}", result.out);
    }
    for subject in ["audit", "logins", "1"] {
        let result = health(subject);
        assert_eq!(result.code, 0, "{subject}: {}{}", result.out, result.err);
        assert!(!result.out.contains("billing"), "{subject}: {}", result.out);
    }
    assert!(health("audit").out.starts_with("ok    group audit: "));
}

#[test]
fn a_subject_fails_with_the_broker_that_it_needs() {
    let broker = broker_with_two_groups();

    for subject in ["audit", "logins", "1"] {
        let result = run(&broker, &format!("health {subject} --disk 0"));
        assert_eq!(result.code, 5, "{subject}: {}{}", result.out, result.err);
        assert!(result.out.contains("the disk of broker 1"), "{subject}: {}", result.out);
    }
}

#[test]
fn a_mistyped_subject_does_not_pass() {
    let broker = broker_with_two_groups();

    for subject in ["biling", "pay*", "7"] {
        let result = run(&broker, &format!("health audit {subject}"));
        assert_eq!((result.code, result.out.as_str()), (1, ""), "{subject}");
        assert!(result.err.starts_with(&format!("error: no group, topic or broker is named {subject}\n")));
    }
}

#[test]
fn health_top_and_wait_take_the_same_limits() {
    let broker = broker_with_two_groups();

    for command in ["health", "top --once", "wait --until healthy --timeout 3s"] {
        assert_eq!(run(&broker, &format!("{command} --disk 100 --lag 10")).code, 5, "{command}");
        assert_eq!(run(&broker, &format!("{command} --disk 0")).code, 5, "{command}");
    }
    for command in ["health", "top --once", "wait --until healthy"] {
        let result = run(&broker, &format!("{command} --disk 100 --lag 1000"));
        assert_eq!(result.code, 0, "{command}: {}", result.err);
    }
}
