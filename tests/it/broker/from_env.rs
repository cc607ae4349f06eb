//! `logbus broker --from-env`. `tests/suites/containers` runs the image itself.

use std::path::Path;
use std::process::Command;

use crate::storage::stored_directories::unpack;
use crate::support::harness::{command_result, free_port, logbus, signal_term};
use crate::support::node::Node;

/// Starts the broker, calls `check` when it is ready, stops it, and returns its output and log.
fn run(mut command: Command, check: &dyn Fn()) -> String {
    let home = tempfile::tempdir().unwrap();
    command.arg("--status-socket").arg(home.path().join("status"));
    let mut node = Node::spawn_in(home, command);
    node.wait_for_status("ready");
    check();

    signal_term(node.pid());
    let result = node.wait_for_exit();
    assert_eq!(result.code, 0);
    result.out + &result.err
}

#[test]
fn variables_override_the_file_and_their_secrets_are_not_logged() {
    let directory = tempfile::tempdir().unwrap();
    let (port, controller) = (free_port(), free_port());
    let (file, client) = (directory.path().join("server.properties"), directory.path().join("client.properties"));
    std::fs::write(&file, "node.id=1\nprocess.roles=broker,controller\nsasl.enabled.mechanisms=PLAIN\n").unwrap();
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let credentials = "username=\"ann\" password=\"hunter2\"";
    let properties =
        format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login} {credentials};");
    std::fs::write(&client, properties).unwrap();

    let mut command = logbus(["broker", "--from-env", "--config", file.to_str().unwrap()]);
    command.envs([
        ("CLUSTER_ID", "my-cluster"),
        ("KAFKA_NODE_ID", "7"),
        ("KAFKA_HEAP_OPTS", "-Xmx1g"),
        ("KAFKA_OPTS", "-Djavax.net.ssl.trustStorePassword=hunter2"),
        ("KAFKA_LOG_DIRS", directory.path().join("data").to_str().unwrap()),
        ("KAFKA_LISTENERS", &format!("SASL_PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}")),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", &format!("7@127.0.0.1:{controller}")),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "SASL_PLAINTEXT"),
        ("KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN"),
        (
            "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG",
            &format!("{login}\n  {credentials}\n  user_ann=\"hunter2\";\n"),
        ),
    ]);
    let output = run(command, &|| {
        let mut tool = logbus(["kafka-cluster", "cluster-id", "--bootstrap-server", &format!("127.0.0.1:{port}")]);
        let result = command_result(tool.arg("--command-config").arg(&client).output().unwrap());
        assert!(result.out.contains("my-cluster"), "{result:?}");
    });
    assert!(output.starts_with("logbus ready: node 7,") && output.contains("ignoring KAFKA_HEAP_OPTS"), "{output}");
    assert!(output.contains("[KafkaServer id=7] started"), "{output}");
    assert!(!output.contains("hunter2") && !output.contains("unknown setting"), "{output}");
}

#[test]
fn without_the_flag_variables_are_ignored_with_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = logbus(["broker", "--listener", "127.0.0.1:0", "--admin-listener", "none", "--data-dir"]);
    command.arg(directory.path().join("data")).env("KAFKA_NODE_ID", "7");
    let output = run(command, &|| {});
    assert!(output.starts_with("logbus ready: node 1,"), "{output}");
    assert!(output.contains("ignoring KAFKA_NODE_ID: add --from-env"), "{output}");
}

#[test]
fn bitnamis_variables_create_scram_users_from_a_password_file() {
    let directory = tempfile::tempdir().unwrap();
    let (port, controller) = (free_port(), free_port());
    let passwords = directory.path().join("passwords");
    std::fs::write(&passwords, "hunter2\n").unwrap();
    let client = directory.path().join("client.properties");
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=\
                      org.apache.kafka.common.security.scram.ScramLoginModule required username=ann password=hunter2;";
    std::fs::write(&client, properties).unwrap();

    let mut command = logbus(["broker", "--from-env"]);
    command.envs([
        ("KAFKA_CLUSTER_ID", "my-cluster"),
        ("KAFKA_CLIENT_USERS", "ann"),
        ("KAFKA_CLIENT_PASSWORDS_FILE", passwords.to_str().unwrap()),
        ("KAFKA_INTER_BROKER_PASSWORD", "hunter2"),
        ("KAFKA_OPTS", "-javaagent:/jmx.jar=7071:/rules.yaml"),
        ("KAFKA_CFG_NODE_ID", "0"),
        ("KAFKA_CFG_PROCESS_ROLES", "controller,broker"),
        ("KAFKA_CFG_LOG_DIRS", directory.path().join("data").to_str().unwrap()),
        ("KAFKA_CFG_LISTENERS", &format!("INTERNAL://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}")),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "INTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", &format!("0@127.0.0.1:{controller}")),
        ("KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "PLAIN"),
    ]);
    let output = run(command, &|| {
        let mut tool = logbus(["kafka-cluster", "cluster-id", "--bootstrap-server", &format!("127.0.0.1:{port}")]);
        let result = command_result(tool.arg("--command-config").arg(&client).output().unwrap());
        assert!(result.out.contains("my-cluster"), "{result:?}");
    });
    assert!(output.contains("KAFKA_LOGBUS_ADMIN_LISTENER"), "{output}");
    assert!(!output.contains("hunter2") && !output.contains("unknown setting"), "{output}");
}

/// Returns whether a user can authenticate to the node at `port`.
fn can_authenticate(port: u16, mechanism: &str, user: &str, password: &str) -> bool {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    let client = tempfile::NamedTempFile::new().unwrap();
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
         org.apache.kafka.common.security.{module} required username={user} password={password};"
    );
    std::fs::write(&client, properties).unwrap();

    let mut tool = logbus(["topics", "list", "-b", &format!("127.0.0.1:{port}"), "--command-config"]);
    tool.arg(client.path()).output().unwrap().status.success()
}

#[test]
fn a_chosen_password_ends_bitnamis_default_also_on_an_existing_volume() {
    let directory = tempfile::tempdir().unwrap();
    let port = free_port();
    let node = |data: &str, users: &[(&str, &str)]| {
        let mut command = logbus(["broker", "--from-env"]);
        command.envs(users.iter().copied()).envs([
            ("KAFKA_CFG_LOG_DIRS", directory.path().join(data).to_str().unwrap()),
            ("KAFKA_CFG_LISTENERS", &format!("INTERNAL://127.0.0.1:{port}")),
            ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "INTERNAL:SASL_PLAINTEXT"),
            ("KAFKA_CFG_SASL_ENABLED_MECHANISMS", "PLAIN,SCRAM-SHA-256"),
            ("KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL", "SCRAM-SHA-256"),
        ]);
        command
    };
    let accepts = |user, password| ["PLAIN", "SCRAM-SHA-256"].map(|name| can_authenticate(port, name, user, password));

    for data in ["same-user", "other-user"] {
        run(node(data, &[]), &|| assert_eq!(accepts("user", "bitnami"), [true; 2]));
    }

    let ann = [("KAFKA_CLIENT_USERS", "ann"), ("KAFKA_CLIENT_PASSWORDS", "hunter2")];
    run(node("same-user", &ann[1..]), &|| {
        assert_eq!(accepts("user", "bitnami"), [false; 2]);
        assert_eq!(accepts("user", "hunter2"), [true; 2]);
    });

    let refused = command_result(node("other-user", &ann).output().unwrap());
    assert!(refused.code == 1 && refused.err.contains("in KAFKA_INTER_BROKER_PASSWORD"), "{refused:?}");
    run(node("other-user", &[ann[0], ann[1], ("KAFKA_INTER_BROKER_PASSWORD", "chosen")]), &|| {
        assert_eq!(accepts("user", "chosen"), [true; 2]);
        assert_eq!(accepts("user", "bitnami"), [false; 2]);
        assert!(can_authenticate(port, "PLAIN", "ann", "hunter2"));
    });
}

#[test]
fn a_security_variable_that_cannot_be_honored_stops_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("missing");
    for (name, value, cause) in [
        ("KAFKA_PRINCIPAL_BUILDER_CLASS", "com.example.Builder", "principal.builder.class"),
        ("KAFKA_CLIENT_PASSWORDS_FILE", missing.to_str().unwrap(), "KAFKA_CLIENT_PASSWORDS_FILE"),
        ("KAFKA_CFG_LISTENERS", "SSL://127.0.0.1:0", "kafka.keystore.jks is missing"),
    ] {
        let mut command = logbus(["broker", "--from-env", "--write-config"]);
        command.arg(directory.path().join("server.properties")).arg("--data-dir").arg(directory.path());
        let output = command.env(name, value).output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && log.contains(cause), "{log}");
    }
}

/// Returns a command that runs a single node on `data` with Bitnami's variables, and one that this image does not map.
fn bitnami_node(data: &Path, port: u16) -> Command {
    let mut command = logbus(["broker", "--from-env"]);
    command.envs([
        ("KAFKA_CFG_LOG_DIRS", data.to_str().unwrap()),
        ("KAFKA_CFG_LISTENERS", &format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{}", free_port())),
        ("KAFKA_CFG_LOG_RETENTION_HOURS", "-1"),
        ("KAFKA_MAX_CONNECTIONS", "777"),
    ]);
    command
}

/// Verifies that the node serves the stored records, and returns its configs.
fn configs_of_stored_node(port: u16) -> String {
    let tool = |line: &str| {
        let mut command = logbus(line.split(' '));
        command_result(command.args(["-b", &format!("127.0.0.1:{port}")]).output().unwrap()).out
    };

    assert!(tool("consume orders --from-beginning --until end").contains("order 2\n"));
    tool("configs describe --broker 1 --all -o csv")
}

#[test]
fn a_variable_that_bitnamis_image_ignores_stops_the_start_on_data_that_may_depend_on_it() {
    let directory = unpack("format-4.tar.gz");
    let (data, port) = (directory.path().join("data"), free_port());

    let refused = command_result(bitnami_node(&data, port).output().unwrap());
    assert_eq!(refused.code, 1, "{refused:?}");
    assert!(refused.err.contains("rename KAFKA_MAX_CONNECTIONS to KAFKA_CFG_MAX_CONNECTIONS"), "{refused:?}");

    let mut renamed = bitnami_node(&data, port);
    renamed.env_remove("KAFKA_MAX_CONNECTIONS").env("KAFKA_CFG_MAX_CONNECTIONS", "777");
    run(renamed, &|| assert!(configs_of_stored_node(port).contains("max.connections,777")));
}

#[test]
fn a_variable_that_bitnamis_image_ignores_is_a_warning_on_data_that_never_had_it() {
    let directory = unpack("format-24.tar.gz");
    let port = free_port();

    let command = bitnami_node(&directory.path().join("data"), port);
    let output = run(command, &|| assert!(!configs_of_stored_node(port).contains("max.connections,777")));

    assert!(output.contains("ignoring KAFKA_MAX_CONNECTIONS"), "{output}");
}

#[test]
fn the_node_starts_from_the_effective_file_that_a_script_has_edited() {
    let directory = tempfile::tempdir().unwrap();
    let (data, file) = (directory.path().join("data"), directory.path().join("server.properties"));
    let (first_port, port) = (free_port(), free_port());
    let written = bitnami_node(&data, first_port).arg("--write-effective-config").arg(&file).output().unwrap();
    assert!(written.status.success(), "{written:?}");
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains("offsets.topic.replication.factor=1\n") && !text.contains("max.connections"), "{text}");

    std::fs::write(&file, format!("{text}listeners=PLAINTEXT://127.0.0.1:{port}\n")).unwrap();
    let mut command = bitnami_node(&data, first_port);
    command.arg("--effective-config").arg(&file);
    let output = run(command, &|| {});
    assert!(output.contains(&format!("kafka 127.0.0.1:{port}")), "{output}");
    assert!(output.contains("ignoring the variables for listeners: "), "{output}");
}
