//! The initial client response of OAUTHBEARER (RFC 7628, section 3.1), parsed as `OAuthBearerClientInitialResponse`
//! does.

/// The parsed message. Extensions are checked for syntax and otherwise ignored.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct BearerMessage {
    pub(super) token: String,
    /// The requested authorization id, or empty.
    pub(super) authorization_id: String,
}

const SEPARATOR: char = '\u{1}';

impl BearerMessage {
    /// Parses the message, or returns the reason why it is invalid.
    pub(super) fn parse(message: &[u8]) -> Result<BearerMessage, &'static str> {
        let malformed = "the OAUTHBEARER message is malformed";
        let text = std::str::from_utf8(message).ok().and_then(|text| text.strip_prefix("n,")).ok_or(malformed)?;
        let (authorization_id, text) = match text.strip_prefix("a=") {
            Some(text) => text.split_once(',').filter(|(id, _)| is_name(id)).ok_or(malformed)?,
            None => ("", text.strip_prefix(',').ok_or(malformed)?),
        };
        let text = text.strip_prefix(SEPARATOR).and_then(|text| text.strip_suffix(SEPARATOR)).ok_or(malformed)?;
        let mut authorization = None;
        if !text.is_empty() {
            for pair in text.strip_suffix(SEPARATOR).ok_or(malformed)?.split(SEPARATOR) {
                let (key, value) = pair.split_once('=').filter(|pair| is_pair(*pair)).ok_or(malformed)?;
                if key == "auth" {
                    authorization = Some(value);
                }
            }
        }
        let (scheme, token) =
            authorization.and_then(|text| text.split_once(' ')).ok_or("the OAUTHBEARER message has no token")?;
        let token = token.trim_start_matches(' ');
        if !scheme.eq_ignore_ascii_case("bearer") || !is_token(token) {
            return Err("the OAUTHBEARER message has no valid bearer token");
        }
        Ok(BearerMessage { token: token.to_owned(), authorization_id: authorization_id.to_owned() })
    }
}

fn is_name(text: &str) -> bool {
    let plain = text.replace("=2C", "").replace("=3D", "");
    !text.is_empty() && text.bytes().all(|byte| (1..=0x7f).contains(&byte)) && !plain.contains('=')
}

fn is_pair((key, value): (&str, &str)) -> bool {
    let is_value_byte = |byte: u8| (0x20..=0x7e).contains(&byte) || matches!(byte, b'\t' | b'\r' | b'\n');
    !key.is_empty()
        && key.bytes().all(|b| b.is_ascii_alphabetic())
        && !value.is_empty()
        && value.bytes().all(is_value_byte)
}

fn is_token(text: &str) -> bool {
    let digits = text.trim_end_matches('=');
    !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_~+/.".contains(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_token_among_extensions() {
        let read = |text: &str| BearerMessage::parse(text.as_bytes());
        let found = read("n,,\x01auth=Bearer a.b-c_d.\x01\x01").unwrap();
        assert_eq!(found, BearerMessage { token: "a.b-c_d.".to_owned(), authorization_id: String::new() });
        let found = read("n,a=al=2Cice,\x01traceId=1 2\x01auth=BEARER   x==\x01\x01").unwrap();
        assert_eq!((found.token.as_str(), found.authorization_id.as_str()), ("x==", "al=2Cice"));
    }

    #[test]
    fn rejects_malformed_messages() {
        for bad in [
            "",
            "n,,",
            "n,,\x01",
            "n,,\x01\x01",
            "y,,\x01auth=Bearer x\x01\x01",
            "n,,\x01auth=Bearer x\x01",
            "n,,\x01auth=Bearer\x01\x01",
            "n,,\x01auth=Bearer x y\x01\x01",
            "n,,\x01auth=Basic x\x01\x01",
            "n,,\x01other=Bearer x\x01\x01",
            "n,,\x01auth=Bearer x\x01k\x01\x01",
            "n,,\x01auth=Bearer x\x01k1=v\x01\x01",
            "n,a=,\x01auth=Bearer x\x01\x01",
        ] {
            assert!(BearerMessage::parse(bad.as_bytes()).is_err(), "{bad:?}");
        }
        assert!(BearerMessage::parse(b"n,,\x01auth=Bearer \xff\x01\x01").is_err());
    }
}
