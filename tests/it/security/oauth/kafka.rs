//! An Apache Kafka broker that accepts tokens from an identity provider.

use std::process::Stdio;
use std::sync::{Arc, Mutex};

use crate::support::apache_kafka::{class_path, java};
use crate::support::harness::{KillOnDrop, collect, free_port, has_live_broker, wait_until};

/// A running broker. Its OAUTHBEARER listener trusts the keys at a JWKS URL.
pub struct Kafka {
    _child: KillOnDrop,
    _directory: tempfile::TempDir,
    /// The Java class path.
    pub libs: String,
    /// The port of the OAUTHBEARER listener.
    pub port: u16,
}

/// Returns the Java system properties that allow these URLs and files.
pub fn allow_options(urls: &[&str], files: &[&str]) -> String {
    let prefix = "-Dorg.apache.kafka.sasl.oauthbearer.allowed";
    format!("{prefix}.urls={} {prefix}.files={}", urls.join(","), files.join(","))
}

impl Kafka {
    /// Formats and starts the broker. If Kafka is not installed, prints a line on stderr and returns `None`.
    pub fn start(test: &str, keys: &str) -> Option<Kafka> {
        let libs = class_path(test)?;
        let directory = tempfile::tempdir().unwrap();
        let [plain, port, controller] = [(); 3].map(|()| free_port());
        let listeners = format!("PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{port}");
        let security = "org.apache.kafka.common.security.oauthbearer";
        let lines = [
            "process.roles=broker,controller".to_owned(),
            "node.id=1".to_owned(),
            format!("log.dirs={}", directory.path().join("data").display()),
            format!("listeners={listeners},CONTROLLER://127.0.0.1:{controller}"),
            format!("advertised.listeners={}", listeners.replace("127.0.0.1", "localhost")),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
                .into(),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}"),
            "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1".to_owned(),
            "sasl.enabled.mechanisms=OAUTHBEARER".to_owned(),
            format!(
                "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config={security}.OAuthBearerLoginModule required;"
            ),
            format!(
                "listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=\
                 {security}.OAuthBearerValidatorCallbackHandler"
            ),
            format!("sasl.oauthbearer.jwks.endpoint.url={keys}"),
            "sasl.oauthbearer.expected.audience=kafka".to_owned(),
            "sasl.oauthbearer.expected.issuer=https://idp.example".to_owned(),
        ];
        let properties = directory.path().join("server.properties");
        std::fs::write(&properties, lines.join("\n")).unwrap();
        let format = java(&libs)
            .args(["kafka.tools.StorageTool", "format", "--standalone", "-t", "5L6g3nShT-eMCtK--X86sw", "-c"])
            .arg(&properties)
            .output()
            .unwrap();
        assert!(format.status.success(), "{}", String::from_utf8_lossy(&format.stderr));
        let mut child = java(&libs)
            .args(allow_options(&[keys], &[]).split(' '))
            .arg("kafka.Kafka")
            .arg(&properties)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let output: Arc<Mutex<String>> = collect(child.stderr.take().unwrap());
        let is_ready = wait_until(|| has_live_broker(plain) || matches!(child.try_wait(), Ok(Some(_))));
        let kafka = Kafka { _child: KillOnDrop(child), _directory: directory, libs, port };
        assert!(is_ready && has_live_broker(plain), "Apache Kafka did not start:\n{}", output.lock().unwrap());
        Some(kafka)
    }
}
