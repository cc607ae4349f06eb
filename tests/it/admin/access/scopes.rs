//! Grants that name clusters and resources. Every hidden name starts with `zq`.

use serde_json::{Value, json};

use super::streams::Stream;
use super::{CONSOLE, Client, HungBroker, Setup, basic};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin, wait_until};
use crate::support::mock_connect::MockConnect;

/// `operator` is an admin of their own resources in `prod`, and sees one more topic. `reader` sees all of `prod`.
const GRANTS: &str = "access:
  password_file: users.htpasswd
  users:
    admin: {role: admin, read_records: true}
    operator:
      - {clusters: prod, role: admin, read_records: true, topics: [mine, my*], groups: my*, connectors: [my*]}
      - {clusters: prod, topics: [shared]}
    reader:
      - {clusters: 'pr*'}
      - {clusters: prod, topics: mine, read_records: true, produce: true}
";

struct Company {
    setup: Setup,
    prod: Broker,
    connect: MockConnect,
    _other: Broker,
}

fn run(broker: &Broker, words: &str, input: &str) -> String {
    let done = run_with_stdin(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]), input);
    assert_eq!(done.code, 0, "{words}: {}", done.err);
    done.out
}

impl Company {
    fn start() -> Company {
        let (prod, other, connect) = (Broker::start(), Broker::start(), MockConnect::start());
        for topic in ["mine", "shared", "zqtopic"] {
            run(&prod, &format!("topics create {topic}"), "");
            run(&prod, &format!("produce {topic}"), &format!("{{\"secret\": \"of-{topic}\"}}\n"));
            for group in ["my-group", "zqgroup"] {
                run(
                    &prod,
                    &format!("groups reset-offsets {group} --topic {topic} --to-earliest --create --execute"),
                    "",
                );
            }
        }
        connect.add_sink("my-sink", &[("topics", "mine")]);
        connect.add_sink("zqconnector", &[("topics", "zqtopic")]);
        let setup = Setup::with(&format!(
            "clusters:
  - {{name: zqcluster, bootstrap_servers: '{}'}}
  - {{name: prod, bootstrap_servers: '{}', serve_schema_registry: true, connect_url: '{}'}}\n{GRANTS}",
            other.bootstrap(),
            prod.bootstrap(),
            connect.url()
        ));
        let admin = setup.client(&basic("admin"));
        admin.wait_for_cluster();
        assert!(wait_until(|| admin.get("/v3/clusters/zqcluster").status == 200));
        for (subject, kind) in [("mine-key", "string"), ("zqsubject", "zqrecord"), ("zqcopy", "string")] {
            let record = json!({"type": "record", "name": kind, "fields": []});
            let schema = if kind == "string" { json!(kind) } else { record }.to_string();
            assert_eq!(admin.post(&format!("/subjects/{subject}/versions"), &json!({"schema": schema})).status, 200);
        }
        Company { setup, prod, connect, _other: other }
    }

    fn client(&self, user: &str) -> Client {
        self.setup.client(&format!("{CONSOLE}{}", basic(user)))
    }

    /// Returns everything that a request could have changed.
    fn state(&self) -> Vec<String> {
        let admin = self.client("admin");
        let paths = ["topics", "topics/-/configs", "broker-configs", "brokers/1/configs", "client-quotas", "users"];
        let rest =
            paths.into_iter().flat_map(|path| ["prod", "zqcluster"].map(|name| format!("/v3/clusters/{name}/{path}")));
        let offsets = ["consumer-groups/zqgroup/lags", "topics/zqtopic/partitions/0/offset"];
        let rest = rest.chain(offsets.map(|path| format!("/v3/clusters/prod/{path}")));
        let registry = ["/schemas?deleted=true", "/config", "/mode", "/config/zqsubject"].map(str::to_owned);
        rest.chain(registry).map(|path| admin.get(&path).body.clone()).chain(self.connect.changes()).collect()
    }
}

fn has_hidden_name(text: &str) -> bool {
    let kinds = ["cluster", "topic", "new", "group", "subject", "copy", "record", "connector"];
    kinds.iter().any(|kind| text.contains(&format!("zq{kind}")))
}

/// Fills in the parameters of a route, and adds those that any route takes in its query.
fn fill(route: &str, cluster: &str, [topic, group, subject, connector]: [&str; 4]) -> String {
    let mut path = String::new();
    for segment in route.split('/').skip(1) {
        let value = match path.rsplit('/').next().unwrap() {
            _ if segment != "*" => segment,
            "clusters" => cluster,
            "topics" | "lags" | "assignments" => topic,
            "consumer-groups" => group,
            "brokers" | "replicas" => "1",
            "partitions" | "records" => "0",
            "configs" | "broker-configs" => "retention.ms",
            _ => "other",
        };
        path = format!("{path}/{value}");
    }
    let query = match route.strip_prefix("/api/clusters/*/").unwrap_or_default() {
        "history" => format!("?span_ms=60000&topic={topic}"),
        rest if rest.starts_with("group") => format!("?id={group}"),
        rest if rest.starts_with("subject") => format!("?name={subject}"),
        rest if rest.starts_with("connector") => format!("?name={connector}"),
        _ if route == "/metrics" => "?partitions=true".to_owned(),
        _ => String::new(),
    };
    path.replace("/~", ":") + &query
}

/// Returns the bodies to send to a route, which a caller with enough grants could run.
fn bodies(method: &str, route: &str, [topic, group, subject, connector]: [&str; 4]) -> Vec<Value> {
    let fix = |fix: Value| json!({"type": "fix", "fix": fix});

    match route.rsplit('/').next().unwrap() {
        _ if method == "GET" => vec![Value::Null],
        "query" => ["topics()", "partitions()", "groups()", "configs()", "brokers()", topic]
            .map(|table| format!("SELECT * FROM {table}"))
            .into_iter()
            .chain(["SHOW TABLES".to_owned(), format!("DESCRIBE {topic}")])
            .map(|statement| json!({"statement": statement, "allow_partial": true}))
            .collect(),
        "preview" => vec![
            json!({"type": "create_topic", "topic": format!("{topic}-new")}),
            json!({"type": "delete_topic", "topic": topic}),
            json!({"type": "add_partitions", "topic": topic, "partitions": 5}),
            json!({"type": "alter_configs", "resource_type": "topic", "name": topic, "set": {"retention.ms": 1}}),
            json!({"type": "alter_configs", "resource_type": "cluster", "set": {"log.retention.ms": 1}}),
            json!({"type": "elect_leaders"}),
            json!({"type": "elect_leaders", "topic": topic}),
            json!({"type": "reset_offsets", "group": group, "to": "latest"}),
            json!({"type": "reset_offsets", "group": group, "topic": topic, "to": "latest"}),
            json!({"type": "delete_group", "group": group}),
            json!({"type": "delete_topics", "topics": ["mine", topic]}),
            json!({"type": "delete_groups", "groups": [group]}),
            json!({"type": "set_compatibility", "subject": subject, "level": "NONE"}),
            json!({"type": "set_compatibility", "level": "NONE"}),
            json!({"type": "restart_task", "name": connector, "task": 0}),
            json!({"type": "declare_group", "group": group, "role": "job"}),
            json!({"type": "declare_group", "group": "*", "role": "ignored"}),
            json!({"type": "drain_broker", "broker": 1}),
            fix(json!({"type": "skip_record", "group": group, "topic": topic, "partition": 0, "offset": 0})),
            fix(json!({"type": "elect_unclean", "partitions": [[topic, 0]]})),
            fix(json!({"type": "abort_transaction", "transactional_id": "payments"})),
            fix(json!({"type": "abort_hanging_transaction", "topic": topic, "partition": 0, "start_offset": 0})),
            fix(json!({"type": "clear_throttles", "topics": [topic]})),
            fix(json!({"type": "set_throttle", "rate": 1})),
            fix(json!({"type": "resume_plan"})),
            json!({"type": "cancel_reassignments"}),
            json!({"type": "clear_throttles"}),
            json!({"type": "alter_quota", "user": "ann", "set": {"producer_byte_rate": 1}}),
            json!({"type": "produce", "topic": topic, "value": "x", "raw": true}),
            json!({"type": "connector", "name": connector, "operation": "delete"}),
            json!({"type": "create_connector", "name": "my-copy", "config": {"topics": topic}}),
            json!({"type": "update_connector", "name": "my-sink", "config": {"topics": topic}}),
            json!({"type": "register_schema", "subject": subject, "schema_type": "AVRO", "schema": "\"string\""}),
            json!({"type": "delete_schemas", "subject": subject}),
            json!({"type": "delete_records", "topic": topic, "all": true}),
            json!({"type": "resend_record", "topic": topic, "partition": 0, "offset": 0}),
            json!({"type": "delete_offsets", "group": group, "topic": topic}),
            json!({"type": "reassign_partitions", "topic": topic, "replicas": [1]}),
            json!({"type": "set_password", "user": "ann", "mechanism": "SCRAM-SHA-256", "password": "secret"}),
        ],
        "check" => vec![json!({"subject": subject, "schema_type": "AVRO", "schema": "\"int\""})],
        "topics" => vec![json!({"topic_name": format!("{topic}-new")})],
        "records" => vec![json!({"value": {"type": "STRING", "data": "x"}})],
        "role:declare" => vec![json!({"role": "ignored"})],
        "offsets:reset" => vec![json!({"to": "latest", "validate_only": false})],
        _ => vec![json!({}), json!({"value": "1"})],
    }
}

#[test]
fn a_limited_user_declares_and_sees_only_patterns_of_their_own_groups() {
    let company = Company::start();
    let user = company.client("operator");
    run(&company.prod, "groups declare zqgroup-gone --service", "");
    run(&company.prod, "groups declare *group --service", "");
    let declare = |pattern: &str| {
        user.post(&format!("/v3/clusters/prod/consumer-groups/{pattern}/role:declare"), &json!({"role": "job"})).status
    };
    let own_group = || user.get("/api/clusters/prod/group?id=my-group").json()["group"].clone();

    assert!(wait_until(|| own_group()["role"] == "service"), "{}", own_group());
    for path in ["/api/clusters/prod/overview", "/api/clusters/prod/groups", "/v3/clusters/prod/health"] {
        let body = user.get(path).body.clone();
        assert!(!has_hidden_name(&body) && !body.contains("*group"), "{path}: {body}");
    }

    assert_eq!(["*", "*group", "zq*", "my-group*"].map(declare), [403, 403, 403, 200]);
    assert_eq!(own_group()["role"], "job", "the daemon applies its own change at once");
}

#[test]
fn no_route_shows_or_changes_what_the_grants_hide() {
    let company = Company::start();
    let (admin, user) = (company.client("admin"), company.client("operator"));
    assert!(wait_until(|| admin.get("/api/clusters/prod/connectors").body.contains("zqconnector")));
    assert!(wait_until(|| user.get("/api/clusters/prod/groups").body.contains("my-group")));
    for name in ["zqconnector", "my-sink"] {
        company.connect.fail_task(name);
    }
    run(&company.prod, "topics create zqnew my-new", "");
    let events = |client: &Client| client.get("/api/clusters/prod/events").body.clone();
    assert!(wait_until(|| ["zqnew", "zqconnector"].iter().all(|name| events(&admin).contains(name))));
    assert!(wait_until(|| ["my-new", "my-sink"].iter().all(|name| events(&user).contains(name))), "{}", events(&user));
    user.get("/api/clusters/prod/status");
    assert!(wait_until(|| !user.get("/api/clusters/prod/overview").json()["health"].is_null()));
    assert_eq!(admin.send("PUT", "/config/my-alias-value", r#"{"alias": "zqsubject"}"#).status, 200);
    let referring = json!({"schema": "\"string\"", "references": [{"name": "n", "subject": "mine-key", "version": 1}]});
    assert_eq!(admin.post("/subjects/zqnew/versions", &referring).status, 200);
    let before = company.state();
    let hidden_id = admin.get("/v3/clusters/zqcluster").json()["cluster_id"].as_str().unwrap().to_owned();

    let own = ["mine", "my-group", "mine-key", "my-sink"];
    let hidden = ["zqtopic", "zqgroup", "zqsubject", "zqconnector"];
    let absent = ["zxtopic", "zxgroup", "zxsubject", "zxconnector"];
    let [own_group, own_group_absent] =
        ["zqtopic", "zxtopic"].map(|topic| [topic, "my-group", "zqsubject", "zqconnector"]);
    let call = |method: &str, route: &str, cluster: &str, names: [&str; 4]| -> Vec<(u16, String)> {
        let send = |body: Value| {
            let reply = user.send(
                method,
                &fill(route, cluster, names),
                &if body.is_null() { String::new() } else { body.to_string() },
            );
            let is_previewed = route.ends_with("preview") && reply.status == 200;
            let is_on_own = names.iter().any(|name| name.starts_with('m') && body.to_string().contains(name));
            assert!(!is_previewed || is_on_own || reply.json()["token"].is_null(), "{body}: {}", reply.body);
            let sent = names
                .into_iter()
                .chain([cluster])
                .filter(|name| format!("{} {body}", fill(route, cluster, names)).contains(name));
            let rest = sent.fold(format!("{}{}", reply.head, reply.body), |text, name| text.replace(name, ""));
            assert!(
                !has_hidden_name(&rest) && !rest.contains(&hidden_id) && !rest.contains("of-shared"),
                "{method} {route} {body} {names:?}: {rest}"
            );
            assert!(reply.status < 500, "{method} {route} {body} {names:?}: {}", reply.body);
            (reply.status, if reply.status < 400 { String::new() } else { reply.body.replace("zq", "zx") })
        };
        bodies(method, route, names).into_iter().map(send).collect()
    };
    let routes = logbus_admin::access::protected_routes();
    assert!(routes.len() > 90);
    for (method, route) in routes.iter().filter(|(_, route)| route != "/v3/clusters/*/events") {
        // A hidden resource gets the same response as one that does not exist.
        assert_eq!(call(method, route, "prod", hidden), call(method, route, "prod", absent), "{method} {route}");
        assert_eq!(call(method, route, "zqcluster", own), call(method, route, "zxcluster", own), "{method} {route}");
        if *method == "GET" || route.ends_with("query") || route.ends_with("preview") {
            call(method, route, "prod", own);
            call(method, route, "prod", ["shared", "my-group", "shared-key", "my-sink"]);
            assert_eq!(
                call(method, route, "prod", own_group),
                call(method, route, "prod", own_group_absent),
                "{route}"
            );
        }
    }
    let mut stream = Stream::open(&user, "GET", "/v3/clusters/prod/events");
    assert!(!has_hidden_name(&stream.read_until("my-new")));

    let schema = json!({"schema": "\"int\""}).to_string();
    let referring = json!({"schema": "\"int\"", "references": [{"name": "n", "subject": "zqsubject", "version": 1}]});
    for (method, path, body, status) in [
        ("GET", "/subjects?deleted=true", "", 200),
        ("GET", "/schemas", "", 200),
        ("GET", "/schemas/ids/1", "", 200),
        ("GET", "/schemas/ids/1/subjects", "", 200),
        ("GET", "/schemas/ids/1/versions", "", 200),
        ("GET", "/schemas/ids/2", "", 404),
        ("GET", "/schemas/ids/2/schema?subject=mine-key", "", 404),
        ("GET", "/subjects/mine-key/versions/1", "", 200),
        ("GET", "/subjects/zqsubject/versions/1", "", 403),
        ("GET", "/subjects/:.:zqsubject/versions", "", 403),
        ("POST", "/subjects/zqsubject/versions", &schema, 403),
        ("POST", "/subjects/shared-key/versions", &schema, 403),
        ("POST", "/subjects/mine-value/versions", &referring.to_string(), 403),
        ("POST", "/compatibility/subjects/zqsubject/versions", &schema, 403),
        ("DELETE", "/subjects/zqsubject", "", 403),
        ("GET", "/subjects/my-alias-value/versions/1", "", 403),
        ("DELETE", "/subjects/my-alias-value", "", 403),
        ("DELETE", "/subjects/mine-key", "", 422),
        ("PUT", "/mode/mine-value", r#"{"mode": "IMPORT"}"#, 403),
        ("PUT", "/config", r#"{"compatibility": "NONE"}"#, 403),
        ("PUT", "/config/mine-value", r#"{"alias": "zqsubject"}"#, 403),
    ] {
        let reply = user.send(method, path, body);
        let echoed = if format!("{path}{body}").contains("zqsubject") { "zqsubject" } else { "none" };
        assert!(reply.status == status && !has_hidden_name(&reply.body.replace(echoed, "")), "{path}: {}", reply.body);
    }
    let guid =
        |subject| admin.get(&format!("/subjects/{subject}/versions/1")).json()["guid"].as_str().unwrap().to_owned();
    assert_eq!(
        ["mine-key", "zqsubject"].map(|name| user.get(&format!("/schemas/guids/{}", guid(name))).status),
        [200, 404]
    );
    let after = company.state();
    assert_eq!(after.len(), before.len(), "{:?}", after.last());
    after.iter().zip(&before).for_each(|(after, before)| assert_eq!(after, before));
}

#[test]
fn a_scoped_user_works_with_their_own_resources() {
    let company = Company::start();
    let (user, reader) = (company.client("operator"), company.client("reader"));
    let names = |path: &str, list: &str, field: &str| {
        let all = user.get(path).json();
        let all = if list.is_empty() { &all } else { &all[list] };
        all.as_array().map(|rows| rows.iter().map(|row| row[field].clone()).collect::<Value>())
    };
    assert_eq!(names("/api/clusters", "clusters", "name"), Some(json!(["prod"])));
    assert_eq!(names("/v3/clusters/prod/topics", "data", "topic_name"), Some(json!(["mine", "shared"])));
    assert_eq!(
        names("/v3/clusters/prod/consumer-groups/my-group/lags", "data", "topic_name"),
        Some(json!(["mine", "shared"]))
    );
    assert_eq!(names("/api/clusters/prod/subjects", "rows", "subject"), Some(json!(["mine-key"])));
    assert!(wait_until(|| user.get("/metrics").body.contains(r#"group="my-group",topic="shared""#)));
    let status = user.get("/api/clusters/prod/status").json();
    assert_eq!((&status["is_partial"], &status["topics"]), (&json!(true), &json!(2)));

    let query = |client: &Client, sql: &str| client.post("/v3/clusters/prod/query", &json!({"statement": sql}));
    for client in [&user, &reader] {
        assert_eq!(query(client, "SELECT secret FROM mine LIMIT 1").json()["rows"], json!([["of-mine"]]));
        assert_eq!(query(client, "SELECT * FROM mine JOIN shared").status, 403);
        assert!(client.get("/api/clusters/prod/topics/mine/records").body.contains("of-mine"));
        assert_eq!(client.get("/api/clusters/prod/topics/shared/records").status, 403);
        let record = json!({"value": {"type": "STRING", "data": "x"}});
        let produce = |topic| client.post(&format!("/v3/clusters/prod/topics/{topic}/records"), &record).status;
        assert_eq!(["mine", "shared"].map(produce), [200, 403]);
    }
    assert_eq!(
        query(&user, "SELECT DISTINCT name FROM (SELECT topic AS name FROM topics())").json()["rows"],
        json!([["mine"], ["shared"]])
    );
    assert!(reader.get("/v3/clusters/prod/topics").body.contains("zqtopic"));

    let act = |client: &Client, action: Value| {
        let preview = client.post("/api/clusters/prod/actions/preview", &action).json();
        let request = json!({"token": preview["token"], "confirmation": preview["confirm_with"]});
        let has_run =
            preview["token"].is_string() && client.post("/api/clusters/prod/actions/run", &request).status == 200;
        if has_run { Ok(()) } else { Err(preview.to_string()) }
    };
    act(&reader, json!({"type": "produce", "topic": "mine", "value": "y", "raw": true})).unwrap();
    let denied = act(&reader, json!({"type": "add_partitions", "topic": "mine", "partitions": 2})).unwrap_err();
    assert!(denied.contains("requires the operator role on topic mine"), "{denied}");
    assert!(
        act(&user, json!({"type": "delete_topic", "topic": "shared"}))
            .unwrap_err()
            .contains("your role there is viewer")
    );
    let denied = act(&user, json!({"type": "delete_topics", "topics": ["mine", "shared"]})).unwrap_err();
    assert!(denied.contains("your role there is viewer"), "{denied}");
    let denied = act(&user, json!({"type": "set_compatibility", "level": "NONE"})).unwrap_err();
    assert!(denied.contains("your grants do not cover the whole cluster"), "{denied}");
    let blocked = act(&user, json!({"type": "delete_group", "group": "my-group"})).unwrap_err();
    assert!(blocked.contains("has offsets for topics that your grants do not cover"), "{blocked}");
    let reset = json!({"type": "reset_offsets", "group": "my-group", "to": "latest"});
    let previewed = user.post("/api/clusters/prod/actions/preview", &reset).body.clone();
    assert!(previewed.contains("--topic mine:0") && !previewed.contains("--all-topics"), "{previewed}");
    let edit = json!({"type": "update_connector", "name": "my-sink", "config": {"topics": "zqtopic"}});
    assert!(act(&user, edit).unwrap_err().contains("your grants do not cover the whole cluster"));
    for action in [
        json!({"type": "create_topic", "topic": "my-new"}),
        json!({"type": "add_partitions", "topic": "my-new", "partitions": 3}),
        json!({"type": "alter_configs", "resource_type": "topic", "name": "my-new", "set": {"retention.ms": "1h"}}),
        json!({"type": "reset_offsets", "group": "my-group", "to": "latest"}),
        json!({"type": "connector", "name": "my-sink", "operation": "pause"}),
        json!({"type": "register_schema", "subject": "my-new-value", "schema_type": "AVRO", "schema": "\"int\""}),
        json!({"type": "delete_schemas", "subject": "my-new-value"}),
        json!({"type": "delete_topic", "topic": "my-new"}),
    ] {
        act(&user, action).unwrap();
    }
    let lags = company.client("admin").get("/v3/clusters/prod/consumer-groups/my-group/lags").json();
    assert_eq!(lags["data"].as_array().unwrap().iter().map(|row| &row["lag"]).collect::<Vec<_>>(), [0, 0, 1]);
    assert_eq!(user.post("/subjects/mine-value/versions", &json!({"schema": "\"int\""})).status, 200);
    company.setup.audited(&json!({"user": "reader", "cluster": "prod", "event": "read", "outcome": "denied"}));
}

#[test]
fn explain_names_the_grant_that_decides_and_agrees_with_the_daemon() {
    let broker = HungBroker::start();
    let setup = Setup::start(&broker.bootstrap(), GRANTS);
    let explain = |words: &str| -> CommandResult {
        let mut command = logbus(format!("admin explain {words} --config").split(' '));
        command_result(command.arg(setup.path("admin.yaml")).output().unwrap())
    };
    let denied = explain("--user operator --to read --topic shared");
    assert_eq!(
        (denied.code, &*denied.out),
        (
            5,
            "denied: user operator may not read the records of topic shared in cluster prod
  access.users.operator[0] does not:
    it has no pattern that matches topic shared
  access.users.operator[1] does not:
    it covers it with `shared`, but lacks `read_records: true`
"
        )
    );
    let allowed: Value = serde_json::from_str(&explain("--user reader --to produce --topic mine -o json").out).unwrap();
    assert_eq!(
        allowed["data"]["grants"][1],
        json!({"key": "access.users.reader[1]", "allowed": true, "reason": "covers it with `mine`"})
    );
    // Once a grant is scoped, a user without an entry is no longer a viewer of everything.
    assert_eq!((explain("--user viewer").code, setup.client(&basic("viewer")).get("/api/clusters").status), (5, 403));
}
