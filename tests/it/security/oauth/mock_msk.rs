//! A real broker behind a gateway that authenticates as Amazon MSK does: a session ends when its key expires.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use serde_json::Value;

use logbus_credentials::aws::payload;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::header::{RequestHeader, write_response_header};
use logbus_wire::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use logbus_wire::messages::sasl_handshake::SaslHandshakeResponse;
use logbus_wire::schema::Message as _;

use super::aws::{ACKNOWLEDGED, AGENT};
use super::mock_aws::{Issued, Keys, REGION};
use crate::support::harness::Broker;

/// The key of each authentication, or `None` if it was rejected.
type Logins = Mutex<Vec<Option<Issued>>>;

pub struct MockMsk {
    pub address: String,
    logins: Arc<Logins>,
    _broker: Broker,
}

impl MockMsk {
    pub fn start(keys: &Keys) -> MockMsk {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let broker = Broker::with(&[&format!("advertised.listeners=PLAINTEXT://{address}")]);
        let logins = Arc::new(Logins::default());
        let shared = Arc::new((broker.bootstrap(), keys.clone(), Arc::clone(&logins)));
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || serve(client, &shared.0, &shared.1, &shared.2));
            }
        });
        MockMsk { address, logins, _broker: broker }
    }

    /// Returns the keys of the authentications since the last call, and asserts that none was rejected.
    pub fn take_logins(&self) -> Vec<Issued> {
        let logins = std::mem::take(&mut *self.logins.lock().unwrap());
        logins.into_iter().map(|login| login.expect("the client signs with a valid key")).collect()
    }
}

fn serve(mut client: TcpStream, broker: &str, keys: &Keys, logins: &Logins) -> Option<()> {
    let mut broker = TcpStream::connect(broker).ok()?;
    let mut session_end = TimestampMs(0);
    loop {
        let frame = read_frame(&mut client)?;
        let mut input = Reader::new(frame.clone());
        let header = RequestHeader::read(&mut input).ok()?;
        let (key, version) = (ApiKey::from_code(header.api_key)?, header.api_version);
        let body = match key {
            ApiKey::SaslHandshake => {
                SaslHandshakeResponse { error_code: 0, mechanisms: vec!["AWS_MSK_IAM".into()] }.to_bytes(version)
            }
            ApiKey::SaslAuthenticate => {
                let login = verify(&SaslAuthenticateRequest::read(&mut input, version).ok()?.auth_bytes, keys);
                let mut response = SaslAuthenticateResponse::default();
                match &login {
                    Some(issued) => {
                        session_end = issued.expires;
                        response.auth_bytes = ACKNOWLEDGED.as_bytes().into();
                        response.session_lifetime_ms = (session_end - TimestampMs::now()).clamp(1, 3_600_000);
                    }
                    None => response.error_code = ErrorCode::SaslAuthenticationFailed.code(),
                }
                logins.lock().unwrap().push(login);
                response.to_bytes(version)
            }
            _ if key == ApiKey::ApiVersions || TimestampMs::now() < session_end + 1000 => {
                write_frame(&mut broker, &frame)?;
                write_frame(&mut client, &read_frame(&mut broker)?)?;
                continue;
            }
            _ => return None,
        };
        let mut response = Vec::new();
        write_response_header(&mut response, key, version, header.correlation_id);
        write_frame(&mut client, &[&response[..], &body[..]].concat())?;
    }
}

fn verify(message: &[u8], keys: &Keys) -> Option<Issued> {
    let fields: Value = serde_json::from_slice(message).ok()?;
    let (issued, now) = (keys.valid(fields["x-amz-credential"].as_str()?)?, TimestampMs::now());
    let signed_at = |time| payload(&issued.key, REGION, "127.0.0.1", AGENT, time).unwrap();
    (0..900).any(|ago| signed_at(now + -1000 * ago) == message).then_some(issued)
}

fn read_frame(socket: &mut TcpStream) -> Option<Bytes> {
    let mut length = [0; 4];
    socket.read_exact(&mut length).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut frame).ok()?;
    Some(frame.into())
}

fn write_frame(socket: &mut TcpStream, frame: &[u8]) -> Option<()> {
    socket.write_all(&[&(frame.len() as u32).to_be_bytes()[..], frame].concat()).ok()
}
