//! A client with its own source address, so that ACLs can distinguish it from other local clients.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use crate::support::harness::test_timeout;
use logbus_wire::codec::{Reader, Writer};
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::schema::{Message as _, Request};

/// A connection that reconnects after the server closes it.
pub struct HostClient {
    from: Ipv4Addr,
    port: u16,
    stream: Option<TcpStream>,
}

impl HostClient {
    /// Creates a client that connects from `from`, a loopback address.
    pub fn new(from: Ipv4Addr, port: u16) -> HostClient {
        HostClient { from, port, stream: None }
    }

    /// Sends a request and returns the response, or `None` if the server closed the connection.
    pub fn send<R: Request>(&mut self, request: &R, version: i16) -> Option<R::Response> {
        let mut stream = self.stream.take().unwrap_or_else(|| self.connect());
        let mut out = Writer::new();
        out.extend_from_slice(&[0; 4]);
        let header = RequestHeader { api_key: R::KEY.code(), api_version: version, correlation_id: 7, client_id: None };
        header.write(&mut out);
        request.write(&mut out, version);
        let length = u32::try_from(out.len() - 4).unwrap();
        out[..4].copy_from_slice(&length.to_be_bytes());
        stream.write_all(&out).ok()?;
        let mut length = [0; 4];
        stream.read_exact(&mut length).ok()?;
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut response).ok()?;
        let mut input = Reader::new(response.into());
        read_response_header(&mut input, R::KEY, version).unwrap();
        self.stream = Some(stream);
        Some(R::Response::read(&mut input, version).unwrap())
    }

    fn connect(&self) -> TcpStream {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let connected = runtime.block_on(async {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind(SocketAddr::from((self.from, 0))).unwrap();
            socket.connect(SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))).await.unwrap().into_std().unwrap()
        });
        connected.set_nonblocking(false).unwrap();
        connected.set_read_timeout(Some(test_timeout())).unwrap();
        connected
    }
}
