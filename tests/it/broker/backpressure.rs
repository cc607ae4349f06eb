//! Backpressure on clients that exceed the in-flight limit or do not read responses. Every request eventually gets a
//! response, and the broker stays within its memory limits.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::{Barrier, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use logbus_model::{ErrorCode, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::codec::Reader;
use logbus_wire::header::RequestHeader;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use logbus_wire::schema::Message as _;

use crate::support::harness::{Broker, logbus, test_timeout, wait_until};
use crate::support::http::metric_value;
use crate::support::memory::MemoryGrowth;
use crate::support::syscall_fault::InjectedFault;

fn framed(key: ApiKey, version: i16, correlation_id: i32, body: &[u8]) -> Vec<u8> {
    framed_as("pressure", key, version, correlation_id, body)
}

fn framed_as(client_id: &str, key: ApiKey, version: i16, correlation_id: i32, body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    RequestHeader { api_key: key.code(), api_version: version, correlation_id, client_id: Some(client_id.into()) }
        .write(&mut frame);
    frame.extend_from_slice(body);
    [&(frame.len() as i32).to_be_bytes()[..], &frame].concat()
}

fn produce(correlation_id: i32, topic: &str, records: Bytes) -> Vec<u8> {
    produce_with(1, 30_000, correlation_id, topic, records)
}

fn produce_with(acks: i16, timeout_ms: i32, correlation_id: i32, topic: &str, records: Bytes) -> Vec<u8> {
    let data = PartitionProduceData { index: 0, records: Some(records) };
    let topic = TopicProduceData { name: topic.to_owned(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks, timeout_ms, topic_data: vec![topic], ..Default::default() };
    framed(ApiKey::Produce, 9, correlation_id, &request.to_bytes(9))
}

fn batch() -> Bytes {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    let timestamp = TimestampMs::now();
    builder.append(&RecordToWrite { timestamp, value: Some(b"value"), ..RecordToWrite::default() });
    builder.build().unwrap().into()
}

fn connect(broker: &Broker) -> TcpStream {
    let stream = TcpStream::connect(broker.bootstrap()).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    stream.set_write_timeout(Some(test_timeout())).unwrap();
    stream
}

/// Reads one response and returns its correlation ID.
fn read_correlation_id(stream: &mut TcpStream) -> i32 {
    let body = read_response(stream);
    i32::from_be_bytes(body[..4].try_into().unwrap())
}

/// Reads one response, including its header.
fn read_response(stream: &mut TcpStream) -> Vec<u8> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).unwrap();
    let mut body = vec![0; i32::from_be_bytes(len) as usize];
    stream.read_exact(&mut body).unwrap();
    body
}

fn create(broker: &Broker, topic: &str) {
    let made = logbus(["topics", "create", topic, "-b", &broker.bootstrap()]).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

#[test]
fn requests_over_the_in_flight_limit_all_get_responses_in_order() {
    let broker = Broker::start();
    create(&broker, "t");
    let mut stream = connect(&broker);
    // Every response waits for an fsync, so the broker reaches its in-flight limit. Nothing is sent after these
    // requests.
    let all: Vec<u8> = (0..500).flat_map(|n| produce(n, "t", batch())).collect();
    stream.write_all(&all).unwrap();
    for n in 0..500 {
        assert_eq!(read_correlation_id(&mut stream), n);
    }
}

#[test]
fn concurrent_connections_to_one_partition_each_keep_their_order() {
    const CONNECTIONS: usize = 20;
    const EACH: i32 = 300;
    let broker = Broker::start();
    create(&broker, "t");
    let start = Barrier::new(CONNECTIONS);
    let mut offsets: Vec<i64> = std::thread::scope(|scope| {
        let pipeline = || {
            let mut stream = connect(&broker);
            let all: Vec<u8> = (0..EACH).flat_map(|n| produce(n, "t", batch())).collect();
            start.wait();
            stream.write_all(&all).unwrap();
            let offsets: Vec<i64> = (0..EACH)
                .map(|n| {
                    let body = read_response(&mut stream);
                    assert_eq!(i32::from_be_bytes(body[..4].try_into().unwrap()), n);
                    let response = ProduceResponse::read(&mut Reader::new(body[5..].to_vec().into()), 9).unwrap();
                    let partition = &response.responses[0].partition_responses[0];
                    assert_eq!((partition.index, partition.error_code), (0, 0));
                    partition.base_offset
                })
                .collect();
            assert!(offsets.is_sorted(), "{offsets:?}");
            offsets
        };
        let threads: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(pipeline)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    offsets.sort_unstable();
    assert!(offsets.iter().copied().eq(0..CONNECTIONS as i64 * i64::from(EACH)), "each offset was assigned once");
}

#[test]
fn client_that_reads_no_responses_uses_bounded_memory() {
    const REQUESTS: i32 = 300_000;
    let broker = Broker::start();
    let memory = MemoryGrowth::start(broker.pid());
    let mut stream = connect(&broker);
    stream.set_write_timeout(Some(Duration::from_secs(1))).unwrap();
    let body = ApiVersionsRequest::default().to_bytes(0);
    let all: Vec<u8> = (0..REQUESTS).flat_map(|n| framed(ApiKey::ApiVersions, 0, n, &body)).collect();
    let size = framed(ApiKey::ApiVersions, 0, 0, &body).len();
    let mut sent = 0;
    // The broker eventually stops reading, and the socket buffers fill up.
    while sent < all.len()
        && let Ok(n) = stream.write(&all[sent..])
    {
        sent += n;
    }
    let grown = memory.peak();
    assert!(grown <= 16 << 20, "memory grew by {grown} bytes for {} unread responses", sent / size);
    for n in 0..sent / size {
        assert_eq!(read_correlation_id(&mut stream), n as i32);
    }
}

#[test]
fn concurrent_large_requests_stay_within_queued_max_request_bytes() {
    const CLIENTS: usize = 60;
    const BUDGET: usize = 16 << 20;
    let budget = format!("queued.max.request.bytes={BUDGET}");
    let broker = Broker::with(&[&budget, "socket.request.max.bytes=4194304"]);
    let memory = MemoryGrowth::start(broker.pid());
    let all_began = Barrier::new(CLIENTS);
    std::thread::scope(|scope| {
        for n in 0..CLIENTS {
            let (broker, all_began) = (&broker, &all_began);
            scope.spawn(move || {
                let mut stream = connect(broker);
                // Requests of 1 to 4 MiB, all started before any is completed. Together they are ten times the limit.
                let frame = produce(n as i32, "nowhere", vec![0; (1 << 20) + n * 50_000].into());
                let (begin, rest) = frame.split_at(40_000 + n * 1000);
                stream.write_all(begin).unwrap();
                all_began.wait();
                for piece in rest.chunks(50_000) {
                    stream.write_all(piece).unwrap();
                }
                assert_eq!(read_correlation_id(&mut stream), n as i32);
            });
        }
    });
    let grown = memory.peak();
    // A buffer is copied when it grows, and each thread's allocator keeps some freed memory.
    assert!(grown <= 3 * BUDGET, "memory grew by {grown} bytes");
}

/// A budget of which one large request takes all but the reserve for small ones.
const TINY_BUDGET: [&str; 2] = ["queued.max.request.bytes=1000000", "socket.request.max.bytes=1000000"];

fn large_request(correlation_id: i32) -> Vec<u8> {
    produce(correlation_id, "nowhere", vec![0; 950_000].into())
}

fn pool_metric(broker: &Broker, name: &str, pool: &str) -> f64 {
    metric_value(broker, &format!("logbus_request_memory_{name}{{pool=\"{pool}\"}}"))
}

#[test]
fn an_unfinished_request_is_closed_and_returns_its_memory() {
    let broker = Broker::with(&TINY_BUDGET);
    let mut vanished = connect(&broker);
    vanished.write_all(&large_request(1)[..50_000]).unwrap();
    assert!(wait_until(|| pool_metric(&broker, "used_bytes", "clients") > 0.0 || broker.log().contains("unfinished")));

    let mut other = connect(&broker);
    other.write_all(&large_request(2)).unwrap();
    assert_eq!(read_correlation_id(&mut other), 2);

    assert_eq!(vanished.read(&mut [0]).unwrap(), 0);
    broker.wait_for_log("no more of an unfinished request");
    assert_eq!(pool_metric(&broker, "used_bytes", "clients"), 0.0);
}

/// Sends the start of a request, then a few bytes at a time until the sender is dropped, and then the rest. The thread
/// returns the correlation ID of the response.
fn send_slowly(broker: &Broker, request: Vec<u8>, first_bytes: usize) -> (mpsc::Sender<()>, JoinHandle<i32>) {
    let (finish, is_finished) = mpsc::channel();
    let mut stream = connect(broker);
    stream.write_all(&request[..first_bytes]).unwrap();

    let trickle = std::thread::spawn(move || {
        let mut sent = first_bytes;
        while is_finished.recv_timeout(Duration::from_millis(50)) == Err(mpsc::RecvTimeoutError::Timeout) {
            stream.write_all(&request[sent..sent + 2]).unwrap();
            sent += 2;
        }
        stream.write_all(&request[sent..]).unwrap();
        read_correlation_id(&mut stream)
    });
    (finish, trickle)
}

#[test]
fn slow_senders_hold_memory_only_for_the_bytes_that_they_have_sent() {
    let broker = Broker::with(&["queued.max.request.bytes=8000000", "socket.request.max.bytes=4000000"]);
    let request = |n: i32| produce(n, "nowhere", vec![0; if n < 3 { 3_900_000 } else { 950_000 }].into());
    let (finish, slow): (Vec<_>, Vec<_>) = (0..20).map(|n| send_slowly(&broker, request(n), 10_000)).unzip();

    let mut other = connect(&broker);
    other.write_all(&large_request(100)).unwrap();
    assert_eq!(read_correlation_id(&mut other), 100);
    assert!(wait_until(|| (200_000.0..700_000.0).contains(&pool_metric(&broker, "used_bytes", "clients"))));

    // Together they are five times the pool.
    drop(finish);
    assert!(slow.into_iter().map(|thread| thread.join().unwrap()).eq(0..20));
    assert!(wait_until(|| pool_metric(&broker, "used_bytes", "clients") == 0.0));
}

#[test]
fn a_full_pool_delays_neither_small_requests_nor_other_brokers() {
    let broker = Broker::with(&TINY_BUDGET);
    let (finish, trickle) = send_slowly(&broker, large_request(1), 900_000);
    assert!(wait_until(|| pool_metric(&broker, "used_bytes", "clients") >= 900_000.0));

    let mut waiting = connect(&broker);
    let blocked = std::thread::spawn(move || {
        waiting.write_all(&large_request(2)).unwrap();
        read_correlation_id(&mut waiting)
    });
    broker.wait_for_log("request memory is exhausted");
    assert!(wait_until(|| pool_metric(&broker, "waits_total", "clients") == 1.0));

    let mut small = connect(&broker);
    small.write_all(&produce(3, "nowhere", vec![0; 30_000].into())).unwrap();
    assert_eq!(read_correlation_id(&mut small), 3);

    let mut follower = connect(&broker);
    follower.write_all(&framed_as("broker-2-fetcher-0", ApiKey::ApiVersions, 0, 4, &[])).unwrap();
    assert_eq!(read_correlation_id(&mut follower), 4);
    follower.write_all(&large_request(5)).unwrap();
    assert_eq!(read_correlation_id(&mut follower), 5);

    drop(finish);
    assert_eq!((trickle.join().unwrap(), blocked.join().unwrap()), (1, 2));
}

/// Starts a broker whose syncs of topic `t` hang.
fn with_hung_sync(test: &str) -> Option<(InjectedFault, Broker)> {
    let broker = Broker::start();
    create(&broker, "t");
    let mut stream = connect(&broker);
    stream.write_all(&produce(0, "t", batch())).unwrap();
    assert_eq!(read_produce_error(&mut stream), ErrorCode::None);

    let segment = broker.data().join("t-0/00000000000000000000.log");
    Some((InjectedFault::hang(test, broker.pid(), "fdatasync", &segment)?, broker))
}

fn read_produce_error(stream: &mut TcpStream) -> ErrorCode {
    let body = read_response(stream);
    let response = ProduceResponse::read(&mut Reader::new(body[5..].to_vec().into()), 9).unwrap();
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
}

#[test]
fn requests_and_their_retries_time_out_while_a_sync_hangs() {
    let Some((hang, broker)) = with_hung_sync("produce timeout in a hung sync") else { return };
    let options = BuilderOptions {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        ..Default::default()
    };
    let mut builder = BatchBuilder::new(options);
    builder.append(&RecordToWrite { timestamp: TimestampMs::now(), value: Some(b"value"), ..RecordToWrite::default() });
    let idempotent = Bytes::from(builder.build().unwrap());

    // If each timeout began with the previous response, these would outlast the test.
    let mut stream = connect(&broker);
    for n in 0..60 {
        let acks = if n % 2 == 0 { 1 } else { -1 };
        stream.write_all(&produce_with(acks, 2_000, n, "t", idempotent.clone())).unwrap();
    }
    for _ in 0..60 {
        assert_eq!(read_produce_error(&mut stream), ErrorCode::RequestTimedOut);
    }

    drop(hang);
    stream.write_all(&produce(60, "t", idempotent)).unwrap();
    assert_eq!(read_produce_error(&mut stream), ErrorCode::None);
}

#[test]
fn a_client_that_leaves_while_its_requests_wait_is_disconnected() {
    let Some((hang, broker)) = with_hung_sync("closing a connection in a hung sync") else { return };
    let mut stream = connect(&broker);
    let requests: Vec<u8> = (0..100).flat_map(|n| produce_with(1, i32::MAX, n, "t", batch())).collect();
    stream.write_all(&requests).unwrap();

    stream.shutdown(Shutdown::Write).unwrap();
    let end = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)), "{end:?}");
    drop(hang);
}

#[test]
fn a_client_that_stops_reading_is_disconnected() {
    let broker = Broker::with(&["connections.max.idle.ms=500"]);
    let mut stream = connect(&broker);
    let requests = framed(ApiKey::ApiVersions, 0, 0, &[]).repeat(1_000);

    // The responses fill the socket buffers, the broker stops reading, and the write blocks until the reset.
    let error = loop {
        if let Err(error) = stream.write_all(&requests) {
            break error;
        }
    };
    assert!(matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe), "{error}");
}

#[test]
fn a_client_that_reads_slowly_stays_connected() {
    // The responses exceed the socket buffers, and reading them takes longer than the idle timeout.
    const REQUESTS: i32 = 40_000;
    let broker = Broker::with(&["connections.max.idle.ms=3000"]);
    let requests: Vec<u8> = (0..REQUESTS).flat_map(|n| framed(ApiKey::ApiVersions, 0, n, &[])).collect();
    let mut stream = connect(&broker);
    let mut writer = stream.try_clone().unwrap();
    let writing = std::thread::spawn(move || writer.write_all(&requests));

    for n in 0..REQUESTS {
        assert_eq!(read_correlation_id(&mut stream), n);
        if n % 400 == 0 {
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    writing.join().unwrap().unwrap();
}

#[test]
fn a_client_that_is_throttled_beyond_the_idle_timeout_stays_connected() {
    let broker = Broker::with(&["connections.max.idle.ms=1000"]);
    create(&broker, "t");
    let altered = logbus(["kafka-configs", "--bootstrap-server", &broker.bootstrap(), "--alter"])
        .args(["--entity-type", "clients", "--entity-name", "pressure", "--add-config", "producer_byte_rate=40"])
        .output()
        .unwrap();
    assert!(altered.status.success(), "{}", String::from_utf8_lossy(&altered.stderr));

    let mut stream = connect(&broker);
    let is_throttled = (0..20).any(|n| {
        stream.write_all(&produce(n, "t", batch())).unwrap();
        let body = read_response(&mut stream);
        let response = ProduceResponse::read(&mut Reader::new(body[5..].to_vec().into()), 9).unwrap();
        response.throttle_time_ms > 1_200
    });
    assert!(is_throttled);

    stream.write_all(&produce(20, "t", batch())).unwrap();
    assert_eq!(read_correlation_id(&mut stream), 20);
}
