//! Certificates outside the Web PKI profile, end to end: with OpenSSL, the admin daemon and Apache Kafka.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{CLUSTER, Node, consume, produce, run_ok, single_node, store, tool, wait_for};
use crate::support::apache_kafka::{class_path, program};
use crate::support::harness::{command_result, free_port, logbus, run_with_stdin, skip, wait_until};
use crate::support::tls_proxy::fixture;

fn compat(name: &str) -> String {
    fixture(&format!("compat/{name}"))
}

fn stores(key_store: &str) -> String {
    store("", "keystore", &compat(key_store)) + &store("", "truststore", &compat("roots.pem"))
}

fn client(key_store: &str) -> String {
    format!("security.protocol=SSL\n{}", stores(key_store))
}

#[test]
fn listeners_and_the_admin_daemon_accept_v1_and_p521_and_explain_sha1() {
    let [v1, p521, admin] = [(); 3].map(|()| free_port());
    let settings = format!(
        "{}{}ssl.client.auth=required\nlogbus.admin.listener=V1://127.0.0.1:{admin}\n",
        stores("rc2-40.p12"),
        store("listener.name.p521.", "keystore", &compat("p521.pem"))
    );
    let node = single_node(&[("V1", "SSL", v1), ("P521", "SSL", p521)], &settings).start();
    wait_for(v1, &client("v1-client.pem"));
    node.wait_for_log("listener=V1 principal=User:CN=localhost,O=v1-client");
    run_ok("topics list", p521, &client("ca-true.pem"));

    assert_ne!(tool("topics list --timeout 10s", v1, &client("sha1.pem")).code, 0);
    node.wait_for_log("O=sha1 is signed with SHA-1, which is insecure; reissue it with SHA-256");

    let properties = node.path("client.properties");
    let metrics = |key_store: &str| {
        fs::write(&properties, client(key_store)).unwrap();
        let mut command = logbus(["metrics", "list", "-a", &format!("https://localhost:{admin}"), "--command-config"]);
        command_result(command.arg(&properties).output().unwrap())
    };
    assert!(wait_until(|| metrics("v1-client.pem").code == 0), "{:?}", metrics("v1-client.pem"));
    assert_ne!(metrics("v1-untrusted.pem").code, 0);
    node.wait_for_log("no CA in the truststore issued the certificate");

    if Command::new("openssl").arg("version").output().is_err() {
        return skip("listeners_and_the_admin_daemon_accept_v1_and_p521_and_explain_sha1", "no openssl");
    }
    for version in ["-tls1_2", "-tls1_3"] {
        let mut openssl = Command::new("openssl");
        openssl.args(["s_client", version, "-groups", "P-521", "-verify_return_error", "-connect"]);
        openssl.args([&format!("localhost:{p521}"), "-CAfile", &compat("roots.pem"), "-cert", &compat("p521.pem")]);
        let outcome = run_with_stdin(&mut openssl, "");
        assert!(outcome.code == 0 && outcome.out.contains("secp521r1"), "{version}: {outcome:?}");
    }
}

/// The files of a cluster of two nodes. Every listener requires a client certificate, and no password is in a properties file.
struct Files {
    directory: tempfile::TempDir,
    /// The port of each broker.
    ports: [u16; 2],
    /// A listener of the first broker that has a P-521 key and only TLS 1.2.
    p521: u16,
}

impl Files {
    fn write() -> Files {
        let files =
            Files { directory: tempfile::tempdir().unwrap(), ports: [free_port(), free_port()], p521: free_port() };
        let (home, controller) = (files.directory.path().display(), free_port());
        fs::create_dir(files.directory.path().join("secrets")).unwrap();
        fs::write(files.directory.path().join("secrets/key-password"), "changeit").unwrap();
        fs::write(files.directory.path().join("secrets.properties"), "truststore=changeit\n").unwrap();
        let tls = format!(
            "config.providers=env,file,dir\n\
             config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
             config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
             config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
             ssl.keystore.location={}\nssl.key.password=${{dir:{home}/secrets:key-password}}\n\
             ssl.truststore.location={}\nssl.truststore.password=${{file:{home}/secrets.properties:truststore}}\n",
            compat("v1.jks"),
            compat("trust-with-key.jks"),
        );
        let client =
            format!("security.protocol=SSL\n{tls}ssl.keystore.password=${{dir:{home}/secrets:key-password}}\n");
        fs::write(files.directory.path().join("client.properties"), client).unwrap();
        let first = format!(",P521://localhost:{},CONTROLLER://localhost:{controller}", files.p521);
        for (id, roles, listeners) in [(1, "broker,controller", first.as_str()), (2, "broker", "")] {
            let text = format!(
                "process.roles={roles}\nnode.id={id}\nlog.dirs={home}/data/{id}\n\
                 listeners=SSL://localhost:{}{listeners}\ncontroller.listener.names=CONTROLLER\n\
                 listener.security.protocol.map=SSL:SSL,P521:SSL,CONTROLLER:SSL\ninter.broker.listener.name=SSL\n\
                 controller.quorum.voters=1@localhost:{controller}\nlogbus.admin.listener=\nssl.client.auth=required\n\
                 {tls}ssl.keystore.password=${{env:KEYSTORE_PASSWORD}}\n\
                 listener.name.p521.ssl.keystore.location={}\nlistener.name.p521.ssl.enabled.protocols=TLSv1.2\n",
                files.ports[id - 1],
                compat("p521.jks"),
            );
            fs::write(files.server(id), text).unwrap();
        }
        files
    }

    fn server(&self, id: usize) -> PathBuf {
        self.directory.path().join(format!("server-{id}.properties"))
    }

    /// Starts both nodes on empty log directories, and replicates records between them.
    fn assert_cluster_works(&self, server: impl Fn(&Path) -> Command) {
        let start = |id: usize| {
            let mut command = server(&self.server(id));
            command.env("KEYSTORE_PASSWORD", "changeit");
            Node::spawn(command)
        };
        let mut nodes = [start(1), start(2)];
        let properties = fs::read_to_string(self.directory.path().join("client.properties")).unwrap();
        let mut wait_until_succeeds = |words: &str, port: u16| {
            assert!(wait_until(|| {
                for node in &mut nodes {
                    assert!(!node.has_exited(), "a node has exited");
                }
                tool(words, port, &properties).code == 0
            }));
        };
        let create =
            "topics create t --if-not-exists --partitions 1 --replication-factor 2 --config min.insync.replicas=2";
        wait_until_succeeds(create, self.ports[0]);
        self.ports.iter().for_each(|port| wait_until_succeeds("topics describe t", *port));
        produce("t", "a\nb\nc\n", self.ports[0], &properties);
        assert_eq!(consume("t", 3, self.ports[1], &properties), "a\nb\nc\n");

        run_ok("topics describe t", self.p521, &client("v1-client.pem"));
        for rejected in ["v1-expired.pem", "v1-forged.pem", "below-v1.pem"] {
            assert_ne!(tool("topics list --timeout 10s", self.ports[0], &client(rejected)).code, 0, "{rejected}");
        }
        drop(nodes);
        fs::remove_dir_all(self.directory.path().join("data")).unwrap();
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_mutual_tls_cluster_with_v1_certificates_and_config_providers_runs_under_kafka_and_logbus() {
    let test = "a_mutual_tls_cluster_with_v1_certificates_and_config_providers_runs_under_kafka_and_logbus";
    let files = Files::write();
    let format = ["format", "--cluster-id", CLUSTER, "--config"];
    files.assert_cluster_works(|properties| {
        let mut storage = logbus(["kafka-storage"]);
        let formatted =
            command_result(storage.args(format).arg(properties).env("KEYSTORE_PASSWORD", "changeit").output().unwrap());
        assert_eq!(formatted.code, 0, "{formatted:?}");
        let mut broker = logbus(["broker", "--config"]);
        broker.arg(properties);
        broker
    });
    let Some(class_path) = class_path(test) else { return };
    files.assert_cluster_works(|properties| {
        let mut kafka = program(&class_path, "FormatAndServe");
        kafka.arg(properties).args(format).arg(properties);
        kafka
    });
}
