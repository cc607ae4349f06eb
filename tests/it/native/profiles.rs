//! Profile precedence and restrictions, and the links for Kafka's script names.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, logbus_bin, run_with_stdin};
use crate::support::node::Node;
use crate::support::terminal::Terminal;

/// Runs a command line with `home` as the config directory.
fn run(home: &Path, words: &str) -> CommandResult {
    command_result(logbus(words.split_whitespace()).env("XDG_CONFIG_HOME", home).output().unwrap())
}

#[track_caller]
fn done(home: &Path, words: &str) -> String {
    let ran = run(home, words);
    assert_eq!(ran.code, 0, "{words}: {}", ran.err);
    ran.out
}

#[test]
fn precedence_is_command_line_then_named_profile_then_environment_then_current_profile() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let ports: Vec<u16> = (0..4).map(|_| free_port()).collect();
    done(home, &format!("profiles create named -b 127.0.0.1:{}", ports[1]));
    done(home, &format!("profiles create used -b 127.0.0.1:{}", ports[3]));
    done(home, "profiles use used");
    let contacted = |words: &str, environment: &[(&str, String)]| {
        let mut command = logbus(words.split_whitespace());
        command.env("XDG_CONFIG_HOME", home).envs(environment.iter().map(|(k, v)| (*k, v)));
        let output = command_result(command.output().unwrap()).err;
        ports
            .iter()
            .position(|port| output.contains(&format!("127.0.0.1:{port} ")))
            .unwrap_or_else(|| panic!("{output}"))
    };
    let server = ("LOGBUS_BOOTSTRAP_SERVER", format!("127.0.0.1:{}", ports[2]));
    let profile = ("LOGBUS_PROFILE", "named".to_owned());
    let all = [server.clone(), profile.clone()];
    let list = "topics list --timeout 1s";
    assert_eq!(contacted(&format!("{list} -b 127.0.0.1:{} -C named", ports[0]), &all), 0);
    assert_eq!(contacted(&format!("{list} -C named"), std::slice::from_ref(&server)), 1);
    assert_eq!(contacted(list, &all), 1);
    assert_eq!(contacted(list, &[server]), 2);
    assert_eq!(contacted(list, &[]), 3);
    // The Kafka-named tools use a profile only if the environment names one.
    let tool = format!("kafka-topics --list --bootstrap-server 127.0.0.1:{}", ports[0]);
    let mut command = logbus(tool.split_whitespace());
    command.env("XDG_CONFIG_HOME", home).env("LOGBUS_PROFILE", "nothing");
    assert_eq!(command_result(command.output().unwrap()).err, "LOGBUS_PROFILE: profile nothing does not exist\n");
}

#[test]
fn a_profile_is_readable_only_by_its_owner_and_shown_without_secrets() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("eu.properties");
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nbootstrap.servers=a:9092\n\
                 sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n \
                 username=\"u\" password=\"geheim\";\n";
    std::fs::write(&file, properties).unwrap();
    let home = home.path();
    done(home, &format!("profiles import {} --read-only --protect prod-* --protect audit", file.display()));
    let saved = home.join("logbus/profiles/eu.properties");
    assert_eq!(std::fs::metadata(&saved).unwrap().permissions().mode() & 0o777, 0o600);
    let shown = done(home, "profiles show eu -o json");
    assert!(!shown.contains("geheim") && shown.contains("SASL_PLAINTEXT") && shown.contains("prod-*,audit"), "{shown}");
    let listed = done(home, "profiles list");
    assert!(listed.contains("read-only, protects prod-*,audit"), "{listed}");
    let again = run(home, &format!("profiles import {}", file.display()));
    assert_eq!(
        (again.code, again.err.as_str()),
        (1, "error: profile eu already exists\nhint: `logbus profiles set` changes it, and --force replaces it\n")
    );
    // An unusable profile is rejected before it is saved.
    let wrong = run(home, "profiles create x -b a:1 --set security.protocol=SASL_SSL");
    assert!(wrong.code != 0 && wrong.err.contains("sasl.mechanism"), "{}", wrong.err);
    done(home, "profiles delete eu");
    assert!(!saved.exists());
}

#[test]
fn guards_follow_their_cluster_under_any_address_unless_a_writable_profile_is_named() {
    let (broker, other) = (Broker::start(), Broker::start());
    let home = tempfile::tempdir().unwrap();
    let (home, at) = (home.path(), broker.bootstrap());
    // The cluster does not advertise these spellings, and logbus does not compare them.
    let [alias, other_alias] = ["127.1", "127.0.1"].map(|host| at.replace("127.0.0.1", host));
    done(home, &format!("topics create t -b {at}"));
    let assert_blocked = |words: &str| {
        let ran = run(home, words);
        assert!(
            ran.code == 1 && format!("{}{}", ran.out, ran.err).contains("blocked by profile prod"),
            "{words}: {ran:?}"
        );
    };

    done(home, &format!("profiles create prod -b {at} --read-only"));
    let file = home.join("client.properties");
    std::fs::write(&file, format!("bootstrap.servers={alias}")).unwrap();
    assert_blocked(&format!("topics delete t --execute -b {at}"));
    assert_blocked(&format!("topics delete t --execute --command-config {}", file.display()));
    assert_blocked(&format!("kafka-topics --delete --topic t --bootstrap-server {alias}"));
    done(home, &format!("topics create source -b {}", other.bootstrap()));
    assert_blocked(&format!("copy source new --create-topics -b {} --to-bootstrap-server {alias}", other.bootstrap()));

    // Once the profile has been used, the cluster ID leads to it.
    done(home, &format!("profiles set prod -b {other_alias}"));
    done(home, "topics list -C prod");
    assert_blocked(&format!("topics delete t --execute -b {alias}"));

    done(home, &format!("profiles create admin -b {at}"));
    done(home, &format!("topics create u -C admin -b {other_alias}"));
    done(home, "topics delete t --execute -C admin");
    assert_eq!(done(home, &format!("topics list -o name -b {at}")), "u\n");
}

#[test]
fn a_profile_blocks_changes_by_native_commands_and_kafka_named_tools() {
    let broker = Broker::start();
    let home = tempfile::tempdir().unwrap();
    let (home, at) = (home.path(), broker.bootstrap());
    done(home, &format!("topics create prod-orders test-orders -b {at}"));
    assert_eq!(run_with_stdin(&mut logbus(["produce", "prod-orders", "-b", &at]), "a\n").code, 0);
    done(home, &format!("profiles create look -b {at} --read-only"));
    done(home, &format!("profiles create work -b {at} --protect prod-*"));
    done(home, "topics list -C look");
    for words in [
        "topics create other",
        "topics alter test-orders -p 3",
        "topics delete test-orders --yes",
        "configs set --topic test-orders retention.ms=1",
        "groups reset-offsets g --topic test-orders --to-earliest --create --execute",
        "groups delete g --yes",
        "doctor --topic test-orders --write",
        "bench produce test-orders --records 10",
    ] {
        let refused = run(home, &format!("{words} -C look"));
        assert!(refused.code != 0, "{words}");
        assert!(refused.err.contains("blocked by profile look: the profile is read-only"), "{words}: {}", refused.err);
        assert!(refused.err.contains("hint: choose another profile"), "{words}: {}", refused.err);
    }
    for words in [
        "topics delete prod-orders --yes",
        "groups reset-offsets prod-readers --topic test-orders --to-earliest --create --execute",
        "groups reset-offsets g --topic prod-orders --to-earliest --create --execute",
        "groups delete prod-readers --yes",
        "topics trim prod-orders --all --yes",
        "configs set --topic prod-orders retention.ms=1",
        "configs unset --topic prod-orders cleanup.policy",
    ] {
        let refused = run(home, &format!("{words} -C work"));
        assert_eq!(refused.code, 1, "{words}: {}", refused.err);
        assert!(refused.err.contains("is protected by prod-*"), "{words}: {}", refused.err);
    }
    let tool = |profile: Option<&str>, topic: &str| {
        let words = format!("kafka-topics --bootstrap-server {at} --delete --topic {topic}");
        let mut command = logbus(words.split_whitespace());
        command.env("XDG_CONFIG_HOME", home).envs(profile.map(|profile| ("LOGBUS_PROFILE", profile)));
        command_result(command.output().unwrap())
    };
    let refused = tool(Some("work"), "prod-orders");
    assert!(refused.code == 1 && refused.out.contains("is protected by prod-*"), "{}{}", refused.out, refused.err);
    assert_eq!(tool(Some("work"), "test-orders").code, 0);
    assert_eq!(tool(None, "prod-orders").code, 1);
    done(home, "profiles delete look work");
    assert_eq!(tool(None, "prod-orders").code, 0);
}

#[test]
fn a_copy_reads_from_a_read_only_cluster_and_obeys_the_destination_profile() {
    let (from, to) = (Broker::start(), Broker::start());
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    for broker in [&from, &to] {
        done(home, &format!("topics create orders copies -p 1 -b {}", broker.bootstrap()));
    }
    let sent = run_with_stdin(&mut logbus(["produce", "orders", "-b", &from.bootstrap()]), "a\nb\n");
    assert_eq!(sent.code, 0, "{}", sent.err);
    done(home, &format!("profiles create prod -b {} --read-only", from.bootstrap()));
    done(home, &format!("profiles create staging -b {}", to.bootstrap()));
    let copied = |words: &str| run(home, &format!("copy orders {words} -C prod"));
    for other in [format!("orders --to-bootstrap-server {}", to.bootstrap()), "copies --to-profile staging".to_owned()]
    {
        let copied = copied(&other);
        assert!(copied.code == 0 && copied.out.starts_with("copied 2 records"), "{}{}", copied.out, copied.err);
    }
    done(home, &format!("profiles create archive -b {} --read-only", to.bootstrap()));
    for (same, profile) in [
        (format!("copies --to-bootstrap-server {} --append", to.bootstrap()), "archive"),
        ("copies".to_owned(), "prod"),
        (format!("copies --to-bootstrap-server {}", from.bootstrap()), "prod"),
        ("copies --to-profile archive --append".to_owned(), "archive"),
    ] {
        let refused = copied(&same);
        assert!(
            refused.err.contains(&format!("blocked by profile {profile}: the profile is read-only")),
            "{}",
            refused.err
        );
    }
    // Another address of the same cluster.
    let renamed = from.bootstrap().replace("127.0.0.1", "localhost");
    let refused = copied(&format!("copies --to-bootstrap-server {renamed}"));
    assert!(refused.err.contains("blocked by profile prod: the profile is read-only"), "{}", refused.err);
    done(home, "profiles delete archive");
    let redrive = format!("redrive orders copies -C prod --to-bootstrap-server {}", to.bootstrap());
    let refused = run(home, &format!("{redrive} --dry-run"));
    assert!(refused.code == 1 && refused.err.contains("hint: use --state FILE to save progress"), "{}", refused.err);
    let driven = run(home, &format!("{redrive} --state {}", home.join("orders.state").display()));
    assert!(driven.code == 0 && driven.out.starts_with("copied 2 records"), "{}{}", driven.out, driven.err);
}

#[test]
fn links_are_created_for_every_tool_without_overwriting_other_files() {
    let home = tempfile::tempdir().unwrap();
    let bin = home.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::fs::write(bin.join("kafka-topics.sh"), "mine").unwrap();
    let words = |verb: &str| format!("links {verb} {}", bin.display());
    let tried = run(home.path(), &format!("{} --dry-run", words("install")));
    assert!(tried.code == 4 && tried.out.contains("would link ") && std::fs::read_dir(&bin).unwrap().count() == 1);
    let made = run(home.path(), &words("install"));
    assert!(made.code == 4 && made.err.contains("kafka-topics.sh: it exists and is not a link to this program"));
    assert_eq!(std::fs::read_to_string(bin.join("kafka-topics.sh")).unwrap(), "mine");
    let linked = std::process::Command::new(bin.join("kafka-topics")).arg("--version").output().unwrap();
    assert!(linked.status.success());
    assert_eq!(
        std::fs::canonicalize(bin.join("kafka-storage.sh")).unwrap(),
        std::fs::canonicalize(logbus_bin()).unwrap()
    );
    assert!(done(home.path(), &words("list")).contains("something else"));
    done(home.path(), &words("remove"));
    let left: Vec<_> = std::fs::read_dir(&bin).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["kafka-topics.sh"]);
}

/// The scripts in `bin/` of Apache Kafka 4.4.
const SCRIPTS: &str =
    "connect-distributed connect-internal-topics connect-mirror-maker connect-plugin-path connect-standalone kafka-acls
    kafka-broker-api-versions kafka-client-metrics kafka-cluster kafka-configs kafka-console-consumer
    kafka-console-producer kafka-console-share-consumer kafka-consumer-groups kafka-consumer-perf-test
    kafka-delegation-tokens kafka-delete-records kafka-dump-log kafka-e2e-latency kafka-features kafka-get-offsets
    kafka-groups kafka-jmx kafka-leader-election kafka-log-dirs kafka-metadata-quorum kafka-metadata-shell
    kafka-producer-perf-test kafka-reassign-partitions kafka-replica-verification kafka-run-class kafka-server-start
    kafka-server-stop kafka-share-consumer-perf-test kafka-share-groups kafka-storage kafka-streams-application-reset
    kafka-streams-groups kafka-topics kafka-transactions kafka-verifiable-consumer kafka-verifiable-producer
    kafka-verifiable-share-consumer trogdor";

#[test]
fn every_apache_kafka_script_gets_a_working_link() {
    let home = tempfile::tempdir().unwrap();
    let bin = home.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    done(home.path(), &format!("links install {}", bin.display()));
    let missing: Vec<&str> = SCRIPTS
        .split_whitespace()
        .chain(["zookeeper-shell"])
        .filter(|name| !bin.join(format!("{name}.sh")).exists())
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
    for (script, words) in [("kafka-run-class.sh", "kafka.admin.TopicCommand --version"), ("trogdor.sh", "--help")] {
        let output =
            command_result(std::process::Command::new(bin.join(script)).args(words.split(' ')).output().unwrap());
        assert!(!output.out.is_empty() || output.err.starts_with("trogdor: "), "{script}: {}", output.err);
    }
}

#[test]
fn a_tool_that_needs_a_jvm_fails_with_one_line() {
    let version =
        command_result(logbus(["kafka-run-class.sh", "kafka.admin.TopicCommand", "--version"]).output().unwrap());
    assert_eq!((version.code, version.err.as_str()), (0, ""), "{}", version.out);
    for name in ["connect-distributed.sh", "kafka-jmx", "trogdor.sh"] {
        let output = command_result(logbus([name, "--help"]).output().unwrap());
        assert_eq!(
            (output.code, output.out.as_str(), output.err.lines().count()),
            (1, "", 1),
            "{name}: {}",
            output.err
        );
        assert!(output.err.starts_with(name.trim_end_matches(".sh")), "{}", output.err);
    }
}

#[test]
fn installing_links_creates_their_directory() {
    let home = tempfile::tempdir().unwrap();
    let bin = home.path().join("local/bin");
    done(home.path(), &format!("links install {} --dry-run", bin.display()));
    assert!(!bin.exists());
    done(home.path(), &format!("links install {}", bin.display()));
    assert!(bin.join("kafka-topics.sh").is_symlink());
}

#[test]
fn a_read_only_profile_creates_no_topic() {
    let (home, broker) = (tempfile::tempdir().unwrap(), Broker::start());
    done(home.path(), &format!("profiles create ro -b {} --read-only", broker.bootstrap()));
    let mut produce = logbus("produce typo --acks 1 -C ro".split(' '));
    assert_eq!(run_with_stdin(produce.env("XDG_CONFIG_HOME", home.path()), "x\n").code, 1);
    assert_eq!(done(home.path(), "topics list -o name -C ro"), "");
}

#[test]
fn an_import_keeps_guards_makes_paths_absolute_and_needs_trust_for_local_secrets() {
    let home = tempfile::tempdir().unwrap();
    let (home, file) = (home.path(), home.path().join("p.properties"));
    let import = |lines: &str, options: &str| {
        std::fs::write(&file, format!("bootstrap.servers=a:1\n{lines}")).unwrap();
        run(home, &format!("profiles import {} {options}", file.display())).code
    };
    assert_eq!(import("logbus.protect=audit*", "--read-only --protect keep*"), 0);
    assert_eq!(import("ssl.truststore.location=ca.pem", "--force"), 0);
    let saved = std::fs::read_to_string(home.join("logbus/profiles/p.properties")).unwrap();
    assert!(["audit*,keep*", "read.only=true", "location=/"].iter().all(|part| saved.contains(part)), "{saved}");
    assert_eq!(import("", "--force --protect keep[0-9]"), 2);
    assert_eq!(import("sasl.oauthbearer.token.endpoint.url=file:/secret", "--force"), 1);
    assert_eq!(import("client.id=${env:SECRET}", "--force"), 1);
}

#[test]
fn top_switches_to_the_next_profile() {
    let (home, brokers) = (tempfile::tempdir().unwrap(), [Broker::start(), Broker::start()]);
    for (name, broker) in ["one", "two"].iter().zip(&brokers) {
        done(home.path(), &format!("profiles create {name} -b {}", broker.bootstrap()));
        done(home.path(), &format!("topics create topic-of-{name} -C {name}"));
    }
    let mut command = logbus(["top", "-C", "two"]);
    command.env("XDG_CONFIG_HOME", home.path());
    let Some(top) = Terminal::of("top_switches_to_the_next_profile", &command) else { return };
    top.wait_for_text("logbus top   two");
    top.type_text("P");
    top.wait_for_text("logbus top   one");
    top.type_text("2");
    top.wait_for_text("topic-of-one");
}

/// Runs a command in a directory that also has its profiles. `produce` gets one record.
#[track_caller]
fn expect(home: &Path, code: i32, line: &str) -> CommandResult {
    let mut command = logbus(line.split(' '));
    command.env("XDG_CONFIG_HOME", home).env("LOGBUS_UNDO_DIR", home).current_dir(home);
    let ran = run_with_stdin(&mut command, if line.starts_with("produce") { "record\n" } else { "" });
    assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
    ran
}

#[test]
fn the_current_profile_logs_in_only_to_its_own_brokers_and_controllers() {
    let [port, controller] = [free_port(), free_port()];
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"secret\" \
                 user_ann=\"secret\";";
    let _prod = Node::start(&format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
         listeners=LOGIN://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\ninter.broker.listener.name=LOGIN\n\
         listener.security.protocol.map=LOGIN:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
         sasl.mechanism.inter.broker.protocol=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n\
         listener.name.login.plain.sasl.jaas.config={login}\nlistener.name.controller.plain.sasl.jaas.config={login}\n"
    ));
    let (plaintext, directory) = (Broker::start(), tempfile::tempdir().unwrap());
    let home = directory.path();
    let client = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n");
    std::fs::write(home.join("client.properties"), &client).unwrap();
    expect(home, 0, &format!("profiles create prod -b 127.0.0.1:{port} --command-config client.properties"));
    expect(home, 0, "profiles use prod");
    expect(home, 0, "topics create orders -p 1");
    expect(home, 0, "produce orders");

    // The destination would refuse a login.
    let copy = format!("copy orders orders --create-topics --to-bootstrap-server {}", plaintext.bootstrap());
    assert!(expect(home, 0, &copy).err.contains("its route and credentials are not used"));
    expect(home, 1, &format!("{copy} -C prod --dry-run"));
    let connectors = expect(home, 0, &format!("{copy} --follow --mirror-maker")).out;
    assert!(connectors.contains("source.cluster.sasl") && !connectors.contains("target.cluster.sasl"), "{connectors}");

    expect(home, 0, &format!("quorum describe --bootstrap-controller 127.0.0.1:{controller}"));
    let other = expect(home, 1, &format!("quorum describe --bootstrap-controller {}", plaintext.bootstrap()));
    assert!(other.err.contains("its route and credentials are not used"), "{}", other.err);

    // A client file may list more servers of the profile's cluster, but not those of another.
    for (code, servers) in [(0, format!("127.0.0.1:{port},127.0.0.1:{}", free_port())), (1, plaintext.bootstrap())] {
        let login = if code == 0 { &client[..] } else { "" };
        std::fs::write(home.join("admin.properties"), format!("{login}bootstrap.servers={servers}\n")).unwrap();
        expect(home, code, "topics create more -p 1 -C prod --command-config admin.properties");
    }
}
