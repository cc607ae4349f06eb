//! The password file, and the console's sessions.

use std::fs;

use serde_json::json;

use super::{CONSOLE, Client, HungBroker, ROLES, Setup, basic, basic_with, password_line};
use crate::security::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::harness::wait_until;

#[test]
fn a_session_starts_with_a_password_and_ends_at_sign_out() {
    let broker = HungBroker::start();
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    let console = setup.client(CONSOLE);
    let mut expected = json!({"is_signed_in": false, "user": null, "role": null, "can_read_records": false,
        "has_queries": true, "can_sign_out": false, "methods": ["password"], "version": env!("CARGO_PKG_VERSION")});
    assert_eq!(console.get("/api/session").json(), expected);
    assert!(setup.client("").get("/metrics").header("www-authenticate").starts_with("Basic"));

    let wrong =
        ["admin", "typed-secret"].map(|user| console.post("/api/session", &json!({"username": user, "password": "x"})));
    assert_eq!((wrong[0].status, &wrong[0].body), (401, &wrong[1].body));
    assert!(!wrong[0].head.contains("Basic") && !wrong[0].head.contains("set-cookie"), "{}", wrong[0].head);
    assert_eq!(console.post("/api/session", &json!({"username": "admin"})).status, 400);

    let signed_in = console.post("/api/session", &json!({"username": "operator", "password": "operator-secret"}));
    assert!(signed_in.header("set-cookie").ends_with("; Path=/; Max-Age=43200; HttpOnly; SameSite=Strict"));
    assert_eq!(
        [signed_in.header("cache-control"), signed_in.header("x-content-type-options")],
        ["no-store", "nosniff"]
    );
    for (field, value) in [("is_signed_in", json!(true)), ("user", json!("operator")), ("role", json!("operator"))] {
        expected[field] = value;
    }
    expected["can_sign_out"] = json!(true);
    let browser = console.with(&signed_in.cookies());
    assert_eq!([signed_in.json(), browser.get("/api/session").json()], [expected.clone(), expected]);

    // Without the console's header, or from another origin, the cookie changes nothing.
    let other_origin = browser.with("Origin: http://localhost:1\r\n");
    for (method, path) in [("POST", "/v3/clusters/prod/topics"), ("DELETE", "/api/session")] {
        let reply = setup.client(&signed_in.cookies()).send(method, path, "{}");
        assert!(reply.status == 403 && reply.body.contains("X-Requested-With"), "{}", reply.body);
        assert_eq!(other_origin.send(method, path, "{}").status, 403);
    }

    assert!(browser.send("DELETE", "/api/session", "").header("set-cookie").contains("Max-Age=0"));
    assert_eq!(browser.get("/metrics").status, 401);
    setup.audited(&json!({"event": "sign-in", "outcome": "denied", "user": null, "change": "password"}));
    setup.audited(&json!({"event": "sign-in", "outcome": "done", "user": "operator", "address": "127.0.0.1"}));
    setup.audited(&json!({"event": "sign-out", "user": "operator"}));
    assert!(!(setup.audit_text() + &setup.daemon.log()).contains("-secret"));
}

#[test]
fn edits_of_the_password_file_apply_at_once() {
    let broker = HungBroker::start();
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    let status = |client: &Client| client.get("/api/nothing").status;
    let (script, browser) = (setup.client(&basic("admin")), setup.client(CONSOLE).sign_in("viewer", "viewer-secret"));
    assert_eq!([status(&script), status(&browser)], [404, 404]);

    fs::write(setup.path("users.htpasswd"), "admin:plain-text\n").unwrap();
    assert_eq!([status(&script), status(&browser)], [503, 503]);
    assert!(setup.daemon.log().contains("line 1 has no bcrypt hash"), "{}", setup.daemon.log());

    let viewer = password_line("viewer", "viewer-secret");
    fs::write(setup.path("users.htpasswd"), viewer + &password_line("admin", "new")).unwrap();
    assert_eq!(
        [status(&script), status(&setup.client(&basic_with("admin", "new"))), status(&browser)],
        [401, 404, 401]
    );

    let browser = setup.client(CONSOLE).sign_in("viewer", "viewer-secret");
    fs::write(setup.path("users.htpasswd"), password_line("admin", "new")).unwrap();
    assert_eq!(status(&browser), 401);
}

#[test]
fn an_idle_session_stays_ended_when_its_user_is_added_again() {
    let broker = HungBroker::start();
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    let status = |client: &Client| client.get("/api/nothing").status;
    let [removed, kept] =
        ["viewer", "admin"].map(|user| setup.client(CONSOLE).sign_in(user, &format!("{user}-secret")));
    let replace_file = |text: &str| {
        fs::write(setup.path("new"), text).unwrap();
        fs::rename(setup.path("new"), setup.path("users.htpasswd")).unwrap();
    };

    let original = fs::read_to_string(setup.path("users.htpasswd")).unwrap();
    replace_file(&original.replace("viewer:", "#viewer:"));
    assert!(wait_until(|| setup.daemon.log().contains("reloaded the password file")), "{}", setup.daemon.log());
    replace_file(&original);

    assert_eq!([status(&removed), status(&kept), status(&setup.client(&basic("viewer")))], [401, 404, 404]);
}

#[test]
fn sessions_expire_and_belong_to_one_daemon() {
    let broker = HungBroker::start();
    let yaml = format!("{ROLES}  session_lifetime: 1s\n  public_metrics: true\n  default: {{role: none}}\n");
    let [one, other] = [(); 2].map(|()| Setup::start(&broker.bootstrap(), &yaml));
    let [first, second] = [&one, &other].map(|setup| setup.client("").sign_in("admin", "admin-secret"));
    assert_ne!(first.headers.split('=').next(), second.headers.split('=').next());
    assert_eq!(other.client(&first.headers).get("/api/nothing").status, 401);
    assert!(wait_until(|| first.get("/api/nothing").status == 401));

    assert_eq!(one.client("").get("/metrics").status, 200);
    let unlisted = one.client(&basic("viewer")).get("/api/nothing");
    assert!(unlisted.status == 403 && unlisted.body.contains("user viewer has no role"), "{}", unlisted.body);
}

#[test]
fn a_brokers_daemon_has_sessions_under_the_users_own_acls() {
    let port = crate::support::harness::free_port();
    let node = SecuredNode::start(&[&format!("logbus.admin.listener=SASL_PLAINTEXT://127.0.0.1:{port}")], &[]);
    assert_eq!(node.run_as(ADMIN, "topics create orders", "").code, 0);
    assert_eq!(node.run_as(ADMIN, "produce orders", "record").code, 0);
    assert!(wait_until(|| std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()));
    let console = Client { authority: format!("127.0.0.1:{port}"), headers: CONSOLE.to_owned() };
    assert_eq!(console.get("/api/session").json()["methods"], json!(["password", "token"]));
    assert_eq!(console.post("/api/session", &json!({"username": "alice", "password": "x"})).status, 401);
    let [admin, alice] = [ADMIN, ALICE].map(|(user, password)| console.sign_in(user, password));
    assert_eq!(alice.get("/api/session").json()["user"], "User:alice");
    let topics = "/v3/clusters/5L6g3nShT-eMCtK--X86sw/topics";
    assert_eq!([&admin, &alice].map(|user| user.get(topics).body.contains("orders")), [true, false]);

    let reset = json!({"topic": "orders", "to_latest": true, "create": true, "validate_only": false});
    let path = "/v3/clusters/5L6g3nShT-eMCtK--X86sw/consumer-groups/a%20b/offsets:reset";
    assert!(wait_until(|| admin.post(path, &reset).status == 200), "{}", admin.post(path, &reset).body);
    let fields = [("api", "OffsetCommit"), ("principal", "User:admin"), ("resource_name", "a b"), ("outcome", "done")];
    assert_eq!(node.wait_for_events(&fields)[0]["changes"]["details"], reset);

    let action = json!({"type": "reset_offsets", "group": "a b", "topic": "orders", "to": "earliest"});
    let preview = admin.post("/api/clusters/local/actions/preview", &action);
    let run = admin.post("/api/clusters/local/actions/run", &json!({"token": preview.json()["token"]}));
    assert_eq!(run.status, 200, "{}{}", preview.body, run.body);
    assert!(wait_until(|| node.wait_for_events(&fields).len() == 2));
}
