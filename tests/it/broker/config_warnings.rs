//! Warnings about configs that have no effect: in the log, in the tools that set them, and in `migrate check`.

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus};
use crate::support::node::NodeBuilder;

/// A resource, a config without effect, and a value for it.
const WITHOUT_EFFECT: [(&str, &str, &str); 6] = [
    ("--broker 1", "num.io.threads", "9"),
    ("--broker 1", "sasl.login.refresh.buffer.seconds", "9"),
    ("--broker 1", "super.users", "User:a"),
    ("--group g", "streams.num.warmup.replicas", "1"),
    ("--client-metrics m", "interval.ms", "9000"),
    ("--topic t", "compression.lz4.level", "3"),
];

fn run(broker: &Broker, command: &str) -> CommandResult {
    command_result(logbus(command.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap())
}

/// Runs a command that must succeed, and returns its standard error.
fn warnings_of(broker: &Broker, command: &str) -> String {
    let result = run(broker, command);
    assert_eq!(result.code, 0, "{command}: {result:?}");
    result.err
}

fn line_with<'a>(text: &'a str, part: &str) -> &'a str {
    text.lines().find(|line| line.contains(part)).unwrap_or_else(|| panic!("no `{part}` in:\n{text}"))
}

#[test]
fn a_dynamic_config_without_effect_warns_when_set_at_startup_and_unless_trivial_in_migrate_check() {
    let mut broker = Broker::start();
    warnings_of(&broker, "topics create t");
    warnings_of(&broker, "configs set --broker 1 background.threads=9");
    assert_eq!(warnings_of(&broker, "configs unset --broker 1 background.threads"), "");
    assert_eq!(warnings_of(&broker, "configs set --broker 1 num.recovery.threads.per.data.dir=8 log.roll.ms=9000"), "");
    for (resource, name, value) in WITHOUT_EFFECT {
        let warning = format!("setting {name} has no effect");
        let printed = warnings_of(&broker, &format!("configs set {resource} {name}={value}"));
        assert!(line_with(&printed, &warning).starts_with("warning: "), "{printed}");
        assert!(line_with(&broker.wait_for_log(&warning), &warning).contains(&resource[2..].replace('-', " ")));
    }
    broker.terminate();
    broker.restart();
    let report = run(&broker, "migrate check").out;
    for (_, name, _) in WITHOUT_EFFECT {
        let warning = format!("{name} has no effect");
        assert!(line_with(&broker.wait_for_log(&warning), &warning).contains("WARN"));
    }
    assert_eq!(broker.log().matches("has no effect").count(), WITHOUT_EFFECT.len(), "{}", broker.log());

    // The check leaves out the configs that only tune Kafka.
    for warning in ["sasl.login.refresh.buffer.seconds has no effect", "super.users has no effect", "stop: m"] {
        assert!(line_with(&report, warning).starts_with("WARN"), "{report}");
    }
    assert_eq!(report.matches("has no effect").count(), 2, "{report}");
}

#[test]
fn jmx_and_java_agents_get_the_same_warning_in_the_log_and_in_migrate_check() {
    let variables = [("JMX_PORT", "9999"), ("KAFKA_OPTS", "-javaagent:/jolokia.jar"), ("KAFKA_HEAP_OPTS", "-Xmx1g")];
    let warning = "ignores JMX and Java agents in JMX_PORT, KAFKA_OPTS";
    let port = free_port();
    let listeners = format!("PLAINTEXT://127.0.0.1:{port}");
    let mut node = NodeBuilder::standalone().listeners(&listeners).env(&variables).start();
    node.wait_for_live_broker(port);

    let log = node.wait_for_log(warning);
    assert!(line_with(&log, warning).contains("logbus.admin.listener") && !log.contains("KAFKA_HEAP_OPTS"), "{log}");

    let mut check = logbus(["migrate", "check", "-b", &format!("127.0.0.1:{port}")]);
    let report = command_result(check.envs(variables).output().unwrap()).out;
    assert!(line_with(&report, warning).starts_with("WARN  JMX"), "{report}");
}

#[test]
fn a_new_topic_warns_about_its_configs_without_effect() {
    let (broker, directory) = (Broker::start(), tempfile::tempdir().unwrap());
    let manifest = directory.path().join("cluster.yaml");
    std::fs::write(&manifest, "topics:\n  b:\n    partitions: 1\n    configs: {compression.lz4.level: 3}\n").unwrap();
    for command in ["topics create a --config compression.lz4.level=3", &format!("apply -f {}", manifest.display())] {
        let printed = warnings_of(&broker, command);
        assert!(printed.contains("warning: setting compression.lz4.level has no effect"), "{command}: {printed}");
    }
}

#[test]
fn a_custom_security_class_is_rejected_as_a_dynamic_config() {
    let broker = Broker::with(&[]);
    let set = |class: &str| run(&broker, &format!("configs set --broker 1 principal.builder.class={class}"));

    let custom = set("com.example.Builder");
    assert!(custom.code != 0 && custom.err.contains("Review the ACLs"), "{custom:?}");
    assert_eq!(set("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder").code, 0);
}
