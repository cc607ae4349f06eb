//! A connection that is driven frame by frame, so that it can send what no real client would.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};

use bytes::Bytes;
use logbus_credentials::Scram;
use logbus_model::ScramMechanism;
use logbus_wire::codec::{Reader, Writer};
use logbus_wire::header::{RequestHeader, read_response_header};
use logbus_wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;
use logbus_wire::schema::{Message as _, Request};

use crate::support::harness::test_timeout;

pub struct RawConnection(TcpStream);

impl RawConnection {
    pub fn connect(port: u16) -> RawConnection {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(test_timeout())).unwrap();
        stream.set_nodelay(true).unwrap();
        RawConnection(stream)
    }

    /// Sends a frame. Ignores errors, because the peer may have closed the connection.
    pub fn send_frame(&mut self, frame: &[u8]) {
        let len = u32::try_from(frame.len()).unwrap().to_be_bytes();
        let _ = self.0.write_all(&[&len[..], frame].concat());
    }

    /// Returns the next frame, or `None` if the connection is closed.
    pub fn read_frame(&mut self) -> Option<Bytes> {
        let mut len = [0; 4];
        self.read(&mut len)?;
        let mut frame = vec![0; u32::from_be_bytes(len) as usize];
        self.read(&mut frame)?;
        Some(frame.into())
    }

    fn read(&mut self, into: &mut [u8]) -> Option<()> {
        match self.0.read_exact(into) {
            Ok(()) => Some(()),
            Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => {
                panic!("the server neither responded nor closed the connection")
            }
            Err(_) => None,
        }
    }

    /// Sends a request and returns the response, or `None` if the server closed the connection.
    pub fn send<R: Request>(&mut self, request: &R, version: i16) -> Option<R::Response> {
        let mut frame = Writer::new();
        let header = RequestHeader { api_key: R::KEY.code(), api_version: version, correlation_id: 7, client_id: None };
        header.write(&mut frame);
        request.write(&mut frame, version);
        self.send_frame(&Bytes::from(frame));
        let mut response = Reader::new(self.read_frame()?);
        assert_eq!(read_response_header(&mut response, R::KEY, version).unwrap(), 7);
        Some(R::Response::read(&mut response, version).unwrap())
    }

    /// Returns whether the server has closed the connection.
    pub fn is_closed(&mut self) -> bool {
        self.send_frame(&[0; 16]);
        self.read_frame().is_none()
    }

    /// Shuts down the write side and waits until the peer closes the connection.
    pub fn finish(mut self) {
        let _ = self.0.shutdown(Shutdown::Write);
        let _ = self.0.read_to_end(&mut Vec::new());
    }

    /// Sends a SaslHandshake and returns the response as text. The mechanisms are sorted, because Kafka returns them in
    /// arbitrary order.
    pub fn handshake(&mut self, mechanism: &str, version: i16) -> String {
        let response = self.send(&SaslHandshakeRequest { mechanism: mechanism.to_owned() }, version);
        let Some(mut response) = response else { return "closed".to_owned() };
        response.mechanisms.sort();
        format!("{response:?}")
    }

    /// Sends a SASL message and returns the response.
    pub fn authenticate(&mut self, message: Vec<u8>) -> SaslAuthenticateResponse {
        self.send(&SaslAuthenticateRequest { auth_bytes: message.into() }, 2).expect("a response")
    }

    /// Authenticates with PLAIN.
    pub fn plain(&mut self, user: &str, password: &str) -> SaslAuthenticateResponse {
        self.handshake("PLAIN", 1);
        self.authenticate(format!("\0{user}\0{password}").into_bytes())
    }

    /// Authenticates with SCRAM and returns the last response, whether it is a success or a failure.
    pub fn scram(
        &mut self,
        mechanism: ScramMechanism,
        user: &str,
        password: &str,
        extensions: &[(&str, &str)],
    ) -> SaslAuthenticateResponse {
        self.handshake(mechanism.name(), 1);
        let mut client = Scram::new(mechanism, user, password, extensions).unwrap();
        let first = self.authenticate(client.first());
        if first.error_code != 0 {
            return first;
        }
        let last = self.authenticate(client.proof(&first.auth_bytes).unwrap());
        if last.error_code == 0 {
            client.check(&last.auth_bytes).unwrap();
        }
        last
    }
}
