//! A blocking socket that sends and receives Kafka frames with direct system calls.

use std::io::{self, IoSlice, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::net::{RecvFlags, recv};

use logbus_client::{ClientConfig, ClientError, Result};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{Reader, Writer};
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::schema::{Message, Request};

/// Size of each read.
const READ_BYTES: usize = 1024 * 1024;
/// Time to wait for a response before the run fails.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection to one broker.
#[derive(Debug)]
pub(super) struct Socket {
    stream: TcpStream,
    address: String,
    /// Client ID for requests.
    pub(super) client_id: Arc<str>,
    /// Receive buffer. The bytes before `position` have been consumed.
    buffer: Vec<u8>,
    position: usize,
}

/// An encoded request: its own `head`, followed by a `tail` that is shared between requests.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    head: Vec<u8>,
    tail: Bytes,
}

impl Frame {
    /// Encodes `request` with the client ID `client`. The frame ends with `tail`, which is not copied.
    pub(super) fn new<R: Request>(client: &str, request: &R, version: i16, tail: Bytes) -> Frame {
        let mut head = Writer::new();
        head.extend_from_slice(&[0; 4]);
        let client_id = Some(client.to_owned());
        let header = RequestHeader { api_key: R::KEY.code(), api_version: version, correlation_id: 0, client_id };
        header.write(&mut head);
        request.write(&mut head, version);
        if !tail.is_empty() {
            let len = i32::try_from(tail.len()).unwrap_or(i32::MAX);
            let at = head.len() - 4;
            head[at..].copy_from_slice(&len.to_be_bytes());
        }
        let size = i32::try_from(head.len() - 4 + tail.len()).unwrap_or(i32::MAX);
        head[..4].copy_from_slice(&size.to_be_bytes());
        Frame { head, tail }
    }

    fn set_correlation_id(&mut self, correlation_id: i32) {
        self.head[8..12].copy_from_slice(&correlation_id.to_be_bytes());
    }
}

impl Socket {
    /// Opens a connection for requests with the API key `key`.
    pub(super) fn open(address: &str, key: ApiKey, config: &ClientConfig) -> Result<Socket> {
        config.guard.check_key(key)?;
        if config.security.protocol() != "PLAINTEXT" {
            let text = "logbus bench supports only PLAINTEXT listeners: use kafka-producer-perf-test or \
                 kafka-consumer-perf-test for other security protocols";
            return Err(ClientError::Config(text.into()));
        }
        if config.route().is_tunneled() {
            let text =
                format!("logbus bench would measure {}: run it on a machine that reaches the brokers", config.route());
            return Err(ClientError::Config(text));
        }
        let unreachable = |e: io::Error| ClientError::unreachable(address, e.to_string());
        let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for at in config.route().target(address).to_socket_addrs().map_err(unreachable)? {
            match TcpStream::connect_timeout(&at, Duration::from_secs(10)) {
                Ok(stream) => {
                    let set = stream.set_nodelay(true).and_then(|()| stream.set_read_timeout(Some(RESPONSE_TIMEOUT)));
                    set.map_err(unreachable)?;
                    return Ok(Socket {
                        stream,
                        address: address.to_owned(),
                        client_id: bench_client_id(config),
                        buffer: Vec::new(),
                        position: 0,
                    });
                }
                Err(e) => last = e,
            }
        }
        Err(unreachable(last))
    }

    /// Returns a second handle to the connection, so that one thread can read while another writes.
    pub(super) fn try_clone(&self) -> Result<Socket> {
        let stream = self.stream.try_clone().map_err(|e| self.disconnected("cloning a socket", &e))?;
        let address = self.address.clone();
        let client = Arc::clone(&self.client_id);
        Ok(Socket { stream, address, client_id: client, buffer: Vec::new(), position: 0 })
    }

    pub(super) fn disconnected(&self, during: &'static str, error: &io::Error) -> ClientError {
        ClientError::Disconnected { broker: self.address.clone(), during, reason: error.to_string() }
    }

    /// Writes a request.
    pub(super) fn send(&mut self, frame: &mut Frame, correlation_id: i32) -> Result<()> {
        frame.set_correlation_id(correlation_id);
        let result = if frame.tail.is_empty() {
            self.stream.write_all(&frame.head)
        } else {
            write_both(&mut self.stream, &frame.head, &frame.tail)
        };
        result.map_err(|e| self.disconnected("sending", &e))
    }

    /// Reads the next response, without its length prefix. The slice is valid until the next call.
    pub(super) fn read_response(&mut self, during: &'static str) -> Result<&[u8]> {
        let lost = |this: &Socket, e: io::Error| Err(this.disconnected(during, &e));
        loop {
            let buffered = self.buffer.len() - self.position;
            let needed = match self.buffer.get(self.position..self.position + 4).and_then(|raw| raw.try_into().ok()) {
                None => 4,
                Some(raw) => match usize::try_from(i32::from_be_bytes(raw)) {
                    Ok(len) => 4 + len,
                    Err(_) => return lost(self, io::ErrorKind::InvalidData.into()),
                },
            };
            if buffered >= needed && needed > 4 {
                let from = self.position + 4;
                self.position += needed;
                return Ok(&self.buffer[from..self.position]);
            }
            if self.position > 0 {
                self.buffer.drain(..self.position);
                self.position = 0;
            }
            self.buffer.reserve(needed.saturating_sub(buffered).max(READ_BYTES.saturating_sub(buffered)).max(4096));
            match recv(&self.stream, spare_capacity(&mut self.buffer), RecvFlags::empty()) {
                Ok((0, _)) => return lost(self, io::ErrorKind::UnexpectedEof.into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(e) => return lost(self, e.into()),
            }
        }
    }

    /// Sends a small request and returns the decoded response.
    pub(super) fn call<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        self.send(&mut Frame::new(&self.client_id, request, version, Bytes::new()), 0)?;
        let response = Bytes::copy_from_slice(self.read_response(R::KEY.name())?);
        self.decode::<R>(response, version)
    }

    /// Decodes a response to `R`.
    pub(super) fn decode<R: Request>(&self, response: Bytes, version: i16) -> Result<R::Response> {
        let mut input = Reader::new(response);
        read_response_header(&mut input, R::KEY, version)
            .and_then(|_| <R::Response as Message>::read(&mut input, version))
            .map_err(|source| self.malformed(R::KEY.name(), source))
    }

    pub(super) fn malformed(&self, during: &'static str, source: logbus_wire::codec::DecodeError) -> ClientError {
        ClientError::Malformed { broker: self.address.clone(), during, source }
    }
}

/// Returns the client ID for the benchmark: `logbus-bench`, unless `client.id` is set, for example to test a quota.
pub(super) fn bench_client_id(config: &ClientConfig) -> Arc<str> {
    let is_configured = config.client_id != ClientConfig::new(Vec::new()).client_id;
    if is_configured { config.client_id.as_str().into() } else { "logbus-bench".into() }
}

fn write_both(stream: &mut TcpStream, head: &[u8], tail: &[u8]) -> io::Result<()> {
    let mut slices = &mut [IoSlice::new(head), IoSlice::new(tail)][..];
    while !slices.is_empty() {
        match stream.write_vectored(slices) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => IoSlice::advance_slices(&mut slices, n),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(())
}
