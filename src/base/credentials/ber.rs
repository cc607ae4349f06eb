//! Converts the BER of PKCS12 stores, as Bouncy Castle and NSS write it, to the definite lengths that `der` reads.

use super::der::{Damaged, Der, element, tag};

const CONSTRUCTED: u8 = 0x20;
const INDEFINITE_LENGTH: u8 = 0x80;
const END_OF_CONTENTS: &[u8] = &[0, 0];
const MAX_DEPTH: u8 = 32;

/// Re-encodes the first element with definite lengths, and joins octet strings that come in segments.
pub(crate) fn to_der(mut ber: &[u8]) -> Result<Vec<u8>, Damaged> {
    convert(&mut ber, 0)
}

/// Joins a sequence of primitive octet strings.
pub(crate) fn join_segments(segments: &[u8]) -> Result<Vec<u8>, Damaged> {
    let mut segments = Der::new(segments);
    let mut joined = Vec::new();
    while !segments.is_empty() {
        joined.extend_from_slice(segments.take(tag::OCTETS)?);
    }
    Ok(joined)
}

fn convert(input: &mut &[u8], depth: u8) -> Result<Vec<u8>, Damaged> {
    if depth > MAX_DEPTH {
        return Err(Damaged);
    }
    let mut body = Vec::new();
    let kind = match **input {
        [kind, INDEFINITE_LENGTH, ..] if kind & CONSTRUCTED != 0 => {
            *input = &input[2..];
            while !input.starts_with(END_OF_CONTENTS) {
                body.extend(convert(input, depth + 1)?);
            }
            *input = &input[END_OF_CONTENTS.len()..];
            kind
        }
        _ => {
            let mut der = Der::new(input);
            let mut next = der.next()?;
            *input = der.rest();
            if next.tag & CONSTRUCTED == 0 {
                return Ok(element(next.tag, &[next.body]));
            }
            while !next.body.is_empty() {
                body.extend(convert(&mut next.body, depth + 1)?);
            }
            next.tag
        }
    };
    if kind == tag::OCTETS | CONSTRUCTED {
        return Ok(element(tag::OCTETS, &[&join_segments(&body)?]));
    }
    Ok(element(kind, &[&body]))
}

#[cfg(test)]
mod tests {
    use x509_parser::asn1_rs::{Any, FromBer as _};

    use super::*;

    #[test]
    fn indefinite_lengths_and_segments_are_converted_and_bad_input_is_refused() {
        let ber = [0x30, 0x80, 0x24, 0x80, 0x04, 1, 0xaa, 0x04, 2, 0, 0, 0, 0, 0x02, 1, 5, 0, 0];
        assert_eq!(to_der(&ber), Ok(vec![0x30, 8, 0x04, 3, 0xaa, 0, 0, 0x02, 1, 5]));
        for len in 0..ber.len() {
            assert_eq!(to_der(&ber[..len]), Err(Damaged), "{len}");
        }
        assert_eq!(to_der(&[0x30, 0x80].repeat(100_000)), Err(Damaged));
    }

    /// The reason why `convert` finds the end of an element itself (decision 10).
    #[test]
    fn asn1_rs_mistakes_an_empty_context_element_for_the_end_of_contents() {
        let ber = [0x30, 0x80, tag::CONTEXT_0, 0, 0x02, 1, 5, 0, 0];
        assert_eq!(to_der(&ber), Ok(vec![0x30, 5, tag::CONTEXT_0, 0, 0x02, 1, 5]));
        assert!(Any::from_ber(&ber).unwrap().1.data.is_empty());
    }
}
