//! The TLS versions and cipher suites that `ssl.enabled.protocols` and `ssl.cipher.suites` enable.

use std::sync::Arc;

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};

use super::store::StoreError;

/// Returns the TLS versions in an `ssl.enabled.protocols` list.
///
/// # Errors
/// If a name is unknown or no supported version is listed.
pub fn versions(list: &str) -> Result<Vec<&'static SupportedProtocolVersion>, StoreError> {
    let mut versions = Vec::new();
    for name in list.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        match name {
            "TLSv1.3" => versions.push(&TLS13),
            "TLSv1.2" => versions.push(&TLS12),
            // These are insecure, and Java also disables them by default.
            "TLSv1.1" | "TLSv1" => {}
            other => {
                return Err(StoreError(format!("ssl.enabled.protocols: {other} is neither TLSv1.2 nor TLSv1.3")));
            }
        }
    }
    if versions.is_empty() {
        return Err(StoreError(format!("ssl.enabled.protocols={list} enables neither TLSv1.2 nor TLSv1.3")));
    }
    Ok(versions)
}

/// Returns the crypto provider with the cipher suites in `ssl.cipher.suites`, or with all of them if that is empty.
///
/// # Errors
/// If none of the listed suites is supported.
pub fn provider(cipher_suites: &str) -> Result<Arc<CryptoProvider>, StoreError> {
    let mut provider = crate::tls::provider();
    let names: Vec<&str> = cipher_suites.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if !names.is_empty() {
        let java_name = |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
        let known: Vec<String> = provider.cipher_suites.iter().map(java_name).collect();
        provider.cipher_suites.retain(|suite| names.contains(&java_name(suite).as_str()));
        if provider.cipher_suites.is_empty() {
            let known = known.join(", ");
            return Err(StoreError(format!(
                "ssl.cipher.suites={cipher_suites} contains no supported cipher suite; choose from {known}"
            )));
        }
    }
    Ok(Arc::new(provider))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_old_versions_and_rejects_unknown_ones() {
        let count = |list: &str| versions(list).map(|versions| versions.len()).map_err(|error| error.0);
        assert_eq!((count("TLSv1.2,TLSv1.3"), count("TLSv1.1, TLSv1.2")), (Ok(2), Ok(1)));
        assert!(count("TLSv1,TLSv1.1").unwrap_err().contains("enables neither"));
        assert!(count("SSLv3").unwrap_err().contains("SSLv3 is neither"));
    }

    #[test]
    fn cipher_suites_have_javas_names() {
        let count = |list: &str| provider(list).map(|provider| provider.cipher_suites.len()).map_err(|error| error.0);
        assert_eq!(count("TLS_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_NULL_MD5"), Ok(2));
        assert!(count("").unwrap() > 5);
        assert!(count("TLS_RSA_WITH_NULL_MD5").unwrap_err().contains("TLS_AES_128_GCM_SHA256"));
    }
}
