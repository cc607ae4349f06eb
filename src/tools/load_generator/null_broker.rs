//! A broker that responds immediately and stores nothing. It shows the maximum that a client can reach when the only
//! server cost is socket I/O. Every topic exists, with a configurable number of partitions.

use std::io;
use std::net::SocketAddr;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use logbus_client::BoxFuture;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{DecodeError, Reader, Writer};
use logbus_wire::header::{RequestHeader, write_response_header};
use logbus_wire::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use logbus_wire::messages::init_producer_id::InitProducerIdResponse;
use logbus_wire::messages::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use logbus_wire::messages::produce::{PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse};
use logbus_wire::schema::Message;

/// Node ID of the null broker.
const NODE_ID: i32 = 1;
/// Size of each read, the same as in the real broker.
const READ_BYTES: usize = 256 * 1024;
/// Maximum request size (`socket.request.max.bytes`). A larger request closes the connection.
const MAX_FRAME: usize = 100 * 1024 * 1024;

/// Supported APIs and versions. Like Kafka, this advertises Produce from version 0, because old clients check for it.
const SUPPORTED_APIS: [(ApiKey, i16, i16); 4] =
    [(ApiKey::Produce, 0, 12), (ApiKey::Metadata, 0, 12), (ApiKey::ApiVersions, 0, 4), (ApiKey::InitProducerId, 0, 4)];

/// A null broker that is bound to an address.
#[derive(Debug)]
pub struct NullBroker {
    socket: TcpListener,
    address: SocketAddr,
    partitions: i32,
}

impl NullBroker {
    /// Binds to `address`. Every topic has `partitions` partitions.
    ///
    /// # Errors
    /// Returns an error if the address cannot be bound.
    pub async fn bind(address: &str, partitions: i32) -> io::Result<NullBroker> {
        let socket = TcpListener::bind(address).await?;
        let address = socket.local_addr()?;
        Ok(NullBroker { socket, address, partitions })
    }

    /// Returns the listening address.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves clients until the future is dropped.
    ///
    /// # Errors
    /// Returns an error if accepting a connection fails.
    pub async fn serve(self) -> io::Result<()> {
        self.serve_boxed().await
    }

    fn serve_boxed(self) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            loop {
                let (stream, _) = self.socket.accept().await?;
                // On macOS, this fails if the client has already reset the connection.
                let _ = stream.set_nodelay(true);
                let connection = Connection { address: self.address, partitions: self.partitions, written: 0 };
                // A disconnect or an unsupported request affects only this connection.
                logbus_tasks::spawn(async move { drop(connection.serve(stream).await) });
            }
        })
    }
}

struct Connection {
    address: SocketAddr,
    partitions: i32,
    /// Number of batches accepted. Used as the next offset, because clients expect offsets to increase.
    written: i64,
}

impl Connection {
    async fn serve(mut self, mut stream: TcpStream) -> io::Result<()> {
        let mut buffer = BytesMut::new();
        let mut out = Vec::new();
        loop {
            while let Some(frame) = next_frame(&mut buffer)? {
                self.handle_request(frame, &mut out).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
            }
            if !out.is_empty() {
                stream.write_all(&out).await?;
                out.clear();
            }
            let missing = buffer.first_chunk::<4>().map_or(0, |raw| i32::from_be_bytes(*raw) as usize + 4);
            buffer.reserve(missing.saturating_sub(buffer.len()).max(READ_BYTES / 4));
            if stream.read_buf(&mut buffer).await? == 0 {
                return Ok(());
            }
        }
    }

    fn handle_request(&mut self, frame: Bytes, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        let mut input = Reader::new(frame);
        let header = RequestHeader::read(&mut input)?;
        let unsupported =
            || DecodeError::Unknown(format!("API key {} is not supported by the null broker", header.api_key));
        let key = ApiKey::from_code(header.api_key).ok_or_else(unsupported)?;
        let version = header.api_version;
        match key {
            ApiKey::Produce => {
                let request = ProduceRequest::read(&mut input, version)?;
                let silent = request.acks == 0;
                let response = self.produce(request);
                if !silent {
                    write(out, &response, key, version, header.correlation_id);
                }
            }
            ApiKey::Metadata => {
                let request = MetadataRequest::read(&mut input, version)?;
                write(out, &self.metadata(request), key, version, header.correlation_id);
            }
            ApiKey::ApiVersions if version > 4 => {
                let response = ApiVersionsResponse { error_code: 35, ..versions() };
                write(out, &response, key, 0, header.correlation_id);
            }
            ApiKey::ApiVersions => write(out, &versions(), key, version, header.correlation_id),
            ApiKey::InitProducerId => {
                let response = InitProducerIdResponse { producer_id: 1, producer_epoch: 0, ..Default::default() };
                write(out, &response, key, version, header.correlation_id);
            }
            _ => return Err(unsupported()),
        }
        Ok(())
    }

    fn produce(&mut self, request: ProduceRequest) -> ProduceResponse {
        let mut partition = |index| {
            self.written += 1;
            PartitionProduceResponse { index, base_offset: self.written - 1, log_start_offset: 0, ..Default::default() }
        };
        let topics = request.topic_data.into_iter().map(|t| TopicProduceResponse {
            name: t.name,
            partition_responses: t.partition_data.iter().map(|p| partition(p.index)).collect(),
            ..Default::default()
        });
        ProduceResponse { responses: topics.collect(), ..Default::default() }
    }

    fn metadata(&self, request: MetadataRequest) -> MetadataResponse {
        let partition = |partition_index| MetadataResponsePartition {
            partition_index,
            leader_id: NODE_ID,
            leader_epoch: 0,
            replica_nodes: vec![NODE_ID],
            isr_nodes: vec![NODE_ID],
            ..Default::default()
        };
        let topic = |name: Option<String>| MetadataResponseTopic {
            name,
            partitions: (0..self.partitions).map(partition).collect(),
            ..Default::default()
        };
        let node = MetadataResponseBroker {
            node_id: NODE_ID,
            host: self.address.ip().to_string(),
            port: i32::from(self.address.port()),
            ..Default::default()
        };
        MetadataResponse {
            brokers: vec![node],
            cluster_id: Some("null-broker".to_owned()),
            controller_id: NODE_ID,
            topics: request.topics.unwrap_or_default().into_iter().map(|t| topic(t.name)).collect(),
            ..Default::default()
        }
    }
}

fn versions() -> ApiVersionsResponse {
    let served = SUPPORTED_APIS.map(|(key, min_version, max_version)| ApiVersion {
        api_key: key.code(),
        min_version,
        max_version,
    });
    ApiVersionsResponse { api_keys: served.into(), ..Default::default() }
}

fn next_frame(buffer: &mut BytesMut) -> io::Result<Option<Bytes>> {
    let Some(raw) = buffer.first_chunk::<4>() else { return Ok(None) };
    let len = usize::try_from(i32::from_be_bytes(*raw)).ok().filter(|len| *len <= MAX_FRAME);
    let len = len.ok_or(io::ErrorKind::InvalidData)?;
    if buffer.len() < 4 + len {
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(len).freeze()))
}

fn write<M: Message>(out: &mut Vec<u8>, message: &M, key: ApiKey, version: i16, correlation_id: i32) {
    let mut body = Writer::new();
    write_response_header(&mut body, key, version, correlation_id);
    message.write(&mut body, version);
    out.extend_from_slice(&i32::try_from(body.len()).unwrap_or(i32::MAX).to_be_bytes());
    out.extend_from_slice(&body);
}
