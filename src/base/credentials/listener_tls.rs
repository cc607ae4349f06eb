//! A listener's TLS configuration: its key and certificate, client authentication, and principal mapping.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, ServerConfig, SignatureScheme};

use super::certificate::Certificate;
use super::distinguished_name;
use super::principal_mapping::PrincipalMapping;
use super::protocols;
use super::store::{self, StoreError};
use super::tls::{self, KeyManager, Role, TrustManager};
use logbus_model::{Principal, Properties};

/// The configs that [`ListenerTls::new`] reads, in addition to `security.protocol`.
pub const LISTENER_SETTINGS: [&str; 14] = [
    "ssl.client.auth",
    "ssl.keystore.location",
    "ssl.keystore.type",
    "ssl.keystore.password",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.key.password",
    "ssl.truststore.location",
    "ssl.truststore.type",
    "ssl.truststore.password",
    "ssl.truststore.certificates",
    "ssl.enabled.protocols",
    "ssl.cipher.suites",
    "ssl.principal.mapping.rules",
];

/// The TLS configuration of one listener. It is immutable: a reload replaces it.
#[derive(Clone, Debug)]
pub struct ListenerTls {
    /// The config for new connections.
    pub config: Arc<ServerConfig>,
    /// Like `config`, but the handshake succeeds without a client certificate, because an HTTP probe has none. The
    /// server must enforce `requires_certificate` for every other request.
    pub http_config: Arc<ServerConfig>,
    /// Whether `ssl.client.auth` is `required`.
    pub requires_certificate: bool,
    /// The listener's own certificate.
    pub certificate: Certificate,
    /// The certificate's subject, in Java's format.
    pub subject: String,
    mapping: PrincipalMapping,
    /// Whether clients authenticate with SASL.
    uses_sasl: bool,
}

impl ListenerTls {
    /// Reads the `ssl.*` configs of a listener.
    ///
    /// # Errors
    /// A message that names the unusable config and file.
    pub fn new(properties: &Properties) -> Result<ListenerTls, StoreError> {
        let get = |name: &str| properties.get(name).map(str::trim).filter(|text| !text.is_empty());
        let provider = protocols::provider(get("ssl.cipher.suites").unwrap_or_default())?;
        let versions = protocols::versions(get("ssl.enabled.protocols").unwrap_or("TLSv1.2,TLSv1.3"))?;
        let config_name =
            if get("ssl.keystore.location").is_some() { "ssl.keystore.location" } else { "ssl.keystore.key" };
        let key_error = |why: &dyn std::fmt::Display| StoreError(format!("{config_name}: {why}"));
        let keys = KeyManager::from_properties(properties, Role::Server)
            .map_err(|error| key_error(&error))?
            .ok_or_else(|| {
                StoreError("ssl.keystore.location is not set: TLS requires a private key and its certificate".into())
            })?;
        let leaf = keys.default_certificate();
        let certificate = Certificate::parse(leaf).map_err(|error| key_error(&error))?;
        let subject = distinguished_name::subject(leaf).map_err(|error| key_error(&error))?;
        let mapping = get("ssl.principal.mapping.rules").unwrap_or_default();
        let mapping = PrincipalMapping::parse(mapping)
            .map_err(|error| StoreError(format!("ssl.principal.mapping.rules: {error}")))?;
        let builder =
            ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions).map_err(|error| {
                StoreError(format!("ssl.enabled.protocols and ssl.cipher.suites are incompatible: {error}"))
            })?;

        let trust = client_trust(properties)?;
        let keys = Arc::new(keys);
        let build = |is_required: bool| {
            let builder = match trust.clone() {
                Some(trust) => {
                    builder.clone().with_client_cert_verifier(Arc::new(ClientVerifier { trust, is_required }))
                }
                None => builder.clone().with_no_client_auth(),
            };
            let mut config = builder.with_cert_resolver(keys.clone());
            // Kafka clients keep their connections open. Session tickets would only cost memory, and would outlive the
            // certificate.
            config.send_tls13_tickets = 0;
            // Kernel TLS needs the session keys to encrypt outgoing data.
            config.enable_secret_extraction = true;
            Arc::new(config)
        };

        let requires_certificate = get("ssl.client.auth") == Some("required");
        Ok(ListenerTls {
            config: build(requires_certificate),
            http_config: build(false),
            requires_certificate,
            certificate,
            subject,
            mapping,
            uses_sasl: get("security.protocol") == Some("SASL_SSL"),
        })
    }

    /// Returns a client's principal from its certificate. It is anonymous if there is no certificate, or if SASL
    /// authentication is still to follow.
    ///
    /// # Errors
    /// If no rule in `ssl.principal.mapping.rules` matches.
    pub fn principal(&self, certificate: Option<&[u8]>) -> Result<Principal, StoreError> {
        match certificate.filter(|_| !self.uses_sasl) {
            Some(certificate) => self.owner(certificate),
            None => Ok(Principal::anonymous()),
        }
    }

    /// Returns the principal of a certificate, even if the listener uses SASL.
    ///
    /// # Errors
    /// See [`ListenerTls::principal`].
    pub fn owner(&self, certificate: &[u8]) -> Result<Principal, StoreError> {
        let name = distinguished_name::subject(certificate)
            .map_err(|error| StoreError(format!("cannot parse the client's certificate: {error}")))?;
        match self.mapping.apply(&name) {
            Some(name) => Ok(Principal { kind: "User".to_owned(), name }),
            None => Err(StoreError(format!("no rule in ssl.principal.mapping.rules matches {name}"))),
        }
    }

    /// Checks that this config can replace `before` on a running listener. Clients may rely on the names in the old
    /// certificate (`SslFactory.CertificateEntries.ensureCompatible`).
    ///
    /// # Errors
    /// A message with the names that must not change.
    pub fn ensure_compatible(
        &self,
        before: &ListenerTls,
        allow_dn_changes: bool,
        allow_san_changes: bool,
    ) -> Result<(), StoreError> {
        if !allow_dn_changes && !self.subject.eq_ignore_ascii_case(&before.subject) {
            return Err(StoreError(format!(
                "the new certificate has the subject {}, but the old one has {}; set ssl.allow.dn.changes=true to \
                 allow this",
                self.subject, before.subject
            )));
        }
        let old = &before.certificate;
        let new = &self.certificate;
        let has_all = old.dns_names.iter().all(|name| new.dns_names.contains(name))
            && old.ip_addresses.iter().all(|address| new.ip_addresses.contains(address));
        if !allow_san_changes && !has_all {
            return Err(StoreError(format!(
                "the new certificate is for {}, but the old one is for {}; set ssl.allow.san.changes=true to allow \
                 this",
                new.names(),
                old.names()
            )));
        }
        Ok(())
    }
}

/// Returns the trust in client certificates, or `None` if `ssl.client.auth` requests none.
fn client_trust(properties: &Properties) -> Result<Option<Arc<TrustManager>>, StoreError> {
    let mode = properties.get("ssl.client.auth").map_or("none", str::trim);
    if !["required", "requested"].contains(&mode) {
        return Ok(None);
    }
    let trusted =
        store::trusted(properties).map_err(|error| StoreError(format!("ssl.truststore.location: {error}")))?;
    let trusted = trusted.ok_or_else(|| {
        StoreError(format!(
            "ssl.client.auth={mode} requires ssl.truststore.location, with the CAs that sign client certificates"
        ))
    })?;
    let trust = TrustManager::new(trusted).map_err(|error| StoreError(format!("ssl.truststore.location: {error}")))?;
    Ok(Some(Arc::new(trust)))
}

/// Verifies client certificates as Java does: a certificate in the truststore is trusted directly, and any other
/// through its chain.
#[derive(Debug)]
struct ClientVerifier {
    trust: Arc<TrustManager>,
    is_required: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trust.subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.trust.verify(leaf, chain, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        tls::verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        tls::verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        tls::supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tls(pairs: &[(&str, &str)]) -> Result<ListenerTls, String> {
        let mut properties = Properties::default();
        properties.set("ssl.principal.mapping.rules", "DEFAULT");
        properties.set("ssl.keystore.password", "changeit");
        properties.set("ssl.truststore.password", "changeit");
        for (key, value) in pairs {
            let file = format!("{}/../../../tests/data/fixtures/tls/{value}", env!("CARGO_MANIFEST_DIR"));
            properties.set(key, if key.ends_with(".location") { &file } else { value });
        }
        ListenerTls::new(&properties).map_err(|error| error.0)
    }

    #[test]
    fn maps_client_certificates_to_principals() {
        let rule = "RULE:^CN=([^,]+),O=Test$/$1/U";
        let key = [("ssl.keystore.location", "broker.p12"), ("ssl.principal.mapping.rules", rule)];
        let leaf = tls(&key).unwrap();
        assert_eq!(leaf.subject, "CN=broker,O=Test");
        let client = tls(&[("ssl.keystore.location", "client.p12")]).unwrap();
        let presented =
            std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures/tls/client.pem")).unwrap();
        let presented = crate::pem::blocks(&String::from_utf8(presented).unwrap()).unwrap();
        let (_, presented) = presented.iter().find(|(label, _)| label == "CERTIFICATE").unwrap();
        assert_eq!(leaf.principal(Some(presented)).unwrap().to_string(), "User:CLIENT");
        assert_eq!(client.principal(Some(presented)).unwrap().to_string(), "User:CN=client,O=Test");
        assert_eq!(leaf.principal(None).unwrap(), Principal::anonymous());
        let with_login = tls(&[("ssl.keystore.location", "broker.p12"), ("security.protocol", "SASL_SSL")]).unwrap();
        assert_eq!(with_login.principal(Some(presented)).unwrap(), Principal::anonymous());
    }

    #[test]
    fn errors_name_the_config() {
        let key = ("ssl.keystore.location", "broker.p12");
        for (pairs, expected) in [
            (&[][..], "ssl.keystore.location is not set"),
            (&[("ssl.keystore.location", "none.p12")], "none.p12: no such file"),
            (&[("ssl.keystore.location", "trust.p12")], "trust.p12 contains no private key"),
            (&[key, ("ssl.client.auth", "required")], "ssl.client.auth=required requires ssl.truststore.location"),
            (
                &[key, ("ssl.client.auth", "requested"), ("ssl.truststore.location", "none.jks")],
                "ssl.truststore.location: cannot read",
            ),
            (&[key, ("ssl.principal.mapping.rules", "RULE:x")], "ssl.principal.mapping.rules: Invalid rule"),
            (&[key, ("ssl.enabled.protocols", "TLSv1")], "ssl.enabled.protocols=TLSv1 enables neither"),
        ] {
            let error = tls(pairs).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_renewed_certificate_keeps_its_names_unless_others_are_allowed() {
        let of = |name| tls(&[("ssl.keystore.location", name), ("ssl.keystore.type", "PEM")]).unwrap();
        let old = of("broker.pem");
        let other = of("elsewhere.pem");
        assert_eq!(old.ensure_compatible(&old, false, false), Ok(()));
        assert!(other.ensure_compatible(&old, false, true).unwrap_err().0.contains("ssl.allow.dn.changes"));
        assert!(other.ensure_compatible(&old, true, false).unwrap_err().0.contains("ssl.allow.san.changes"));
        assert_eq!(other.ensure_compatible(&old, true, true), Ok(()));
    }
}
