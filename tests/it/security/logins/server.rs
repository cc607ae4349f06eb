//! A node with SASL listeners: either logbus or Apache Kafka, with the same config.

use std::path::PathBuf;

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, run_with_stdin};

enum Process {
    Logbus(Box<Broker>),
    Apache(ApacheKafka),
}

pub struct Server {
    process: Process,
    /// The port of the listener without authentication.
    pub plain_port: u16,
    /// The port of the listener with all mechanisms.
    pub sasl_port: u16,
    /// The port of the listener with short sessions: one minute for PLAIN and 30 ms for SCRAM-SHA-256.
    pub short_port: u16,
    files: tempfile::TempDir,
}

/// The JAAS config for PLAIN: the accepted users, and the credentials that the node itself uses.
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" \
                     password=\"alice-secret\" user_alice=\"alice-secret\" user_bob=\"bob-secret\";";

/// Configs that require authentication for all connections between nodes.
const INTER_NODE_CONFIG: &[&str] = &[
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SHORT:SASL_PLAINTEXT,\
     CONTROLLER:SASL_PLAINTEXT",
    "inter.broker.listener.name=SASL_PLAINTEXT",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    "sasl.mechanism.controller.protocol=PLAIN",
    "listener.name.controller.sasl.enabled.mechanisms=PLAIN",
];

/// Returns the properties of a SASL client.
pub fn sasl_config(mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
    format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n\
         sasl.jaas.config=org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n"
    )
}

fn settings(listeners: &str) -> Vec<String> {
    let mut lines = vec![
        format!("listeners={listeners}"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SHORT:SASL_PLAINTEXT,\
         CONTROLLER:PLAINTEXT"
            .to_owned(),
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER".to_owned(),
        "listener.name.short.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256".to_owned(),
        "listener.name.short.connections.max.reauth.ms=60000".to_owned(),
        "listener.name.short.scram-sha-256.connections.max.reauth.ms=30".to_owned(),
        "delegation.token.secret.key=of-the-test".to_owned(),
    ];
    for listener in ["sasl_plaintext", "short"] {
        lines.push(format!("listener.name.{listener}.plain.sasl.jaas.config={PLAIN}"));
        for (mechanism, module) in [
            ("scram-sha-256", "scram.ScramLoginModule required"),
            ("scram-sha-512", "scram.ScramLoginModule required"),
            ("oauthbearer", "oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=admin"),
        ] {
            let class = format!("org.apache.kafka.common.security.{module}");
            lines.push(format!("listener.name.{listener}.{mechanism}.sasl.jaas.config={class};"));
        }
    }
    lines
}

impl Server {
    /// Starts logbus with the users carol (SCRAM-SHA-256) and dan (SCRAM-SHA-512).
    pub fn logbus() -> Server {
        let server = Server::formatted(&[]);
        server.set_password("SCRAM-SHA-256", "carol", "carol-secret");
        server.set_password("SCRAM-SHA-512", "dan", "dan,=secret");
        server
    }

    /// Starts logbus with users that `kafka-storage` adds before the first start.
    pub fn formatted(users: &[&str]) -> Server {
        let more: Vec<&str> = users.iter().flat_map(|user| ["--add-scram", user]).collect();
        Server::node("", &[], if users.is_empty() { None } else { Some([&["--standalone"][..], &more].concat()) })
    }

    /// Starts a two-node cluster whose first node is the controller. The nodes authenticate to each other as alice.
    pub fn pair() -> [Server; 2] {
        let controller = format!("CONTROLLER://127.0.0.1:{}", free_port());
        let node = |id: i32, roles: &str, listener: &str| {
            let voter = controller.replace("CONTROLLER://", "controller.quorum.voters=1@");
            let mut own = vec![format!("node.id={id}"), format!("process.roles={roles}"), voter];
            own.extend(INTER_NODE_CONFIG.iter().map(|&line| line.to_owned()));
            own.push(format!("listener.name.controller.plain.sasl.jaas.config={PLAIN}"));
            Server::node(listener, &own, Some(Vec::new()))
        };
        [node(1, "broker,controller", &format!(",{controller}")), node(2, "broker", "")]
    }

    /// Starts logbus with an extra listener and extra configs. If `format` has arguments, formats the directory with
    /// them first.
    fn node(listener: &str, more: &[String], format: Option<Vec<&str>>) -> Server {
        let [plain, sasl, short] = [(); 3].map(|()| free_port());
        let lines = [settings(&(listeners(&plain.to_string(), sasl, short) + listener)), more.to_vec()].concat();
        let directory = tempfile::tempdir().unwrap();
        if let Some(words) = format {
            let file = directory.path().join("server.properties");
            let own = format!("log.dirs={}\n{}\n", directory.path().join("data").display(), lines.join("\n"));
            std::fs::write(&file, own).unwrap();
            let mut format = logbus(["kafka-storage", "format", "-t", "5L6g3nShT-eMCtK--X86sw", "-c"]);
            let done = command_result(format.arg(&file).args(words).output().unwrap());
            assert_eq!(done.code, 0, "{}{}", done.out, done.err);
        }
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        Server::new(Process::Logbus(Box::new(Broker::in_directory(directory, &lines))), [plain, sasl, short])
    }

    /// Starts Apache Kafka with the same config and users. If it is not installed, prints a line on stderr and returns
    /// `None`.
    pub fn apache(test: &str) -> Option<Server> {
        let [sasl, short] = [(); 2].map(|()| free_port());
        let listeners = listeners("{port}", sasl, short);
        let mut lines = settings(&format!("{listeners},CONTROLLER://127.0.0.1:{{controller}}"));
        lines.push(format!("advertised.listeners={listeners}"));
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        let carol = "SCRAM-SHA-256=[name=carol,password=carol-secret]";
        let directory = tempfile::tempdir().unwrap();
        let kafka = ApacheKafka::start_with(test, directory, &lines, &["-S", carol])?;
        let plain = kafka.bootstrap().rsplit(':').next().unwrap().parse().unwrap();
        Some(Server::new(Process::Apache(kafka), [plain, sasl, short]))
    }

    fn new(process: Process, [plain_port, sasl_port, short_port]: [u16; 3]) -> Server {
        Server { process, plain_port, sasl_port, short_port, files: tempfile::tempdir().unwrap() }
    }

    /// Returns `host:port` of the listener with all mechanisms.
    pub fn sasl(&self) -> String {
        format!("127.0.0.1:{}", self.sasl_port)
    }

    /// Writes `text` to a temporary file and returns its path.
    pub fn file(&self, text: &str) -> PathBuf {
        let path = tempfile::Builder::new().tempfile_in(self.files.path()).unwrap().into_temp_path().keep().unwrap();
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Runs a native command against the SASL listener.
    pub fn as_user(&self, words: &[&str], properties: &str) -> CommandResult {
        let mut command = logbus(words);
        command_result(
            command.args(["-b", &self.sasl(), "--command-config"]).arg(self.file(properties)).output().unwrap(),
        )
    }

    /// Runs a Kafka-named tool against the SASL listener.
    pub fn tool_as(&self, words: &[&str], properties: &str) -> CommandResult {
        let mut command = logbus(words);
        let server = ["--bootstrap-server", &self.sasl(), "--command-config"];
        command_result(command.args(server).arg(self.file(properties)).output().unwrap())
    }

    /// Runs a command against the listener without authentication.
    pub fn admin(&self, words: &str) {
        let server = format!("127.0.0.1:{}", self.plain_port);
        let mut command = logbus(words.split(' '));
        if words.starts_with("kafka-") {
            command.args(["--bootstrap-server", &server]);
        }
        let done = command_result(command.env("LOGBUS_BOOTSTRAP_SERVER", server).output().unwrap());
        assert_eq!(done.code, 0, "{words}\n{}{}", done.out, done.err);
    }

    /// Sets the SCRAM password of a user.
    pub fn set_password(&self, mechanism: &str, user: &str, password: &str) {
        let server = format!("127.0.0.1:{}", self.plain_port);
        let short = mechanism.trim_start_matches("SCRAM-").to_ascii_lowercase();
        let done = run_with_stdin(
            &mut logbus(["users", "set-scram", user, "-m", &short, "--execute", "-b", &server]),
            password,
        );
        assert_eq!(done.code, 0, "{}{}", done.out, done.err);
    }

    /// Returns the server's log so far.
    pub fn log(&self) -> String {
        match &self.process {
            Process::Logbus(broker) => broker.log(),
            Process::Apache(kafka) => kafka.output(),
        }
    }

    /// Returns the server's log. For logbus, first waits until it contains `text`.
    pub fn log_with(&self, text: &str) -> String {
        match &self.process {
            Process::Logbus(broker) => broker.wait_for_log(text),
            Process::Apache(kafka) => kafka.output(),
        }
    }
}

fn listeners(plain: &str, sasl: u16, short: u16) -> String {
    format!("PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl},SHORT://127.0.0.1:{short}")
}
