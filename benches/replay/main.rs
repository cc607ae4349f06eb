//! Replays a fixed set of requests through the broker's request path, without sockets, so that callgrind can count
//! instructions.
//!
//! `benches/run instructions` runs this under valgrind. Each call of [`replayed`] is one measurement: callgrind
//! collects only inside that function and writes a dump after each call, and a line on stdout identifies the dump. Each
//! kind of request is replayed at two sizes, so the difference is the cost of the requests alone.

#![allow(clippy::expect_used)]

mod replicated;

use std::hint::black_box;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use logbus_broker::api::call::{Dispatched, Reply};
use logbus_broker::api::pipeline::Session;
use logbus_broker::api::response::{Chunk, Response};
use logbus_broker::format::format_if_new;
use logbus_broker::server::Server;
use logbus_config::BrokerConfig;
use logbus_model::{Principal, Properties, TimestampMs, Uuid};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::codec::Reader;
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use logbus_wire::schema::{Message as _, Request};

use self::replicated::{Replicated, Requests};

/// Number of requests in the smaller replay. The larger one has twice as many.
const SMALL_REPLAY: usize = 100;
/// The first replay is a warm-up. It absorbs one-time costs, such as creating the first segment.
const REPLAYS: [usize; 3] = [10, SMALL_REPLAY, 2 * SMALL_REPLAY];
const VALUE_BYTES: usize = 1000;
const PARTITIONS: i32 = 16;

fn main() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    // With workers, an append that callgrind makes slow would send the next ones to other threads.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    // A replay never yields, so it would use up the task's budget, and ready futures would stay pending.
    runtime.block_on(tokio::task::unconstrained(run(directory.path())));
}

async fn run(directory: &Path) {
    let server = start(directory).await;
    let mut session = connect(&server, &server.addresses()[0].0);
    let topic = CreatableTopic {
        name: "replay".to_owned(),
        num_partitions: PARTITIONS,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let topic = create_topic(&mut session, topic).await;

    let batch = batch_of(100);
    let single = batch_of(1);
    let kinds: [(&str, Bytes, Check); 4] = [
        ("produce-100-records", produce(topic, batch, 1), no_produce_error),
        ("produce-1-record", produce(topic, single, 1), no_produce_error),
        ("fetch-1-mib", fetch(topic), has_file_range),
        ("metadata", metadata(), is_not_empty),
    ];
    for (kind, frame, check) in kinds {
        for count in REPLAYS {
            let response = replayed(&mut session, copy_frames(&frame, count));
            check(&response, kind);
            println!("{kind} {count}");
        }
    }
    let (kind, mut replicated) = ("replicated-produce-1-record", Replicated::start(&server, &mut session).await);
    for count in REPLAYS {
        let requests = (0..count).map(|_| replicated.requests()).collect();
        no_produce_error(&replayed_with_followers(&mut replicated, &mut session, requests), kind);
        println!("{kind} {count}");
    }
    server.stop().await;
}

/// Like [`replayed`], for records that two followers fetch.
#[inline(never)]
fn replayed_with_followers(replicated: &mut Replicated, session: &mut Session, records: Vec<Requests>) -> Response {
    let mut last = None;
    for requests in records {
        last = Some(black_box(replicated.exchange(session, requests)));
    }
    last.expect("a replay has requests")
}

/// Dispatches the requests one at a time and returns the last response. Callgrind finds this function by name.
#[inline(never)]
fn replayed(session: &mut Session, frames: Vec<Bytes>) -> Response {
    let mut last = None;
    for frame in frames {
        last = Some(black_box(ready_response(session.dispatch(frame))));
    }
    last.expect("a replay has requests")
}

/// Returns the response, which must be ready immediately. Waiting would add the instructions of other tasks to the
/// count.
fn ready_response(dispatched: Dispatched) -> Response {
    let answer = match dispatched {
        Dispatched::Now(answer) => answer,
        Dispatched::Later(future) => match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(answer) => answer,
            Poll::Pending => panic!("a replayed request did not complete immediately"),
        },
        Dispatched::First(_) => panic!("a replayed request waits for a coordinator"),
    };
    into_response(answer)
}

fn into_response(answer: Reply) -> Response {
    match answer {
        Reply::Send(response) | Reply::Exempt(response) | Reply::Held(Some(response), _) => response,
        Reply::Nothing | Reply::Held(None, _) => panic!("a replayed request has no response"),
        Reply::Close(reason) => panic!("a replayed request was rejected: {reason}"),
        Reply::Last(_) => panic!("a replayed request was handled as an authentication request"),
    }
}

/// Copies the frame into separate allocations, as the network layer would deliver it.
fn copy_frames(frame: &Bytes, count: usize) -> Vec<Bytes> {
    (0..count).map(|_| Bytes::copy_from_slice(frame)).collect()
}

async fn start(directory: &Path) -> Server {
    let mut properties = Properties::new();
    properties.set("log.dirs", &directory.join("data").display().to_string());
    properties.set("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0");
    properties.set("controller.listener.names", "CONTROLLER");
    // The replayed followers send only one heartbeat.
    properties.set("broker.session.timeout.ms", "600000");
    properties.set("logbus.admin.listener", "");
    // The counts are those of the request path. A sync would add a handover, whose cost depends on the timing.
    properties.set("log.flush.interval.messages", &i64::MAX.to_string());
    let (config, _) = BrokerConfig::from_properties(&properties).expect("a valid config");
    format_if_new(&config).expect("a fresh directory");
    Server::start(config).await.expect("a broker")
}

fn connect(server: &Server, listener: &str) -> Session {
    let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 40_000));
    Session::new(Arc::clone(server.broker()), Arc::from(listener), peer, Principal::anonymous())
}

/// Sends a request that is not counted.
async fn send<R: Request>(session: &mut Session, request: &R) -> R::Response {
    let reply = match session.dispatch(encode_request(request)) {
        Dispatched::Now(reply) => reply,
        Dispatched::Later(future) => future.await,
        Dispatched::First(_) => panic!("only a transaction's first batch waits for a coordinator"),
    };
    decode_response::<R>(&into_response(reply))
}

async fn create_topic(session: &mut Session, topic: CreatableTopic) -> Uuid {
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let created = &send(session, &request).await.topics[0];
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    created.topic_id
}

fn batch_of(records: usize) -> Bytes {
    let value: Vec<u8> = (0..VALUE_BYTES).map(|i| b'a' + (i % 26) as u8).collect();
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    let timestamp = TimestampMs::now();
    for _ in 0..records {
        builder.append(&RecordToWrite { timestamp, value: Some(&value), ..RecordToWrite::default() });
    }
    builder.build().expect("a batch within bounds").into()
}

fn produce(topic_id: Uuid, batch: Bytes, acks: i16) -> Bytes {
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch) }];
    let topic_data = vec![TopicProduceData { name: String::new(), topic_id, partition_data }];
    encode_request(&ProduceRequest { acks, timeout_ms: 30_000, topic_data, ..ProduceRequest::default() })
}

fn fetch(topic_id: Uuid) -> Bytes {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    let topics = vec![FetchTopic { topic: String::new(), topic_id, partitions: vec![partition] }];
    encode_request(&FetchRequest { max_wait_ms: 500, min_bytes: 1, topics, ..FetchRequest::default() })
}

fn metadata() -> Bytes {
    let topic = MetadataRequestTopic { name: Some("replay".to_owned()), topic_id: Uuid::ZERO };
    encode_request(&MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() })
}

/// Encodes the request in its latest version, with the header but without the length prefix.
fn encode_request<R: Request>(request: &R) -> Bytes {
    let version = *R::VERSIONS.end();
    let mut out = Vec::new();
    let client_id = Some("replay".to_owned());
    RequestHeader { api_key: R::KEY.code(), api_version: version, correlation_id: 7, client_id }.write(&mut out);
    request.write(&mut out, version);
    out.into()
}

fn decode_response<R: Request>(response: &Response) -> R::Response {
    // A cached response has two chunks: its own header and the shared body.
    let bytes = |chunk: &Chunk| match chunk {
        Chunk::Bytes(bytes) => bytes.to_vec(),
        Chunk::File(_) => panic!("expected an in-memory response"),
    };
    let whole: Vec<u8> = response.chunks.iter().flat_map(bytes).collect();
    let version = *R::VERSIONS.end();
    let mut input = Reader::new(Bytes::from(whole).slice(4..));
    read_response_header(&mut input, R::KEY, version).expect("a response header");
    R::Response::read(&mut input, version).expect("a valid response")
}

type Check = fn(&Response, &str);

fn no_produce_error(response: &Response, kind: &str) {
    let partition = &decode_response::<ProduceRequest>(response).responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0, "{kind}: {:?}", partition.error_message);
}

fn has_file_range(response: &Response, kind: &str) {
    let ranges = response.chunks.iter().filter(|chunk| matches!(chunk, Chunk::File(_)));
    assert!(ranges.map(Chunk::len).sum::<usize>() > 1 << 19, "{kind}: no file range in the response");
}

fn is_not_empty(response: &Response, kind: &str) {
    let metadata = decode_response::<MetadataRequest>(response);
    assert_eq!(metadata.topics[0].partitions.len(), PARTITIONS as usize, "{kind}: {metadata:?}");
}
