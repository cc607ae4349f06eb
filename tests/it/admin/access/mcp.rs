//! The MCP server: its protocol, bad input, a caller's grants, and that it changes nothing.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};

use super::{Client, HungBroker, ROLES, Setup, basic};
use crate::security::secured_node::SecuredNode;
use crate::support::harness::{Broker, logbus, run_with_stdin, wait_until};
use crate::support::mock_connect::MockConnect;

const VERSION: &str = "2026-07-28";

/// Returns a request of the current revision.
fn request(id: usize, method: &str, mut params: Value) -> Value {
    params["_meta"] =
        json!({"io.modelcontextprotocol/protocolVersion": VERSION, "io.modelcontextprotocol/clientCapabilities": {}});
    json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
}

pub(in crate::admin) fn tool_request(id: usize, tool: &str, arguments: &Value) -> Value {
    request(id, "tools/call", json!({"name": tool, "arguments": arguments}))
}

fn headers(method: &str, tool: &str) -> String {
    format!("MCP-Protocol-Version: {VERSION}\r\nMcp-Method: {method}\r\nMcp-Name: {tool}\r\n")
}

/// Calls a tool over HTTP. Returns its text, which is the error if it has failed.
fn call(client: &Client, tool: &str, arguments: &Value) -> Result<String, String> {
    let reply = client.with(&headers("tools/call", tool)).post("/mcp", &tool_request(1, tool, arguments));
    assert_eq!(reply.status, 200, "{}", reply.body);

    let result = reply.json()["result"].take();
    let text = result["content"][0]["text"].as_str().unwrap().to_owned();
    if result["isError"] == true { Err(text) } else { Ok(text) }
}

/// Sends lines to `logbus mcp`, and returns the responses in the order of their IDs. Those without an ID come first.
fn over_stdio(bootstrap: &str, lines: &[String]) -> Vec<Value> {
    let result = run_with_stdin(&mut logbus(["mcp", "-b", bootstrap]), &lines.join("\n"));
    assert_eq!(result.code, 0, "{}", result.err);

    let mut responses: Vec<Value> = result.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    responses.sort_by_key(|response| response["id"].as_u64());
    responses
}

#[test]
fn stdio_serves_both_revisions_and_survives_bad_input() {
    let broker = HungBroker::start();
    let mut future = request(4, "tools/list", json!({}));
    future["params"]["_meta"]["io.modelcontextprotocol/protocolVersion"] = json!("2099-01-01");
    let messages = [
        json!([]),
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-06-18"}}),
        json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
        request(2, "server/discover", json!({})),
        request(3, "tools/list", json!({})),
        future,
        request(5, "resources/list", json!({})),
        tool_request(6, "read_records", &json!({"topic": "orders"})),
        tool_request(7, "describe_broker", &json!({"broker": "one"})),
    ];
    let mut lines = vec!["{".to_owned(), "x".repeat(1 << 20)];
    lines.extend(messages.iter().map(Value::to_string));

    let responses = over_stdio(&broker.bootstrap(), &lines);
    let codes: Vec<i64> = responses.iter().map(|response| response["error"]["code"].as_i64().unwrap_or(0)).collect();
    assert_eq!(codes, [-32700, -32600, -32600, 0, 0, 0, -32022, -32601, -32602, 0]);
    assert_eq!(responses[3]["result"]["protocolVersion"], "2025-06-18");
    assert_eq!(responses[4]["result"]["supportedVersions"][0], VERSION);
    assert_eq!(responses[5]["result"]["tools"].as_array().unwrap().len(), 13, "records are off by default");
    assert_eq!(responses[9]["result"]["isError"], true);
}

#[test]
fn an_error_has_an_id_only_if_that_of_its_request_is_known() {
    let broker = HungBroker::start();
    let null_id = json!({"jsonrpc": "2.0", "id": null, "method": "ping"});
    let lines = ["{".to_owned(), "x".repeat(1 << 20), null_id.to_string(), json!({"id": 1}).to_string()];

    let responses = over_stdio(&broker.bootstrap(), &lines);

    assert!(responses.iter().all(|response| response["error"].is_object()), "{responses:?}");
    let ids: Vec<Option<&Value>> = responses.iter().map(|response| response.get("id")).collect();
    assert_eq!(ids, [None, None, None, Some(&json!(1))]);
}

#[test]
fn the_revision_that_requires_batches_is_not_offered() {
    let broker = HungBroker::start();
    let initialize =
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-03-26"}});
    let lines = [initialize.to_string(), request(2, "server/discover", json!({})).to_string()];

    let responses = over_stdio(&broker.bootstrap(), &lines);

    assert_eq!(responses[0]["result"]["protocolVersion"], "2025-11-25");
    assert_eq!(responses[1]["result"]["supportedVersions"], json!([VERSION, "2025-11-25", "2025-06-18"]));
}

#[test]
fn http_needs_the_option_credentials_and_matching_headers() {
    let broker = HungBroker::start();
    let list = request(1, "tools/list", json!({}));
    let valid = headers("tools/list", "-");
    let without_mcp = Setup::start(&broker.bootstrap(), "");
    assert_eq!(without_mcp.client(&valid).post("/mcp", &list).status, 404);

    let setup = Setup::start(&broker.bootstrap(), &format!("mcp: true\n{ROLES}"));
    let viewer = setup.client(&basic("viewer"));
    assert_eq!(viewer.with(&valid).post("/mcp", &list).status, 200);
    assert_eq!(setup.client(&valid).post("/mcp", &list).status, 401);
    assert_eq!(viewer.with(&valid).with("Origin: http://elsewhere.example\r\n").post("/mcp", &list).status, 403);

    let health = tool_request(1, "health", &json!({}));
    for wrong in [String::new(), headers("tools/list", "health"), headers("tools/call", "events")] {
        let reply = viewer.with(&wrong).post("/mcp", &health);
        assert_eq!((reply.status, reply.json()["error"]["code"].as_i64()), (400, Some(-32020)), "{wrong}");
    }

    // The body is never sent, so the response cannot have waited for it.
    let mut stream = TcpStream::connect(setup.daemon.authority()).unwrap();
    let head = format!("POST /mcp HTTP/1.1\r\n{}Content-Length: 300000\r\n\r\n", basic("viewer"));
    stream.write_all(head.as_bytes()).unwrap();
    let mut status_line = [0; 12];
    stream.read_exact(&mut status_line).unwrap();
    assert_eq!(&status_line, b"HTTP/1.1 413");
}

#[test]
fn tools_apply_grants_and_masks_and_change_nothing() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let run = |words: &str, input: &str| {
        let result = run_with_stdin(logbus(words.split(' ')).args(["-b", &bootstrap]), input);
        assert_eq!(result.code, 0, "{words}: {}", result.err);
        result.out
    };
    run("topics create orders payroll", "");
    run("produce orders", &json!({"pin": "secret", "text": "é".repeat(50_000)}).to_string());

    let setup = Setup::with(&format!(
        "clusters: [{{name: prod, bootstrap_servers: '{bootstrap}', properties: {{logbus.mask.fields: pin}}}}]
mcp_records: true
access: {{password_file: users.htpasswd, users: {{reader: {{role: admin, topics: orders, read_records: true}}}}}}"
    ));
    let user = setup.client(&basic("reader"));
    let topics = || call(&user, "list_topics", &json!({})).unwrap_or_default();
    assert!(wait_until(|| topics().contains("orders")));
    let topics = topics();
    assert!(!topics.contains("payroll") && topics.contains("hide a part of the cluster"), "{topics}");
    assert!(call(&user, "read_records", &json!({"topic": "payroll"})).unwrap_err().contains("denied"));

    let records = call(&user, "read_records", &json!({"topic": "orders"})).unwrap();
    assert!(records.len() <= 32 << 10 && records.contains("truncated to fit"));
    assert!(records.contains("pin") && !records.contains("secret"));
    setup.audited(&json!({"user": "reader", "request": "GET /api/clusters/prod/topics/orders/records"}));

    let deletion = json!({"action": "delete_topic", "fields": {"topic": "orders"}});
    let preview = call(&user, "preview_change", &deletion).unwrap();
    assert!(preview.contains("logbus topics delete orders") && !preview.contains("token"), "{preview}");
    let local = over_stdio(&bootstrap, &[tool_request(1, "preview_change", &deletion).to_string()]);
    assert!(local[0].to_string().contains("logbus topics delete orders"), "{}", local[0]);
    assert!(run("topics list", "").contains("orders"));
}

#[test]
fn a_failure_to_connect_has_the_error_of_the_client() {
    let node = SecuredNode::start(&[], &[]);
    let setup = Setup::with(&format!(
        "clusters:
  - name: prod
    bootstrap_servers: 127.0.0.1:{}
    properties:
      security.protocol: SASL_PLAINTEXT
      sasl.mechanism: PLAIN
      sasl.jaas.config: PlainLoginModule required username=admin password=wrong;
mcp: true\n{ROLES}",
        node.sasl
    ));
    let user = setup.client(&basic("viewer"));
    assert!(wait_until(|| user.get("/api/clusters/prod/status").json()["connection_error"].is_string()));

    for tool in ["list_clusters", "list_topics", "health"] {
        let (Ok(text) | Err(text)) = call(&user, tool, &json!({}));
        assert!(text.contains("Invalid username or password") && !text.contains("last known"), "{tool}: {text}");
    }
}

#[test]
fn results_keep_the_rows_that_matter_and_records_continue_at_their_cursor() {
    let broker = Broker::start();
    let connect = MockConnect::start();
    let bootstrap = broker.bootstrap();
    let run = |words: &str, input: &str| {
        let result = run_with_stdin(logbus(words.split(' ')).args(["-b", &bootstrap]), input);
        assert_eq!(result.code, 0, "{words}: {}", result.err);
    };
    connect.add_sink("archive", &[("topics", "orders")]);
    run("topics create orders --partitions 30", "");
    run("groups reset-offsets billing --topic orders --to-earliest --create --execute", "");
    run("produce orders --partition 27", &format!("{}\n", "x".repeat(600)).repeat(100));

    let setup = Setup::with(&format!(
        "clusters: [{{name: prod, bootstrap_servers: '{bootstrap}', connect_url: '{}'}}]
mcp_records: true
access: {{password_file: users.htpasswd, users: {{reader: {{role: viewer, read_records: true}}}}}}",
        connect.url()
    ));
    let user = setup.client(&basic("reader"));
    let result = |tool: &str, arguments: &Value| -> Value {
        call(&user, tool, arguments).map_or(Value::Null, |text| serde_json::from_str(&text).unwrap())
    };

    let mut group = Value::Null;
    assert!(wait_until(|| {
        group = result("explain_group", &json!({"group": "billing"}));
        group["offsets"][0]["lag"] == 100
    }));
    assert_eq!((&group["offsets"][0]["partition"], &group["other_partitions_without_lag"]), (&json!(27), &json!(20)));

    let connector = || result("list_connectors", &json!({}))["rows"][0]["connector"].clone();
    assert!(wait_until(|| connector()["name"] == "archive"));
    assert!(connector().get("config").is_none(), "{}", connector());

    let mut arguments = json!({"topic": "orders", "from": "earliest", "limit": 100});
    let mut offsets = Vec::new();
    loop {
        let page = result("read_records", &arguments);
        offsets.extend(page["records"].as_array().unwrap().iter().map(|record| record["offset"].as_i64().unwrap()));
        if page["cursor"].is_null() {
            break;
        }
        arguments["cursor"] = page["cursor"].clone();
    }
    assert_eq!(offsets, Vec::from_iter(0..100));
}

/// Adds a token to a file, and returns it.
fn create_token(file: &Path, user: &str) -> String {
    let result = run_with_stdin(logbus(["admin", "create-mcp-token", user, "--mcp-token-file"]).arg(file), "");
    assert_eq!(result.code, 0, "{}", result.err);
    result.out.trim_end().to_owned()
}

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}\r\n")
}

fn list_tools(client: &Client) -> super::Reply {
    client.with(&headers("tools/list", "-")).post("/mcp", &request(1, "tools/list", json!({})))
}

#[test]
fn a_token_only_reads_through_mcp_until_it_is_revoked() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    for words in ["topics create orders payroll", "produce orders"] {
        assert_eq!(run_with_stdin(logbus(words.split(' ')).args(["-b", &bootstrap]), "first-order").code, 0);
    }

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("tokens");
    let token = create_token(&file, "reader");
    let stored = fs::read_to_string(&file).unwrap();
    assert!(!stored.contains(&token));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let setup = Setup::start(
        &bootstrap,
        &format!(
            "mcp_records: true
access:
  password_file: users.htpasswd
  mcp_token_file: '{}'
  users: {{reader: {{role: admin, topics: orders, read_records: true}}, admin: {{role: admin}}}}",
            file.display()
        ),
    );
    let assistant = setup.client(&bearer(&token));
    let topics = || call(&assistant, "list_topics", &json!({})).unwrap_or_default();
    assert!(wait_until(|| topics().contains("orders")));
    assert!(!topics().contains("payroll"));

    let orders = json!({"topic": "orders"});
    assert!(call(&assistant, "read_records", &orders).unwrap().contains("first-order"));
    let name = format!("reader (MCP token {})", &stored["sha256:".len()..][..8]);
    setup.audited(&json!({"user": name, "request": "GET /api/clusters/prod/topics/orders/records"}));

    let deletion = json!({"action": "delete_topic", "fields": orders});
    assert!(call(&assistant, "preview_change", &deletion).unwrap_err().contains("has the viewer role"));
    for (method, path) in [
        ("GET", "/v3/clusters/prod/topics"),
        ("DELETE", "/v3/clusters/prod/topics/orders"),
        ("GET", "/api/clusters/prod/topics"),
        ("GET", "/subjects"),
        ("GET", "/metrics"),
    ] {
        let reply = assistant.send(method, path, "");
        assert!(reply.status == 401 && reply.body.contains("only for /mcp"), "{path}: {}", reply.body);
    }
    assert_eq!(setup.client("").post("/api/session", &json!({"token": token})).status, 401);

    // These tokens are created while the daemon runs.
    let without_records = setup.client(&bearer(&create_token(&file, "admin")));
    assert!(call(&without_records, "read_records", &orders).unwrap_err().contains("not allowed to read records"));
    for (user, reason) in [("viewer", "has no role"), ("stranger", "not in the password file")] {
        let reply = list_tools(&setup.client(&bearer(&create_token(&file, user))));
        assert!(reply.status == 403 && reply.body.contains(reason), "{}", reply.body);
    }

    fs::write(&file, fs::read_to_string(&file).unwrap().replace(&stored, "")).unwrap();
    assert_eq!([&assistant, &without_records].map(|client| list_tools(client).status), [401, 200]);
    fs::remove_file(&file).unwrap();
    assert_eq!(list_tools(&without_records).status, 503);
    assert!(!setup.audit_text().contains(&token));
}

#[test]
fn a_token_cannot_bypass_the_acls_of_a_kafka_user() {
    let node = SecuredNode::start(&[], &[]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("tokens");
    let [of_kafka_user, of_file_user] = ["alice", "viewer"].map(|user| bearer(&create_token(&file, user)));

    let setup = Setup::with(&format!(
        "clusters:\n{}mcp: true
access: {{kafka: {{}}, password_file: users.htpasswd, mcp_token_file: '{}', default: {{role: admin}}}}",
        super::kafka::cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
        file.display()
    ));

    let denied = list_tools(&setup.client(&of_kafka_user));
    assert!(denied.status == 403 && denied.body.contains("ACLs of user alice"), "{}", denied.body);
    assert_eq!(list_tools(&setup.client(&of_file_user)).status, 200);
}
