//! Malformed requests: the broker closes the connection or returns an error, keeps running, and its memory stays
//! bounded.
//!
//! `LOGBUS_FUZZ` sets the number of mutated requests and of mutated batches for the decoders (default 100,000), and the
//! number of mutated files that `fuzz_files` opens (default 10,000).

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use bytes::Bytes;
use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, RecordsIter, batches};
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::header::RequestHeader;
use logbus_wire::schema::{Message, Request};

use crate::support::harness::{Broker, has_live_broker, test_timeout};
use crate::support::mutation::{EXTREME_LENGTHS, SeededRng, fuzz_rounds, mutate};

/// An API key with the encoder of its default request and its decoder.
struct Api {
    key: ApiKey,
    encode: fn(i16) -> Vec<u8>,
    decode: fn(Bytes, i16) -> Result<(), DecodeError>,
}

fn encode<R: Request>(version: i16) -> Vec<u8> {
    R::default().to_bytes(version).to_vec()
}

fn decode<R: Request>(bytes: Bytes, version: i16) -> Result<(), DecodeError> {
    <R as Message>::read(&mut Reader::new(bytes), version).map(|_| ())
}

macro_rules! apis {
    ($($module:ident::$request:ident),* $(,)?) => {{
        use logbus_wire::messages::*;
        vec![$(Api {
            key: <$module::$request as Request>::KEY,
            encode: encode::<$module::$request>,
            decode: decode::<$module::$request>,
        }),*]
    }};
}

fn apis() -> Vec<Api> {
    apis![
        produce::ProduceRequest,
        fetch::FetchRequest,
        list_offsets::ListOffsetsRequest,
        metadata::MetadataRequest,
        offset_commit::OffsetCommitRequest,
        offset_fetch::OffsetFetchRequest,
        find_coordinator::FindCoordinatorRequest,
        join_group::JoinGroupRequest,
        heartbeat::HeartbeatRequest,
        leave_group::LeaveGroupRequest,
        sync_group::SyncGroupRequest,
        describe_groups::DescribeGroupsRequest,
        list_groups::ListGroupsRequest,
        api_versions::ApiVersionsRequest,
        create_topics::CreateTopicsRequest,
        delete_topics::DeleteTopicsRequest,
        delete_records::DeleteRecordsRequest,
        init_producer_id::InitProducerIdRequest,
        offset_for_leader_epoch::OffsetForLeaderEpochRequest,
        describe_configs::DescribeConfigsRequest,
        alter_configs::AlterConfigsRequest,
        describe_log_dirs::DescribeLogDirsRequest,
        create_partitions::CreatePartitionsRequest,
        delete_groups::DeleteGroupsRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        offset_delete::OffsetDeleteRequest,
        describe_quorum::DescribeQuorumRequest,
        describe_cluster::DescribeClusterRequest,
        describe_producers::DescribeProducersRequest,
        list_config_resources::ListConfigResourcesRequest,
        describe_topic_partitions::DescribeTopicPartitionsRequest,
    ]
}

#[test]
fn decoders_reject_mutated_requests_and_batches_without_panic() {
    let rounds = fuzz_rounds(100_000);
    let mut rng = SeededRng(0x5eed_1e55_ca7a_1095);
    let apis = apis();
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    for n in 0..20u8 {
        builder.append(&RecordToWrite { key: Some(&[n]), value: Some(&[n; 30]), ..RecordToWrite::default() });
    }
    let batch = builder.build().unwrap();
    for _ in 0..rounds {
        let api = &apis[rng.next_below(apis.len())];
        let versions = api.key.versions();
        let version = versions.start() + rng.next_below((versions.end() - versions.start() + 1) as usize) as i16;
        let mut bytes = (api.encode)(version);
        mutate(&mut rng, &mut bytes);
        let _ = (api.decode)(bytes.into(), version);

        let mut bytes = batch.clone();
        mutate(&mut rng, &mut bytes);
        for found in batches(&bytes) {
            let Ok((header, whole)) = found else { break };
            RecordsIter::new(&header, whole.get(61..).unwrap_or_default()).take(1000).for_each(drop);
        }
    }
}

/// Sends bytes, shuts down the write side, and returns the number of bytes received until the broker closes.
fn send_raw(address: &str, bytes: &[u8]) -> usize {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(test_timeout())).unwrap();
    // The broker may close the connection before it has read everything.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut response = Vec::new();
    match stream.read_to_end(&mut response) {
        Ok(n) => n,
        Err(e) if e.kind() == std::io::ErrorKind::ConnectionReset => 0,
        Err(e) => panic!("the broker neither responded nor closed the connection: {e}"),
    }
}

fn framed(key: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    RequestHeader { api_key: key, api_version: version, correlation_id: 7, client_id: Some("hostile".into()) }
        .write(&mut frame);
    frame.extend_from_slice(body);
    let mut bytes = (frame.len() as i32).to_be_bytes().to_vec();
    bytes.extend_from_slice(&frame);
    bytes
}

/// Returns the resident memory of a process, in bytes.
fn resident(pid: u32) -> u64 {
    let statm = std::fs::read_to_string(format!("/proc/{pid}/statm")).unwrap();
    statm.split(' ').nth(1).unwrap().parse::<u64>().unwrap() * 4096
}

#[test]
fn broker_survives_truncated_oversized_and_garbled_requests_of_every_api() {
    let broker = Broker::start();
    let address = broker.bootstrap();
    let before = resident(broker.pid());
    let mut cases = 0;
    for api in apis() {
        for version in api.key.versions() {
            let body = (api.encode)(version);
            let whole = framed(api.key.code(), version, &body);
            let mut variants: Vec<Vec<u8>> = (4..whole.len()).step_by(7).map(|at| whole[..at].to_vec()).collect();
            for at in (0..body.len().saturating_sub(3)).step_by(2) {
                for extreme in EXTREME_LENGTHS {
                    let mut broken = body.clone();
                    broken[at..at + 4].copy_from_slice(&extreme);
                    variants.push(framed(api.key.code(), version, &broken));
                }
            }
            variants.push(framed(api.key.code(), version, &[0xff; 40]));
            for bytes in variants {
                send_raw(&address, &bytes);
                cases += 1;
            }
        }
    }
    let tls_hello = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
    for garbage in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0x7f, 0xff, 0xff, 0xff], &[0xff; 64], &tls_hello, &[0; 4]] {
        send_raw(&address, garbage);
        cases += 1;
    }
    assert_eq!(send_raw(&address, &framed(999, 0, &[])), 0, "an unknown API closes the connection");
    assert!(send_raw(&address, &framed(18, 99, &[])) > 0, "an unknown version of ApiVersions gets a response");
    assert!(cases >= 2000, "{cases} cases");
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    assert!(has_live_broker(port), "log:\n{}", broker.log());
    let grown = resident(broker.pid()).saturating_sub(before);
    assert!(grown <= 64 << 20, "memory grew by {grown} bytes over {cases} cases");
    assert!(!broker.log().contains("panicked"), "log:\n{}", broker.log());
}
