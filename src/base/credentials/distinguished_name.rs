//! Distinguished names in the format of `X500Principal.getName` (RFC 2253), which Kafka uses as a certificate's
//! principal name.

use x509_parser::asn1_rs::oid;

use super::certificate::decode;
use super::der::{Damaged, Der, Element, element, tag};

/// The string types that Java prints as text. Any other value is printed in hex.
const STRING_TAGS: [u8; 6] = [0x0c, 0x13, 0x14, 0x16, 0x1b, tag::BMP_STRING];
/// The characters that are escaped with a backslash.
const ESCAPED: &str = ",=+<>#;\"\\";

/// Returns a certificate's subject, with the most specific part first: `CN=client,O=Test`.
///
/// # Errors
/// If the bytes are not a certificate.
pub fn subject(certificate: &[u8]) -> Result<String, Damaged> {
    print(Der::new(decode(certificate)?.subject().as_raw()).enter(tag::SEQUENCE)?)
}

fn print(mut sets: Der<'_>) -> Result<String, Damaged> {
    let mut parts = Vec::new();
    while !sets.is_empty() {
        let mut set = sets.enter(tag::SET)?;
        let mut pairs = Vec::new();
        while !set.is_empty() {
            let mut pair = set.enter(tag::SEQUENCE)?;
            let key = pair.take(tag::OID)?;
            pairs.push(attribute(key, pair.next()?));
        }
        parts.push(pairs.join("+"));
    }
    parts.reverse();
    Ok(parts.join(","))
}

fn attribute(key: &[u8], value: Element<'_>) -> String {
    let keyword = match key {
        oid!(raw 2.5.4.3) => "CN",
        oid!(raw 2.5.4.6) => "C",
        oid!(raw 2.5.4.7) => "L",
        oid!(raw 2.5.4.8) => "ST",
        oid!(raw 2.5.4.9) => "STREET",
        oid!(raw 2.5.4.10) => "O",
        oid!(raw 2.5.4.11) => "OU",
        oid!(raw 0.9.2342.19200300.100.1.25) => "DC",
        oid!(raw 0.9.2342.19200300.100.1.1) => "UID",
        _ => return format!("{}=#{}", dotted(key), hex::encode(element(value.tag, &[value.body]))),
    };
    if STRING_TAGS.contains(&value.tag) {
        format!("{keyword}={}", escape(&String::from_utf8_lossy(value.body)))
    } else {
        format!("{keyword}=#{}", hex::encode(element(value.tag, &[value.body])))
    }
}

fn escape(text: &str) -> String {
    let is_blank = |c: char| matches!(c, ' ' | '\r');
    let first = text.find(|c| !is_blank(c)).unwrap_or(text.len());
    let last = text.rfind(|c| !is_blank(c)).unwrap_or(0);
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\0' => out.push_str("\\00"),
            c => {
                if ESCAPED.contains(c) || at < first || at > last {
                    out.push('\\');
                }
                out.push(c);
            }
        }
    }
    out
}

/// Formats an OID in dotted notation, such as `2.5.4.42`.
pub(crate) fn dotted(oid: &[u8]) -> String {
    let mut arcs: Vec<u64> = Vec::new();
    let mut arc = 0u64;
    for byte in oid {
        arc = arc.wrapping_shl(7) | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if arcs.is_empty() {
                let root = (arc / 40).min(2);
                arcs.push(root);
                arc -= root * 40;
            }
            arcs.push(std::mem::take(&mut arc));
        }
    }
    arcs.iter().map(ToString::to_string).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use x509_parser::asn1_rs::Oid;

    use super::*;

    /// The expected values come from `new X500Principal(bytes).getName()` in Java 17.
    #[test]
    fn names_are_printed_as_java_prints_them() {
        for (name, printed) in [
            (
                "302d310b3009060355040613024445310d300b060355040a0c0454657374310f300d06035504030c06636c69656e74",
                "CN=client,O=Test,C=DE",
            ),
            (
                "307d31133011060a0992268993f22c64011916036f7267310b3009060355040613024445310f300d06035504080c064265726c696e\
                 310e300c06035504070c054d69747465310c300a06035504090c03412031310a3008060355040b0c017831123010060a0992268993\
                 f22c6401010c027531310a300806035504030c016e",
                "CN=n,UID=u1,OU=x,STREET=A 1,L=Mitte,ST=Berlin,C=DE,DC=org",
            ),
            (
                "30543114301206092a864886f70d01090116056140622e63310b3009060355040c0c024472310b3009060355040513023737310a30\
                 0806035504040c0153310a3008060355042a0c0147310a300806035504030c016e",
                "CN=n,2.5.4.42=#0c0147,2.5.4.4=#0c0153,2.5.4.5=#13023737,2.5.4.12=#0c024472,\
                 1.2.840.113549.1.9.1=#16056140622e63",
            ),
            (
                "30223120301e06035504030c1720612c622b6322645c653c663e673b683d69236a2f6b20",
                "CN=\\ a\\,b\\+c\\\"d\\\\e\\<f\\>g\\;h\\=i\\#j/k\\ ",
            ),
            ("300d310b300906035504030c022361", "CN=\\#a"),
            ("30133111300f06035504030c082020612020622020", "CN=\\ \\ a  b\\ \\ "),
            ("300e310c300a06035504030c03202020", "CN=\\ \\ \\ "),
            (
                "301e311c301a06035504030c134ac3bc7267656e20e697a5e69cac20f09f9880",
                "CN=J\u{fc}rgen \u{65e5}\u{672c} \u{1f600}",
            ),
            ("30123110300e06035504030c076100620a630964", "CN=a\\00b\nc\td"),
            (
                "3029311b300806035504030c016e300f060a0992268993f22c6401010c0175310a3008060355040a0c016f",
                "O=o,CN=n+UID=u",
            ),
            ("300f310d300b06035504031e04006100fc", "CN=\\00a\\00\u{fffd}"),
            ("300d310b30090603550403140261fc", "CN=a\u{fffd}"),
            ("300d310b300906035504031a026162", "CN=#1a026162"),
            ("300f310d300b06035504031c0400000061", "CN=#1c0400000061"),
            ("3000", ""),
            ("300b3109300706035504030c00", "CN="),
            ("300e310c300a06035504030c030d610d", "CN=\\\ra\\\r"),
        ] {
            let name = hex::decode(name).unwrap();
            assert_eq!(print(Der::new(&name).enter(tag::SEQUENCE).unwrap()).unwrap(), printed);
        }
    }

    /// The reason why `dotted` does not use `Oid` (decision 10). The result is part of a principal's name.
    #[test]
    fn asn1_rs_misprints_a_large_second_arc() {
        let oid = [0x88, 0x37, 0x01];
        assert_eq!(dotted(&oid), "2.999.1");
        assert_eq!(Oid::new(oid.as_slice().into()).to_id_string(), "3.16.55.1");
    }

    #[test]
    fn rejects_invalid_certificates() {
        for bad in [&b""[..], b"0", b"\x30\x03\x30\x01\x02", &[0x30; 40]] {
            assert!(subject(bad).is_err());
        }
    }
}
