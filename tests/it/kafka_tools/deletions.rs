//! Where the Kafka-named tools delete more carefully than Kafka's.

use crate::support::harness::{Broker, CommandResult, command_result, logbus};

fn run(broker: &Broker, line: &str) -> CommandResult {
    command_result(logbus(line.split(' ')).args(["--bootstrap-server", &broker.bootstrap()]).output().unwrap())
}

#[test]
fn the_name_of_a_topic_is_no_pattern_in_a_deletion() {
    let broker = Broker::start();
    assert_eq!(run(&broker, "topics create x.y x-y xzy").code, 0);

    assert_eq!(run(&broker, "kafka-topics --delete --topic x.y").code, 0);
    assert_eq!(run(&broker, "kafka-topics --delete --topic x.y").code, 1);
    assert_eq!(run(&broker, "kafka-topics --delete --topic x.y,other").code, 1);
    assert_eq!(run(&broker, "kafka-topics --list").out, "x-y\nxzy\n");

    assert_eq!(run(&broker, "kafka-topics --delete --topic x.*").code, 0);
    assert_eq!(run(&broker, "kafka-topics --list").out, "\n");
}

#[test]
fn a_refused_deletion_of_records_exits_with_1() {
    let broker = Broker::start();
    assert_eq!(run(&broker, "topics create t").code, 0);
    let file = tempfile::NamedTempFile::new().unwrap();
    let delete_before = |offset: i64| {
        std::fs::write(&file, format!(r#"{{"partitions":[{{"topic":"t","partition":0,"offset":{offset}}}]}}"#))
            .unwrap();
        run(&broker, &format!("kafka-delete-records --offset-json-file {}", file.path().display()))
    };

    let refused = delete_before(5);
    assert!(refused.code == 1 && refused.out.contains("partition: t-0\terror: "), "{refused:?}");
    assert_eq!(delete_before(0).code, 0);
}
