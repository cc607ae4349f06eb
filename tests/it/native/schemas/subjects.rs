//! `logbus schemas`, subjects in manifests, and access to the built-in registry.

use serde_json::json;

use super::{ORDER_V1, Sandbox};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::free_port;
use crate::support::http::{get, request, send_to};
use logbus_model::base64_encode;

#[test]
fn a_subject_evolves_only_in_compatible_ways() {
    let mut sandbox = Sandbox::new();
    assert_eq!(sandbox.out("schemas list"), "no subjects\n");
    assert!(!sandbox.out("topics list --internal -o name").contains("_schemas"), "a read created the topic");
    assert_eq!(sandbox.out("schemas register s -f v1.avsc"), "registered as version 1 of s (AVRO schema 1)\n");
    assert!(sandbox.out("schemas register s -f v1.avsc").starts_with("already registered as version 1"));

    let refused = sandbox.exits(5, "schemas check s -f bad.avsc").err;
    assert!(refused.contains("(BACKWARD)") && refused.contains("total"), "{refused}");
    sandbox.exits(1, "schemas register s -f bad.avsc");
    sandbox.out("schemas check s -f v2.avsc");
    sandbox.out("schemas register s -f v2.avsc");
    let diff = sandbox.out("schemas diff s");
    assert!(diff.contains("\n+    {\"name\": \"note\"") && diff.contains("backward compatible"), "{diff}");

    sandbox.exits(2, "schemas compatibility NONE");
    sandbox.out("schemas compatibility s --set none");
    sandbox.out("schemas register s -f bad.avsc");
    sandbox.out("schemas mode s --set readonly");
    sandbox.exits(1, "schemas delete s --yes");
    sandbox.out("schemas mode s --unset");
    sandbox.out("schemas delete s --version 3");
    assert_eq!(sandbox.out("schemas list s -o name"), "1\n2\n3\n");
    sandbox.out("schemas delete s --version 3 --permanent --yes");

    sandbox.broker.kill();
    sandbox.broker.restart();
    assert_eq!(sandbox.out("schemas compatibility s"), "NONE\n");
    assert_eq!(sandbox.json("schemas get --id 1")["schema"], ORDER_V1);
    assert!(sandbox.out("schemas register u -f user.json").ends_with("(JSON schema 4)\n"), "ID 3 must not be reused");
}

#[test]
fn an_import_keeps_ids_references_and_deleted_versions() {
    let (source, target) = (Sandbox::new(), Sandbox::new());
    for line in
        ["s -f v1.avsc", "s -f v2.avsc", "money.proto -f money.proto", "bill -f bill.proto", ":.test:u -f user.json"]
    {
        source.out(&format!("schemas register {line}"));
    }
    source.out("schemas delete s --version 1 --yes");
    assert!(source.exits(1, "schemas delete money.proto").err.contains("is referenced by schema 4"));
    source.out("schemas compatibility bill --set FULL");
    let exported = source.out("schemas export");
    target.feed(0, "schemas import -f -", &exported);
    assert_eq!(target.out("schemas list"), "no subjects\n");
    target.feed(0, "schemas import -f - --yes", &exported);
    assert_eq!(target.out("schemas export"), exported);
    assert!(target.feed(0, "schemas import -f - --yes", &exported).out.contains("already has everything"));

    let conflict = target.feed(1, "schemas import -f - --yes", &exported.replace("Order", "Other")).err;
    assert!(conflict.contains("ID 1 (version 1 of s) belongs to another schema"), "{conflict}");
}

#[test]
fn a_manifest_registers_subjects_after_their_references_and_rejects_an_incompatible_one() {
    let sandbox = Sandbox::new();
    let manifest = |order: &str| {
        let text = format!(
            "topics: {{bills: {{}}}}\nschemas:\n  bill: {{file: bill.proto}}\n  money.proto: {{file: money.proto}}\n  s: {order}\n"
        );
        sandbox.write("cluster.yaml", &text);
    };
    let [plan, apply] = ["plan", "apply"].map(|verb| format!("{verb} -f cluster.yaml --schema-registry @R"));
    manifest("{file: v1.avsc}");
    assert!(sandbox.exits(5, &plan).out.contains("4 to create"));
    assert!(sandbox.out(&apply).contains("applied 4 of 4 changes"));
    assert_eq!(sandbox.out(&plan), "No changes are needed.\n");
    manifest("{file: bad.avsc}");
    assert!(sandbox.exits(1, &apply).err.contains("total"));
    manifest("{file: bad.avsc, compatibility: NONE}");
    sandbox.out(&apply);
    assert_eq!(sandbox.json("schemas get s")["version"], 2);
}

#[test]
fn a_profile_guards_subjects() {
    let sandbox = Sandbox::new();
    sandbox.out("schemas register orders-value -f v1.avsc");
    sandbox.out("profiles create ro -b @B --schema-registry @R --read-only");
    sandbox.out("profiles create safe -b @B --schema-registry @R --protect orders");
    sandbox.out("schemas check orders-value -f v2.avsc -C ro");
    assert!(sandbox.exits(1, "schemas register orders-value -f v2.avsc -C ro").err.contains("read-only"));
    assert!(sandbox.exits(1, "schemas delete orders-value --yes -C safe").err.contains("protected"));
}

#[test]
fn acls_on_the_topic_decide_who_reads_and_who_registers() {
    let port = free_port();
    let sandbox = Sandbox::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
        &format!("logbus.schema.registry.listener=127.0.0.1:{port}"),
    ]);
    sandbox.out("schemas register s -f v1.avsc");
    let own = |path| send_to(&format!("127.0.0.1:{port}"), "GET", path, "", "Host: localhost\r\n").unwrap();
    assert_eq!((own("/subjects").json(), own("/").json(), own("/v3/clusters").status), (json!(["s"]), json!({}), 404));

    sandbox.out("acls add --topic _schemas --allow User:ANONYMOUS --operation describe");
    sandbox.out("schemas get s");
    let body = json!({"schema": "\"string\""}).to_string();
    assert_eq!(request(&sandbox.broker, "POST", "/subjects/t/versions", &body).status, 403);
    sandbox.out("acls add --topic _schemas --deny User:ANONYMOUS --operation describe");
    assert_eq!((get(&sandbox.broker, "/schemas/ids/1").status, own("/subjects").status), (403, 403));
}

#[test]
fn a_separate_daemon_shares_the_topic_and_applies_its_roles() {
    let sandbox = Sandbox::new();
    sandbox.out("schemas register s -f v1.avsc");
    let hash = bcrypt::hash("secret", 4).unwrap();
    sandbox.write("users", &format!("viewer:{hash}\noperator:{hash}\n"));
    sandbox.write("admin.yaml", "access: {password_file: users, users: {operator: {role: operator}}}");
    let config = sandbox.directory.path().join("admin.yaml");
    let daemon = AdminDaemon::start(&[
        "-b",
        &sandbox.broker.bootstrap(),
        "--serve-schema-registry",
        "--config",
        config.to_str().unwrap(),
    ]);
    let status = |user: &str, method, path| {
        let login = format!("Authorization: Basic {}\r\n", base64_encode(format!("{user}:secret").as_bytes()));
        daemon.request(method, path, &json!({"schema": ORDER_V1}).to_string(), &login).status
    };
    assert_eq!(daemon.get("/subjects").status, 401);
    assert_eq!([status("viewer", "POST", "/subjects/s"), status("viewer", "POST", "/subjects/t/versions")], [200, 403]);
    assert_eq!(
        [status("operator", "POST", "/subjects/t/versions"), status("operator", "DELETE", "/subjects/t")],
        [200, 403]
    );
    assert_eq!(sandbox.out("schemas list -o name"), "s\nt\n");
}

#[test]
fn an_import_takes_what_another_registry_accepted_and_lists_what_cannot_be_parsed() {
    let sandbox = Sandbox::new();
    let subject = |id: i32, text: &str| serde_json::json!({"versions": [{"version": 1, "id": id, "schemaType": "PROTOBUF", "schema": text}]});
    let export = serde_json::json!({"format": 1, "subjects": {
        "t-value": subject(1, "syntax = \"proto3\"; message A { string a = 1 [(pii) = true]; }"),
        "new": subject(2, "edition = \"2023\"; message A {}"),
    }});
    sandbox.write("export.json", &export.to_string());
    for line in ["schemas import -f export.json", "schemas import -f export.json --yes", "schemas export"] {
        let warning = sandbox.exits(0, line).err;
        assert!(warning.contains("cannot parse 1 version:\n  version 1 of new (ID 2): "), "{line}: {warning}");
    }
    sandbox.out("topics create t");
    sandbox.feed(0, "produce t --schema-registry @R", "{\"a\": \"x\"}\n");
    assert_eq!(sandbox.consume("t", "--schema-registry @R"), "{\"a\":\"x\"}\n");
}

#[test]
fn a_first_version_is_validated_and_its_error_names_the_file() {
    let sandbox = Sandbox::new();
    for (field, reason) in [
        (r#""type":"string","default":null"#, "invalid default"),
        (r#""type":"Other""#, "is not defined; define it, or add a reference"),
        ("", "invalid AVRO schema"),
    ] {
        sandbox.write("r.avsc", &format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a",{field}}}]}}"#));
        let error = sandbox.exits(1, "schemas check s -f r.avsc").err;
        assert!(error.contains(reason) && error.contains("r.avsc"), "{error}");
    }
}

#[test]
fn a_bootstrap_server_gets_a_hint_about_the_registry() {
    let error = Sandbox::new().exits(2, "schemas list -b @B").err;
    assert!(error.contains("use `logbus schemas list --schema-registry URL`"), "{error}");
}
