//! A node with an authorizer, an audit log and several authentication methods.

use std::fs;
use std::ops::{Deref, DerefMut};
use std::process::Command;

use serde_json::Value;

use crate::support::harness::{CommandResult, free_port, logbus, run_with_stdin, wait_until};
use crate::support::node::{Node, NodeBuilder};
use crate::support::tls_proxy::fixture;

/// The name and password of a PLAIN user who is not a super user.
pub const ALICE: (&str, &str) = ("alice", "alice-secret");
pub const ADMIN: (&str, &str) = ("admin", "admin-secret");

/// A running [`Node`] and its ports.
pub struct SecuredNode {
    node: Node,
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
    /// Starts a node with extra configs and environment variables.
    pub fn start(more: &[&str], env: &[(&str, &str)]) -> SecuredNode {
        let [plain, sasl, ssl, admin] = [(); 4].map(|()| free_port());
        let listeners =
            format!("PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl},SSL://127.0.0.1:{ssl}");
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let users = [ADMIN, ALICE].map(|(name, password)| format!("user_{name}=\"{password}\"")).join(" ");
        let (keys, trust) = (fixture("broker.p12"), fixture("trust.p12"));
        let settings = format!(
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\n\
             offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n\
             ssl.keystore.location={keys}\nssl.keystore.type=PKCS12\nssl.keystore.password=changeit\n\
             ssl.truststore.location={trust}\nssl.truststore.type=PKCS12\nssl.truststore.password=changeit\n\
             listener.name.ssl.ssl.client.auth=requested\n\
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER\n\
             listener.name.sasl_plaintext.plain.sasl.jaas.config={module} {users};\n\
             listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=\
             org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
             unsecuredLoginStringClaim_sub=admin;\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:admin;User:ANONYMOUS\n\
             logbus.admin.listener=127.0.0.1:{admin}\nlogbus.audit.file=@HOME/audit.json\n{}",
            more.join("\n")
        );

        let builder = NodeBuilder::standalone().cluster_id("5L6g3nShT-eMCtK--X86sw");
        let mut node = builder.listeners(&listeners).properties(&settings).env(env).start();
        node.wait_for_live_broker(plain);
        SecuredNode { node, plain, sasl, ssl, admin }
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
}

impl Deref for SecuredNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl DerefMut for SecuredNode {
    fn deref_mut(&mut self) -> &mut Node {
        &mut self.node
    }
}
