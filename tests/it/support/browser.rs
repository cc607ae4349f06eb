//! Drives a headless Chromium through the DevTools protocol.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use super::harness::{free_port, skip, test_timeout, wait_until};

/// Lists the open tabs. Reads by `Content-Length`, because the browser keeps the connection open after the response.
fn tabs(authority: &str) -> std::io::Result<Value> {
    let mut stream = BufReader::new(TcpStream::connect(authority)?);
    write!(stream.get_mut(), "GET /json/list HTTP/1.1\r\nHost: {authority}\r\n\r\n")?;
    let (mut line, mut length) = (String::new(), 0);
    while stream.read_line(&mut line)? > 2 {
        let header = line.to_ascii_lowercase();
        length = header.strip_prefix("content-length:").and_then(|n| n.trim().parse().ok()).unwrap_or(length);
        line.clear();
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body)?;
    Ok(serde_json::from_slice(&body).unwrap_or_default())
}

/// A browser tab.
pub struct Tab {
    browser: Child,
    socket: TcpStream,
    request_id: u64,
    _profile: tempfile::TempDir,
}

impl Tab {
    /// Opens a URL, or prints a skip message and returns `None` if Chromium is missing.
    pub fn open(test: &str, address: &str) -> Option<Tab> {
        let (profile, port) = (tempfile::tempdir().unwrap(), free_port());
        let mut browser = Command::new("chromium");
        browser.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"]);
        browser.arg(format!("--remote-debugging-port={port}"));
        browser.arg(format!("--user-data-dir={}", profile.path().display())).arg(address);
        let Ok(browser) = browser.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
            skip(test, "no chromium");
            return None;
        };
        let authority = format!("127.0.0.1:{port}");
        let mut url = None;
        wait_until(|| {
            let tabs = tabs(&authority).unwrap_or_default();
            let page = tabs.as_array().into_iter().flatten().find(|tab| tab["type"] == "page").cloned();
            url = page.and_then(|page| page["webSocketDebuggerUrl"].as_str().map(str::to_owned));
            url.is_some()
        });
        let url = url.expect("the browser lists its page");
        let path = url.strip_prefix(&format!("ws://{authority}")).unwrap();
        let mut socket = TcpStream::connect(&authority).unwrap();
        socket.set_read_timeout(Some(test_timeout())).unwrap();
        let key = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
        write!(socket, "GET {path} HTTP/1.1\r\nHost: {authority}\r\n{key}\r\n\r\n").unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            socket.read_exact(&mut byte).unwrap();
            head.push(byte[0]);
        }
        assert!(head.starts_with(b"HTTP/1.1 101"), "{}", String::from_utf8_lossy(&head));
        Some(Tab { browser, socket, request_id: 0, _profile: profile })
    }

    /// Evaluates a script in the page and returns its value.
    pub fn run(&mut self, script: &str) -> Value {
        self.request_id += 1;
        let parameters = json!({"expression": script, "returnByValue": true});
        let message = json!({"id": self.request_id, "method": "Runtime.evaluate", "params": parameters}).to_string();
        // A single WebSocket text frame with an all-zero mask.
        let mut frame = vec![0x81, 0x80 | 126];
        frame.extend(u16::try_from(message.len()).unwrap().to_be_bytes());
        frame.extend([0; 4]);
        frame.extend(message.as_bytes());
        self.socket.write_all(&frame).unwrap();
        loop {
            let response = self.receive();
            if response["id"] == self.request_id {
                return response["result"]["result"]["value"].clone();
            }
        }
    }

    /// Waits until the page contains `text`.
    pub fn wait_for_text(&mut self, text: &str) {
        let mut seen = Value::Null;
        let found = wait_until(|| {
            seen = self.run("document.body.innerText");
            seen.as_str().is_some_and(|seen| seen.contains(text))
        });
        assert!(found, "{text}: {seen}");
    }

    fn receive(&mut self) -> Value {
        let mut head = [0; 2];
        self.socket.read_exact(&mut head).unwrap();
        let bytes = match head[1] {
            126 => 2,
            127 => 8,
            short => return self.read(usize::from(short)),
        };
        let mut length = [0; 8];
        self.socket.read_exact(&mut length[8 - bytes..]).unwrap();
        self.read(usize::try_from(u64::from_be_bytes(length)).unwrap())
    }

    fn read(&mut self, length: usize) -> Value {
        let mut text = vec![0; length];
        self.socket.read_exact(&mut text).unwrap();
        serde_json::from_slice(&text).unwrap_or_default()
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        let _ = self.browser.kill();
        let _ = self.browser.wait();
    }
}
