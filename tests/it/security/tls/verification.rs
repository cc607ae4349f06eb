//! A node verifies the stores of the listeners that nodes use before it replaces them.

use std::cell::Cell;

use logbus_credentials::format_time;
use logbus_model::TimestampMs;

use super::rotation::presents;
use super::*;
use crate::support::harness::free_address;
use crate::support::http::send_to;

const DAY: i64 = 24 * 3600;
const REJECTED: &str = "failed to reload the TLS config; keeping the previous one";
const RELOADED: &str = "reloaded the TLS config; new connections will use it";

/// The config file for `openssl ca`, with a section for each kind of certificate.
const CA_CONFIG: &str = "\
[ca]
default_ca=own
[own]
database=index.txt
serial=serial
new_certs_dir=.
default_md=sha256
policy=any
unique_subject=no
[any]
commonName=supplied
[intermediate]
basicConstraints=CA:TRUE
[node]
subjectAltName=DNS:localhost,IP:127.0.0.1
[server_only]
subjectAltName=DNS:localhost,IP:127.0.0.1
extendedKeyUsage=serverAuth
[with_uri]
subjectAltName=DNS:localhost,IP:127.0.0.1,URI:urn:example:node
";

fn now() -> i64 {
    TimestampMs::now().0 / 1000
}

/// The root CAs `ca` and `other`, and the CA `intermediate` below the first.
struct Pki(Authority);

/// The contents of a certificate. By default, it is a valid one from `ca`.
struct Request {
    subject: &'static str,
    issuer: &'static str,
    /// A section of [`CA_CONFIG`].
    kind: &'static str,
    not_before: i64,
    not_after: i64,
}

impl Default for Request {
    fn default() -> Request {
        Request { subject: "node", issuer: "ca", kind: "node", not_before: now() - DAY, not_after: now() + 20 * DAY }
    }
}

impl Pki {
    fn new(test: &str) -> Option<Pki> {
        let pki = Pki(Authority::new(test)?);
        fs::write(pki.0.path("ca.cnf"), CA_CONFIG).unwrap();
        fs::write(pki.0.path("index.txt"), "").unwrap();

        pki.0.openssl("req -x509 -days 30 -subj /CN=Second -keyout other.key -out other.pem");
        pki.issue("intermediate", &Request { subject: "Intermediate", kind: "intermediate", ..Request::default() });
        pki.join("both.pem", &["ca.pem", "other.pem"]);
        Some(pki)
    }

    fn path(&self, name: &str) -> String {
        self.0.path(name)
    }

    /// Writes a keystore with a new key and only its own certificate, and returns its path.
    fn issue(&self, name: &str, request: &Request) -> String {
        let Request { subject, issuer, kind, not_before, not_after } = request;
        let [start, end] = [not_before, not_after].map(|time| format_time(*time).replace(['-', ' ', ':'], ""));

        self.0.openssl(&format!("req -subj /CN={subject} -keyout {name}.key -out {name}.csr"));
        self.0.openssl(&format!(
            "ca -batch -config ca.cnf -cert {issuer}.pem -keyfile {issuer}.key -extensions {kind} -notext \
             -create_serial -startdate {start} -enddate {end} -in {name}.csr -out {name}.pem"
        ));
        self.join(&format!("{name}-store.pem"), &[&format!("{name}.key"), &format!("{name}.pem")])
    }

    /// Atomically replaces a file with the concatenation of others, and returns its path.
    fn join(&self, name: &str, parts: &[&str]) -> String {
        let text: String = parts.iter().map(|part| fs::read_to_string(self.path(part)).unwrap()).collect();
        fs::write(self.path("partial"), text).unwrap();
        fs::rename(self.path("partial"), self.path(name)).unwrap();
        self.path(name)
    }
}

/// A node whose inter-broker and controller listeners require client certificates. Both use `keys.pem` and `trust.pem`.
struct MutualTlsNode {
    node: Node,
    inside: u16,
    controller: u16,
    /// The port of a plaintext listener for the tools.
    plain: u16,
    admin: String,
    polls: Cell<u32>,
}

impl MutualTlsNode {
    fn start(pki: &Pki, keystore: &str) -> MutualTlsNode {
        let [inside, controller, plain] = [(); 3].map(|()| free_port());
        let admin = free_address();
        let keys = store("", "keystore", &pki.join("keys.pem", &[keystore]));
        let trust = store("", "truststore", &pki.join("trust.pem", &["ca.pem"]));

        let node = Node::start(&format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=INSIDE://localhost:{inside},PLAIN://localhost:{plain},CONTROLLER://localhost:{controller}\n\
             listener.security.protocol.map=INSIDE:SSL,PLAIN:PLAINTEXT,CONTROLLER:SSL\n\
             controller.quorum.bootstrap.servers=localhost:{controller}\ninter.broker.listener.name=INSIDE\n\
             logbus.admin.listener={admin}\nssl.client.auth=required\n{keys}{trust}"
        ));
        node.wait_for_status("ready");
        MutualTlsNode { node, inside, controller, plain, admin, polls: Cell::new(0) }
    }

    /// Runs `logbus configs set` with `ssl.*` configs of a listener.
    fn set(&self, listener: &str, configs: &[(&str, &str)]) -> CommandResult {
        let pairs = configs.iter().map(|(name, value)| format!(" listener.name.{listener}.ssl.{name}={value}"));
        tool(&format!("configs set --broker 1{}", pairs.collect::<String>()), self.plain, "")
    }

    /// Makes the node check its files now, as it does after every change of a broker config.
    fn poll(&self) {
        self.polls.set(self.polls.get() + 1);
        run_ok(&format!("configs set --broker 1 max.connections={}", 1000 + self.polls.get()), self.plain, "");
    }

    /// Replaces a file, and returns the lines in which both listeners report the outcome.
    fn replace(&self, pki: &Pki, name: &str, source: &str) -> Vec<String> {
        let before = self.outcomes().len();
        pki.join(name, &[source]);
        self.poll();

        assert!(wait_until(|| self.outcomes().len() >= before + 2));
        self.outcomes().split_off(before)
    }

    fn outcomes(&self) -> Vec<String> {
        let log = self.node.log();
        log.lines().filter(|line| line.contains(REJECTED) || line.contains(RELOADED)).map(str::to_owned).collect()
    }

    fn presents(&self, keystore: &str) -> bool {
        presents(self.inside, keystore) && presents(self.controller, keystore)
    }
}

/// Returns the value of the expiry metric with exactly these labels.
fn expiry(admin: &str, labels: &str) -> Option<i64> {
    let page = send_to(admin, "GET", "/metrics", "", &format!("Host: {admin}\r\n")).ok()?.body;
    let series = format!("logbus_listener_certificate_expiry_timestamp_seconds{{{labels}}} ");
    page.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
}

fn assert_fails_with(result: &CommandResult, text: &str) {
    assert!(result.code != 0 && format!("{}{}", result.out, result.err).contains(text), "{text}: {result:?}");
}

fn assert_all_contain(lines: &[String], text: &str) {
    assert!(lines.iter().all(|line| line.contains(text)), "{text}: {lines:#?}");
}

#[test]
fn stores_that_nodes_cannot_connect_with_are_rejected_as_files_and_as_configs() {
    let Some(pki) = Pki::new("stores_that_nodes_cannot_connect_with_are_rejected_as_files_and_as_configs") else {
        return;
    };
    let good = pki.issue("good", &Request::default());
    let node = MutualTlsNode::start(&pki, &good);

    for (name, request, reason) in [
        ("incomplete", Request { issuer: "intermediate", ..Request::default() }, "add any intermediate CA"),
        ("foreign", Request { issuer: "other", ..Request::default() }, "(signed by CN=Second) is not signed by"),
        ("expired", Request { not_after: now() - 60, ..Request::default() }, "expired at"),
        ("early", Request { not_before: now() + DAY, ..Request::default() }, "is not valid before"),
        ("server", Request { kind: "server_only", ..Request::default() }, "lacks clientAuth"),
    ] {
        let keystore = pki.issue(name, &request);
        for listener in ["inside", "controller"] {
            assert_fails_with(&node.set(listener, &[("keystore.location", &keystore)]), reason);
        }

        let outcomes = node.replace(&pki, "keys.pem", &keystore);
        assert_all_contain(&outcomes, REJECTED);
        assert_all_contain(&outcomes, reason);
        assert!(node.presents(&good), "{name}");
    }

    // Kafka's users reload a file by setting its location again.
    let same_location = format!("listener.name.inside.ssl.keystore.location={}", pki.path("keys.pem"));
    let mut alter = logbus(["kafka-configs", "--bootstrap-server", &format!("localhost:{}", node.plain), "--alter"]);
    alter.args(["--entity-type", "brokers", "--entity-name", "1", "--add-config", &same_location]);
    assert_fails_with(&command_result(alter.output().unwrap()), "lacks clientAuth");

    let complete = pki.join("complete.pem", &["incomplete-store.pem", "intermediate.pem"]);
    assert_all_contain(&node.replace(&pki, "keys.pem", &complete), RELOADED);
    assert!(node.presents(&complete));

    let other = pki.path("other.pem");
    assert_fails_with(&node.set("inside", &[("truststore.location", &other)]), "is not signed by a trusted CA");
    assert_all_contain(&node.replace(&pki, "trust.pem", &other), REJECTED);
    let own_client = client(Some(&good)).replace(&fixture("ca.pem"), &pki.path("ca.pem"));
    run_ok("topics list", node.inside, &own_client);
}

#[test]
fn a_rejected_keystore_is_loaded_once_its_truststore_arrives() {
    let Some(pki) = Pki::new("a_rejected_keystore_is_loaded_once_its_truststore_arrives") else { return };
    let first = pki.issue("first", &Request::default());
    let renewal = Request { issuer: "other", not_after: now() + 25 * DAY, ..Request::default() };
    let second = pki.issue("second", &renewal);
    let node = MutualTlsNode::start(&pki, &first);
    let reports_renewal =
        |listener| expiry(&node.admin, &format!("listener=\"{listener}\"")) == Some(renewal.not_after);

    assert_all_contain(&node.replace(&pki, "keys.pem", &second), REJECTED);
    assert!(!reports_renewal("INSIDE") && !reports_renewal("CONTROLLER"));

    assert_all_contain(&node.replace(&pki, "trust.pem", "both.pem"), RELOADED);
    assert!(node.presents(&second));
    assert!(reports_renewal("INSIDE") && reports_renewal("CONTROLLER"));

    // The files are also loaded if the node misses the step in which it trusts both CAs.
    assert_all_contain(&node.replace(&pki, "trust.pem", "other.pem"), RELOADED);
    assert_all_contain(&node.replace(&pki, "keys.pem", &first), REJECTED);
    assert_all_contain(&node.replace(&pki, "trust.pem", "ca.pem"), RELOADED);
    assert!(node.presents(&first));
    node.node.wait_for_log("every other node needs the new TLS config too");
}

#[test]
fn a_config_change_rotates_the_ca_only_in_steps() {
    let Some(pki) = Pki::new("a_config_change_rotates_the_ca_only_in_steps") else { return };
    let old = pki.issue("old", &Request::default());
    let new = pki.issue("new", &Request { issuer: "other", ..Request::default() });
    let node = MutualTlsNode::start(&pki, &old);
    let [both, other] = ["both.pem", "other.pem"].map(|name| pki.path(name));

    for truststore in [&both, &other] {
        let at_once = node.set("inside", &[("keystore.location", &new), ("truststore.location", truststore)]);
        assert_fails_with(&at_once, "first trust both CAs on every node");
    }

    for step in [("truststore.location", both.as_str()), ("keystore.location", &new), ("truststore.location", &other)] {
        let before = node.outcomes().len();
        let result = node.set("inside", &[step]);
        assert_eq!(result.code, 0, "{result:?}");
        assert!(wait_until(|| node.outcomes().len() > before));
    }
    assert_all_contain(&node.outcomes(), RELOADED);
    assert!(presents(node.inside, &new));
}

#[test]
fn a_node_whose_certificate_has_expired_accepts_a_good_one() {
    let Some(pki) = Pki::new("a_node_whose_certificate_has_expired_accepts_a_good_one") else { return };
    let node = MutualTlsNode::start(&pki, &pki.issue("first", &Request::default()));

    // The certificate must still be valid when the node loads it, so a slow machine needs a longer lifetime.
    let mut lifetime = 2;
    let not_after = loop {
        let request = Request { not_after: now() + lifetime, ..Request::default() };
        let outcomes = node.replace(&pki, "keys.pem", &pki.issue("short", &request));
        if outcomes.iter().all(|line| line.contains(RELOADED)) {
            break request.not_after;
        }
        assert_all_contain(&outcomes[1..], "expired at");
        lifetime *= 2;
    };
    assert!(wait_until(|| now() > not_after));

    let incomplete = pki.issue("incomplete", &Request { issuer: "intermediate", ..Request::default() });
    assert_fails_with(&node.set("inside", &[("keystore.location", &incomplete)]), "add any intermediate CA");
    assert_fails_with(&node.set("inside", &[("truststore.location", &pki.path("other.pem"))]), "expired at");

    // The first step of a CA rotation works, and so does a config change that skips the steps.
    assert_all_contain(&node.replace(&pki, "trust.pem", "both.pem"), RELOADED);
    let foreign = pki.issue("foreign", &Request { issuer: "other", ..Request::default() });
    let result =
        node.set("inside", &[("keystore.location", &foreign), ("truststore.location", &pki.path("other.pem"))]);
    assert_eq!(result.code, 0, "{result:?}");
    assert!(wait_until(|| presents(node.inside, &foreign)));

    let renewed = pki.issue("renewed", &Request::default());
    pki.join("keys.pem", &[&renewed]);
    node.poll();
    assert!(wait_until(|| presents(node.controller, &renewed)));
}

#[test]
fn a_certificate_is_loaded_when_it_becomes_valid() {
    let Some(pki) = Pki::new("a_certificate_is_loaded_when_it_becomes_valid") else { return };
    let node = MutualTlsNode::start(&pki, &pki.issue("first", &Request::default()));

    let request = Request { not_before: now() + 2, ..Request::default() };
    let early = pki.issue("early", &request);
    node.replace(&pki, "keys.pem", &early);

    assert!(wait_until(|| node.presents(&early)));
    assert!(now() >= request.not_before);
}

#[test]
fn a_node_starts_with_its_static_keystore_if_the_dynamic_one_is_rejected() {
    let Some(pki) = Pki::new("a_node_starts_with_its_static_keystore_if_the_dynamic_one_is_rejected") else { return };
    let first = pki.issue("first", &Request::default());
    let dynamic = pki.issue("dynamic", &Request::default());
    let mut node = MutualTlsNode::start(&pki, &first);
    assert_eq!(node.set("inside", &[("keystore.location", &dynamic)]).code, 0);

    node.node.stop();
    pki.issue("dynamic", &Request { issuer: "intermediate", ..Request::default() });
    node.node.restart();

    node.node.wait_for_status("ready");
    node.node.wait_for_log(REJECTED);
    assert!(node.presents(&first));
}

#[test]
fn a_node_starts_with_its_dynamic_keystore_if_the_static_one_is_gone() {
    let Some(pki) = Pki::new("a_node_starts_with_its_dynamic_keystore_if_the_static_one_is_gone") else { return };
    let dynamic = pki.issue("dynamic", &Request::default());
    let mut node = MutualTlsNode::start(&pki, &pki.issue("first", &Request::default()));
    for listener in ["inside", "controller"] {
        assert_eq!(node.set(listener, &[("keystore.location", &dynamic)]).code, 0);
    }

    node.node.stop();
    let config = std::fs::read_to_string(node.node.config()).unwrap();
    node.node.set_config(&format!("{config}\nmetadata.log.max.record.bytes.between.snapshots=1"));
    node.node.restart();
    node.node.wait_for_status("ready");
    let has_both_configs = |file: std::fs::DirEntry| {
        let text = String::from_utf8_lossy(&std::fs::read(file.path()).unwrap_or_default()).into_owned();
        file.path().extension().is_some_and(|extension| extension == "checkpoint")
            && text.matches(&dynamic).count() == 2
    };
    let metadata_dir = node.node.data().join("__cluster_metadata-0");
    assert!(wait_until(|| std::fs::read_dir(&metadata_dir).unwrap().flatten().any(has_both_configs)));

    node.node.stop();
    std::fs::remove_file(pki.path("keys.pem")).unwrap();
    node.node.restart();

    node.node.wait_for_status("ready");
    node.node.wait_for_log("using the TLS stores of the dynamic configs");
    assert!(node.presents(&dynamic));
}

#[test]
fn client_authentication_and_names_that_are_not_hosts_change_without_a_restart() {
    let Some(pki) = Pki::new("client_authentication_and_names_that_are_not_hosts_change_without_a_restart") else {
        return;
    };
    let node = MutualTlsNode::start(&pki, &pki.issue("first", &Request { kind: "with_uri", ..Request::default() }));

    let without_uri = pki.issue("second", &Request::default());
    assert_all_contain(&node.replace(&pki, "keys.pem", &without_uri), RELOADED);

    let without_certificate = format!("security.protocol=SSL\n{}", store("", "truststore", &pki.path("ca.pem")));
    assert_eq!(node.set("inside", &[("client.auth", "none")]).code, 0);
    wait_for(node.inside, &without_certificate);
}

#[test]
fn outgoing_connections_keep_their_stores_and_brokers_report_the_expiry_of_controllers() {
    let Some(pki) = Pki::new("outgoing_connections_keep_their_stores_and_brokers_report_the_expiry_of_controllers")
    else {
        return;
    };
    let request = Request::default();
    let good = pki.issue("good", &request);
    let [own, controllers] = ["own.pem", "controller.pem"].map(|name| pki.join(name, &[&good]));
    let trust = store("", "truststore", &pki.path("ca.pem"));
    let config = |keystore: &str| {
        format!(
            "listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL\nsecurity.inter.broker.protocol=SSL\n\
             ssl.client.auth=required\n{trust}{}",
            store("", "keystore", keystore)
        )
    };

    let ports = [free_port(), free_port()];
    let admin = free_address();
    let controller = NodeBuilder::controller(101).properties(&config(&controllers));
    let controller_address = controller.voter().unwrap().1.to_owned();
    let broker = |id: usize| NodeBuilder::broker(id).listeners(&format!("SSL://localhost:{}", ports[id - 1]));
    let first = broker(1).properties(&config(&own)).properties(&format!("logbus.admin.listener={admin}"));
    let mut nodes = NodeCluster::of([controller, first, broker(2).properties(&config(&good))]).nodes;
    let reported = || expiry(&admin, "listener=\"CONTROLLER\",controller=\"101\"");
    assert!(wait_until(|| reported() == Some(request.not_after)));

    // A broker's certificate is its principal at the controllers.
    let tools = format!("security.protocol=SSL\n{trust}{}", store("", "keystore", &good));
    let renamed = pki.issue("renamed", &Request { subject: "renamed", ..Request::default() });
    let change = format!("configs set --broker 1 listener.name.controller.ssl.keystore.location={renamed}");
    assert_fails_with(&tool(&change, ports[0], &tools), "ssl.allow.dn.changes");

    let incomplete = pki.issue("incomplete", &Request { issuer: "intermediate", ..Request::default() });
    let (_, tools_file) = with_properties("", 0, &tools);
    let mut alter = logbus(["kafka-configs", "--bootstrap-controller", &controller_address, "--alter"]);
    alter.args(["--entity-type", "brokers", "--entity-name", "101", "--add-config"]);
    alter.arg(format!("listener.name.controller.ssl.keystore.location={incomplete}"));
    alter.arg("--command-config").arg(tools_file.path());
    assert_fails_with(&command_result(alter.output().unwrap()), "add any intermediate CA");

    pki.join("own.pem", &[&incomplete]);
    assert!(wait_until(|| nodes[1].log().matches(REJECTED).count() == 2));

    // The first broker must open new connections to a restarted controller, and to the leader of a new partition.
    let renewal = Request { not_after: now() + 25 * DAY, ..Request::default() };
    pki.join("controller.pem", &[&pki.issue("renewed", &renewal)]);
    nodes[0].stop();
    nodes[0].restart();
    assert!(wait_until(|| reported() == Some(renewal.not_after)));

    run_ok("topics create t -p 2 -r 2 --config min.insync.replicas=2", ports[0], &tools);
    for partition in 0..2 {
        produce(&format!("t --partition {partition}"), "record\n", ports[0], &tools);
    }
}
