//! Roles, the owners of tokens, and the audit log.

use std::fs;

use serde_json::{Value, json};

use super::{Console, Setup, assert_says};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::wait_until;
use logbus_model::base64_encode;

/// The bcrypt hash of `secret`.
pub(super) const HASH: &str = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

#[test]
fn roles_limit_actions_and_runs_are_audited_without_secrets() {
    let setup = Setup::start(&[]).with_orders();
    let (home, bootstrap) = (setup.daemon.directory(), setup.broker.bootstrap());
    fs::write(home.join("users"), ["vic", "otto", "ann"].map(|user| format!("{user}:{HASH}\n")).concat()).unwrap();
    let config = format!(
        "clusters:\n\
         - {{name: prod, bootstrap_servers: '{bootstrap}'}}\n\
         - {{name: other, bootstrap_servers: '{bootstrap}'}}\n\
         audit_file: audit.json\n\
         access: {{password_file: users, users: {{otto: {{role: operator}}, ann: {{role: admin}}}}}}\n"
    );
    fs::write(home.join("admin.yaml"), config).unwrap();
    let daemon = AdminDaemon::start(&["--config", home.join("admin.yaml").to_str().unwrap()]);
    let sign_in = |user: &str, cluster| {
        let mut console = Console::new(daemon.authority(), cluster);
        console.headers += &format!("Authorization: Basic {}\r\n", base64_encode(format!("{user}:secret").as_bytes()));
        console
    };
    let [viewer, operator, admin] = ["vic", "otto", "ann"].map(|user| sign_in(user, "prod"));

    let configs = |kind: &str, name: &str, set: Value| {
        let action = "alter_configs";
        json!({"type": action, "resource_type": kind, "name": name, "set": set})
    };
    let delete = json!({"type": "delete_topic", "topic": "orders"});
    let password = configs("broker", "1", json!({"listener.name.plaintext.ssl.key.password": "hunter2"}));
    for action in [&delete, &password, &configs("topic", "orders", json!({"retention.ms": 1}))] {
        let preview = operator.preview(action);
        assert_eq!(preview["token"], json!(null));
        assert_says(&preview, "warnings", "requires the admin role, and your role is operator");
    }
    operator.apply(&configs("topic", "orders", json!({"retention.ms": -1})));
    let headers = json!([{"name": "h", "value": "hunter2"}]);
    operator.apply(
        &json!({"type": "produce", "topic": "orders", "key": "hunter2", "value": "hunter2", "headers": headers}),
    );
    admin.apply(&password);

    let preview = admin.preview(&delete);
    assert_eq!(viewer.try_run(&preview).status, 403);
    assert_eq!(operator.try_run(&preview).status, 409);
    assert_eq!(sign_in("ann", "other").try_run(&preview).status, 409);
    assert_eq!(admin.post("run", &json!({"token": preview["token"], "confirmation": null})).status, 400);
    admin.run(&preview);

    let audit = || fs::read_to_string(home.join("audit.json")).unwrap();
    let deletion = format!("Delete topic orders: logbus topics delete orders --execute -b {bootstrap}");
    assert!(wait_until(|| audit().lines().filter(|line| line.contains(&deletion)).count() == 2), "{}", audit());
    let audit = audit();
    assert!(audit.contains("Produce a record to orders: logbus produce orders -b"), "{audit}");
    assert!(!audit.contains("hunter2") && !audit.contains("actions/preview"), "{audit}");
}
