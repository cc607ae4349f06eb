//! The files of librdkafka, kcat, rpk, kaf and kafkactl, in commands and in profiles.

use std::fs;
use std::path::Path;

use logbus_credentials::oauth::base64_url;

use super::secured_node::{ADMIN, SecuredNode};
use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus};
use crate::support::tls_proxy::fixture;

/// Runs a command line in `home`, which also has the profiles.
fn run(home: &Path, words: &str) -> CommandResult {
    command_result(logbus(words.split_whitespace()).current_dir(home).env("XDG_CONFIG_HOME", home).output().unwrap())
}

#[track_caller]
fn done(home: &Path, words: &str) -> CommandResult {
    let ran = run(home, words);
    assert_eq!(ran.code, 0, "{words}: {}", ran.err);
    ran
}

#[track_caller]
fn refused(home: &Path, words: &str, expected: &str) {
    let ran = run(home, words);
    assert!(ran.code != 0 && format!("{}{}", ran.out, ran.err).contains(expected), "{words}: {ran:?}");
}

#[test]
fn the_files_of_each_tool_authenticate_as_the_user_in_them() {
    let node = SecuredNode::start(&["super.users=User:admin;User:CN=client,O=Test;User:ANONYMOUS"], &[]);
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let write = |name: &str, text: &str| fs::write(home.join(name), text).unwrap();
    let pem = fs::read_to_string(fixture("client.pem")).unwrap();
    let (key, chain) = pem.split_at(pem.find("-----BEGIN CERTIFICATE").unwrap());
    fs::create_dir(home.join("ctl")).unwrap();
    write("ctl/client.key", key);
    write("ctl/client.crt", chain);
    let (sasl, ssl) = (format!("127.0.0.1:{}", node.sasl), format!("127.0.0.1:{}", node.ssl));
    let ((user, password), ca) = (ADMIN, fixture("ca.pem"));
    let creates_as = |topic: &str, options: &str, principal: &str| {
        assert_eq!(done(home, &format!("topics create {topic} {options}")).err, "");
        node.wait_for_events(&[("api", "CreateTopics"), ("principal", principal), ("resource_name", topic)]);
    };

    let start = format!("metadata.broker.list={sasl}\nsecurity.protocol=sasl_plaintext\n");
    write("kcat.conf", &format!("{start}sasl.mechanisms=PLAIN\nsasl.username={user}\nsasl.password={password}\n"));
    creates_as("by-kcat", "--command-config kcat.conf", "User:admin");
    let listed = done(home, &format!("kafka-topics --list --bootstrap-server {sasl} --command-config kcat.conf"));
    assert_eq!((listed.out.as_str(), listed.err.as_str()), ("by-kcat\n", ""));
    let token = "sasl.mechanisms=OAUTHBEARER\nenable.sasl.oauthbearer.unsecure.jwt=true\n";
    write("jwt.conf", &format!("{start}{token}sasl.oauthbearer.config=principal=admin scope=a,b\n"));
    creates_as("by-token", "--command-config jwt.conf", "User:admin");
    let files = "ssl.key.location=ctl/client.key\nssl.certificate.location=ctl/client.crt\nssl.key.password=keypass";
    write("tls.conf", &format!("bootstrap.servers={ssl}\nsecurity.protocol=ssl\nssl.ca.location={ca}\n{files}\n"));
    creates_as("by-certificate", "--command-config tls.conf", "User:CN=client,O=Test");

    let login = format!("mechanism: PLAIN, password: {password}");
    write(
        "rpk.yaml",
        &format!("profiles:\n- {{name: r p/k, kafka_api: {{brokers: ['{sasl}'], sasl: {{user: {user}, {login}}}}}}}"),
    );
    write("kaf", &format!("clusters:\n- {{name: kaf, brokers: ['{sasl}'], SASL: {{username: {user}, {login}}}}}"));
    let tls =
        format!("{{enabled: true, ca: '{ca}', cert: client.crt, certKey: client.key, certKeyPassphrase: keypass}}");
    write("ctl/config.yml", &format!("contexts:\n  ctl: {{brokers: ['{ssl}'], tls: {tls}}}"));
    for (file, name, principal) in [
        ("kcat.conf", "kcat", "User:admin"),
        ("rpk.yaml", "r-p-k", "User:admin"),
        ("kaf", "kaf", "User:admin"),
        ("ctl/config.yml", "ctl", "User:CN=client,O=Test"),
    ] {
        assert_eq!(done(home, &format!("profiles import {file}")).out, format!("saved profile {name}\n"));
        creates_as(&format!("profile-{name}"), &format!("-C {name}"), principal);
    }
    let claims = base64_url(br#"{"sub":"admin","iat":1000,"exp":9999999999}"#);
    write("token file", &format!(r#"{{"token":"{}.{claims}."}}"#, base64_url(br#"{"alg":"none"}"#)));
    let provider = "tokenProvider: {plugin: generic, options: {script: cat, args: [token file]}}";
    write(
        "script.yml",
        &format!("contexts:\n  script: {{brokers: ['{sasl}'], sasl: {{enabled: true, mechanism: oauth, {provider}}}}}"),
    );
    done(home, "profiles import script.yml --trust");
    creates_as("by-script", "-C script", "User:admin");
    assert!(!fs::read_to_string(home.join("logbus/profiles/ctl.properties")).unwrap().contains("PRIVATE KEY"));
}

#[test]
fn a_file_that_is_not_understood_never_reaches_the_default_cluster() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let home = home.path();
    done(home, &format!("profiles create default -b {}", broker.bootstrap()));
    done(home, "profiles use default");
    for (text, expected) in [
        ("profiles:\n  - name: eu\n    kafka_api:\n      brokers: [eu]\n", "logbus profiles import file"),
        ("{\"bootstrap.servers\": \"eu:9092\"}", "YAML or JSON"),
        ("", "does not name a cluster"),
        ("client.id=ops\nbootstrap.server=eu:9092", "instead of bootstrap.servers"),
    ] {
        fs::write(home.join("file"), text).unwrap();
        refused(home, "topics create x --command-config file", expected);
    }
    // The last file is a valid one for Java, which takes the cluster from the command line.
    done(home, &format!("topics create source -b {} --command-config file", broker.bootstrap()));
    fs::write(home.join("file"), "").unwrap();
    done(home, &format!("kafka-topics --list --bootstrap-server {} --command-config file", broker.bootstrap()));
    done(home, "topics list -C default --command-config file");
    fs::write(home.join("file"), "clusters:\n- name: eu\n  brokers: [eu]\n").unwrap();
    fs::write(home.join("admin.yaml"), "clusters: [{name: a, profile: default, command_config: file}]").unwrap();
    for words in [
        format!("kafka-topics --create --topic x --bootstrap-server {} --command-config file", broker.bootstrap()),
        "copy source x --to-command-config file".to_owned(),
        "profiles create x --command-config file".to_owned(),
        "admin --config admin.yaml --listen 127.0.0.1:0".to_owned(),
    ] {
        refused(home, &words, "config file of kaf");
    }
    assert_eq!(done(home, "topics list -o name").out, "source\n");
}

#[test]
fn an_import_saves_the_usable_clusters_and_runs_nothing() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let provider = "tokenProvider: {plugin: generic, options: {script: touch, args: [ran]}}";
    let contexts = format!(
        "contexts:\n  a: {{brokers: [a]}}\n  keyring: {{brokers: [b], sasl: {{enabled: true, username: ann}}}}\n  \
         script: {{brokers: [c], sasl: {{enabled: true, mechanism: oauth, {provider}}}}}\n"
    );
    fs::write(home.join("config.yml"), contexts).unwrap();
    refused(home, "profiles import config.yml --name x", "--only with one of: a, keyring, script");
    refused(home, "profiles import config.yml --only x", "no cluster named x");
    let ran = run(home, "profiles import config.yml --read-only");
    assert_eq!((ran.code, ran.out.as_str()), (4, "saved profile a\n"));
    assert!(
        ran.err.contains("keyring in config.yml: PLAIN needs a password") && ran.err.contains("--trust"),
        "{ran:?}"
    );
    done(home, "profiles import config.yml --only keyring --set sasl.password=p --name b");
    done(home, "profiles import config.yml --only script --trust");
    assert_eq!(done(home, "profiles list -o name").out, "a\nb\nscript\n");
    assert!(!home.join("ran").exists() && !home.join("logbus/current").exists());
}

#[test]
fn a_file_needs_consent_to_run_or_redirect_and_an_option_does_not() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    for (kinit, code) in [("./kinit", 1), ("/usr/bin/kinit", 0)] {
        fs::write(home.join("java"), format!("bootstrap.servers=a:1\nsasl.kerberos.kinit.cmd={kinit}")).unwrap();
        let ran = run(home, "profiles import java");
        assert_eq!((ran.code, ran.err.contains("kinit.cmd runs a program")), (code, code == 1), "{ran:?}");
    }
    for (key, option, value) in [
        ("logbus.ssh", "--ssh", "ann@bastion"),
        ("logbus.proxy", "--proxy", "socks5h://127.0.0.1:1080"),
        ("logbus.address.map", "--map-address", "a:1=127.0.0.1:2"),
    ] {
        fs::write(home.join("f"), format!("bootstrap.servers=a:1\n{key}={value}")).unwrap();
        refused(home, "profiles import f --force", key);
        refused(home, "profiles create f --command-config f --force", key);
        for words in [
            "import f --trust".to_owned(),
            format!("import f {option} {value}"),
            format!("create f -b a:1 {option} {value}"),
        ] {
            done(home, &format!("profiles {words}"));
            assert!(done(home, "profiles show f").out.contains(value));
            assert!(done(home, "profiles list").out.contains(value));
            done(home, "profiles delete f");
        }
    }
}

#[test]
fn a_profile_is_shown_without_any_secret() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    fs::create_dir_all(home.join("logbus/profiles")).unwrap();
    let secrets = [
        "ssl.key.pem=s3cret",
        "sasl.pasword=s3cret",
        "ssl.key.password=\ns3cret",
        "sasl.oauthbearer.assertion.private.key.passphrase=s3cret",
        "ssl.keystore.certificate.chain=-----BEGIN PRIVATE KEY----- s3cret",
        "logbus.proxy=socks5h://ann:12/=s3cret @s3cret@proxy:1080",
        "logbus.oauth.token.command=login -p s3cret",
        "schema.registry.url=https://ann:s3cret@registry",
    ];
    fs::write(home.join("logbus/profiles/old.properties"), secrets.join("\n")).unwrap();
    for words in ["profiles show old", "profiles show old -o json", "profiles list", "profiles list -o json"] {
        let ran = done(home, words);
        assert!(!format!("{ran:?}").contains("s3cret") && ran.out.contains("@proxy:1080"), "{ran:?}");
    }
}

#[test]
fn a_copy_warns_once_about_the_ignored_settings_of_both_files() {
    let (source, destination, home) = (Broker::start(), Broker::start(), tempfile::tempdir().unwrap());
    let home = home.path();
    for (name, broker) in [("from", &source), ("to", &destination)] {
        let text = format!("metadata.broker.list={}\nplugin.library.paths=x\n", broker.bootstrap());
        fs::write(home.join(name), text).unwrap();
    }
    done(home, "topics create t --command-config from");
    for options in ["", "--follow --mirror-maker"] {
        let ran =
            done(home, &format!("copy t t --create-topics --command-config from --to-command-config to {options}"));
        for name in ["from", "to"] {
            let warning = format!("warning: {name}: plugin.library.paths is ignored");
            assert_eq!(ran.err.matches(&warning).count(), 1, "{options}: {}", ran.err);
        }
    }
}

#[test]
fn a_copy_keeps_the_route_of_a_file_when_the_guards_of_the_source_apply() {
    let broker = Broker::start();
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    fs::write(home.join("from"), format!("bootstrap.servers={}\nlogbus.protect=audit\n", broker.bootstrap())).unwrap();
    // Nothing listens at this address, so only the map leads to the broker.
    let unmapped = format!("127.0.0.1:{}", free_port());
    let mapped = format!("bootstrap.servers={unmapped}\nlogbus.address.map={unmapped}={}\n", broker.bootstrap());
    fs::write(home.join("to"), mapped).unwrap();
    done(home, "topics create original --command-config from");

    done(home, "copy original replica --create-topics --command-config from --to-command-config to --timeout 5s");

    assert!(done(home, "topics list --command-config from").out.contains("replica"));
}
