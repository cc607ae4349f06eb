//! The server side of SCRAM (RFC 5802), as in Kafka's `ScramSaslServer`: no channel binding, ASCII names, and the
//! `tokenauth` extension for delegation tokens.

use ring::rand::SecureRandom as _;

use logbus_model::{ScramMechanism, base64_decode, base64_encode};

/// The credential that a server stores instead of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The salt.
    pub salt: Vec<u8>,
    /// The key that verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// The key for the server signature.
    pub server_key: Vec<u8>,
    /// The iteration count.
    pub iterations: i32,
}

impl ScramCredential {
    /// Derives the credential for a password.
    pub fn of(mechanism: ScramMechanism, password: &[u8], salt: Vec<u8>, iterations: i32) -> ScramCredential {
        let salted = mechanism.salted_password(password, &salt, iterations);
        let stored_key = mechanism.stored_key(&mechanism.client_key(&salted));
        ScramCredential { stored_key, server_key: mechanism.server_key(&salted), salt, iterations }
    }

    /// Creates a fake credential for an unknown user, which no password matches. Its salt is stable for the name, and
    /// it imitates the salt format and iteration count of `like`, so that a client cannot find out which users exist.
    pub fn for_unknown_user(
        mechanism: ScramMechanism,
        secret: &[u8],
        name: &str,
        like: Option<(&[u8], i32)>,
    ) -> ScramCredential {
        const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
        let derive = |what: &[u8]| mechanism.hmac(secret, &[what, name.as_bytes()]);
        let (like, iterations) = like.unwrap_or((&[b'0'; 26], ScramMechanism::MIN_ITERATIONS));
        let bytes = (0u8..).flat_map(|part| derive(&[b's', part]));
        let salt = if like.iter().all(|byte| DIGITS.contains(byte)) {
            // `kafka-configs` generates a salt that is a base-36 number as text.
            bytes.map(|byte| DIGITS[usize::from(byte) % DIGITS.len()]).take(like.len().min(256)).collect()
        } else {
            bytes.take(like.len().min(256)).collect()
        };
        ScramCredential { salt, stored_key: derive(b"k"), server_key: derive(b"v"), iterations }
    }
}

/// The client-first message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFirst {
    /// The username, or the id of a delegation token.
    pub name: String,
    /// The authorization id, or empty if the client sent none.
    pub authorization_id: String,
    /// Whether `name` is the id of a delegation token.
    pub is_token: bool,
    nonce: String,
    /// The message without its GS2 header. It is part of the signed text.
    bare: String,
}

impl ClientFirst {
    /// Parses the message. Returns `None` if it is malformed.
    pub fn read(message: &[u8]) -> Option<ClientFirst> {
        let text = std::str::from_utf8(message).ok()?.strip_prefix("n,")?;
        let (authorization_id, bare) = match text.strip_prefix("a=") {
            Some(text) => text.split_once(',').filter(|(id, _)| is_name(id))?,
            None => ("", text.strip_prefix(',')?),
        };
        let mut parts = bare.split(',');
        let name = parts.next()?.strip_prefix("n=").filter(|name| is_name(name))?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| is_nonce(nonce))?;
        let mut is_token = false;
        for extension in parts {
            let (key, value) = extension.split_once('=').filter(|pair| is_extension(*pair))?;
            if key == "tokenauth" {
                is_token = value.eq_ignore_ascii_case("true");
            }
        }
        Some(ClientFirst {
            name: name.replace("=2C", ",").replace("=3D", "="),
            authorization_id: authorization_id.to_owned(),
            is_token,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
        })
    }
}

/// Returns whether the text is a valid name, with `,` and `=` escaped.
fn is_name(text: &str) -> bool {
    let plain = text.replace("=2C", "").replace("=3D", "");
    !text.is_empty() && text.bytes().all(|byte| (1..=0x7f).contains(&byte)) && !plain.contains('=')
}

fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| (0x21..=0x7e).contains(&byte))
}

fn is_extension((key, value): (&str, &str)) -> bool {
    let is_word = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_word && !value.is_empty() && value.bytes().all(|byte| (1..=0x7f).contains(&byte))
}

/// The server's state in a SCRAM exchange, after the client-first message.
pub struct ScramServer {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    nonce: String,
    /// The messages exchanged so far, which start the signed text.
    transcript: String,
    first: String,
}

impl ScramServer {
    /// Starts an exchange. Returns `None` if the system cannot supply random bytes.
    pub fn new(mechanism: ScramMechanism, client: &ClientFirst, credential: ScramCredential) -> Option<ScramServer> {
        let mut raw = [0; 24];
        ring::rand::SystemRandom::new().fill(&mut raw).ok()?;
        Some(ScramServer::with_nonce(mechanism, client, credential, &base64_encode(&raw)))
    }

    fn with_nonce(
        mechanism: ScramMechanism,
        client: &ClientFirst,
        credential: ScramCredential,
        server_nonce: &str,
    ) -> ScramServer {
        let nonce = format!("{}{server_nonce}", client.nonce);
        let first = format!("r={nonce},s={},i={}", base64_encode(&credential.salt), credential.iterations);
        ScramServer { mechanism, credential, nonce, transcript: format!("{},{first}", client.bare), first }
    }

    /// Returns the server-first message.
    pub fn first(&self) -> &[u8] {
        self.first.as_bytes()
    }

    /// Verifies the client's proof and returns the server-final message.
    ///
    /// # Errors
    /// The reason, which is for the log and is not sent to the client.
    pub fn check(&self, client_final: &[u8]) -> Result<Vec<u8>, &'static str> {
        let malformed = "the client-final message is malformed";
        let text = std::str::from_utf8(client_final).map_err(|_| malformed)?;
        let (without_proof, proof) = text.rsplit_once(",p=").ok_or(malformed)?;
        let proof = base64_decode(proof).ok_or(malformed)?;
        let (binding, rest) = without_proof.split_once(',').ok_or(malformed)?;
        binding.strip_prefix("c=").and_then(base64_decode).ok_or(malformed)?;
        let nonce = rest.split(',').next().and_then(|part| part.strip_prefix("r=")).ok_or(malformed)?;
        if nonce != self.nonce && nonce.ends_with(&self.nonce) {
            return Err(
                "the client-final message has the wrong nonce, as with librdkafka before 2.6.1: upgrade the client",
            );
        } else if nonce != self.nonce {
            return Err("the client-final message has the wrong nonce");
        }
        let message = format!("{},{without_proof}", self.transcript);
        let signature = self.mechanism.hmac(&self.credential.stored_key, &[message.as_bytes()]);
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let is_whole = proof.len() == signature.len();
        if !(constant_time_eq(&self.mechanism.stored_key(&client_key), &self.credential.stored_key) & is_whole) {
            return Err("the password is wrong");
        }
        let server_signature = self.mechanism.hmac(&self.credential.server_key, &[message.as_bytes()]);
        Ok(format!("v={}", base64_encode(&server_signature)).into_bytes())
    }
}

/// Compares secrets in constant time.
fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scram;

    const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";

    fn pencil() -> ScramCredential {
        ScramCredential::of(ScramMechanism::Sha256, b"pencil", base64_decode(SALT).unwrap(), 4096)
    }

    #[test]
    fn matches_the_rfc_7677_exchange() {
        let client = ClientFirst::read(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        let own = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let server = ScramServer::with_nonce(ScramMechanism::Sha256, &client, pencil(), own);
        assert_eq!(
            server.first(),
            format!("r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s={SALT},i=4096").as_bytes()
        );
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(server.check(last.as_bytes()).unwrap(), b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(server.check(last.replace("p=d", "p=e").as_bytes()), Err("the password is wrong"));
        assert_eq!(
            server.check(last.replace("NEkqO", "NEkqx").as_bytes()),
            Err("the client-final message has the wrong nonce")
        );
        for bad in ["", "c=biws", "c=biws,r=x", "c=?,r=x,p=aaaa", "r=x,c=biws,p=aaaa", "c=biws,r=x,p=?"] {
            assert_eq!(server.check(bad.as_bytes()), Err("the client-final message is malformed"), "{bad}");
        }
    }

    #[test]
    fn client_and_server_interoperate() {
        for mechanism in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
            let mut client = Scram::new(mechanism, "a,b=c", "secret", &[("tokenauth", "true")]).unwrap();
            let first = ClientFirst::read(&client.first()).unwrap();
            assert_eq!((first.name.as_str(), first.is_token), ("a,b=c", true));
            let credential = ScramCredential::of(mechanism, b"secret", vec![1, 2, 3], 4096);
            let server = ScramServer::new(mechanism, &first, credential).unwrap();
            let last = server.check(&client.proof(server.first()).unwrap()).unwrap();
            assert_eq!(client.check(&last), Ok(()));
        }
    }

    #[test]
    fn parses_client_first_messages_as_kafka_does() {
        let first = ClientFirst::read(b"n,a=al=2Cice,n=al=2Cice,r=x,tokenauth=TRUE,other=1").unwrap();
        assert_eq!((first.name.as_str(), first.authorization_id.as_str()), ("al,ice", "al=2Cice"));
        assert!(first.is_token);
        assert!(!ClientFirst::read(b"n,,n=a,r=x,tokenauth=no").unwrap().is_token);
        for bad in [
            &b""[..],
            b"n",
            b"n,,",
            b"y,,n=a,r=x",
            b"p=tls-unique,,n=a,r=x",
            b"n,,n=,r=x",
            b"n,,n=a,r=",
            b"n,,n=a",
            b"n,,r=x,n=a",
            b"n,,m=1,n=a,r=x",
            b"n,,n=a=b,r=x",
            b"n,a=,n=a,r=x",
            b"n,,n=\xc3\xa4,r=x",
            b"n,,n=a,r=\xff",
            b"n,,n=a,r=x,",
            b"n,,n=a,r=x,1=2",
            b"n,,n=a,r=x,k=",
        ] {
            assert_eq!(ClientFirst::read(bad), None, "{}", String::from_utf8_lossy(bad));
        }
    }

    #[test]
    fn unknown_users_get_a_stable_and_realistic_salt() {
        let of = |secret: &[u8], name, like| {
            ScramCredential::for_unknown_user(ScramMechanism::Sha256, secret, name, like).salt
        };
        assert_eq!(of(b"s", "eve", None), of(b"s", "eve", None));
        assert_ne!(of(b"s", "eve", None), of(b"s", "adam", None));
        assert_ne!(of(b"s", "eve", None), of(b"t", "eve", None));
        let text = of(b"s", "eve", Some((b"1pjlk9yfbs9wvhgn4t0oz4bcs", 8192)));
        assert!(text.len() == 25 && text.iter().all(u8::is_ascii_alphanumeric));
        assert_eq!(of(b"s", "eve", Some((&[200; 40], 4096))).len(), 40);
    }
}
