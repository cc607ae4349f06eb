//! Authentication, roles and the audit log.

mod audit;
mod config;
mod kafka;
pub(super) mod mcp;
mod oidc;
mod passwords;
mod proxy;
mod query;
mod registry;
mod roles;
mod rotation;
mod scopes;
mod streams;
mod teams;
mod tiers;

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::wait_until;
use crate::support::http::{HttpResponse, exchange};
use logbus_model::base64_encode;

const CONSOLE: &str = "X-Requested-With: logbus\r\n";
/// The users in the password file. Each has the password `NAME-secret`.
const USERS: [&str; 4] = ["viewer", "reader", "operator", "admin"];
const ROLES: &str = "access:
  password_file: users.htpasswd
  users:
    reader: {read_records: true}
    operator: {role: operator}
    admin: {role: admin}
";

/// A broker that accepts connections and never responds.
struct HungBroker(TcpListener);

impl HungBroker {
    fn start() -> HungBroker {
        HungBroker(TcpListener::bind("127.0.0.1:0").unwrap())
    }

    fn bootstrap(&self) -> String {
        self.0.local_addr().unwrap().to_string()
    }
}

fn password_line(user: &str, password: &str) -> String {
    format!("{user}:{}\n", bcrypt::hash(password, 4).unwrap())
}

fn basic_with(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}\r\n", base64_encode(format!("{user}:{password}").as_bytes()))
}

fn basic(user: &str) -> String {
    basic_with(user, &format!("{user}-secret"))
}

/// A daemon with a config file, a password file and an audit file.
struct Setup {
    daemon: AdminDaemon,
    home: tempfile::TempDir,
}

impl Setup {
    /// Starts a daemon for one cluster, named `prod`, with further lines of YAML.
    fn start(bootstrap: &str, yaml: &str) -> Setup {
        Setup::with(&format!("clusters: [{{name: prod, bootstrap_servers: '{bootstrap}'}}]\n{yaml}"))
    }

    fn with(yaml: &str) -> Setup {
        let home = tempfile::tempdir().unwrap();
        let users = USERS.map(|user| password_line(user, &format!("{user}-secret")));
        fs::write(home.path().join("users.htpasswd"), users.concat()).unwrap();
        let config = home.path().join("admin.yaml");
        fs::write(&config, format!("audit_file: audit.json\n{yaml}")).unwrap();
        Setup { daemon: AdminDaemon::start(&["--config", config.to_str().unwrap()]), home }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn client(&self, headers: &str) -> Client {
        Client { authority: self.daemon.authority().to_owned(), headers: headers.to_owned() }
    }

    fn audit_text(&self) -> String {
        fs::read_to_string(self.path("audit.json")).unwrap()
    }

    fn audit_events(&self) -> Vec<Value> {
        self.audit_text().split_inclusive('\n').filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Waits for an audit event with these fields.
    fn audited(&self, fields: &Value) -> Value {
        let matches = |event: &Value| fields.as_object().unwrap().iter().all(|(name, value)| event[name] == *value);
        assert!(wait_until(|| self.audit_events().iter().any(matches)), "no {fields} in\n{}", self.audit_text());
        self.audit_events().into_iter().find(matches).unwrap()
    }
}

/// Sends the same headers with every request.
struct Client {
    authority: String,
    headers: String,
}

/// A response with its headers.
struct Reply {
    head: String,
    response: HttpResponse,
}

impl std::ops::Deref for Reply {
    type Target = HttpResponse;

    fn deref(&self) -> &HttpResponse {
        &self.response
    }
}

impl Reply {
    fn header(&self, name: &str) -> &str {
        let value = self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no {name} in\n{}\n{}", self.head, self.body))
    }

    /// Returns the header line with which a browser sends back the cookies that were set.
    fn cookies(&self) -> String {
        let set = self.head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        format!("Cookie: {}\r\n", set.collect::<Vec<_>>().join("; "))
    }
}

impl Client {
    fn send(&self, method: &str, path: &str, body: &str) -> Reply {
        let headers = format!("Host: {}\r\n{}", self.authority, self.headers);
        let (head, response) = exchange(&self.authority, method, path, body, &headers).unwrap();
        Reply { head, response }
    }

    fn get(&self, path: &str) -> Reply {
        self.send("GET", path, "")
    }

    fn post(&self, path: &str, body: &Value) -> Reply {
        self.send("POST", path, &body.to_string())
    }

    fn with(&self, headers: &str) -> Client {
        Client { authority: self.authority.clone(), headers: format!("{}{headers}", self.headers) }
    }

    /// Returns this client with a session cookie.
    fn sign_in(&self, user: &str, password: &str) -> Client {
        let reply = self.post("/api/session", &json!({"username": user, "password": password}));
        assert_eq!(reply.status, 200, "{}", reply.body);
        self.with(&reply.cookies())
    }

    /// Waits until the cluster `prod` has responded to the daemon.
    fn wait_for_cluster(&self) {
        let topics = || self.get("/v3/clusters/prod/topics");
        assert!(wait_until(|| topics().status == 200), "{}", topics().body);
    }
}
