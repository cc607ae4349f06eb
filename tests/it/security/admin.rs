//! Authentication at the admin daemon. It accepts the users, tokens and certificates of a Kafka listener over HTTP, and
//! applies the same ACLs, whichever broker holds the requested data.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use logbus_broker::runtime::cluster::controller_link::enclose;
use logbus_client::{ClientConfig, ClientError, Connection};
use logbus_model::Principal;
use logbus_wire::messages::envelope::EnvelopeRequest;
use serde_json::{Value, json};

use crate::support::browser::Tab;
use crate::support::harness::{
    Broker, command_result, free_port, logbus, run_with_stdin, skip, test_timeout, wait_until,
};
use crate::support::http::{HttpResponse, exchange, send_to};
use crate::support::local_cluster::LocalCluster;
use crate::support::tls_proxy::fixture;

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SUPER_USERS: &str = "super.users=User:ANONYMOUS;User:root";
const MECHANISM: &str = "sasl.enabled.mechanisms=SCRAM-SHA-256";

/// An HTTP client with the credentials of one user.
struct User<'a> {
    admin: &'a str,
    authorization: String,
}

impl<'a> User<'a> {
    fn new(admin: &'a str, name: &str) -> User<'a> {
        let credentials = logbus_model::base64_encode(format!("{name}:{name}-secret").as_bytes());
        User { admin, authorization: format!("Authorization: Basic {credentials}\r\n") }
    }

    fn request(&self, method: &str, path: &str, body: &str) -> HttpResponse {
        let headers = format!("Host: {}\r\n{}", self.admin, self.authorization);
        send_to(self.admin, method, path, body, &headers).expect("the admin daemon responds")
    }

    fn get(&self, path: &str) -> HttpResponse {
        self.request("GET", path, "")
    }

    /// Returns `field` of every item in the list at `path`.
    fn list(&self, path: &str, field: &str) -> Vec<String> {
        let response = self.get(path);
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        let output = response.json();
        output["data"].as_array().unwrap().iter().map(|one| one[field].as_str().unwrap().to_owned()).collect()
    }
}

fn set_password(bootstrap: &str, user: &str) {
    let mut command = logbus(["users", "set-scram", user, "-m", "sha-256", "-b", bootstrap]);
    let done = run_with_stdin(&mut command, &format!("{user}-secret"));
    assert_eq!(done.code, 0, "{}{}", done.out, done.err);
}

/// Starts three nodes whose admin daemons require authentication. The user root is a super user, and alice can use one
/// topic and one group.
fn secured_cluster() -> (LocalCluster, Vec<String>) {
    let cluster = LocalCluster::start(3, &[AUTHORIZER, SUPER_USERS, MECHANISM]);
    for words in [
        "topics create own -p 6",
        "topics create hidden -p 6",
        "acls add --topic own --allow User:alice --operation read,write",
        "acls add --group own --allow User:alice --operation read",
    ] {
        cluster.tool(words);
    }
    ["root", "alice"].iter().for_each(|user| set_password(cluster.bootstrap(), user));
    for topic in ["own", "hidden"] {
        let lines: String = (0..60).map(|n| format!("k{n}:v{n}\n")).collect();
        let sent = run_with_stdin(&mut logbus(["produce", topic, "-k", ":", "-b", cluster.bootstrap()]), &lines);
        assert_eq!(sent.code, 0, "{}", sent.err);
        cluster.tool(&format!("groups reset-offsets {topic} --topic {topic} --to-earliest --create --execute"));
    }
    cluster.run_ok("stop");
    for id in 1..=3 {
        let file = cluster.node(id).join("server.properties");
        let text = fs::read_to_string(&file).unwrap();
        let plain = "logbus.admin.listener=127.0.0.1";
        assert!(text.contains(plain), "{text}");
        fs::write(file, text.replace(plain, "logbus.admin.listener=SASL_PLAINTEXT://127.0.0.1")).unwrap();
    }
    cluster.run_ok("start");
    let admins = cluster.status().iter().map(|node| node["admin"].as_str().unwrap().to_owned()).collect();
    (cluster, admins)
}

#[test]
fn acls_apply_over_http_whichever_broker_holds_the_data() {
    let (cluster, admins) = secured_cluster();
    cluster.wait_until_in_sync();
    let id = cluster.metadata().and_then(|metadata| metadata.cluster_id).unwrap();
    let base = format!("/v3/clusters/{id}");
    for admin in &admins {
        let (root, alice) = (User::new(admin, "root"), User::new(admin, "alice"));
        assert_eq!(root.list(&format!("{base}/topics"), "topic_name"), ["__consumer_offsets", "hidden", "own"]);
        assert_eq!(alice.list(&format!("{base}/topics"), "topic_name"), ["own"]);
        assert_eq!(root.list(&format!("{base}/consumer-groups"), "consumer_group_id"), ["hidden", "own"]);
        assert_eq!(alice.list(&format!("{base}/consumer-groups"), "consumer_group_id"), ["own"]);
        for partition in 0..6 {
            let records = |topic| format!("{base}/topics/{topic}/partitions/{partition}/records");
            let read = alice.get(&records("own"));
            assert_eq!(read.status, 200, "{}", read.body);
            assert_eq!(read.json()["data"], root.get(&records("own")).json()["data"]);
            assert_eq!(alice.get(&records("hidden")).json()["error_code"], 40301);
        }
        let sent = json!({"value": {"type": "STRING", "data": "x"}, "partition_id": 3}).to_string();
        assert_eq!(alice.request("POST", &format!("{base}/topics/own/records"), &sent).status, 200);
        assert_eq!(alice.request("POST", &format!("{base}/topics/hidden/records"), &sent).json()["error_code"], 40301);
        let lags = |group| format!("{base}/consumer-groups/{group}/lags");
        assert_eq!(alice.get(&lags("own")).json()["data"].as_array().unwrap().len(), 6);
        assert_eq!(alice.get(&lags("hidden")).json()["error_code"], 40301);
        for path in ["acls", "users", "brokers/1/log-dirs", "topics/-/partitions/-/reassignment"] {
            assert_eq!(alice.get(&format!("{base}/{path}")).json()["error_code"], 40301, "{path}");
        }
        assert_eq!(alice.request("DELETE", &format!("{base}/topics/own"), "").json()["error_code"], 40301);
        assert_eq!(alice.get("/metrics").json()["error_code"], 40301);
        assert!(root.get("/metrics").body.contains("kafka_log_log_size{topic=\"hidden\""));
    }
    // Data that the daemon cached for other users must not be visible to alice.
    let (root, alice) = (User::new(&admins[0], "root"), User::new(&admins[0], "alice"));
    let picture = format!("{base}/picture");
    assert!(wait_until(|| root.get(&picture).body.contains("\"hidden\"")), "{}", root.get(&picture).body);
    assert!(wait_until(|| alice.get(&picture).body.contains("\"own\"")), "{}", alice.get(&picture).body);
    assert!(!alice.get(&picture).body.contains("hidden"), "{}", alice.get(&picture).body);
}

/// Starts a single broker whose admin daemon accepts the users of a listener. Returns it with the daemon's address.
fn secured_broker(more: &[&str]) -> (Broker, String) {
    let admin = format!("127.0.0.1:{}", free_port());
    let listener = format!("logbus.admin.listener=SASL_PLAINTEXT://{admin}");
    let settings = [&[listener.as_str(), AUTHORIZER, SUPER_USERS, MECHANISM][..], more].concat();
    let broker = Broker::with(&settings);
    ["root", "alice"].iter().for_each(|user| set_password(&broker.bootstrap(), user));
    (broker, admin)
}

#[test]
fn only_brokers_can_send_envelope_requests() {
    let broker = Broker::with(&[AUTHORIZER, "super.users=User:root"]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let root = Principal { kind: "User".to_owned(), name: "root".to_owned() };
    let result = runtime.block_on(async {
        let config = ClientConfig::new(vec![broker.bootstrap()]);
        let connection = Connection::open(&broker.bootstrap(), &config).await.unwrap();
        assert!(connection.version_of::<EnvelopeRequest>().is_err(), "Envelope must not be advertised");
        let metadata = Bytes::from_static(&[0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
        let envelope = enclose(&root, [127, 0, 0, 1].into(), metadata);
        connection.send_in(&envelope, 0, test_timeout()).await
    });
    assert!(matches!(result, Err(ClientError::Disconnected { .. })), "{result:?}");
    broker.wait_for_log("API key 58 is not supported");
}

#[test]
fn unauthenticated_clients_get_a_challenge_and_only_public_routes() {
    let (broker, admin) = secured_broker(&[]);
    let host = format!("Host: {admin}\r\n");
    for path in ["/healthz", "/readyz", "/openapi.json", "/"] {
        assert!(wait_until(|| send_to(&admin, "GET", path, "", &host).unwrap().status == 200), "{path}");
    }
    for path in ["/v3/clusters", "/metrics", "/v3/nothing"] {
        let (head, response) = exchange(&admin, "GET", path, "", &host).unwrap();
        assert_eq!((response.status, &response.json()["error_code"]), (401, &json!(401)), "{path}");
        assert!(head.contains("www-authenticate: Basic realm=\"logbus\""), "{head}");
    }
    // The browser must not show its own password prompt, because the web page has a form.
    let (head, _) = exchange(&admin, "GET", "/v3/clusters", "", &format!("{host}X-Requested-With: page\r\n")).unwrap();
    assert!(head.contains("www-authenticate: Form") && !head.contains("Basic"), "{head}");
    let wrong = |name: &str, password: &str| {
        let credentials = logbus_model::base64_encode(format!("{name}:{password}").as_bytes());
        let authorization = format!("Authorization: Basic {credentials}\r\n");
        User { admin: &admin, authorization }.get("/v3/clusters").status
    };
    assert_eq!(wrong("root", "root-secret"), 200);
    assert_eq!([wrong("root", "guessed"), wrong("eve", "guessed"), wrong("", "guessed")], [401; 3]);
    let bearer = User { admin: &admin, authorization: "Authorization: Bearer guessed\r\n".to_owned() };
    assert_eq!(bearer.get("/v3/clusters").status, 401);
    let log = broker.wait_for_log("OAUTHBEARER is not in sasl.enabled.mechanisms");
    assert!(log.contains("authentication failed: wrong password") && !log.contains("guessed"), "{log}");
}

#[test]
fn password_changes_apply_at_once_and_idempotency_keys_are_per_user() {
    let (broker, admin) = secured_broker(&[]);
    let (root, alice) = (User::new(&admin, "root"), User::new(&admin, "alice"));
    let base = format!("/v3/clusters/{}", root.list("/v3/clusters", "cluster_id")[0]);
    let entry = |operation: &str| {
        let acl = json!({
            "resource_type": "TOPIC", "resource_name": "made", "pattern_type": "LITERAL", "principal": "User:alice",
            "host": "*", "operation": operation, "permission": "ALLOW"
        });
        acl.to_string()
    };
    assert_eq!(root.request("POST", &format!("{base}/acls"), &entry("CREATE")).status, 201);
    let keyed = |user: &User<'_>| {
        let authorization = format!("{}Idempotency-Key: one\r\n", user.authorization);
        let keyed = User { admin: &admin, authorization };
        keyed.request("POST", &format!("{base}/topics"), r#"{"topic_name": "made"}"#).status
    };
    assert_eq!([keyed(&root), keyed(&root)], [201; 2]);
    assert_ne!(keyed(&alice), 201, "alice must not get root's cached response");

    assert_eq!(alice.get("/v3/clusters").status, 200);
    let new = json!({"password": "another"}).to_string();
    let location = format!("{base}/users/alice/credentials/SCRAM-SHA-256");
    assert_eq!(alice.request("PUT", &location, &new).json()["error_code"], 40301);
    assert_eq!(root.request("PUT", &location, &new).status, 204);
    assert!(wait_until(|| alice.get("/v3/clusters").status == 401));
    assert!(!broker.log().contains("another"));
}

/// Runs curl and returns the HTTP status and the body.
fn curl(words: &[&str]) -> (String, String) {
    let done = command_result(Command::new("curl").args(["-s", "-w", "\n%{http_code}"]).args(words).output().unwrap());
    let (body, status) = done.out.rsplit_once('\n').unwrap();
    (status.to_owned(), body.to_owned())
}

fn has_curl(test: &str) -> bool {
    let found = Command::new("curl").arg("--version").stdout(Stdio::null()).status().is_ok();
    if !found {
        skip(test, "no curl");
    }
    found
}

#[test]
fn client_certificates_authenticate_and_the_server_certificate_is_reloaded() {
    if !has_curl("certificates at the admin daemon") {
        return;
    }
    let port = free_port();
    let own = tempfile::NamedTempFile::new().unwrap();
    fs::copy(fixture("broker.pem"), own.path()).unwrap();
    let store = format!("ssl.keystore.location={}", own.path().display());
    let trust = format!("ssl.truststore.location={}", fixture("ca.pem"));
    let broker = Broker::with(&[
        &format!("logbus.admin.listener=ADMIN://localhost:{port}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,ADMIN:SSL",
        &store,
        &trust,
        "ssl.keystore.type=PEM",
        "ssl.truststore.type=PEM",
        "listener.name.admin.ssl.client.auth=required",
        "ssl.principal.mapping.rules=RULE:^CN=([^,]+),O=Test$/$1/",
        "ssl.allow.dn.changes=true",
        "ssl.allow.san.changes=true",
        AUTHORIZER,
        SUPER_USERS,
    ]);
    assert!(broker.ready_line().contains("admin https://"), "{}", broker.ready_line());
    let (ca, client) = (fixture("ca.pem"), fixture("client.pem"));
    let url = |path: &str| format!("https://localhost:{port}{path}");
    let known = ["--cacert", &ca, "--cert", &client, "--pass", "keypass"];
    let as_client = |path: &str| curl(&[&known[..], &[&url(path)]].concat());
    let (status, clusters) = as_client("/v3/clusters");
    assert_eq!(status, "200", "{clusters}");
    let clusters: Value = serde_json::from_str(&clusters).unwrap();
    let link = clusters["data"][0]["metadata"]["self"].as_str().unwrap();
    assert!(link.starts_with(&url("/v3/clusters/")), "{link}");
    let (status, refused) = as_client("/metrics");
    assert_eq!(status, "403", "{refused}");
    assert!(refused.contains("acls add --cluster --allow User:client --operation describe"), "{refused}");
    let given = logbus("acls add --cluster --allow User:client --operation describe -b".split(' '))
        .arg(broker.bootstrap())
        .output();
    assert!(given.unwrap().status.success());
    let (_, page) = as_client("/metrics");
    assert!(page.contains("logbus_listener_certificate_expiry_timestamp_seconds{listener=\"ADMIN\"}"), "{page}");
    let trusting = format!(
        "ssl.truststore.type=PEM\nssl.truststore.location={ca}\nssl.keystore.type=PEM\n\
                       ssl.keystore.location={client}\nssl.key.password=keypass\n"
    );
    let settings = tempfile::NamedTempFile::new().unwrap();
    fs::write(settings.path(), trusting).unwrap();
    let mut get = logbus(["metrics", "get", "logbus_listener_certificate_expiry_timestamp_seconds", "-a", &url("")]);
    let output = command_result(get.arg("--command-config").arg(settings.path()).output().unwrap());
    assert!(output.code == 0 && output.out.contains("listener=ADMIN"), "{} {}", output.out, output.err);

    assert_eq!(curl(&["--cacert", &ca, &url("/healthz")]).0, "200");
    assert_eq!(curl(&["--cacert", &ca, &url("/v3/clusters")]).0, "403", "no certificate");
    let (status, output) = curl(&[&url("/healthz").replace("https", "http")]);
    assert!(status == "400" && output.contains("https://"), "{status} {output}");

    fs::copy(fixture("elsewhere.pem"), own.path()).unwrap();
    let name = format!("kafka.example.org:{port}:127.0.0.1");
    let other = format!("https://kafka.example.org:{port}/healthz");
    // The handshake succeeds with the new certificate. The 421 follows because the host name is not an allowed host.
    assert!(wait_until(|| curl(&["--cacert", &ca, "--resolve", &name, &other]).0 == "421"));
}

#[test]
fn a_listener_that_requires_a_certificate_and_a_password_needs_both_except_for_the_probes() {
    if !has_curl("a certificate and a password at the admin daemon") {
        return;
    }
    let port = free_port();
    let (ca, client) = (fixture("ca.pem"), fixture("client.pem"));
    let _broker = Broker::with(&[
        &format!("logbus.admin.listener=ADMIN://localhost:{port}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,ADMIN:SASL_SSL",
        &format!("ssl.keystore.location={}", fixture("broker.pem")),
        &format!("ssl.truststore.location={ca}"),
        "ssl.keystore.type=PEM",
        "ssl.truststore.type=PEM",
        "listener.name.admin.ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN",
        "listener.name.admin.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_ann=secret;",
    ]);
    let status = |path: &str, options: &[&str]| {
        curl(&[&["--cacert", &ca, &format!("https://localhost:{port}{path}")][..], options].concat()).0
    };

    assert_eq!(status("/healthz", &[]), "200");
    for path in ["/v3/clusters", "/metrics", "/subjects"] {
        assert_eq!(status(path, &["-u", "ann:secret"]), "403", "{path}");
        assert_eq!(status(path, &["-u", "ann:secret", "--cert", &client, "--pass", "keypass"]), "200", "{path}");
    }
}

#[test]
fn tokens_are_validated_as_on_the_listener_and_prometheus_can_scrape_with_one() {
    let part = |text: &str| logbus_model::base64_encode(text.as_bytes()).trim_end_matches('=').replace('+', "-");
    let token = format!("{}.{}.", part(r#"{"alg":"none"}"#), part(r#"{"sub":"root","exp":99999999999}"#));
    let old = format!("{}.{}.", part(r#"{"alg":"none"}"#), part(r#"{"sub":"root","exp":9}"#));
    let jaas = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
                org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                unsecuredLoginStringClaim_sub=admin;";
    let (broker, admin) = secured_broker(&["sasl.enabled.mechanisms=OAUTHBEARER", jaas]);
    let status = |token: &str| {
        let authorization = format!("Authorization: Bearer {token}\r\n");
        User { admin: &admin, authorization }.get("/metrics").status
    };
    assert_eq!([status(&token), status(&old)], [200, 401]);
    let get =
        |words: &[&str]| command_result(logbus(["metrics", "get", "up*", "-a", &admin]).args(words).output().unwrap());
    let output = get(&[]);
    assert!(output.code == 1 && output.err.contains("--command-config"), "{}", output.err);
    broker.wait_for_log("authentication failed: the token has expired");

    let directory = tempfile::tempdir().unwrap();
    let config = format!(
        "scrape_configs:\n  - job_name: logbus\n    scrape_interval: 1s\n    authorization: {{credentials: \"{token}\"}}\n    \
         static_configs: [{{targets: [\"{admin}\"]}}]\n"
    );
    fs::write(directory.path().join("prometheus.yml"), config).unwrap();
    let own = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new("prometheus");
    command.current_dir(directory.path()).args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
    command.args(["--log.level=error", &format!("--web.listen-address={own}")]).stdout(Stdio::null());
    let Ok(mut prometheus) = command.spawn() else { return skip("a scrape with a token", "no prometheus") };
    let targets = || {
        let response = send_to(&own, "GET", "/api/v1/targets", "", &format!("Host: {own}\r\n"));
        response.map(|response| response.body).unwrap_or_default()
    };
    let is_up = wait_until(|| targets().contains("\"health\":\"up\""));
    let output = targets();
    prometheus.kill().unwrap();
    prometheus.wait().unwrap();
    assert!(is_up, "{output}");
}

#[test]
fn quotas_throttle_http_requests() {
    let (_broker, admin) = secured_broker(&[]);
    let settings = tempfile::NamedTempFile::new().unwrap();
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    let login = format!("sasl.jaas.config={module} required username=root password=root-secret;");
    fs::write(settings.path(), format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n{login}\n"))
        .unwrap();
    let mut list = logbus(["metrics", "list", "-a", &admin, "--command-config"]);
    let output = command_result(list.arg(settings.path()).output().unwrap());
    assert!(output.code == 0 && output.out.contains("kafka_server"), "{}", output.err);
    let root = User::new(&admin, "root");
    let base = format!("/v3/clusters/{}", root.list("/v3/clusters", "cluster_id")[0]);
    assert_eq!(root.request("POST", &format!("{base}/topics"), r#"{"topic_name": "t"}"#).status, 201);
    let quota = json!({
        "entity": [{"entity_type": "USER", "entity_name": "root"}],
        "data": [{"name": "producer_byte_rate", "value": 10_000}]
    });
    assert_eq!(root.request("POST", &format!("{base}/client-quotas:alter"), &quota.to_string()).status, 204);
    // Each round exceeds the quota by half a second's worth, or by more if the quota was not applied yet.
    let record = json!({"value": {"type": "STRING", "data": "x".repeat(20_000)}}).to_string();
    let took = |began: Instant| began.elapsed() >= Duration::from_millis(500);
    let is_throttled = wait_until(|| {
        let began = Instant::now();
        assert_eq!(root.request("POST", &format!("{base}/topics/t/records"), &record).status, 200);
        root.get("/v3/clusters");
        took(began)
    });
    let page = root.get("/metrics").body;
    assert!(is_throttled && page.contains("throttle"), "{page}");
}

#[test]
fn the_console_requires_authentication_and_shows_only_authorized_topics() {
    let (broker, admin) = secured_broker(&[]);
    for words in
        ["topics create alices", "topics create hidden", "acls add --topic alices --allow User:alice --operation read"]
    {
        let done = logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap();
        assert!(done.status.success(), "{words}");
    }
    let Some(mut tab) = Tab::open("authentication in the console", &format!("http://{admin}/#/topics")) else {
        return;
    };
    let log_in = |tab: &mut Tab, password: &str| {
        tab.wait_for_text("Sign in to logbus");
        tab.run(&format!(
            "document.querySelector('[name=username]').value = 'alice'; \
             document.querySelector('[name=password]').value = '{password}'; document.querySelector('form').requestSubmit()"
        ));
    };
    log_in(&mut tab, "guessed");
    tab.wait_for_text("Authentication failed");
    log_in(&mut tab, "alice-secret");
    tab.wait_for_text("alices");
    let seen = tab.run("document.body.textContent").to_string();
    assert!(seen.contains("User:alice") && !seen.contains("hidden"), "{seen}");
    tab.run("document.querySelector('.user-menu .button').click()");
    tab.wait_for_text("Sign in to logbus");
}

#[test]
fn acls_users_and_quotas_are_managed_over_http() {
    let (_broker, admin) = secured_broker(&[]);
    let root = User::new(&admin, "root");
    let base = format!("/v3/clusters/{}", root.list("/v3/clusters", "cluster_id")[0]);
    let entry = |name: &str, pattern: &str| {
        json!({
            "resource_type": "TOPIC", "resource_name": name, "pattern_type": pattern, "principal": "User:bob",
            "host": "10.0.0.0/8", "operation": "READ", "permission": "ALLOW"
        })
    };
    let acls = format!("{base}/acls");
    let headers = format!("Host: {admin}\r\n{}", root.authorization);
    let (head, created) = exchange(&admin, "POST", &acls, &entry("a&b", "LITERAL").to_string(), &headers).unwrap();
    assert_eq!((created.status, created.body.as_str()), (201, ""), "{head}");
    let location = head.lines().find_map(|line| line.strip_prefix("location: ")).unwrap();
    let found = root.get(location.strip_prefix(&format!("http://{admin}")).unwrap()).json();
    assert_eq!(found["data"][0]["metadata"]["self"], location);
    assert_eq!((&found["kind"], &found["data"][0]["host"]), (&json!("KafkaAclList"), &json!("10.0.0.0/8")));
    let batch = json!({"data": [entry("cl", "PREFIXED"), entry("clicks", "LITERAL")]});
    assert_eq!(root.request("POST", &format!("{acls}:batch"), &batch.to_string()).status, 201);
    assert_eq!(
        root.list(&format!("{acls}?resource_name=clicks&pattern_type=MATCH"), "resource_name"),
        ["cl", "clicks"]
    );
    for (body, expected) in
        [(entry("x", "MATCH"), "pattern_type cannot be MATCH"), (json!({"resource_type": "TOPIC"}), "missing field")]
    {
        let refused = root.request("POST", &acls, &body.to_string());
        assert!(refused.status == 400 && refused.body.contains(expected), "{}", refused.body);
    }
    assert_eq!(
        root.request("DELETE", &format!("{acls}?resource_type=TOPIC"), "").status,
        400,
        "all four filter parameters are required"
    );
    let all = format!("{acls}?resource_type=TOPIC&pattern_type=ANY&operation=ANY&permission=ANY");
    assert_eq!(root.request("DELETE", &all, "").json()["data"].as_array().unwrap().len(), 3);
    assert_eq!(root.get(&acls).json()["data"], json!([]));

    let users = format!("{base}/users");
    assert_eq!(root.list(&users, "user_name"), ["alice", "root"]);
    let bob = format!("{users}/bob");
    assert_eq!(root.get(&bob).status, 404);
    let given =
        |body: Value| root.request("PUT", &format!("{bob}/credentials/SCRAM-SHA-512"), &body.to_string()).status;
    assert_eq!(given(json!({"password": "bob-secret", "iterations": 8192})), 204);
    assert_eq!([given(json!({"password": ""})), given(json!({"password": "x", "iterations": 1}))], [400; 2]);
    let credentials = json!([{"mechanism": "SCRAM-SHA-512", "iterations": 8192}]);
    assert!(wait_until(|| root.get(&bob).json()["credentials"] == credentials), "{}", root.get(&bob).body);
    assert_eq!(root.request("DELETE", &format!("{bob}/credentials/SCRAM-SHA-256"), "").status, 404);
    assert_eq!(root.request("DELETE", &bob, "").status, 204);
    assert!(wait_until(|| root.get(&bob).status == 404));

    let quotas = format!("{base}/client-quotas");
    let change = |data: Value| {
        let body = json!({"entity": [{"entity_type": "USER", "entity_name": "bob"}], "data": [data]});
        root.request("POST", &format!("{quotas}:alter"), &body.to_string())
    };
    let set = change(json!({"name": "producer_byte_rate", "value": 1048576}));
    assert_eq!(set.status, 204, "{}", set.body);
    let output = json!([{"name": "producer_byte_rate", "value": 1_048_576.0}]);
    assert!(wait_until(|| root.get(&format!("{quotas}?user=bob")).json()["data"][0]["quotas"] == output));
    assert_eq!(change(json!({"name": "no_such_quota", "value": 1})).status, 400);
    assert_eq!(change(json!({"name": "producer_byte_rate", "operation": "DELETE"})).status, 204);
    assert!(wait_until(|| root.get(&quotas).json()["data"] == json!([])));
}
