//! Base64 with the standard alphabet (RFC 4648), decoded as leniently as Java does.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const ENGINE: GeneralPurpose = GeneralPurpose::new(&STANDARD, CONFIG);

/// Decodes text with complete padding or none. Returns `None` if it is not valid base64.
pub fn base64_decode(text: &str) -> Option<Vec<u8>> {
    let has_partial_padding = text.ends_with('=') && !text.len().is_multiple_of(4);
    ENGINE.decode(text).ok().filter(|_| !has_partial_padding)
}

/// Encodes bytes, with padding.
pub fn base64_encode(bytes: &[u8]) -> String {
    ENGINE.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_vectors_of_rfc_4648_are_read_with_padding_and_without() {
        for (text, bytes) in [("", ""), ("Zg==", "f"), ("Zm8=", "fo"), ("Zm9v", "foo"), ("Zm9vYmFy", "foobar")] {
            assert_eq!(base64_decode(text).unwrap(), bytes.as_bytes());
            assert_eq!(base64_encode(bytes.as_bytes()), text);
            assert_eq!(base64_decode(text.trim_end_matches('=')).unwrap(), bytes.as_bytes());
            assert_eq!(base64_encode(bytes.as_bytes()), text);
        }
        assert_eq!(base64_decode("+/+/"), Some(vec![0xfb, 0xff, 0xbf]));
    }

    #[test]
    fn invalid_input_is_rejected() {
        for text in ["Z", "Zg=", "Zg===", "Z===", "Zm9v=", "Zm 9", "Zm9-"] {
            assert_eq!(base64_decode(text), None, "{text}");
        }
    }
}
