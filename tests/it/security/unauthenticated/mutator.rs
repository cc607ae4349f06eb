//! Valid TLS handshakes, SASL exchanges and tokens, with seeded random mutations.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

use logbus_credentials::Scram;
use logbus_model::{ScramMechanism, base64_encode};
use logbus_wire::api::ApiKey;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore};

use crate::security::logins::raw_connection::RawConnection;
use crate::support::harness::test_timeout;
use crate::support::mutation::{SeededRng, mutate};
use crate::support::tls_proxy::fixture;

/// Creates a client that trusts the fixtures' CA. With a client certificate it uses TLS 1.2, which sends the
/// certificate unencrypted.
pub fn tls_client(has_certificate: bool) -> ClientConnection {
    #[expect(deprecated, reason = "logbus has no other provider")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions: &[_] = if has_certificate { &[&rustls::version::TLS12] } else { rustls::DEFAULT_VERSIONS };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_file_iter(fixture("ca.pem")).unwrap().flatten());
    let config = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions).unwrap();
    let config = config.with_root_certificates(roots);
    let config = if has_certificate {
        let chain = CertificateDer::pem_file_iter(fixture("broker.pem")).unwrap().flatten().collect();
        config.with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(fixture("broker.pem")).unwrap()).unwrap()
    } else {
        config.with_no_client_auth()
    };
    ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap()
}

/// The ports that receive the mutated messages, and a valid token to mutate.
pub struct Mutator {
    pub sasl: u16,
    pub ssl: u16,
    pub token: String,
}

impl Mutator {
    /// Makes one connection with a mutated message, which may still be valid by chance.
    pub fn send(&self, dice: &mut SeededRng) {
        match dice.next_below(4) {
            0 => self.send_tls_handshake(dice),
            1 => self.send_token(dice),
            2 => self.send_scram(dice),
            _ => self.send_random_frames(dice),
        }
    }

    /// Sends a TLS handshake with one mutated flight. The client sends nothing after that flight, so that both sides
    /// finish.
    fn send_tls_handshake(&self, dice: &mut SeededRng) {
        let mut client = tls_client(dice.next_below(2) == 0);
        let mut socket = TcpStream::connect(("127.0.0.1", self.ssl)).unwrap();
        socket.set_read_timeout(Some(test_timeout())).unwrap();
        for left in (0..=dice.next_below(2)).rev() {
            let mut flight = Vec::new();
            while client.wants_write() {
                client.write_tls(&mut flight).unwrap();
            }
            if left == 0 {
                mutate(dice, &mut flight);
            }
            let _ = socket.write_all(&flight);
            if left == 0 || !client.is_handshaking() {
                break;
            }
            while client.is_handshaking() && !client.wants_write() {
                let read = client.read_tls(&mut socket);
                if !matches!(read, Ok(1..)) || client.process_new_packets().is_err() {
                    return;
                }
            }
        }
        let _ = socket.shutdown(Shutdown::Write);
        let _ = socket.read_to_end(&mut Vec::new());
    }

    /// Sends a token with a mutation in either its encoded text or its decoded JSON.
    fn send_token(&self, dice: &mut SeededRng) {
        let mut parts: Vec<Vec<u8>> = self.token.split('.').map(|part| part.as_bytes().to_vec()).collect();
        let at = dice.next_below(parts.len());
        if dice.next_below(2) == 0 {
            mutate(dice, &mut parts[at]);
        } else {
            let mut claims =
                br#"{"alg":"RS256","kid":"first","sub":"alice","aud":["kafka"],"exp":99999999999}"#.to_vec();
            mutate(dice, &mut claims);
            let text = base64_encode(&claims).replace('+', "-").replace('/', "_");
            parts[at] = text.trim_end_matches('=').as_bytes().to_vec();
        }
        let message = [b"n,,\x01auth=Bearer ", &parts.join(&b'.')[..], b"\x01\x01"].concat();
        self.send_sasl_messages("OAUTHBEARER", &[message, vec![1]]);
    }

    fn send_scram(&self, dice: &mut SeededRng) {
        let client = Scram::new(ScramMechanism::Sha256, "alice", "x", &[]).unwrap();
        let mut first = client.first();
        let mut last = b"c=biws,r=nonce,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".to_vec();
        let damaged = if dice.next_below(2) == 0 { &mut first } else { &mut last };
        mutate(dice, damaged);
        self.send_sasl_messages("SCRAM-SHA-256", &[first, last]);
    }

    /// Sends raw SASL messages, which is the framing that follows a version 0 handshake.
    fn send_sasl_messages(&self, mechanism: &str, messages: &[Vec<u8>]) {
        let mut connection = RawConnection::connect(self.sasl);
        connection.handshake(mechanism, 0);
        messages.iter().for_each(|message| connection.send_frame(message));
        connection.finish();
    }

    /// Sends mutated request frames in random order.
    fn send_random_frames(&self, dice: &mut SeededRng) {
        let frame = |key: ApiKey, version: i16, body: &[u8]| {
            let head = [key.code().to_be_bytes(), version.to_be_bytes()].concat();
            [&head[..], &[0, 0, 0, 1, 0xff, 0xff], body].concat()
        };
        let seeds = [
            frame(ApiKey::ApiVersions, 0, b""),
            frame(ApiKey::SaslHandshake, 1, b"\0\x05PLAIN"),
            frame(ApiKey::SaslAuthenticate, 0, b"\0\0\0\x08\0alice\0x"),
            frame(ApiKey::Metadata, 1, b"\0\0\0\0"),
        ];
        let mut connection = RawConnection::connect(self.sasl);
        for _ in 0..=dice.next_below(4) {
            let mut bytes = seeds[dice.next_below(seeds.len())].clone();
            mutate(dice, &mut bytes);
            connection.send_frame(&bytes);
        }
        connection.finish();
    }
}
