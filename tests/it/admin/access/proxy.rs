//! TLS, and running behind a reverse proxy.

use std::fs;
use std::process::Command;

use serde_json::json;

use super::{HungBroker, Setup};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, skip};
use crate::support::http::send_to;
use crate::support::tls_proxy::fixture;

#[test]
fn the_prefix_works_whether_or_not_the_proxy_strips_it() {
    let broker = Broker::start();
    let setup = Setup::start(&broker.bootstrap(), "path_prefix: /ops/kafka/");
    let client = setup.client("");
    client.wait_for_cluster();
    assert!(setup.daemon.url().ends_with("/ops/kafka"));
    assert_eq!(client.get("/ops/kafka?a=b").header("location"), "/ops/kafka/?a=b");
    assert_eq!(["/ops/kafka/", "/", "/ops/kafkas/"].map(|path| client.get(path).status), [200, 200, 404]);
    for path in ["/ops/kafka/v3/clusters", "/v3/clusters"] {
        assert_eq!(client.get(path).json()["metadata"]["self"], format!("{}/v3/clusters", setup.daemon.url()));
    }
    assert_eq!(client.post("/ops/kafka/v3/clusters/prod:elect", &json!({})).status, 200);
}

#[test]
fn the_external_url_is_an_allowed_host_and_origin() {
    let broker = Broker::start();
    let yaml = "external_url: https://ops.example/kafka\nallowed_hosts: ['*.lan']\naccess: {anonymous: {role: viewer}}";
    let setup = Setup::start(&broker.bootstrap(), yaml);
    let get = |headers: &str| send_to(setup.daemon.authority(), "GET", "/v3/clusters", "", headers).unwrap();
    let link = get("Host: localhost\r\nOrigin: https://ops.example\r\n").json()["metadata"]["self"].clone();
    assert_eq!(link, "https://ops.example/kafka/v3/clusters");
    assert_eq!([get("Host: ops.example\r\n").status, get("Host: a.lan\r\n").status], [200, 200]);
    for (headers, status) in
        [("Host: other.example\r\n", 421), ("Host: localhost\r\nOrigin: https://ops.example:1\r\n", 403)]
    {
        let refused = get(headers);
        assert!(refused.status == status && refused.body.contains("--allowed-hosts"), "{}", refused.body);
    }
}

#[test]
fn the_certificate_is_reloaded_and_cookies_are_secure() {
    if Command::new("curl").arg("--version").output().is_err() {
        return skip("the_certificate_is_reloaded_and_cookies_are_secure", "no curl");
    }
    let curl = |daemon: &AdminDaemon, args: &[&str]| {
        let mut command = Command::new("curl");
        command.args([
            "-si",
            "--noproxy",
            "*",
            "--cacert",
            &fixture("ca.pem"),
            &format!("{}/api/session", daemon.url()),
        ]);
        command_result(command.args(args).output().unwrap())
    };
    let (broker, home) = (HungBroker::start(), tempfile::tempdir().unwrap());
    let pem = home.path().join("tls.pem");
    fs::copy(fixture("elsewhere.pem"), &pem).unwrap();
    let daemon = AdminDaemon::start(&["-b", &broker.bootstrap(), "--tls-certificate", pem.to_str().unwrap()]);
    assert_eq!(curl(&daemon, &[]).code, 60, "the certificate is for another host");
    fs::copy(fixture("broker.pem"), &pem).unwrap();
    assert_eq!(curl(&daemon, &[]).code, 0);
    fs::write(&pem, "half written").unwrap();
    assert_eq!(curl(&daemon, &[]).code, 0);
    assert!(daemon.log().contains("the previous certificate stays in use"), "{}", daemon.log());

    let yaml = format!("tls: {{keystore: '{}', password: changeit}}\n{}", fixture("broker.p12"), super::ROLES);
    let setup = Setup::start(&broker.bootstrap(), &yaml);
    let body = json!({"username": "admin", "password": "admin-secret"}).to_string();
    let signed_in = curl(&setup.daemon, &["-H", "Content-Type: application/json", "-d", &body]);
    assert!(signed_in.out.contains("SameSite=Strict; Secure"), "{}", signed_in.out);
}

#[test]
fn the_metrics_command_accepts_the_url_of_a_daemon_with_a_path_prefix() {
    let broker = HungBroker::start();
    let setup = Setup::start(&broker.bootstrap(), "path_prefix: /kafka");
    let list = |url: &str| command_result(logbus(["metrics", "list", "--timeout", "5m", "-a", url]).output().unwrap());
    let listed = list(setup.daemon.url());
    assert!(setup.daemon.url().ends_with("/kafka") && listed.out.contains("logbus_"), "{}", listed.err);
    let wrong = list(&format!("{}/other", setup.daemon.url()));
    assert!(wrong.code == 1 && wrong.err.contains("404 Not Found"), "{}", wrong.err);
}
