//! Whom the admin daemon serves while no access is configured. `tests/suites/access` adds other machines.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use super::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{free_port, wait_until};
use crate::support::http::{HttpResponse, send_to};
use crate::support::node::{Node, NodeBuilder};
use crate::support::skips::skip_privileged;
use crate::support::tls_proxy::fixture;

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const NOBODY: u32 = 65_534;

/// Starts a node whose only client listeners are these, and returns the address of its daemon and of its registry.
fn start(listeners: &str, settings: &str) -> (Node, [String; 2]) {
    let [admin, registry] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let settings = format!("logbus.admin.listener={admin}\nlogbus.schema.registry.listener={registry}\n{settings}");
    let node = NodeBuilder::standalone().listeners(listeners).properties(&settings).start();
    node.wait_for_ready_line();
    (node, [admin, registry])
}

fn get_as(authority: &str, path: &str, user: Option<(&str, &str)>) -> HttpResponse {
    let encode = |(name, password)| logbus_model::base64_encode(format!("{name}:{password}").as_bytes());
    let header = user.map(encode).map(|encoded| format!("Authorization: Basic {encoded}\r\n"));
    send_to(authority, "GET", path, "", &header.unwrap_or_default()).unwrap()
}

/// Returns the response that another local user gets, with its head.
fn get_as_nobody(url: &str) -> std::io::Result<String> {
    let output = Command::new("curl").args(["-qsi", "--noproxy", "*", url]).uid(NOBODY).gid(NOBODY).output()?;
    Ok(String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_broker_that_requires_sasl_accepts_the_users_of_each_listener_and_nobody_else() {
    let listeners = format!("INNER://127.0.0.1:{},OUTER://127.0.0.1:{}", free_port(), free_port());
    let settings = format!(
        "listener.security.protocol.map=INNER:SASL_PLAINTEXT,OUTER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         inter.broker.listener.name=INNER\nsasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
         listener.name.inner.plain.sasl.jaas.config={PLAIN_MODULE} username=admin password=admin-secret \
         user_admin=admin-secret;\n\
         listener.name.outer.plain.sasl.jaas.config={PLAIN_MODULE} user_alice=alice-secret;\n"
    );
    let (_node, [admin, registry]) = start(&listeners, &settings);

    for path in ["/healthz", "/readyz", "/metrics"] {
        assert!(wait_until(|| get_as(&admin, path, None).status == 200), "{path}");
    }
    for (authority, path) in [(&admin, "/v3/clusters"), (&admin, "/subjects"), (&registry, "/subjects")] {
        let users = [None, Some(("alice", "wrong")), Some(ALICE), Some(ADMIN)];
        assert_eq!(users.map(|user| get_as(authority, path, user).status), [401, 401, 200, 200], "{path}");
    }
}

#[test]
fn a_broker_that_requires_certificates_names_the_line_that_admits_their_owners() {
    let (keys, trust) = (fixture("broker.p12"), fixture("trust.p12"));
    let settings = format!(
        "listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT\nsecurity.inter.broker.protocol=SSL\n\
         ssl.keystore.location={keys}\nssl.keystore.type=PKCS12\nssl.keystore.password=changeit\n\
         ssl.truststore.location={trust}\nssl.truststore.type=PKCS12\nssl.truststore.password=changeit\n\
         ssl.client.auth=required\n"
    );
    let (_node, [admin, _]) = start(&format!("SSL://127.0.0.1:{}", free_port()), &settings);

    for path in ["/v3/clusters", "/api/session", "/subjects"] {
        let refused = get_as(&admin, path, None);
        assert_eq!(refused.status, 403, "{path}");
        assert!(refused.body.contains(&format!("logbus.admin.listener=SSL://{admin}")), "{}", refused.body);
    }
    assert_eq!(get_as(&admin, "/metrics", None).status, 200);
}

#[test]
fn a_daemon_with_credentials_serves_only_the_user_who_started_it() {
    let broker = SecuredNode::start(&[], &[]);
    let (sasl, plain) = (format!("127.0.0.1:{}", broker.sasl), format!("127.0.0.1:{}", broker.plain));
    let file = broker.path("client.properties");
    let login = format!("sasl.jaas.config={PLAIN_MODULE} username=admin password=admin-secret;");
    fs::write(&file, format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{login}")).unwrap();
    let with_login = ["-b", &sasl, "--command-config", file.to_str().unwrap()];

    let paths = ["/v3/clusters", "/metrics", "/healthz"];
    for (args, expected) in [
        (with_login.to_vec(), ["403", "403", "200"]),
        ([&with_login[..], &["--public-metrics"]].concat(), ["403", "200", "200"]),
        ([&with_login[..], &["--anonymous-role", "viewer"]].concat(), ["200", "200", "200"]),
        (vec!["-b", &plain], ["200", "200", "200"]),
        (vec!["-b", &plain, "--schema-registry", &format!("http://ann:secret@{plain}")], ["403", "403", "200"]),
    ] {
        let daemon = AdminDaemon::start(&args);
        assert!(wait_until(|| paths.iter().all(|path| daemon.get(path).status == 200)), "{args:?}");

        for (path, status) in paths.into_iter().zip(expected) {
            let response = match get_as_nobody(&format!("{}{path}", daemon.url())) {
                Ok(response) => response,
                Err(error) => return skip_privileged("a request from another user", &error.to_string()),
            };
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{args:?} {path}: {response}");
            assert_eq!(response.contains("serves only the user who started it"), status == "403");
        }
    }
}

#[test]
fn an_open_broker_lends_the_password_of_a_registry_only_to_its_own_user() {
    let registry = format!("logbus.admin.schema.registry.url=http://ann:secret@127.0.0.1:{}", free_port());
    let (_node, [admin, _]) = start(&format!("PLAINTEXT://127.0.0.1:{}", free_port()), &registry);
    assert!(wait_until(|| get_as(&admin, "/v3/clusters", None).status == 200));

    match get_as_nobody(&format!("http://{admin}/v3/clusters")) {
        Ok(response) => {
            assert!(response.starts_with("HTTP/1.1 403") && response.contains("allow.everyone"), "{response}")
        }
        Err(error) => skip_privileged("a request from another user", &error.to_string()),
    }
}
