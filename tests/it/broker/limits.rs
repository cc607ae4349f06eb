//! Configured limits on connections, request size and message size.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::compression::{Codec, Compression};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use crate::support::harness::{Broker, command_result, logbus, test_timeout, wait_until};
use crate::support::node::NodeBuilder;
use crate::support::test_client::{TestClient, batch_of, code};

/// ApiVersions v0: length; API key 18, version 0; correlation id; no client id.
const API_VERSIONS_REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff];

fn connect(broker: &Broker) -> TcpStream {
    let stream = TcpStream::connect(broker.bootstrap()).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    stream
}

/// Returns `true` if the broker responds on a connection, and `false` if it closes it.
fn is_served(mut stream: &TcpStream) -> bool {
    // The broker may have closed already.
    let _ = stream.write_all(&API_VERSIONS_REQUEST);
    let mut length = [0; 4];
    if stream.read_exact(&mut length).is_err() {
        return false;
    }
    let mut response = vec![0; i32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response).is_ok()
}

fn lines_with(broker: &Broker, text: &str) -> usize {
    broker.wait_for_log(text).lines().filter(|line| line.contains(text)).count()
}

#[test]
fn max_connections_per_ip_rejects_connections_until_one_closes() {
    let broker = Broker::with(&["max.connections.per.ip=2"]);
    let (first, second) = (connect(&broker), connect(&broker));
    assert!(is_served(&first) && is_served(&second));
    assert!(!is_served(&connect(&broker)), "a third connection is closed");
    assert_eq!(lines_with(&broker, "max.connections.per.ip"), 1, "log:\n{}", broker.log());
    assert!(is_served(&first) && is_served(&second), "existing connections stay open");
    drop(first);
    assert!(wait_until(|| is_served(&connect(&broker))), "a new connection is accepted");
}

fn set_config(broker: &Broker, args: &[&str]) {
    let result = command_result(logbus(["configs", "set", "-b", &broker.bootstrap()]).args(args).output().unwrap());
    assert_eq!((result.code, result.err.as_str()), (0, ""));
}

/// Opens 20 connections at once, and returns how many are served.
fn served_of_20(broker: &Broker) -> usize {
    let streams: Vec<TcpStream> = (0..20).map(|_| connect(broker)).collect();
    streams.iter().filter(|stream| is_served(stream)).count()
}

#[test]
fn per_ip_overrides_are_an_allow_list_from_the_first_connection() {
    for (host, served) in [("127.0.0.1", 3), ("localhost", 3), ("[::ffff:127.0.0.1]", 3), ("127.0.0.2", 0)] {
        let broker = Broker::with(&["max.connections.per.ip=0", &format!("max.connections.per.ip.overrides={host}:3")]);
        assert_eq!(served_of_20(&broker), served, "{host}");
        let log = broker.wait_for_log("rejected connection");
        assert!(log.lines().any(|line| line.contains("WARN") && line.contains(&format!("max={served}"))), "{log}");
    }
}

#[test]
fn dynamic_per_ip_overrides_apply_at_once_and_after_a_restart() {
    let mut broker = Broker::with(&["max.connections.per.ip=10"]);
    set_config(&broker, &["--broker", "1", "max.connections.per.ip.overrides=localhost:15"]);
    assert!(wait_until(|| served_of_20(&broker) == 15));
    broker.terminate();
    broker.restart();
    assert_eq!(served_of_20(&broker), 15);
    set_config(&broker, &["--broker", "1", "max.connections.per.ip.overrides=127.0.0.2:15"]);
    assert!(wait_until(|| served_of_20(&broker) == 10));
}

#[test]
fn max_decompressed_message_bytes_limits_each_compressed_record() {
    let broker = Broker::with(&["max.decompressed.message.bytes=1000"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("small", 1, &[]);
    client.create("large", 1, &["max.decompressed.message.bytes=2000"]);
    let produce = |topic, codec, sizes: &[usize]| {
        let options = BuilderOptions { compression: Compression::of(codec), ..BuilderOptions::default() };
        let (mut builder, timestamp) = (BatchBuilder::new(options), TimestampMs::now());
        for size in sizes {
            // The other fields of the record take seven bytes.
            builder.append(&RecordToWrite { timestamp, value: Some(&vec![0; size - 7]), ..RecordToWrite::default() });
        }
        code(&client.produce(topic, 0, builder.build().unwrap()))
    };
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        assert_eq!(produce("small", codec, &[1000, 1000]), ErrorCode::None);
        assert_eq!(produce("small", codec, &[1000, 1001]), ErrorCode::InvalidRecord);
        assert_eq!(produce("large", codec, &[2000]), ErrorCode::None);
    }
    assert_eq!(produce("small", Codec::None, &[5000]), ErrorCode::None);
    assert_eq!(produce("small", Codec::Zstd, &[49 << 20]), ErrorCode::InvalidRecord);
    set_config(&broker, &["--broker", "1", "max.decompressed.message.bytes=500"]);
    assert!(wait_until(|| produce("small", Codec::Lz4, &[501]) == ErrorCode::InvalidRecord));
}

#[test]
fn connections_over_max_connections_wait_for_one_to_close() {
    let broker = Broker::with(&["max.connections=2"]);
    let (first, second) = (connect(&broker), connect(&broker));
    assert!(is_served(&first) && is_served(&second));
    let mut third = connect(&broker);
    third.write_all(&API_VERSIONS_REQUEST).unwrap();
    third.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    let waits = third.read(&mut [0; 4]).unwrap_err();
    assert_eq!(waits.kind(), std::io::ErrorKind::WouldBlock, "the connection is open but gets no response");
    assert!(is_served(&first) && is_served(&second), "existing connections stay open");
    drop(first);
    third.set_read_timeout(Some(test_timeout())).unwrap();
    third.read_exact(&mut [0; 4]).unwrap();
    assert_eq!(lines_with(&broker, "max.connections reached"), 1, "log:\n{}", broker.log());
}

#[test]
fn max_connections_of_a_listener_can_be_a_cluster_wide_default() {
    let broker = Broker::with(&[]);
    set_config(&broker, &["--all-brokers", "listener.name.plaintext.max.connections=8"]);

    let mut connections = Vec::new();
    let is_limited = wait_until(|| {
        let stream = connect(&broker);
        stream.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        let is_waiting = !is_served(&stream);
        connections.push(stream);
        is_waiting && connections.len() > 8
    });
    assert!(is_limited, "log:\n{}", broker.log());

    let mut waiting = connections.pop().unwrap();
    drop(connections);
    waiting.set_read_timeout(Some(test_timeout())).unwrap();
    waiting.read_exact(&mut [0; 4]).unwrap();
}

#[test]
fn frame_over_socket_request_max_bytes_closes_the_connection_and_is_logged_once() {
    let broker = Broker::with(&["socket.request.max.bytes=1000"]);
    let bystander = connect(&broker);
    let mut stream = connect(&broker);
    assert!(is_served(&stream), "a small frame is served");
    stream.write_all(&1001i32.to_be_bytes()).unwrap();
    assert_eq!(stream.read(&mut [0; 4]).unwrap(), 0, "closed after the length prefix, before the frame is sent");
    let _ = stream.shutdown(Shutdown::Both);
    assert!(is_served(&bystander), "other connections are not affected");
    assert_eq!(lines_with(&broker, "socket.request.max.bytes"), 1, "log:\n{}", broker.log());
    assert_eq!(lines_with(&broker, "1001 bytes"), 1, "log:\n{}", broker.log());
}

#[test]
fn batch_over_message_max_bytes_is_rejected_unless_the_topic_overrides_it() {
    let broker = Broker::with(&["message.max.bytes=2000"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("small", 1, &[]);
    client.create("large", 1, &["max.message.bytes=20000"]);
    let sized = |bytes: usize| {
        // The varint lengths take one or two more bytes in a larger batch.
        let about = batch_of(&vec![b'x'; bytes - 100], TimestampMs(0)).len();
        let batch = batch_of(&vec![b'x'; bytes - 100 + (bytes - about)], TimestampMs::now());
        assert_eq!(batch.len(), bytes);
        batch
    };
    assert_eq!(code(&client.produce("small", 0, sized(2000))), ErrorCode::None);
    let refused = client.produce("small", 0, sized(2001));
    assert_eq!(code(&refused), ErrorCode::MessageTooLarge);
    assert!(refused.error_message.unwrap().contains("2000"), "the message contains the limit");
    assert_eq!(code(&client.produce("large", 0, sized(2001))), ErrorCode::None);
    assert_eq!(code(&client.produce("large", 0, sized(20_001))), ErrorCode::MessageTooLarge);
}

#[test]
fn broker_writes_to_more_partitions_than_its_open_file_limit() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    const PARTITIONS: i32 = 300;
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("many", PARTITIONS, &[]);
    let pid = Pid::from_raw(i32::try_from(broker.pid()).unwrap());
    prlimit(pid, Resource::Nofile, Rlimit { current: Some(100), maximum: Some(100) }).unwrap();
    for round in ["first", "second"] {
        for partition in 0..PARTITIONS {
            let response = client.produce("many", partition, batch_of(round.as_bytes(), TimestampMs::now()));
            assert_eq!(code(&response), ErrorCode::None, "{round} record of partition {partition}");
        }
    }
    assert!(is_served(&connect(&broker)), "a file descriptor is left for a new connection");
}

#[test]
fn a_fetch_that_runs_out_of_file_descriptors_gets_retriable_errors_and_leaves_the_directory_online() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    const PARTITIONS: i32 = 150;
    let builder = NodeBuilder::standalone();
    let address = builder.broker_address().unwrap().to_owned();
    let node = builder.start();
    node.wait_for_status("ready");

    let client = TestClient::connect(&address);
    client.create("many", PARTITIONS, &[]);
    let pid = Pid::from_raw(i32::try_from(node.pid()).unwrap());
    prlimit(pid, Resource::Nofile, Rlimit { current: Some(100), maximum: Some(100) }).unwrap();
    for partition in 0..PARTITIONS {
        assert_eq!(code(&client.produce("many", partition, batch_of(b"v", TimestampMs::now()))), ErrorCode::None);
    }

    // The response keeps the file of each partition open.
    let partition = |partition| FetchPartition { partition, partition_max_bytes: 1 << 20, ..Default::default() };
    let partitions = (0..PARTITIONS).map(partition).collect();
    let topics = vec![FetchTopic { topic: "many".to_owned(), partitions, ..Default::default() }];
    let response = client.send(&FetchRequest { topics, ..Default::default() });

    let failed = Vec::from_iter(response.responses[0].partitions.iter().filter(|data| data.error_code != 0));
    assert!(!failed.is_empty());
    for data in failed {
        assert_eq!(ErrorCode::from_code(data.error_code), ErrorCode::KafkaStorageError);
        assert_eq!(client.read("many", data.partition_index, 1), [b"v"]);
    }

    node.wait_for_log("a request failed for lack of file descriptors");
    assert_eq!(code(&client.produce("many", 0, batch_of(b"v", TimestampMs::now()))), ErrorCode::None);
}

#[test]
fn an_append_that_runs_out_of_file_descriptors_can_be_retried() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    // A checkpoint that cannot be opened takes the directory offline, as in Kafka.
    let no_checkpoints = "replica.high.watermark.checkpoint.interval.ms=600000\nlog.initial.task.delay.ms=600000";
    let builder = NodeBuilder::standalone().properties(no_checkpoints);
    let address = builder.broker_address().unwrap().to_owned();
    let node = builder.start();
    node.wait_for_status("ready");

    let client = TestClient::connect(&address);
    client.create("t", 1, &[]);
    let produce = || code(&client.produce("t", 0, batch_of(b"v", TimestampMs::now())));

    let pid = Pid::from_raw(i32::try_from(node.pid()).unwrap());
    let maximum = rustix::process::getrlimit(Resource::Nofile).maximum;
    let before = prlimit(pid, Resource::Nofile, Rlimit { current: Some(0), maximum }).unwrap();
    let refused = produce();
    prlimit(pid, Resource::Nofile, before).unwrap();

    assert_eq!(refused, ErrorCode::KafkaStorageError);
    assert_eq!(produce(), ErrorCode::None);
    assert_eq!(client.read("t", 0, 1), [b"v"]);
}
