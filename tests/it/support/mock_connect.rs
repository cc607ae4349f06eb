//! A mock of a Kafka Connect worker's REST API, on a free loopback port.
//!
//! Its plugin [`SINK_CLASS`] requires `topics` and declares `licence` with the type PASSWORD. The transformation and
//! converter `Cipher` declares `pin` with that type, and the class `Missing` is not installed.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

/// The class of the only connector plugin.
pub const SINK_CLASS: &str = "org.apache.kafka.connect.file.FileStreamSinkConnector";
/// The root cause in the trace after [`MockConnect::fail_task`].
pub const CAUSE: &str = "NoSuchFileException: /data/out.txt";
/// The cause that findings report after it.
pub const CLASSES: &str = "NoSuchFileException (in ConnectException)";

/// A running mock. Dropping it stops the server.
pub struct MockConnect {
    address: String,
    state: Arc<Mutex<MockState>>,
}

/// The state of a mock, which tests may read and change.
#[derive(Default)]
pub struct MockState {
    /// The connectors by name.
    pub connectors: BTreeMap<String, MockConnector>,
    /// Each request so far, as `METHOD /path`, with its `Authorization` header.
    pub requests: Vec<(String, Option<String>)>,
    /// The `Authorization` header that requests must have.
    pub authorization: Option<String>,
    /// The number of changes still to refuse because of a rebalance.
    pub rebalances: usize,
    /// Whether to close connections without a response.
    pub is_down: bool,
    /// Whether to apply changes, and then close the connection without a response.
    pub loses_responses: bool,
    /// Whether no connector has a status yet.
    pub omits_statuses: bool,
    is_stopped: bool,
}

/// A connector with one task.
pub struct MockConnector {
    /// The config, with its secrets.
    pub config: Value,
    /// The connector's state, such as `RUNNING`.
    pub state: &'static str,
    /// The trace, if the task has failed.
    pub trace: Option<String>,
    /// The offsets, in Connect's format.
    pub offsets: Vec<Value>,
}

impl MockConnect {
    /// Starts a worker without connectors.
    pub fn start() -> MockConnect {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = MockConnect { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let state = Arc::clone(&mock.state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| !state.lock().unwrap().is_stopped) {
                serve(&stream, &state);
            }
        });
        mock
    }

    /// Returns the address as `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the base URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Locks the state.
    pub fn state(&self) -> MutexGuard<'_, MockState> {
        self.state.lock().unwrap()
    }

    /// Adds a running sink of the topic `orders`, at offset 5 of partition 0, with more config keys.
    pub fn add_sink(&self, name: &str, more: &[(&str, &str)]) {
        let mut config = json!({"name": name, "connector.class": SINK_CLASS, "topics": "orders"});
        more.iter().for_each(|(key, value)| config[key] = json!(value));
        let offset =
            json!({"partition": {"kafka_partition": 0, "kafka_topic": "orders"}, "offset": {"kafka_offset": 5}});
        let connector = MockConnector { config, state: "RUNNING", trace: None, offsets: vec![offset] };
        self.state().connectors.insert(name.to_owned(), connector);
    }

    /// Fails a connector's task with [`CAUSE`].
    pub fn fail_task(&self, name: &str) {
        self.fail_task_with(name, &format!("java.nio.file.{CAUSE}"));
    }

    /// Fails a connector's task with a trace that has this root cause.
    pub fn fail_task_with(&self, name: &str, root_cause: &str) {
        let trace = format!(
            "org.apache.kafka.connect.errors.ConnectException: Exiting\n\tat a.Task.start(Task.java:1)\n\
             Caused by: {root_cause}\n\t... 9 more\n"
        );
        self.state().connectors.get_mut(name).unwrap().trace = Some(trace);
    }

    /// Makes a connector's task run again.
    pub fn recover(&self, name: &str) {
        self.state().connectors.get_mut(name).unwrap().trace = None;
    }

    /// Returns the requests that could have changed something.
    pub fn changes(&self) -> Vec<String> {
        self.state().requests.iter().map(|(line, _)| line.clone()).filter(|line| is_change(line)).collect()
    }
}

impl Drop for MockConnect {
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.is_stopped = true;
        }
        // Wakes the thread that waits for a connection.
        let _ = TcpStream::connect(&self.address);
    }
}

fn is_change(line: &str) -> bool {
    !line.starts_with("GET ") && !line.ends_with("/validate")
}

fn serve(mut stream: &TcpStream, state: &Mutex<MockState>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| {
        let mut fields = head.iter().filter_map(|line| line.split_once(": "));
        fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
    };
    let mut body = vec![0; header("content-length").map_or(Some(0), |length| length.parse().ok())?];
    reader.read_exact(&mut body).ok()?;
    let line = head.first()?.rsplit_once(' ')?.0;
    let mut state = state.lock().unwrap();
    state.requests.push((line.to_owned(), header("authorization")));
    let (status, body) = if state.is_down {
        return None;
    } else if state.authorization.is_some() && state.authorization != header("authorization") {
        error(401, "User cannot access the resource.")
    } else if state.rebalances > 0 && is_change(line) {
        state.rebalances -= 1;
        match state.rebalances % 2 {
            0 => error(409, "Cannot complete request because of a conflicting operation (e.g. worker rebalance)"),
            _ => error(500, "Request cannot be completed because a rebalance is expected"),
        }
    } else {
        state.respond(line, &serde_json::from_slice(&body).unwrap_or_default())
    };
    if state.loses_responses && is_change(line) {
        return None;
    }
    let body = body.to_string();
    write!(stream, "HTTP/1.1 {status} Mock\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len()).ok()
}

fn error(status: u16, message: &str) -> (u16, Value) {
    (status, json!({"error_code": status, "message": message}))
}

fn percent_decoded(segment: &str) -> String {
    let mut parts = segment.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
        bytes.extend(part[2..].bytes());
    }
    String::from_utf8(bytes).unwrap()
}

impl MockState {
    fn respond(&mut self, line: &str, body: &Value) -> (u16, Value) {
        let (method, target) = line.split_once(" /").unwrap();
        let path: Vec<String> = target.split('?').next().unwrap().split('/').map(percent_decoded).collect();
        match (method, &path.iter().map(String::as_str).collect::<Vec<_>>()[..]) {
            ("GET", ["connectors"]) if self.omits_statuses && target.contains("expand=status") => (200, json!({})),
            ("GET", ["connectors"]) => {
                let expanded = |c: &MockConnector| json!({"info": c.info(), "status": c.status()});
                (200, self.connectors.iter().map(|(name, c)| (name.clone(), expanded(c))).collect())
            }
            ("POST", ["connectors"]) => {
                let (name, config) = (body["name"].as_str().unwrap().to_owned(), body["config"].clone());
                if self.connectors.contains_key(&name) {
                    return error(409, &format!("Connector {name} already exists"));
                }
                self.connectors.insert(name, MockConnector { config, state: "RUNNING", trace: None, offsets: vec![] });
                (201, body.clone())
            }
            ("DELETE", ["connectors", name]) if self.connectors.remove(*name).is_some() => (200, Value::Null),
            (_, ["connectors", name, rest @ ..]) => match self.connectors.get_mut(*name) {
                Some(connector) => connector.respond(method, rest, body),
                None => error(404, &format!("Connector {name} not found")),
            },
            ("GET", ["connector-plugins"]) => (200, json!([{"class": SINK_CLASS, "type": "sink", "version": "4.1.0"}])),
            ("GET", ["connector-plugins", class, "config"]) if SINK_CLASS.ends_with(class) => {
                (200, json!([{"name": "file", "type": "STRING"}, {"name": "licence", "type": "PASSWORD"}]))
            }
            ("GET", ["connector-plugins", "Cipher", "config"]) => (200, json!([{"name": "pin", "type": "PASSWORD"}])),
            ("GET", ["connector-plugins", "Missing", "config"]) => error(404, "Unable to find plugin Missing"),
            ("PUT", ["connector-plugins", class, "config", "validate"]) if SINK_CLASS.ends_with(class) => {
                let errors = Vec::from_iter(body["topics"].is_null().then_some("Must configure topics"));
                (200, json!({"configs": [{"value": {"name": "topics", "errors": errors}}]}))
            }
            ("PUT", ["connector-plugins", ..]) => error(400, "Failed to find any class that implements Connector"),
            _ => error(404, "HTTP 404 Not Found"),
        }
    }
}

impl MockConnector {
    fn info(&self) -> Value {
        json!({"config": self.config, "type": "sink"})
    }

    fn status(&self) -> Value {
        let state = if self.trace.is_some() { "FAILED" } else { self.state };
        let task = json!({"id": 0, "state": state, "worker_id": "worker-1:8083", "trace": self.trace});
        let tasks = Vec::from_iter((self.state != "STOPPED" && self.config["tasks.max"] != "0").then_some(task));
        json!({"connector": {"state": self.state, "worker_id": "worker-1:8083"}, "tasks": tasks, "type": "sink"})
    }

    fn respond(&mut self, method: &str, path: &[&str], body: &Value) -> (u16, Value) {
        match (method, path) {
            ("GET", []) => return (200, self.info()),
            ("GET", ["status"]) => return (200, self.status()),
            ("GET", ["offsets"]) => return (200, json!({"offsets": self.offsets})),
            ("PUT", ["config"]) => self.config = body.clone(),
            ("PUT", ["pause"]) => self.state = "PAUSED",
            ("PUT", ["resume"]) => self.state = "RUNNING",
            ("PUT", ["stop"]) => (self.state, self.trace) = ("STOPPED", None),
            ("POST", ["restart"] | ["tasks", "0", "restart"]) => self.trace = None,
            (_, ["offsets"]) if self.state != "STOPPED" => {
                return error(400, "Connectors must be in the STOPPED state");
            }
            ("DELETE", ["offsets"]) => self.offsets.clear(),
            ("PATCH", ["offsets"]) => {
                for entry in body["offsets"].as_array().unwrap() {
                    self.offsets.retain(|old| old["partition"] != entry["partition"]);
                    self.offsets.extend((!entry["offset"].is_null()).then(|| entry.clone()));
                }
            }
            _ => return error(404, "HTTP 404 Not Found"),
        }
        (200, Value::Null)
    }
}
