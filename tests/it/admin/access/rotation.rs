//! Secrets in files change while the daemon runs.

use std::fs;

use crate::security::secured_node::SecuredNode;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::wait_until;

#[test]
fn a_rejected_password_is_logged_and_a_new_one_is_used() {
    let (node, home) = (SecuredNode::start(&[], &[]), tempfile::tempdir().unwrap());
    let (login, config) = (home.path().join("login"), home.path().join("admin.yaml"));
    let set_password = |password| fs::write(&login, format!("P required username=admin password={password};")).unwrap();
    set_password("outdated");
    let yaml = format!(
        "clusters:
  - name: prod
    bootstrap_servers: 127.0.0.1:{}
    properties: {{security.protocol: SASL_PLAINTEXT, sasl.mechanism: PLAIN, sasl.jaas.config: {{file: login}}}}",
        node.sasl
    );
    fs::write(&config, yaml).unwrap();
    let daemon = AdminDaemon::start(&["--config", config.to_str().unwrap()]);
    assert!(wait_until(|| daemon.log().contains("cannot poll the cluster")), "{}", daemon.log());
    assert!(daemon.log().contains("SASL PLAIN authentication"), "{}", daemon.log());

    fs::write(&login, "P required").unwrap();
    assert!(wait_until(|| daemon.log().contains("the previous ones stay in use")), "{}", daemon.log());
    set_password("admin-secret");
    assert!(wait_until(|| daemon.get("/v3/clusters/prod/topics").status == 200), "{}", daemon.log());
    assert!(wait_until(|| daemon.log().contains("responds again")), "{}", daemon.log());
    assert!(!daemon.log().contains("admin-secret") && !daemon.log().contains("outdated"));
}
