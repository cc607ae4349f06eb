//! The rows about configs, API versions, storage and metadata.

use super::*;

/// Rows 13 and 14: topic and broker configs, and the replication throttle in the form that Kafka accepts.
pub(super) fn kafka_configs(tools: &Tools) {
    let configs = "kafka-configs.sh --bootstrap-server localhost:9092";
    let topic = format!("{configs} --alter --entity-type topics --entity-name clicks");
    let set = tools.run_ok(&format!("{topic} --add-config min.insync.replicas=2")).out;
    assert_eq!(set, "Completed updating config for topic clicks.\n");
    let described = tools.run_ok(&format!("{configs} --describe --entity-type topics --entity-name clicks")).out;
    assert!(described.starts_with("Dynamic configs for topic clicks are:\n"), "{described}");
    assert!(
        described.contains(
            "\n  min.insync.replicas=2 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:min.insync.replicas=2, "
        ),
        "{described}"
    );
    tools.run_ok(&format!("{topic} --delete-config min.insync.replicas"));

    let alone = tools.run("kafka-configs --alter --add-config replica.throttle.rate=50000000");
    assert_eq!(alone.code, 1, "the shorthand from the docs has no bootstrap server");
    let broker = format!("{configs} --alter --entity-type brokers --entity-name 1");
    let rates = "leader.replication.throttled.rate=50000000,follower.replication.throttled.rate=50000000";
    assert_eq!(
        tools.run_ok(&format!("{broker} --add-config {rates}")).out,
        "Completed updating config for broker 1.\n"
    );
    let replicas = "leader.replication.throttled.replicas=*,follower.replication.throttled.replicas=*";
    tools.run_ok(&format!("{topic} --add-config '{replicas}'"));
    let limits = tools.json("logbus brokers throttle");
    assert_eq!(limits["brokers"]["1"], 50_000_000);
    assert!(limits["whole_topics"].as_array().unwrap().contains(&Value::from("clicks")), "{limits}");
    tools.run_ok(&format!(
        "{broker} --delete-config leader.replication.throttled.rate,follower.replication.throttled.rate"
    ));
    tools.run_ok(&format!(
        "{topic} --delete-config leader.replication.throttled.replicas,follower.replication.throttled.replicas"
    ));
    let cleared = tools.json("logbus brokers throttle");
    assert_eq!((&cleared["brokers"], &cleared["whole_topics"]), (&serde_json::json!({}), &serde_json::json!([])));
}

/// Row 19, with the Kafka-named tool.
pub(super) fn kafka_broker_api_versions(tools: &Tools) {
    let versions = tools.run_ok("kafka-broker-api-versions.sh --bootstrap-server localhost:9092").out;
    let head = format!("{} (id: 1 rack: null isFenced: false) -> (\n", tools.bootstrap);
    assert!(versions.starts_with(&head), "{versions}");
    assert!(versions.contains("\n\tProduce(0): 0 to 13 [usable: 13],\n") && versions.ends_with("\n)\n"), "{versions}");
}

/// Row 17, with the Kafka-named tool.
pub(super) fn kafka_storage(tools: &Tools) {
    let id = tools.run_ok("kafka-storage.sh random-uuid").out;
    assert_eq!(id.trim().len(), 22, "{id}");
    let data = tools.directory.path().join("formatted-by-kafka-storage");
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\nlog.dirs={}\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@localhost:9093\n",
        data.display()
    );
    fs::write(tools.directory.path().join("kafka-storage.properties"), text).unwrap();
    let line = format!("kafka-storage.sh format --config kafka-storage.properties --cluster-id {id}");
    let formatted = tools.run_ok(&line).out;
    let last_line = format!("\nFormatting metadata directory {} with metadata.version 4.4-IV2.\n", data.display());
    assert!(formatted.ends_with(&last_line), "{formatted}");
    let again = tools.run(&line);
    assert_eq!(again.code, 1);
    assert!(
        again.err.contains(" is already formatted. Use --ignore-formatted to ignore this directory"),
        "{}",
        again.err
    );
}

/// Row 18: the metadata image built from the metadata log, with both names of the tool.
pub(super) fn kafka_metadata(tools: &Tools) {
    let file = "--snapshot …/__cluster_metadata-0/00000000000000000000.log";
    for tool in ["kafka-metadata.sh", "kafka-metadata-shell"] {
        assert_eq!(tools.run_ok(&format!("{tool} {file} ls /")).out, "image\nlocal\n");
        let names = tools.run_ok(&format!("{tool} {file} ls /image/topics/byName")).out;
        assert!(names.lines().any(|name| name == "clicks"), "{names}");
        let partition = tools.run_ok(&format!("{tool} {file} cat /image/topics/byName/clicks/5")).out;
        assert!(partition.starts_with("PartitionRegistration(replicas=[1], directories=["), "{partition}");
        let found = tools.run_ok(&format!("{tool} {file} find /image/cluster")).out;
        assert!(found.starts_with("/image/cluster\n/image/cluster/brokers\n/image/cluster/brokers/1\n"), "{found}");
        let tree = tools.run_ok(&format!("{tool} {file} tree /image/topics/byName")).out;
        assert!(tree.contains("clicks:\n  0:\n    PartitionRegistration("), "{tree}");
    }
    let session = tools.feed(&format!("kafka-metadata-shell.sh {file}"), "cd /image/topics\npwd\nls\nexit\n");
    let expected = "Loading...\nStarting...\n[ Kafka Metadata Shell ]\n>> >> /image/topics\n>> byId\nbyName\n>> ";
    assert_eq!((session.code, session.out.as_str()), (0, expected), "{}", session.err);
}

/// Row 20: the JSON that Kafka used to store in ZooKeeper.
pub(super) fn zookeeper_shell(tools: &Tools) {
    let shell = |words: &str| {
        let printed = tools.run_ok(&format!("zookeeper-shell.sh localhost:9092 {words}")).out;
        assert!(printed.starts_with("Connecting to "), "{printed}");
        printed.lines().last().unwrap_or_default().to_owned()
    };
    assert_eq!(shell("ls /brokers/ids"), "[1]");
    let broker: Value = serde_json::from_str(&shell("get /brokers/ids/1")).unwrap();
    let (host, port) = tools.bootstrap.rsplit_once(':').unwrap();
    assert_eq!((broker["host"].as_str(), broker["port"].to_string().as_str()), (Some(host), port));
    assert_eq!(broker["endpoints"][0], format!("PLAINTEXT://{}", tools.bootstrap));
    assert_eq!(broker["listener_security_protocol_map"]["PLAINTEXT"], "PLAINTEXT");
    let state: Value = serde_json::from_str(&shell("get /brokers/topics/clicks/partitions/0/state")).unwrap();
    assert_eq!((&state["leader"], &state["isr"]), (&Value::from(1), &serde_json::json!([1])));
    let controller: Value = serde_json::from_str(&shell("get /controller")).unwrap();
    assert_eq!(controller["brokerid"], 1);
    let missing = tools.run("zookeeper-shell.sh localhost:9092 get /brokers/ids/9");
    assert_eq!((missing.code, missing.err.as_str()), (1, "Node does not exist: /brokers/ids/9\n"));
}

/// Row 17, with the `server.properties` that Apache Kafka 4.4 ships.
pub(super) fn format_storage(tools: &Tools) {
    let id = tools.run_ok("logbus storage random-uuid").out;
    assert_eq!(id.trim().len(), 22, "{id}");
    let data = tools.directory.path().join("kraft-combined-logs");
    let text = format!(
        "# as Apache Kafka ships it, but for log.dirs\n\
         process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
         num.network.threads=3\nnum.io.threads=8\nsocket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
         socket.request.max.bytes=104857600\nlog.dirs={}\nnum.partitions=1\nnum.recovery.threads.per.data.dir=1\n\
         offsets.topic.replication.factor=1\nshare.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\nlog.retention.hours=168\nlog.segment.bytes=1073741824\n\
         log.retention.check.interval.ms=300000\n",
        data.display()
    );
    fs::write(tools.directory.path().join("server.properties"), text).unwrap();
    let formatted = tools.run_ok(&format!("logbus storage format --config server.properties --cluster-id {id}"));
    assert!(formatted.out.starts_with(&format!("formatted {} for node 1", data.display())), "{}", formatted.out);
    let meta = fs::read_to_string(data.join("meta.properties")).unwrap();
    assert!(meta.contains(&format!("cluster.id={id}")) && meta.contains("node.id=1\n"), "{meta}");
    let again = tools.run(&format!("logbus storage format --config server.properties --cluster-id {id}"));
    assert_eq!(again.code, 1, "{}{}", again.out, again.err);
    assert!(again.err.contains("\nhint: use --ignore-formatted"), "{}", again.err);
    fs::remove_dir_all(data).unwrap();
}
