//! An HTTP server on loopback whose responses a test scripts.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A request that the server received.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    pub path: String,
    pub query: String,
    /// The headers, with lowercase names.
    headers: BTreeMap<String, String>,
    pub body: String,
}

impl Request {
    /// Returns a header, or an empty string.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// Returns a parameter of the query or the form, still encoded, or an empty string.
    pub fn parameter(&self, name: &str) -> &str {
        let mut pairs = self.query.split('&').chain(self.body.split('&')).filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map_or("", |(_, value)| value)
    }
}

/// A running server. It stops when the test process exits.
pub struct MockHttp {
    pub url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl MockHttp {
    pub fn start(respond: impl Fn(&Request) -> (u16, String) + Send + 'static) -> MockHttp {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                let Some(request) = read_request(&socket) else { continue };
                let (status, body) = respond(&request);
                seen.lock().unwrap().push(request);
                let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\nConnection: close", body.len());
                // The client may have stopped waiting.
                let _ = socket.write_all(format!("{head}\r\n\r\n{body}").as_bytes());
            }
        });
        MockHttp { url, requests }
    }

    /// Returns the requests since the last call.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut *self.requests.lock().unwrap())
    }
}

fn read_request(socket: &TcpStream) -> Option<Request> {
    let mut input = BufReader::new(socket);
    let mut lines = input.by_ref().lines().map_while(Result::ok);
    let first = lines.next()?;
    let (method, target) = first.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let header = |line: String| line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value.to_owned()));
    let headers: BTreeMap<_, _> = lines.map_while(header).collect();
    let mut body = vec![0; headers.get("content-length").map_or(Some(0), |length| length.parse().ok())?];
    input.read_exact(&mut body).ok()?;
    let (method, path, query) = (method.to_owned(), path.to_owned(), query.to_owned());
    Some(Request { method, path, query, headers, body: String::from_utf8(body).ok()? })
}
