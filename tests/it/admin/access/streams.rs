//! Streams end with the access of their caller.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;

use super::{CONSOLE, Client, ROLES, Setup, basic, password_line};
use crate::support::harness::{Broker, test_timeout};

/// A chunked request that stays open.
pub(super) struct Stream(TcpStream);

impl Stream {
    pub(super) fn open(client: &Client, method: &str, path: &str) -> Stream {
        let mut socket = TcpStream::connect(&client.authority).unwrap();
        socket.set_read_timeout(Some(test_timeout())).unwrap();
        let body =
            if method == "GET" { "" } else { "Content-Type: application/json\r\nTransfer-Encoding: chunked\r\n" };
        write!(socket, "{method} {path} HTTP/1.1\r\nHost: {}\r\n{}{body}\r\n", client.authority, client.headers)
            .unwrap();
        Stream(socket)
    }

    fn produce(&mut self) {
        let record = json!({"value": {"type": "STRING", "data": "x"}}).to_string();
        write!(self.0, "{:x}\r\n{record}\r\n", record.len()).unwrap();
    }

    /// Returns what arrives up to and including a text.
    pub(super) fn read_until(&mut self, end: &str) -> String {
        let mut text = Vec::new();
        while !text.ends_with(end.as_bytes()) {
            let mut byte = [0];
            self.0.read_exact(&mut byte).unwrap_or_else(|e| panic!("{e}: {}", String::from_utf8_lossy(&text)));
            text.extend(byte);
        }
        String::from_utf8(text).unwrap()
    }
}

#[test]
fn streams_end_when_their_user_is_removed_or_signs_out() {
    let broker = Broker::start();
    let setup = Setup::start(&broker.bootstrap(), ROLES);
    let (script, browser) = (setup.client(&basic("operator")), setup.client(CONSOLE).sign_in("admin", "admin-secret"));
    script.wait_for_cluster();
    assert_eq!(script.post("/v3/clusters/prod/topics", &json!({"topic_name": "t"})).status, 201);
    let [mut removed, mut signed_out] = [&script, &browser].map(|client| {
        let mut records = Stream::open(client, "POST", "/v3/clusters/prod/topics/t/records");
        let mut events = Stream::open(client, "GET", "/v3/clusters/prod/events");
        records.produce();
        records.read_until("\"error_code\":200");
        events.read_until("text/event-stream");
        (records, events)
    });
    let assert_ended = |(records, events): &mut (Stream, Stream)| {
        assert!(records.read_until("later records were not written").contains("\"error_code\":401"));
        events.read_until("\r\n0\r\n\r\n");
    };
    fs::write(setup.path("users.htpasswd"), password_line("admin", "admin-secret")).unwrap();
    assert_ended(&mut removed);
    signed_out.0.produce();
    signed_out.0.read_until("\"error_code\":200");
    assert_eq!(browser.send("DELETE", "/api/session", "").status, 200);
    assert_ended(&mut signed_out);
}

#[test]
fn a_session_of_another_replica_is_explained() {
    let broker = super::HungBroker::start();
    let [first, second] = [(); 2].map(|()| Setup::start(&broker.bootstrap(), ROLES));
    let session = first.client(CONSOLE).sign_in("admin", "admin-secret");
    let reply = second.client(&session.headers).get("/api/clusters");
    assert!(reply.status == 401 && reply.body.contains("sticky sessions"), "{}", reply.body);
    assert!(!second.client(CONSOLE).get("/api/clusters").body.contains("sticky"));
}
