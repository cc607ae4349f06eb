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
const INBOX: usize = 1024 * 1024;
/// Time to wait for a response before the run fails.
const PATIENCE: Duration = Duration::from_secs(60);

/// A connection to one broker.
#[derive(Debug)]
pub(super) struct Socket {
    stream: TcpStream,
    address: String,
    /// Client ID for requests.
    pub(super) client: Arc<str>,
    /// Receive buffer. The bytes before `position` have been consumed.
    inbox: Vec<u8>,
    at: usize,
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

    fn number(&mut self, correlation_id: i32) {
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
        let unreachable = |e: io::Error| ClientError::Unreachable { tried: vec![(address.to_owned(), e.to_string())] };
        let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for at in address.to_socket_addrs().map_err(unreachable)? {
            match TcpStream::connect_timeout(&at, Duration::from_secs(10)) {
                Ok(stream) => {
                    let set = stream.set_nodelay(true).and_then(|()| stream.set_read_timeout(Some(PATIENCE)));
                    set.map_err(unreachable)?;
                    return Ok(Socket {
                        stream,
                        address: address.to_owned(),
                        client: client_of(config),
                        inbox: Vec::new(),
                        at: 0,
                    });
                }
                Err(e) => last = e,
            }
        }
        Err(unreachable(last))
    }

    /// Returns a second handle to the connection, so that one thread can read while another writes.
    pub(super) fn twin(&self) -> Result<Socket> {
        let stream = self.stream.try_clone().map_err(|e| self.lost("cloning a socket", &e))?;
        let (address, client) = (self.address.clone(), Arc::clone(&self.client));
        Ok(Socket { stream, address, client, inbox: Vec::new(), at: 0 })
    }

    pub(super) fn lost(&self, during: &'static str, error: &io::Error) -> ClientError {
        ClientError::Disconnected { broker: self.address.clone(), during, reason: error.to_string() }
    }

    /// Writes a request.
    pub(super) fn send(&mut self, frame: &mut Frame, correlation_id: i32) -> Result<()> {
        frame.number(correlation_id);
        let result = if frame.tail.is_empty() {
            self.stream.write_all(&frame.head)
        } else {
            write_both(&mut self.stream, &frame.head, &frame.tail)
        };
        result.map_err(|e| self.lost("sending", &e))
    }

    /// Reads the next response, without its length prefix. The slice is valid until the next call.
    pub(super) fn answer(&mut self, during: &'static str) -> Result<&[u8]> {
        let lost = |this: &Socket, e: io::Error| Err(this.lost(during, &e));
        loop {
            let held = self.inbox.len() - self.at;
            let wanted = match self.inbox.get(self.at..self.at + 4).and_then(|raw| raw.try_into().ok()) {
                None => 4,
                Some(raw) => match usize::try_from(i32::from_be_bytes(raw)) {
                    Ok(len) => 4 + len,
                    Err(_) => return lost(self, io::ErrorKind::InvalidData.into()),
                },
            };
            if held >= wanted && wanted > 4 {
                let from = self.at + 4;
                self.at += wanted;
                return Ok(&self.inbox[from..self.at]);
            }
            if self.at > 0 {
                self.inbox.drain(..self.at);
                self.at = 0;
            }
            self.inbox.reserve(wanted.saturating_sub(held).max(INBOX.saturating_sub(held)).max(4096));
            match recv(&self.stream, spare_capacity(&mut self.inbox), RecvFlags::empty()) {
                Ok((0, _)) => return lost(self, io::ErrorKind::UnexpectedEof.into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(e) => return lost(self, e.into()),
            }
        }
    }

    /// Sends a small request and returns the decoded response.
    pub(super) fn ask<R: Request>(&mut self, request: &R, version: i16) -> Result<R::Response> {
        self.send(&mut Frame::new(&self.client, request, version, Bytes::new()), 0)?;
        let answer = Bytes::copy_from_slice(self.answer(R::KEY.name())?);
        self.decode::<R>(answer, version)
    }

    /// Decodes a response to `R`.
    pub(super) fn decode<R: Request>(&self, answer: Bytes, version: i16) -> Result<R::Response> {
        let mut input = Reader::new(answer);
        read_response_header(&mut input, R::KEY, version)
            .and_then(|_| <R::Response as Message>::read(&mut input, version))
            .map_err(|source| self.malformed(R::KEY.name(), source))
    }

    pub(super) fn malformed(&self, during: &'static str, source: logbus_wire::codec::DecodeError) -> ClientError {
        ClientError::Malformed { broker: self.address.clone(), during, source }
    }
}

/// Returns the client ID for the benchmark: `logbus-bench`, unless `client.id` is set, for example to test a quota.
pub(super) fn client_of(config: &ClientConfig) -> Arc<str> {
    let is_given = config.client_id != ClientConfig::new(Vec::new()).client_id;
    if is_given { config.client_id.as_str().into() } else { "logbus-bench".into() }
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
