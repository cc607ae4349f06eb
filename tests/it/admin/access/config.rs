//! The command line and the config file.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use super::{Client, HungBroker, basic, password_line};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, wait_for_exit, wait_until};
use crate::support::tls_proxy::fixture;

/// Runs `logbus admin` in a directory, and returns the error with which it refuses to start.
fn refusal(home: &Path, args: &str) -> String {
    let listen = if args.contains("--listen") { "" } else { "--listen 127.0.0.1:0" };
    let mut command = logbus(format!("admin {listen} {args}").split_whitespace());
    command.current_dir(home).env("XDG_STATE_HOME", home).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    if wait_for_exit(&mut child).is_none() {
        child.kill().unwrap();
    }
    let done = command_result(child.wait_with_output().unwrap());
    assert!(done.code > 0 && done.out.is_empty(), "{args}: {}{}", done.out, done.err);
    done.err
}

#[test]
fn options_that_are_unsafe_or_contradictory_are_refused() {
    let (home, broker) = (tempfile::tempdir().unwrap(), HungBroker::start());
    fs::write(home.path().join("md5"), "ann:$apr1$abc$def\n").unwrap();
    fs::write(home.path().join("users"), password_line("ann", "ann-secret")).unwrap();
    for name in ["ca.pem", "broker.pem"] {
        fs::copy(fixture(name), home.path().join(name)).unwrap();
    }
    for (args, expected) in [
        ("--external-url https://ops.example", "--anonymous-role viewer"),
        ("--external-url https://ops.example --public-metrics", "would have full access without authentication"),
        ("--listen 8082", "write the address as HOST:PORT"),
        ("-C a -C b", "--bootstrap-server cannot be used with several profiles"),
        ("--name a/b", "the cluster name `a/b` is invalid"),
        ("--name ..", "the cluster name `..` is invalid"),
        ("--exporters none,kminion", "unknown exporter `none`"),
        ("--default-role admin", "users have no way to authenticate"),
        ("--anonymous-role none", "users have no way to authenticate"),
        ("--kafka-login", "its security.protocol is PLAINTEXT"),
        ("--kafka-login --anonymous-role viewer", "anonymous access would bypass the ACLs"),
        ("--password-file md5", "line 1 has no bcrypt hash; create one with `htpasswd -B`"),
        ("--password-file users --default-role none", "no user can sign in"),
        ("--tls-certificate md5", "cannot use the TLS certificate md5"),
        ("--tls-certificate ca.pem --tls-key broker.pem", "the private key does not match the certificate"),
        ("--path-prefix /api", "the daemon has a route /api"),
        ("--connect-url ftp://connect", "ftp://connect"),
        ("--audit-file missing/audit.json", "cannot write to missing/audit.json"),
        ("--data-dir md5/data", "cannot create md5/data"),
    ] {
        let error = refusal(home.path(), &format!("-b {} {args}", broker.bootstrap()));
        assert!(error.contains(expected), "{args}: {error}");
    }
}

#[test]
fn mistakes_in_the_file_are_named_and_its_secrets_are_not() {
    let (home, broker) = (tempfile::tempdir().unwrap(), HungBroker::start());
    let cluster = format!("{{name: a, bootstrap_servers: '{}'", broker.bootstrap());
    let one = format!("clusters: [{cluster}}}]");
    let oidc = |secret: &str| {
        format!(
            "{one}\naccess: {{oidc: {{issuer: 'http://{}', client_id: c, client_secret: {secret}}}}}",
            broker.bootstrap()
        )
    };
    for (yaml, expected) in [
        (format!("{one}\nacess: {{}}"), "did you mean access?"),
        (format!("{one}\naccess: {{users: {{ann: {{role: root}}}}}}"), "unknown variant `root`"),
        (format!("{one}\naccess:\n  password_file:\n"), "line 3: the value is missing"),
        (format!("{one}\ntls:\n"), "line 2: expected `name: value` entries"),
        (format!("{one}\n---\n{one}"), "several YAML documents"),
        (format!("clusters: [{cluster}}}, {cluster}}}]"), "two clusters are named a"),
        ("clusters: [{name: a}]".to_owned(), "cluster a: no bootstrap servers are configured"),
        (format!("clusters: [{cluster}, properties: {{ssl.key.password: 0x10}}}}]"), "put it in quotes"),
        (format!("{one}\naccess: {{groups: {{sre: {{role: admin}}}}}}"), "access.groups has no effect"),
        (format!("{one}\naccess:\n  users:\n    ann:\n      topics:\n"), "line 5"),
        (format!("{one}\naccess:\n  users:\n    ann:\n      - {{topics: t}}\n      -\n"), "list of grants is empty"),
        (format!("{one}\naccess: {{users: {{ann: [{{topic: t}}]}}}}"), "did you mean topics?"),
        (format!("{one}\naccess: {{users: {{ann: {{clusters: b}}}}}}"), "access.users.ann: no cluster matches `b`"),
        (format!("{one}\naccess: {{users: {{ann: {{topics: '^pay.*'}}}}}}"), "no topic can match `^pay.*`"),
        (format!("{one}\naccess: {{default: {{role: none, topics: hr}}}}"), "grants only add up"),
        (format!("{one}\naccess:\n  users:\n    ann: {{topics: t}}\n    bob:\n"), "the entry of bob is empty"),
        (format!("{one}\naccess: {{users: {{ann: {{connectors: etl/a}}}}}}"), "no Connect cluster matches `etl/a`"),
        (oidc("{env: 'https://hunter2'}"), "must be the name of a variable"),
        (oidc("{env: LOGBUS_TEST_UNSET}"), "LOGBUS_TEST_UNSET is not set"),
        (oidc("{file: missing}"), "access.oidc.client_secret: cannot read"),
        (oidc("hunter2, scope: x"), "did you mean scopes?"),
        (oidc("hunter2").replace("http://", "ftp://"), "is not an https:// URL"),
        (oidc("[hunter2]"), "line 2"),
        (oidc("hunter2"), "add `default: {role: viewer}`"),
        ("#".repeat(2 << 20), "exceeds the limit of 1 MiB"),
    ] {
        fs::write(home.path().join("admin.yaml"), &yaml).unwrap();
        let error = refusal(home.path(), "--config admin.yaml");
        assert!(error.contains(expected) && !error.contains("hunter2"), "{expected}: {error}");
    }
}

#[test]
fn a_file_in_utf_16_has_relative_paths_and_ignores_the_profile_of_the_environment() {
    let (home, broker) = (tempfile::tempdir().unwrap(), Broker::start());
    fs::write(home.path().join("users"), password_line("ann", "ann-secret")).unwrap();
    fs::write(home.path().join("servers"), format!("{}\r\n", broker.bootstrap())).unwrap();
    let yaml = "\u{feff}data_dir: state \r\nexporters: none\r\naccess: {password_file: users}\r\nclusters:\r\n  - name: prod\r\n    \
                properties: {bootstrap.servers: {file: servers}, client.id: {env: ID}, request.timeout.ms: 20000}\r\n";
    let config = home.path().join("admin.yaml");
    fs::write(&config, yaml.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    let mut command = logbus(["admin", "--listen", "127.0.0.1:0", "--default-role", "operator", "--config"]);
    let daemon = AdminDaemon::spawn(command.arg(&config).env("ID", "console").env("LOGBUS_PROFILE", "missing"));
    let ann = Client { authority: daemon.authority().to_owned(), headers: basic("ann") };
    ann.wait_for_cluster();
    assert_eq!(ann.get("/api/session").json()["role"], "operator");
    assert!(home.path().join("state").is_dir());
}

#[test]
fn a_cluster_is_named_after_its_profile_or_its_first_bootstrap_server() {
    let (home, broker) = (tempfile::tempdir().unwrap(), Broker::start());
    let is_named = |daemon: &AdminDaemon, name: &str| {
        let path = format!("/v3/clusters/{name}/topics");
        assert!(wait_until(|| daemon.get(&path).status == 200), "{}", daemon.get(&path).body);
    };
    let bare = AdminDaemon::start(&["-b", &broker.bootstrap()]);
    is_named(&bare, &broker.bootstrap().replace(':', "-"));
    assert!(bare.directory().join("logbus/admin").is_dir());

    let in_home = |args: &str| {
        let mut command = logbus(args.split(' '));
        command.env("XDG_CONFIG_HOME", home.path());
        command
    };
    for args in [&format!("profiles create staging -b {}", broker.bootstrap()), "profiles use staging"] {
        let done = command_result(in_home(args).output().unwrap());
        assert_eq!(done.code, 0, "{}", done.err);
    }
    is_named(&AdminDaemon::spawn(&mut in_home("admin --listen 127.0.0.1:0")), "staging");
}
