//! Server Name Indication (SNI). Proxies route connections by it, so it must be the host name that the user typed.

use std::io::Read as _;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use logbus_client::Properties;
use logbus_client::security::Tls;

use crate::support::harness::{command_result, logbus};
use crate::support::tls_proxy::fixture;

/// A listener that records the server name in each ClientHello and then closes the connection.
struct SniRecorder {
    port: u16,
    names: Arc<Mutex<Vec<Option<String>>>>,
}

impl SniRecorder {
    fn start() -> SniRecorder {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let names = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&names);
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                seen.lock().unwrap().extend(client_hello(&mut socket).map(|hello| server_name(&hello)));
            }
        });
        SniRecorder { port, names }
    }

    fn take(&self) -> Vec<Option<String>> {
        std::mem::take(&mut *self.names.lock().unwrap())
    }
}

/// Reads the first record and returns it if it is a TLS ClientHello.
fn client_hello(socket: &mut TcpStream) -> Option<Vec<u8>> {
    let mut head = [0; 5];
    socket.read_exact(&mut head).ok()?;
    let mut record = vec![0; usize::from(u16::from_be_bytes([head[3], head[4]]))];
    socket.read_exact(&mut record).ok()?;
    (head[0] == 22 && record[0] == 1).then_some(record)
}

/// Returns the `server_name` extension (RFC 6066) of a ClientHello.
fn server_name(hello: &[u8]) -> Option<String> {
    let number =
        |at: usize, size: usize| hello[at..at + size].iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    // Skip the type, length, version and random, then the length-prefixed session id, cipher suites and compression
    // methods.
    let mut at = 4 + 2 + 32;
    for size in [1, 2, 1] {
        at += size + number(at, size);
    }
    at += 2;
    while at + 4 <= hello.len() {
        let (kind, length) = (number(at, 2), number(at + 2, 2));
        if kind == 0 {
            let name = at + 4 + 5;
            return Some(String::from_utf8(hello[name..at + 4 + length].to_vec()).unwrap());
        }
        at += 4 + length;
    }
    None
}

#[test]
fn host_names_are_sent_as_typed_and_ip_addresses_are_not_sent() {
    let recorder = SniRecorder::start();
    let mut properties = Properties::default();
    properties.set("ssl.truststore.location", fixture("ca.pem"));
    properties.set("ssl.truststore.type", "PEM");
    let tls = Tls::from_properties(&properties).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (typed, sent) in [
        ("kafka.example.org:9093", Some("kafka.example.org")),
        ("Kafka.Example.org:9093", Some("Kafka.Example.org")),
        // RFC 6066 requires the name without a trailing dot.
        ("kafka.example.org.:9093", Some("kafka.example.org")),
        ("b-1_alias.internal:9093", Some("b-1_alias.internal")),
        ("broker-1:9093", Some("broker-1")),
        ("127.0.0.1:9093", None),
        ("[::1]:9093", None),
    ] {
        runtime.block_on(async {
            let socket = tokio::net::TcpStream::connect(("127.0.0.1", recorder.port)).await.unwrap();
            tls.connect(typed, socket).await.expect_err("the listener closes the connection");
        });
        assert_eq!(recorder.take(), [sent.map(str::to_owned)], "{typed}");
    }
}

#[test]
fn tools_send_the_name_of_the_bootstrap_server() {
    let recorder = SniRecorder::start();
    let settings = tempfile::NamedTempFile::new().unwrap();
    let text =
        format!("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n", fixture("ca.pem"));
    std::fs::write(settings.path(), text).unwrap();
    for (typed, sent) in [("localhost", Some("localhost")), ("127.0.0.1", None)] {
        let mut command = logbus(["topics", "list", "--timeout", "2s", "-b"]);
        command.arg(format!("{typed}:{}", recorder.port)).arg("--command-config").arg(settings.path());
        assert_ne!(command_result(command.output().unwrap()).code, 0);
        let names = recorder.take();
        assert!(!names.is_empty() && names.iter().all(|name| name.as_deref() == sent), "{typed}: {names:?}");
    }
}
