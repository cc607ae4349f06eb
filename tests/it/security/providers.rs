//! Secrets from config providers and system properties, in broker, dynamic and client configs.

use std::fs;
use std::path::Path;

use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::logins::raw_connection::RawConnection;
use super::secured_node::SecuredNode;
use crate::support::harness::{CommandResult, logbus, run_with_stdin, wait_until};
use crate::support::node::Node;

const PROVIDERS: &str = "config.providers=env,dir\n\
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const JAAS: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
const SECRET: &str = "resolved-s3cret";

/// Starts a broker whose user `admin` has the password [`SECRET`], from a file in `directory`.
fn broker(directory: &Path, env: &[(&str, &str)]) -> SecuredNode {
    fs::write(directory.join("password"), SECRET).unwrap();
    let users = format!("{JAAS}={PLAIN} user_admin=\"${{dir:{}:password}}\";", directory.display());
    SecuredNode::start(&[PROVIDERS, &users], env)
}

fn run(words: &str, env: &[(&str, &str)]) -> CommandResult {
    run_with_stdin(logbus(words.split(' ')).envs(env.iter().copied()), "")
}

/// Sets dynamic configs of broker 1, and returns the error message if the broker rejects them.
fn set_dynamic(broker: &SecuredNode, settings: &str) -> Option<String> {
    let config = |line: &str| {
        let (name, value) = line.split_once('=').unwrap();
        AlterableConfig { name: name.to_owned(), config_operation: 0, value: Some(value.to_owned()) }
    };
    let configs = settings.lines().map(config).collect();
    let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    RawConnection::connect(broker.plain).send(&request, 1).unwrap().responses.remove(0).error_message
}

#[test]
fn brokers_tools_and_profiles_use_the_secret_and_not_its_placeholder() {
    let home = tempfile::tempdir().unwrap();
    let at = home.path().to_str().unwrap();
    let broker = broker(home.path(), &[]);
    assert_eq!(RawConnection::connect(broker.sasl).plain("admin", SECRET).error_code, 0);
    assert_ne!(RawConnection::connect(broker.sasl).plain("admin", &format!("${{dir:{at}:password}}")).error_code, 0);
    assert!(!broker.log().contains("config.providers"), "{}", broker.log());

    let address = format!("127.0.0.1:{}", broker.sasl);
    let client = format!(
        "{PROVIDERS}\nbootstrap.servers=${{env:BROKERS}}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={PLAIN} username=admin password=\"${{env:PASSWORD}}\";"
    );
    fs::write(home.path().join("client"), client).unwrap();
    let env = [("PASSWORD", SECRET), ("BROKERS", &address), ("XDG_CONFIG_HOME", at), ("LOGBUS_PROFILE", "p")];
    for (words, env) in [
        (format!("topics create t --command-config {at}/client"), &env[..2]),
        (format!("kafka-topics --list --bootstrap-server {address} --command-config {at}/client"), &env[..2]),
        (format!("profiles import {at}/client --name p --trust"), &env[..3]),
        ("topics list".to_owned(), &env[..]),
        (format!("kafka-topics --list --bootstrap-server {address}"), &env[..]),
    ] {
        let done = run(&words, env);
        assert!(done.code == 0 && !done.err.contains("unknown setting"), "{words}: {done:?}");
        let refused =
            run(&format!("{words}{}", if words.starts_with("profiles") { " --force" } else { "" }), &env[1..]);
        let output = format!("{}{}", refused.out, refused.err);
        assert!(refused.code != 0 && output.contains("cannot resolve ${env:PASSWORD}"), "{words}: {refused:?}");
    }
    let words = format!("kafka-consumer-perf-test --topic t --num-records 1 --bootstrap-server {address}");
    let refused = run(&format!("{words} --command-config {at}/client"), &env[1..2]);
    assert!(refused.err.contains("cannot resolve ${env:PASSWORD}"), "{refused:?}");
    let profile = fs::read_to_string(home.path().join("logbus/profiles/p.properties")).unwrap();
    assert!(profile.contains("PASSWORD}") && !profile.contains(SECRET), "{profile}");
}

#[test]
fn an_unresolved_placeholder_stops_format_and_start() {
    let home = tempfile::tempdir().unwrap();
    let at = home.path().to_str().unwrap();
    let settings =
        format!("{PROVIDERS}\nlog.dirs=${{env:DATA}}\nlisteners=PLAINTEXT://127.0.0.1:0\nlogbus.admin.listener=");
    fs::write(home.path().join("server"), settings).unwrap();
    let format = format!("storage format --config {at}/server --cluster-id 5L6g3nShT-eMCtK--X86sw");
    for words in [&format, &format!("kafka-storage info -c {at}/server"), &format!("broker --config {at}/server")] {
        let refused = run(words, &[]);
        assert!(refused.code == 1 && refused.err.contains("cannot resolve ${env:DATA} in log.dirs"), "{refused:?}");
    }
    let formatted = run(&format, &[("DATA", &format!("{at}/data"))]);
    assert!(home.path().join("data/meta.properties").exists(), "{formatted:?}");
}

#[test]
fn dynamic_placeholders_work_but_do_not_reveal_what_they_resolve_to() {
    let home = tempfile::tempdir().unwrap();
    let no_automatic = ("KAFKA_OPTS", "-Dorg.apache.kafka.automatic.config.providers=none");
    let broker = broker(home.path(), &[("PASSWORD", SECRET), no_automatic]);
    assert_eq!(set_dynamic(&broker, &format!("{JAAS}={PLAIN} user_dave=\"${{env:PASSWORD}}\";")), None);
    assert!(wait_until(|| RawConnection::connect(broker.sasl).plain("dave", SECRET).error_code == 0));

    let own_provider = format!("{}\nlog.cleaner.threads=${{own:PASSWORD}}", PROVIDERS.replace("env", "own"));
    assert!(set_dynamic(&broker, &own_provider).unwrap().contains("is not allowed"));
    let mut output = String::new();
    for name in
        ["log.cleaner.threads", "listener.name.ssl.ssl.keystore.location", "listener.name.ssl.ssl.keystore.type"]
    {
        output += &set_dynamic(&broker, &format!("{name}=${{env:PASSWORD}}")).expect(name);
    }
    assert_eq!(set_dynamic(&broker, "listener.name.sasl_plaintext.sasl.enabled.mechanisms=${env:PASSWORD}"), None);
    assert!(wait_until(|| {
        RawConnection::connect(broker.sasl).plain("dave", SECRET);
        broker.log().contains("the previous settings stay in effect")
    }));
    let described = run(&format!("configs describe --broker 1 --all -o json -b 127.0.0.1:{}", broker.plain), &[]);
    assert!(described.out.contains("${env:PASSWORD}"), "{described:?}");
    output.extend([described.out, broker.log(), fs::read_to_string(broker.path("audit.json")).unwrap()]);
    assert!(!output.to_lowercase().contains(SECRET), "{output}");
}

#[test]
fn jaas_files_expand_system_properties_for_brokers_and_clients() {
    let home = tempfile::tempdir().unwrap();
    let at = home.path().to_str().unwrap();
    let jaas = format!(
        "KafkaServer {{ {PLAIN} user_admin=\"${{pw}}\"; }};\nKafkaClient {{ {PLAIN} username=admin password=\"${{pw}}\"; }};"
    );
    fs::write(home.path().join("jaas"), jaas).unwrap();
    fs::write(home.path().join("client"), "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN").unwrap();
    let file = "-Djava.security.auth.login.config";
    let port = crate::support::harness::free_port();
    let listeners = format!("--listener SASL_PLAINTEXT://127.0.0.1:{port} --admin-listener none");
    let start = format!(
        "broker --data-dir {at}/data {listeners} --override sasl.enabled.mechanisms=PLAIN \
         --override security.inter.broker.protocol=SASL_PLAINTEXT"
    );
    let list = format!("topics list -b 127.0.0.1:{port} --command-config {at}/client");
    for words in [&list, &start] {
        let refused = run(words, &[("KAFKA_OPTS", &format!("{file}=={at}/jaas"))]);
        assert!(refused.code != 0 && refused.err.contains("the system property pw is not set"), "{refused:?}");
    }

    let options = format!("{file}=file:{at}/jaas -Dpw={SECRET}");
    let mut command = logbus(start.split(' '));
    command.env("KAFKA_OPTS", &options);
    let mut broker = Node::spawn(command);
    let mut listed = None;
    wait_until(|| listed.insert(run(&list, &[("KAFKA_OPTS", &options)])).code == 0 || broker.has_exited());
    let is_up = listed.as_ref().is_some_and(|listed| listed.code == 0);
    let accepts = |password| is_up && RawConnection::connect(port).plain("admin", password).error_code == 0;
    let accepted = [accepts(SECRET), accepts("${pw}")];
    assert_eq!(accepted, [true, false], "{listed:?}");
}
