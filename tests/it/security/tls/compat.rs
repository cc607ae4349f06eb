//! Certificates outside the Web PKI profile, end to end: with OpenSSL, the admin daemon and Apache Kafka.

use std::fs;
use std::process::Command;

use super::{Node, done, lone, store, tool, wait_for};
use crate::support::harness::{feed, free_port, logbus, ran, skip, wait_until};
use crate::support::tls_front::fixture;

fn compat(name: &str) -> String {
    fixture(&format!("compat/{name}"))
}

fn stores(key_store: &str) -> String {
    store("", "keystore", &compat(key_store)) + &store("", "truststore", &compat("roots.pem"))
}

fn client(key_store: &str) -> String {
    format!("security.protocol=SSL\n{}", stores(key_store))
}

#[test]
fn listeners_and_the_admin_daemon_accept_v1_and_p521_and_explain_sha1() {
    let [v1, p521, admin] = [(); 3].map(|()| free_port());
    let settings = format!(
        "{}{}ssl.client.auth=required\nlogbus.admin.listener=V1://127.0.0.1:{admin}\n",
        stores("rc2-40.p12"),
        store("listener.name.p521.", "keystore", &compat("p521.pem"))
    );
    let node = Node::start(&lone(&[("V1", "SSL", v1), ("P521", "SSL", p521)], &settings));
    wait_for(v1, &client("v1-client.pem"));
    node.says("listener=V1 principal=User:CN=localhost,O=v1-client");
    done("topics list", p521, &client("ca-true.pem"));

    assert_ne!(tool("topics list --timeout 10s", v1, &client("sha1.pem")).code, 0);
    node.says("O=sha1 is signed with SHA-1, which is insecure; reissue it with SHA-256");

    let properties = node.home.path().join("client.properties");
    let metrics = |key_store: &str| {
        fs::write(&properties, client(key_store)).unwrap();
        let mut command = logbus(["metrics", "list", "-a", &format!("https://localhost:{admin}"), "--command-config"]);
        ran(command.arg(&properties).output().unwrap())
    };
    assert!(wait_until(|| metrics("v1-client.pem").code == 0), "{:?}", metrics("v1-client.pem"));
    assert_ne!(metrics("v1-untrusted.pem").code, 0);
    node.says("no CA in the trust store issued the certificate");

    if Command::new("openssl").arg("version").output().is_err() {
        return skip("listeners_and_the_admin_daemon_accept_v1_and_p521_and_explain_sha1", "no openssl");
    }
    for version in ["-tls1_2", "-tls1_3"] {
        let mut openssl = Command::new("openssl");
        openssl.args(["s_client", version, "-groups", "P-521", "-verify_return_error", "-connect"]);
        openssl.args([&format!("localhost:{p521}"), "-CAfile", &compat("roots.pem"), "-cert", &compat("p521.pem")]);
        let outcome = feed(&mut openssl, "");
        assert!(outcome.code == 0 && outcome.out.contains("secp521r1"), "{version}: {outcome:?}");
    }
}
