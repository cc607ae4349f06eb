//! Unauthenticated connections: a node serves only a few requests on them and spends few resources on them.

mod mutator;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use logbus_model::base64_encode;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::list_groups::ListGroupsRequest;

use self::mutator::{Mutator, tls_client};
use super::logins::raw_connection::RawConnection;
use super::oauth::provider;
use super::secured_node::{ALICE, SecuredNode};
use crate::support::harness::{test_timeout, wait_until};
use crate::support::mutation::{SeededRng, fuzz_rounds};

/// Returns the number of open files of a process and its resident memory in KiB.
fn resource_usage(pid: u32) -> (usize, usize) {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count();
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    (files, memory.trim().trim_end_matches(" kB").parse().unwrap())
}

/// Returns whether the node serves clients on both the SASL and the TLS listener.
fn serves(node: &SecuredNode) -> bool {
    let mut alice = RawConnection::connect(node.sasl);
    let is_authenticated =
        alice.plain(ALICE.0, ALICE.1).error_code == 0 && alice.send(&ListGroupsRequest::default(), 4).is_some();
    let mut client = tls_client(false);
    let mut socket = TcpStream::connect(("127.0.0.1", node.ssl)).unwrap();
    socket.set_read_timeout(Some(test_timeout())).unwrap();
    let mut secured = rustls::Stream::new(&mut client, &mut socket);
    // ApiVersions, version 0, without a client id.
    let sent = secured.write_all(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff]);
    let mut head = [0; 10];
    is_authenticated && sent.and_then(|()| secured.read_exact(&mut head)).is_ok() && head[4..] == [0, 0, 0, 1, 0, 0]
}

#[test]
fn only_api_versions_and_sasl_handshake_are_served_before_authentication() {
    let node = SecuredNode::start(&[], &[]);
    for key in ApiKey::ALL {
        let head = [key.code().to_be_bytes(), key.versions().start().to_be_bytes()].concat();
        let mut connection = RawConnection::connect(node.sasl);
        connection.send_frame(&[&head[..], &[0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]].concat());
        let is_open = matches!(key, ApiKey::ApiVersions | ApiKey::SaslHandshake);
        assert_eq!(connection.read_frame().is_some(), is_open, "{key}");
    }
}

#[test]
fn unauthenticated_connections_use_at_most_64_kib_and_time_out() {
    const CONNECTIONS: usize = 400;
    let node = SecuredNode::start(&[], &[]);
    assert!(serves(&node));
    let (files, before) = resource_usage(node.pid());
    // The largest accepted frame, without its last bytes.
    let frame = [&65_536u32.to_be_bytes()[..], &vec![0; 65_000]].concat();
    let connections: Vec<TcpStream> = (0..CONNECTIONS)
        .map(|_| {
            let mut connection = TcpStream::connect(("127.0.0.1", node.sasl)).unwrap();
            connection.write_all(&frame).unwrap();
            connection
        })
        .collect();
    assert!(serves(&node), "other clients must still be served");
    let (_, after) = resource_usage(node.pid());
    // The extra 16 KiB are for the task and the socket.
    assert!(after.saturating_sub(before) / CONNECTIONS <= 64 + 16, "{before} KiB grew to {after} KiB");
    let mut larger = TcpStream::connect(("127.0.0.1", node.sasl)).unwrap();
    larger.write_all(&65_537u32.to_be_bytes()).unwrap();
    assert_eq!(larger.read(&mut [0]).unwrap_or(0), 0, "a larger frame must be rejected by its length prefix");
    // The broker closes the connections while the clients stay idle.
    assert!(wait_until(|| resource_usage(node.pid()).0 <= files), "{:?}", resource_usage(node.pid()));
    drop(connections);
}

#[test]
#[ignore = "slow: make test-full"]
fn corrupt_handshakes_sasl_messages_and_tokens_are_rejected_while_other_clients_are_served() {
    let home = tempfile::tempdir().unwrap();
    let keys = home.path().join("keys.json");
    fs::write(&keys, provider::keys()).unwrap();
    let url = format!("file:{}", keys.display());
    let oauth = "org.apache.kafka.common.security.oauthbearer";
    let listener = "listener.name.sasl_plaintext.oauthbearer";
    let settings = [
        &format!("{listener}.sasl.server.callback.handler.class={oauth}.OAuthBearerValidatorCallbackHandler"),
        &format!("sasl.oauthbearer.jwks.endpoint.url={url}"),
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.oauthbearer.expected.issuer=https://idp.example",
        // The delay against password guessing would only slow down this test.
        "connection.failed.authentication.delay.ms=0",
    ];
    let allowed = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}");
    let node = SecuredNode::start(&settings, &[("KAFKA_OPTS", &allowed)]);
    let token = provider::token("alice", "kafka", 3600);
    let send_token = |token: &str| {
        let mut line = RawConnection::connect(node.sasl);
        line.handshake("OAUTHBEARER", 1);
        line.authenticate(format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes())
    };
    let good = send_token(&token);
    assert!(good.error_code == 0 && good.auth_bytes.is_empty(), "{good:?}");

    let mutator = Mutator { sasl: node.sasl, ssl: node.ssl, token };
    let rounds = fuzz_rounds(3_000);
    let send = |seed: u64, count: u64| {
        let mut dice = SeededRng(seed);
        (0..count).for_each(|_| mutator.send(&mut dice));
    };
    send(17, rounds / 6);
    assert!(serves(&node));
    let (files, before) = resource_usage(node.pid());
    let (is_done, served) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                assert!(serves(&node), "after {} successful checks", served.load(Ordering::Relaxed));
                served.fetch_add(1, Ordering::Relaxed);
            }
        });
        send(23, rounds);
        is_done.store(true, Ordering::Relaxed);
    });
    assert!(served.into_inner() > 0);
    assert!(
        wait_until(|| resource_usage(node.pid()).0 <= files),
        "{files} files grew to {:?}",
        resource_usage(node.pid())
    );
    let (_, after) = resource_usage(node.pid());
    assert!(after < before + 16 * 1024, "{before} KiB grew to {after} KiB");
    let log = node.log();
    assert!(!log.contains("panicked"), "{log}");
    let refusals = ["authentication failed: ", "TLS handshake failed", "connection closed"];
    let lines = log.lines().filter(|line| refusals.iter().any(|refusal| line.contains(refusal))).count();
    assert!(lines > 0 && lines as u64 <= rounds / 2, "{lines} log lines for {rounds} rejections");
}

#[test]
fn a_client_that_retries_a_wrong_password_neither_fills_the_log_nor_hides_others() {
    let node = SecuredNode::start(&["connection.failed.authentication.delay.ms=0"], &[]);
    let started = std::time::Instant::now();
    for _ in 0..30 {
        assert_ne!(RawConnection::connect(node.sasl).plain("alice", "guessed").error_code, 0);
    }
    assert_ne!(RawConnection::connect(node.sasl).plain("eve", "guessed").error_code, 0);

    assert!(wait_until(|| node.log().contains("more failed since the previous message")));
    let lines = node.log().matches("user=\"alice\"").count() as u64;
    assert!((1..=1 + started.elapsed().as_secs() / 60).contains(&lines), "{}", node.log());
}

#[test]
fn a_password_sent_as_the_user_name_is_not_logged() {
    let node = SecuredNode::start(&[], &[]);
    assert_ne!(RawConnection::connect(node.sasl).plain("typed-password", "x").error_code, 0);
    assert!(wait_until(|| node.log().contains("authentication failed: ")));
    let events = node.wait_for_events(&[("event", "login"), ("outcome", "denied")]);
    let texts = [node.log(), format!("{events:?}")];
    let hidden = ["typed-password".to_owned(), base64_encode(b"typed-password")];
    assert!(!texts.iter().any(|text| hidden.iter().any(|hidden| text.contains(hidden))), "{texts:?}");
}

#[test]
fn an_oversized_sasl_token_is_logged_with_the_setting_that_limits_it() {
    let node = SecuredNode::start(&["sasl.server.max.receive.size=1000"], &[]);
    let mut client = RawConnection::connect(node.sasl);
    client.handshake("PLAIN", 1);
    client.send_frame(&[0; 2000]);
    assert!(client.read_frame().is_none());
    assert!(wait_until(|| node.log().contains("frame of 2000 bytes")));
    let log = node.log();
    let line = log.lines().find(|line| line.contains("frame of 2000 bytes")).unwrap();
    assert!(line.contains("sasl.server.max.receive.size") && !line.contains("socket.request.max.bytes"), "{line}");
}

#[test]
fn an_unsupported_request_is_logged_once_for_each_client_with_its_client_id() {
    let node = SecuredNode::start(&[], &[]);
    let send = |port: u16, key: i16, client_id: &str| {
        let mut client = RawConnection::connect(port);
        let length = u16::try_from(client_id.len()).unwrap().to_be_bytes();
        client.send_frame(&[&key.to_be_bytes()[..], &[0, 0, 0, 0, 0, 1], &length, client_id.as_bytes()].concat());
        assert!(client.read_frame().is_none());
    };
    let list_offsets = ApiKey::ListOffsets.code();
    (0..30).for_each(|_| send(node.plain, list_offsets, "old-app"));
    send(node.plain, list_offsets, "other-app");
    send(node.plain, 999, "unknown-api");
    send(node.sasl, list_offsets, "no-sasl");
    for (client_id, reason) in [
        ("other-app", "version 0 of ListOffsets is not supported"),
        ("unknown-api", "API key 999 is not supported"),
        ("no-sasl", "unexpected ListOffsets request before SASL authentication"),
        ("old-app", "version 0 of ListOffsets is not supported"),
    ] {
        let lines = || node.log().lines().filter(|line| line.contains(client_id) && line.contains(reason)).count();
        assert!(wait_until(|| lines() > 0), "{client_id}");
        assert_eq!(lines(), 1, "{client_id}");
    }
}
