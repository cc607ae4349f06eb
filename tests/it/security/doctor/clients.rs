//! Problems between a client and a node that has one listener of each kind.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use logbus::credentials::moment;
use logbus::model::TimestampMs;

use crate::support::harness::{Ran, free_port, logbus, ran, skip, wait_until};
use crate::support::node::Node;
use crate::support::tls_front::fixture;

/// Returns the client config that trusts the fixtures' CA.
fn trusting() -> String {
    format!("ssl.truststore.type=PEM\nssl.truststore.location={}\n", fixture("ca.pem"))
}

fn login(mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
         org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n"
    )
}

/// A node whose listeners each have different security requirements, and their ports.
struct Scene {
    _node: Node,
    files: tempfile::TempDir,
    plain: u16,
    ssl: u16,
    mutual: u16,
    sasl: u16,
    old: u16,
    elsewhere: u16,
}

impl Scene {
    fn start() -> Scene {
        let files = tempfile::tempdir().unwrap();
        let [plain, ssl, mutual, sasl, old, elsewhere, controller] = [(); 7].map(|()| free_port());
        // Two listeners have their own keystores, with invalid certificates.
        for (name, store) in [("old", "expired.pem"), ("elsewhere", "elsewhere.pem")] {
            fs::copy(fixture(store), files.path().join(name)).unwrap();
        }
        let own = |name: &str| {
            format!(
                "listener.name.{name}.ssl.keystore.type=PEM\nlistener.name.{name}.ssl.keystore.location={}\n\
                 listener.name.{name}.ssl.allow.dn.changes=true\nlistener.name.{name}.ssl.allow.san.changes=true\n",
                files.path().join(name).display()
            )
        };
        let module = "org.apache.kafka.common.security";
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
             listeners=PLAIN://localhost:{plain},TLS://localhost:{ssl},MUTUAL://localhost:{mutual},\
             LOGIN://localhost:{sasl},OLD://localhost:{old},ELSEWHERE://localhost:{elsewhere},\
             CONTROLLER://127.0.0.1:{controller}\n\
             listener.security.protocol.map=PLAIN:PLAINTEXT,TLS:SSL,MUTUAL:SSL,LOGIN:SASL_PLAINTEXT,OLD:SSL,\
             ELSEWHERE:SSL,CONTROLLER:PLAINTEXT\ninter.broker.listener.name=PLAIN\n\
             ssl.keystore.type=PEM\nssl.keystore.location={}\n{}listener.name.mutual.ssl.client.auth=required\n\
             sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\n\
             listener.name.login.plain.sasl.jaas.config={module}.plain.PlainLoginModule required user_alice=\"alice-secret\";\n\
             listener.name.login.oauthbearer.sasl.jaas.config={module}.oauthbearer.OAuthBearerLoginModule required;\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:ANONYMOUS\noffsets.topic.replication.factor=1\nauto.create.topics.enable=false\n{}{}",
            fixture("broker.pem"),
            trusting(),
            own("old"),
            own("elsewhere"),
        );
        let scene = Scene { _node: Node::start(&settings), files, plain, ssl, mutual, sasl, old, elsewhere };
        assert!(wait_until(|| scene.doctor(plain, "", "").code == 0), "{:?}", scene.doctor(plain, "", ""));
        scene
    }

    fn doctor(&self, port: u16, properties: &str, words: &str) -> Ran {
        let file = self.files.path().join("client.properties");
        fs::write(&file, properties).unwrap();
        let mut command = logbus(["doctor", "-b", &format!("localhost:{port}"), "--command-config"]);
        ran(command.arg(file).args(words.split_whitespace()).output().unwrap())
    }

    /// Asserts that doctor reports the error and the hint for the `wrong` config, and passes with the `right` one.
    #[track_caller]
    fn names(&self, port: u16, wrong: &str, said: &str, hint: &str, right: (u16, &str)) {
        let found = self.doctor(port, wrong, "");
        assert_named(&found, said, hint);
        let mended = self.doctor(right.0, right.1, "");
        assert_eq!((mended.code, mended.err.as_str()), (0, ""), "{}", mended.out);
    }
}

/// Asserts that stderr has exactly one error line and one hint line, and that the exit code is 5 (condition failed).
#[track_caller]
pub fn assert_named(found: &Ran, said: &str, hint: &str) {
    let mut lines = found.err.lines();
    let (first, second) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    assert!(
        found.code == 5
            && first.strip_prefix("error: ").is_some_and(|error| error.contains(said))
            && second.strip_prefix("hint: ").is_some_and(|text| text.contains(hint))
            && lines.next().is_none(),
        "exit {}: `{said}` with `{hint}` is not in\n{}{}",
        found.code,
        found.out,
        found.err
    );
}

#[test]
fn client_config_errors_are_reported_with_the_setting_to_fix() {
    let scene = Scene::start();
    let ssl = format!("security.protocol=SSL\n{}", trusting());
    let own = fixture("client.pem");
    let with_key = format!("{ssl}ssl.keystore.type=PEM\nssl.keystore.location={own}\nssl.key.password=keypass\n");
    let strange = ssl.replace(&fixture("ca.pem"), &own);

    scene.names(scene.ssl, "", "the listener requires TLS", "security.protocol=SSL", (scene.ssl, &ssl));
    scene.names(scene.plain, &ssl, "does not use TLS", "security.protocol=PLAINTEXT", (scene.plain, ""));
    if let Some(strange) = only_certificate(&scene, &strange, &own) {
        let said = "is not signed by a trusted CA";
        scene.names(scene.ssl, &strange, said, "ssl.truststore.location", (scene.ssl, &ssl));
    }
    let said = "the broker sent the TLS alert \"certificate required\"";
    scene.names(scene.mutual, &ssl, said, "ssl.keystore.location", (scene.mutual, &with_key));

    let good = login("PLAIN", "alice", "alice-secret");
    let said = "the listener requires SASL authentication (PLAIN, OAUTHBEARER), but this client has no credentials";
    scene.names(scene.sasl, "", said, "security.protocol=SASL_PLAINTEXT", (scene.sasl, &good));
    let scram = login("SCRAM-SHA-512", "alice", "alice-secret");
    scene.names(
        scene.sasl,
        &scram,
        "does not support this mechanism; it supports PLAIN",
        "sasl.mechanism",
        (scene.sasl, &good),
    );
    let mistyped = login("PLAIN", "alice", "alice-sceret");
    scene.names(
        scene.sasl,
        &mistyped,
        "Invalid username or password",
        "the username and password",
        (scene.sasl, &good),
    );
    scene.names(scene.plain, &good, "does not use SASL", "security.protocol=PLAINTEXT", (scene.plain, ""));

    let token = |seconds: i64| {
        format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=org.apache.kafka.common.\
             security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"alice\" \
             unsecuredLoginLifetimeSeconds=\"{seconds}\";\n"
        )
    };
    let said = "the token expired 10m";
    scene.names(scene.sasl, &token(-600), said, "get a new token", (scene.sasl, &token(600)));
}

/// Returns the config of a client that trusts only its own certificate and no CA.
fn only_certificate(scene: &Scene, properties: &str, pem: &str) -> Option<String> {
    let text = fs::read_to_string(pem).ok()?;
    let own = text.split_inclusive("-----END CERTIFICATE-----").next()?;
    let file = scene.files.path().join("strange.pem");
    fs::write(&file, &own[own.find("-----BEGIN CERTIFICATE")?..]).ok()?;
    Some(properties.replace(pem, &file.display().to_string()))
}

#[test]
fn an_expired_or_mismatched_certificate_is_reported_until_it_is_replaced() {
    let scene = Scene::start();
    let ssl = format!("security.protocol=SSL\n{}", trusting());
    let replace = |name: &str| {
        fs::copy(fixture("broker.pem"), scene.files.path().join("new")).unwrap();
        fs::rename(scene.files.path().join("new"), scene.files.path().join(name)).unwrap();
    };
    for (port, name, said, hint) in [
        (scene.old, "old", "CN=expired, O=Test expired at 2020-01-", "renew the broker's certificate"),
        (
            scene.elsewhere,
            "elsewhere",
            "is for kafka.example.org, not for localhost",
            "a host name that is in the certificate",
        ),
    ] {
        assert_named(&scene.doctor(port, &ssl, ""), said, hint);
        replace(name);
        assert!(wait_until(|| scene.doctor(port, &ssl, "").code == 0), "{:?}", scene.doctor(port, &ssl, ""));
    }
}

#[test]
fn a_missing_acl_is_reported_with_the_command_that_adds_it() {
    let scene = Scene::start();
    let alice = login("PLAIN", "alice", "alice-secret");
    let admin = |words: &str| {
        let server = format!("localhost:{}", scene.plain);
        let done = ran(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", server).output().unwrap());
        assert_eq!(done.code, 0, "{words}\n{}{}", done.out, done.err);
    };
    admin("topics create clicks");
    for (words, said) in [
        ("--topic clicks", "this principal lacks Describe, Read on topic clicks"),
        ("--topic clicks --write", "this principal lacks Write on topic clicks"),
        ("--group billing", "this principal lacks Describe, Read on group billing"),
    ] {
        let found = scene.doctor(scene.sasl, &alice, words);
        assert_named(&found, said, "logbus acls add ");
        // Run the command exactly as the hint prints it.
        let command = found.err.split('`').find_map(|text| text.strip_prefix("logbus acls add ")).unwrap();
        assert!(command.contains("--allow User:alice "), "{command}");
        admin(&format!("acls add {command}"));
        let ask = || scene.doctor(scene.sasl, &alice, words);
        assert!(wait_until(|| ask().code == 0), "{words}: {:?}", ask());
    }
}

#[test]
fn health_warns_about_a_certificate_that_expires_soon() {
    let scene = Scene::start();
    let Some(short) = certificate(scene.files.path(), 5) else {
        return skip("health_warns_about_a_certificate_that_expires_soon", "no openssl");
    };
    let ssl = "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=";
    let ssl = format!("{ssl}{}\n", scene.files.path().join("short.crt").display());
    fs::rename(short, scene.files.path().join("old")).unwrap();
    let doctor = || scene.doctor(scene.old, &ssl, "");
    assert!(wait_until(|| doctor().code == 0), "{:?}", doctor());
    let told = doctor().out;
    assert!(told.lines().any(|line| line.starts_with("WARN  tls ") && line.contains("CN=short expires in ")), "{told}");

    let health = |words: &str| {
        let file = scene.files.path().join("client.properties");
        let mut command = logbus(["health", "--sample", "0", "--disk", "100", "--p99", "10s", "-o", "json"]);
        command.args(words.split_whitespace()).args(["-b", &format!("localhost:{}", scene.old), "--command-config"]);
        let ran = ran(command.arg(file).output().unwrap());
        let told: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        let checks = told["data"].as_array().unwrap();
        let check = checks.iter().find(|check| check["check"] == "certificates to replace").unwrap().clone();
        (ran.code, check)
    };
    let (code, check) = health("");
    assert_eq!((code, &check["level"], &check["value"]), (0, &"warn".into(), &1.0.into()), "{check}");
    assert!(check["detail"].as_str().unwrap().starts_with("broker 1: CN=short expires in "), "{check}");
    assert_eq!(health("--strict").0, 5);
    assert_eq!(health("--certificate 1h").1["level"], "ok");
}

/// The config file for `openssl ca`.
const AUTHORITY: &str = "[ca]\ndefault_ca=own\n[own]\ndatabase=index.txt\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\n\
                         policy=any\nx509_extensions=names\n[any]\ncommonName=supplied\n[names]\n\
                         subjectAltName=DNS:localhost\n[req]\ndistinguished_name=dn\n[dn]\n";

/// Creates a keystore with a self-signed certificate for `localhost` that is 100 days old and expires in `days` days.
fn certificate(at: &Path, days: i64) -> Option<PathBuf> {
    let run = |words: &str| {
        let made = Command::new("openssl").args(words.split(' ')).current_dir(at).output().ok()?;
        assert!(made.status.success(), "{words}\n{}", String::from_utf8_lossy(&made.stderr));
        Some(())
    };
    let day = |days: i64| {
        let seconds = TimestampMs::now().0 / 1000 + days * 24 * 3600;
        moment(seconds).replace(['-', ' ', ':'], "")
    };
    fs::write(at.join("ca.cnf"), AUTHORITY).unwrap();
    fs::write(at.join("index.txt"), "").unwrap();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout short.key";
    run(&format!("req -config ca.cnf -new {key} -subj /CN=short -out short.csr"))?;
    let (from, to) = (day(-100), day(days));
    run(&format!(
        "ca -batch -config ca.cnf -selfsign -keyfile short.key -in short.csr -out short.crt -notext -create_serial \
         -startdate {from} -enddate {to}"
    ))?;
    let text = ["short.key", "short.crt"].map(|name| fs::read_to_string(at.join(name)).unwrap()).concat();
    fs::write(at.join("short.pem"), text).unwrap();
    Some(at.join("short.pem"))
}
