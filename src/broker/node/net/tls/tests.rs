//! Tests both TLS transports, user space and kTLS, against a client on a real socket.

use std::fs::File;

use bytes::Bytes;
use smallvec::SmallVec;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::api::response::{Chunk, Response};
use logbus_client::Properties;
use logbus_client::security::Tls;
use logbus_credentials::ListenerTls;
use logbus_log::FileSlice;
use logbus_model::{self as model, Offset};

use crate::skip;

type Client = tokio_rustls::client::TlsStream<TcpStream>;

/// A TLS transport under test.
trait TestTransport: Transport + Sized {
    /// Returns `None` if this machine does not support the transport.
    fn from_connection(connection: TlsConnection) -> Option<Self>;
}

impl TestTransport for TlsStream {
    fn from_connection(connection: TlsConnection) -> Option<TlsStream> {
        Some(TlsStream::new(connection))
    }
}

impl TestTransport for KernelStream {
    fn from_connection(connection: TlsConnection) -> Option<KernelStream> {
        let offloaded = KernelStream::offload(connection, KernelTls::probe()?).unwrap();
        Some(offloaded.unwrap_or_else(|_| panic!("the kernel has kTLS, but the connection was not offloaded")))
    }
}

async fn pair<T: TestTransport>() -> Option<(T, Client)> {
    let file = |name| format!("{}/../../../tests/data/fixtures/tls/{name}", env!("CARGO_MANIFEST_DIR"));
    let mut own = model::Properties::default();
    own.set("ssl.keystore.location", &file("broker.pem"));
    own.set("ssl.keystore.type", "PEM");
    let config = ListenerTls::new(&own).unwrap().config;
    let mut trust = Properties::default();
    trust.set("ssl.truststore.location", file("ca.pem"));
    trust.set("ssl.truststore.type", "PEM");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let tls = Tls::from_properties(&trust).unwrap();
    let accepted = listener.accept().await.unwrap().0;
    let (server, client) =
        tokio::join!(TlsConnection::accept(accepted, config, true), tls.connect("localhost:1", socket));
    let server = server.unwrap();
    let mut client = client.unwrap();
    // Client data may arrive together with the end of the handshake.
    let server = T::from_connection(server);
    if server.is_none() {
        skip::skip("kernel TLS", "no kernel TLS module");
        client.shutdown().await.unwrap();
    }
    Some((server?, client))
}

/// Receives `count` bytes, at most `max_read` at a time.
async fn receive(server: &mut impl Transport, count: usize, max_read: usize) -> Vec<u8> {
    let mut got = Vec::new();
    while got.len() < count {
        server.readable().await.unwrap();
        match server.receive((&mut got).limit(max_read)) {
            Ok(n) => assert!(n > 0, "the stream ended after {} bytes", got.len()),
            Err(e) => assert_eq!(e.kind(), io::ErrorKind::WouldBlock),
        }
    }
    got
}

async fn send(server: &mut impl Transport, response: Response) {
    let mut outbox = Outbox::default();
    outbox.push(response).unwrap();
    while !matches!(server.send(&mut outbox).unwrap(), Progress::Done) {
        server.writable().await.unwrap();
    }
    assert!(outbox.is_empty() && !server.has_unsent());
}

fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|n| (n / 7) as u8 ^ n as u8).collect()
}

/// Writes a file, and returns a function from a position and a length to that range of it.
fn file_ranges(content: &[u8]) -> impl Fn(usize, usize) -> Chunk + use<> {
    let mut file = tempfile::tempfile().unwrap();
    io::Write::write_all(&mut file, content).unwrap();
    let file: Arc<File> = Arc::new(file);
    move |position, len| {
        Chunk::File(FileSlice {
            file: Arc::clone(&file),
            position: position as u64,
            len,
            segment_base: Offset(0),
            hot: true,
            upper_bound: Offset(1),
            unchecked: None,
        })
    }
}

#[tokio::test]
async fn buffers_excess_data_without_needing_a_socket_event() {
    check_waiting::<TlsStream>().await;
    check_waiting::<KernelStream>().await;
}

async fn check_waiting<T: TestTransport>() {
    for max_read in [700, 20_000, 1 << 20] {
        let Some((mut server, mut client)) = pair::<T>().await else { return };
        let sent = pattern(100_000);
        client.write_all(&sent).await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(receive(&mut server, sent.len(), max_read).await, sent);
        server.readable().await.unwrap();
        assert_eq!(server.receive(&mut Vec::new()).unwrap(), 0, "the client sent close_notify");
    }
}

#[tokio::test]
async fn updates_keys_between_requests() {
    check_new_keys::<TlsStream>().await;
    check_new_keys::<KernelStream>().await;
}

async fn check_new_keys<T: TestTransport>() {
    let Some((mut server, mut client)) = pair::<T>().await else { return };
    for round in 0..40 {
        client.get_mut().1.refresh_traffic_keys().unwrap();
        let sent = pattern(1000 + round * 997);
        client.write_all(&sent).await.unwrap();
        client.flush().await.unwrap();
        let got = receive(&mut server, sent.len(), 16_000).await;
        send(&mut server, Response { chunks: SmallVec::from([Chunk::Bytes(got.into())]), errors: None }).await;
        let mut back = vec![0; sent.len()];
        client.read_exact(&mut back).await.unwrap();
        assert!(back == sent, "round {round}");
    }
}

#[tokio::test]
async fn sends_bytes_and_file_ranges_to_a_slow_client() {
    check_ranges::<TlsStream>().await;
    check_ranges::<KernelStream>().await;
}

async fn check_ranges<T: TestTransport>() {
    let Some((mut server, mut client)) = pair::<T>().await else { return };
    let content = pattern(9 << 20);
    let range = file_ranges(&content);
    let bytes = |text: &'static [u8]| Chunk::Bytes(Bytes::from_static(text));
    let chunks =
        SmallVec::from([bytes(b"head"), range(5, 8 << 20), bytes(b"between"), range(0, 30_000), bytes(b"end")]);
    let expected = [b"head", &content[5..5 + (8 << 20)], b"between", &content[..30_000], b"end"].concat();
    let reader = logbus_tasks::spawn(async move {
        let mut got = vec![0; expected.len()];
        client.read_exact(&mut got).await.unwrap();
        assert!(got == expected);
        client
    });
    send(&mut server, Response { chunks, errors: None }).await;
    let mut client = reader.await.unwrap();
    drop(server);
    assert_eq!(client.read(&mut [0; 10]).await.unwrap(), 0, "the stream ends with close_notify");
}

#[tokio::test]
async fn an_exhausted_kernel_key_is_replaced_within_a_response_or_ends_the_connection() {
    let Some((mut server, mut client)) = pair::<KernelStream>().await else { return };
    let content = pattern(9 << 20);
    let range = file_ranges(&content);
    let chunks = content.chunks(100_001).enumerate().flat_map(|(n, part)| {
        [Chunk::Bytes(Bytes::copy_from_slice(&part[..61])), range(n * 100_001 + 61, part.len() - 61)]
    });
    let mut outbox = Outbox::default();
    outbox.push(Response { chunks: chunks.collect(), errors: None }).unwrap();
    if !server.exhaust_key() {
        assert!(server.send(&mut outbox).unwrap_err().to_string().contains("key usage limit"));
        drop(server);
        assert_eq!(client.read(&mut [0; 10]).await.unwrap(), 0);
        return;
    }
    // The client reads only when the socket is full, so that key updates meet partly sent records.
    let mut got = Vec::new();
    while !outbox.is_empty() {
        server.exhaust_key();
        if matches!(server.send(&mut outbox).unwrap(), Progress::Blocked) {
            tokio::select! {
                biased;
                ready = server.writable() => ready.unwrap(),
                read = client.read_buf(&mut got) => assert!(read.unwrap() > 0),
            }
        }
    }
    client.take((content.len() - got.len()) as u64).read_to_end(&mut got).await.unwrap();
    assert!(got == content);
}

#[tokio::test]
async fn fails_on_a_corrupt_record() {
    check_damage::<TlsStream>().await;
    check_damage::<KernelStream>().await;
}

async fn check_damage<T: TestTransport>() {
    let Some((mut server, mut client)) = pair::<T>().await else { return };
    // Write directly to the socket, bypassing the client's TLS.
    client.get_mut().0.write_all(&[0x17, 3, 3, 0, 40]).await.unwrap();
    client.get_mut().0.write_all(&[7; 40]).await.unwrap();
    let error = loop {
        server.readable().await.unwrap();
        match server.receive(&mut Vec::new()) {
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => {}
            outcome => break outcome.unwrap_err(),
        }
    };
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
}

#[test]
fn probe_agrees_with_tcp_available_ulp() {
    let probed = KernelTls::probe();
    eprintln!("kernel TLS: {probed:?}");
    let known = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_available_ulp").unwrap_or_default();
    let is_usable = !logbus_platform::IS_PORTABLE && known.split_whitespace().any(|name| name == "tls");
    assert_eq!(probed.is_some(), is_usable, "{probed:?} and {known:?}");
}
