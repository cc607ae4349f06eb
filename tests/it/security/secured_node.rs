//! A node with an authorizer, an audit log and several authentication methods.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use crate::support::harness::{
    CommandResult, collect, command_result, free_port, has_live_broker, logbus, run_with_stdin, signal_term,
    wait_for_exit, wait_until,
};
use crate::support::tls_proxy::fixture;

/// The name and password of a PLAIN user who is not a super user.
pub const ALICE: (&str, &str) = ("alice", "alice-secret");
pub const ADMIN: (&str, &str) = ("admin", "admin-secret");

/// A running node. Dropping it kills the process.
pub struct SecuredNode {
    child: Child,
    log: Arc<Mutex<String>>,
    home: tempfile::TempDir,
    /// The port of the plaintext listener, whose clients are super users.
    pub plain: u16,
    /// The port of the SASL listener.
    pub sasl: u16,
    /// The port of the TLS listener, where a client certificate is optional.
    pub ssl: u16,
    /// The port of the admin daemon.
    pub admin: u16,
}

impl SecuredNode {
    /// Starts a node with extra configs and environment variables. `{home}` in a config expands to the node's
    /// directory.
    pub fn start(more: &[&str], env: &[(&str, &str)]) -> SecuredNode {
        let (home, [plain, sasl, ssl, admin, controller]) =
            (tempfile::tempdir().unwrap(), [(); 5].map(|()| free_port()));
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let users = [ADMIN, ALICE].map(|(name, password)| format!("user_{name}=\"{password}\"")).join(" ");
        let (keys, trust) = (fixture("broker.p12"), fixture("trust.p12"));
        let settings = format!(
            "process.roles=broker,controller\nnode.id=1\nlog.dirs={{home}}/data\n\
             listeners=PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl},SSL://127.0.0.1:{ssl},\
             CONTROLLER://127.0.0.1:{controller}\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
             offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n\
             ssl.keystore.location={keys}\nssl.keystore.type=PKCS12\nssl.keystore.password=changeit\n\
             ssl.truststore.location={trust}\nssl.truststore.type=PKCS12\nssl.truststore.password=changeit\n\
             listener.name.ssl.ssl.client.auth=requested\n\
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER\n\
             listener.name.sasl_plaintext.plain.sasl.jaas.config={module} {users};\n\
             listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
             org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:admin;User:ANONYMOUS\n\
             logbus.admin.listener=127.0.0.1:{admin}\nlogbus.audit.file={{home}}/audit.json\n{}\n",
            more.join("\n")
        );
        let file = home.path().join("server.properties");
        fs::write(&file, settings.replace("{home}", &home.path().display().to_string())).unwrap();
        let mut format = logbus(["kafka-storage", "format", "--standalone", "-t", "5L6g3nShT-eMCtK--X86sw", "-c"]);
        let formatted = command_result(format.arg(&file).output().unwrap());
        assert_eq!(formatted.code, 0, "{}{}", formatted.out, formatted.err);
        let mut command = logbus(["broker", "--config"]);
        command.arg(&file).envs(env.iter().copied());
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let log = collect(child.stderr.take().unwrap());
        let mut node = SecuredNode { child, log, home, plain, sasl, ssl, admin };
        let is_ready = wait_until(|| has_live_broker(plain) || node.child.try_wait().unwrap().is_some());
        assert!(is_ready && has_live_broker(plain), "the node did not start:\n{}", node.log());
        node
    }

    /// Returns the path of a file in the node's directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Returns the node's log so far.
    pub fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Builds a command that authenticates with PLAIN as the given user.
    pub fn as_user(&self, (name, password): (&str, &str), words: &str) -> Command {
        let file = self.path(&format!("{name}-{password}.properties"));
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={module} username=\"{name}\" \
             password=\"{password}\";\n"
        );
        fs::write(&file, login).unwrap();
        let mut command = logbus(words.split(' '));
        command.args(["-b", &format!("127.0.0.1:{}", self.sasl), "--command-config"]).arg(file);
        command
    }

    /// Runs a command as `user`, with `input` on stdin.
    pub fn run_as(&self, user: (&str, &str), words: &str, input: &str) -> CommandResult {
        run_with_stdin(&mut self.as_user(user, words), input)
    }

    /// Returns the events in the audit log so far.
    pub fn audit_events(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.path("audit.json")).unwrap();
        // The last line may be incomplete.
        let whole = text.rfind('\n').map_or("", |end| &text[..end]);
        whole.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e} in {line}"))).collect()
    }

    /// Waits for an audit event with these fields, and returns all events that match.
    pub fn wait_for_events(&self, fields: &[(&str, &str)]) -> Vec<Value> {
        let has = |line: &Value| fields.iter().all(|(name, value)| line[*name] == **value);
        let found = || self.audit_events().into_iter().filter(has).collect::<Vec<_>>();
        assert!(wait_until(|| !found().is_empty()), "{fields:?} is not among\n{:#?}", self.audit_events());
        found()
    }

    /// Sends SIGTERM and asserts that the node shuts down cleanly.
    pub fn stop(&mut self) {
        signal_term(self.pid());
        let ended = wait_for_exit(&mut self.child);
        assert!(ended.is_some_and(|status| status.success()), "{}", self.log());
    }
}

impl Drop for SecuredNode {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = self.log();
            let from = log.ceil_char_boundary(log.len().saturating_sub(20_000));
            eprintln!("--- the end of the log\n{}---", &log[from..]);
        }
    }
}
