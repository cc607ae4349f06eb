//! librdkafka's PEM files, as a truststore and a keystore.

use super::flag;
use crate::dialect::Dialect;
use crate::{Draft, Problem, paths};

/// The TLS configs that only librdkafka has.
#[rustfmt::skip]
pub(crate) const CONFIGS: [&str; 14] = [
    "enable.ssl.certificate.verification", "ssl.ca.certificate.stores", "ssl.ca.location", "ssl.ca.pem",
    "ssl.certificate.location", "ssl.certificate.pem", "ssl.crl.location", "ssl.curves.list", "ssl.engine.id",
    "ssl.engine.location", "ssl.key.location", "ssl.key.pem", "ssl.providers", "ssl.sigalgs.list",
];

/// The values of `ssl.ca.location` that mean the system's CAs.
const SYSTEM_CAS: [&str; 3] = ["probe", "/etc/ssl/certs", "/etc/ssl/certs/"];

/// The config provider that reads a key and its certificate. A Java keystore is one file, and a copy of the two would
/// become stale when they are renewed.
const PROVIDER: &str = "pemfile";
const PROVIDER_CLASS: &str = "org.apache.kafka.common.config.provider.DirectoryConfigProvider";

/// PEM text, or the absolute path of a file with it.
#[derive(PartialEq, Eq)]
enum Pem {
    File(String),
    Inline(String),
}

/// Translates the TLS configs that start with `prefix`.
pub(crate) fn translate(draft: &mut Draft, prefix: &str) -> Result<(), Problem> {
    let name = |key: &str| format!("{prefix}{key}");
    trust(draft, prefix)?;
    identity(draft, prefix)?;
    let host_check = name("ssl.endpoint.identification.algorithm");
    if draft.get(&host_check).is_some_and(|value| value.eq_ignore_ascii_case("none")) {
        draft.values.set(&host_check, "");
    }
    if flag(draft, &name("enable.ssl.certificate.verification"))? == Some(false) {
        let warning = format!(
            "the file turns off certificate verification, but logbus always verifies; set {} to the server's CA",
            name("ssl.ca.location")
        );
        draft.warnings.push(logbus_model::Warning::unused(warning));
    }
    drop_openssl_settings(draft, prefix)
}

/// Fails for a setting of OpenSSL that restricts the connection, and drops the others.
fn drop_openssl_settings(draft: &mut Draft, prefix: &str) -> Result<(), Problem> {
    let name = |key: &str| format!("{prefix}{key}");
    let has_openssl_ciphers = draft.dialect == Dialect::Librdkafka
        && draft.get(&name("ssl.cipher.suites")).is_some_and(|list| !list.starts_with("TLS_") || list.contains(':'));
    let wants_fips = draft.get(&name("ssl.providers")).is_some_and(|list| list.contains("fips"));

    let restrictions = [
        ("ssl.crl.location", "revocation lists", true),
        ("ssl.engine.location", "OpenSSL engines", true),
        ("ssl.curves.list", "OpenSSL", true),
        ("ssl.sigalgs.list", "OpenSSL", true),
        ("ssl.cipher.suites", "OpenSSL's names for ciphers", has_openssl_ciphers),
        ("ssl.providers", "OpenSSL's FIPS provider", wants_fips),
    ];
    for (key, feature, applies) in restrictions {
        if applies && draft.take(&name(key)).is_some() {
            let message = format!("{} is not supported: logbus does not use {feature}", name(key));
            return Err(Problem::new(message, "remove the setting to connect without it"));
        }
    }

    for key in ["ssl.ca.certificate.stores", "ssl.engine.id", "ssl.providers"] {
        if draft.take(&name(key)).is_some() {
            draft.ignore(&name(key), "logbus does not use OpenSSL");
        }
    }
    Ok(())
}

fn trust(draft: &mut Draft, prefix: &str) -> Result<(), Problem> {
    let name = |key: &str| format!("{prefix}{key}");
    if draft.get(&name("ssl.ca.location")).is_some_and(|path| SYSTEM_CAS.contains(&path)) {
        draft.values.remove(&name("ssl.ca.location"));
    }
    let Some(ca) = take_pem(draft, &name("ssl.ca"))? else { return Ok(()) };
    if ["ssl.truststore.location", "ssl.truststore.certificates"].iter().any(|key| draft.get(&name(key)).is_some()) {
        draft.ignore(&name("ssl.ca.*"), "a truststore is configured");
        return Ok(());
    }
    draft.values.set(name("ssl.truststore.type"), "PEM");
    match ca {
        Pem::File(path) => draft.values.set(name("ssl.truststore.location"), path),
        Pem::Inline(text) => draft.values.set(name("ssl.truststore.certificates"), text),
    }
    Ok(())
}

fn identity(draft: &mut Draft, prefix: &str) -> Result<(), Problem> {
    let name = |key: &str| format!("{prefix}{key}");
    let pair = (take_pem(draft, &name("ssl.key"))?, take_pem(draft, &name("ssl.certificate"))?);
    let has_keystore = ["ssl.keystore.location", "ssl.keystore.key"].iter().any(|key| draft.get(&name(key)).is_some());
    let (key, certificate) = match pair {
        (None, None) => return Ok(()),
        _ if has_keystore => {
            draft.ignore("the PEM key or certificate", "a keystore is configured");
            return Ok(());
        }
        (Some(key), Some(certificate)) => (key, certificate),
        (key, _) => {
            let (present, missing) = if key.is_some() { ("key", "certificate") } else { ("certificate", "key") };
            let message = format!("the file has a client {present}, but no {missing}");
            return draft.refuse(Problem::new(message, format!("set {prefix}ssl.{missing}.location")));
        }
    };
    draft.values.set(name("ssl.keystore.type"), "PEM");
    if let Pem::File(path) = &key
        && key == certificate
    {
        draft.values.set(name("ssl.keystore.location"), path);
        return Ok(());
    }
    for (config, pem) in [("ssl.keystore.key", key), ("ssl.keystore.certificate.chain", certificate)] {
        let value = match pem {
            Pem::Inline(text) => text,
            Pem::File(path) => placeholder(draft, &path)?,
        };
        draft.values.set(name(config), value);
    }
    Ok(())
}

/// Removes `STEM.location` and `STEM.pem`, and returns the one that is set.
fn take_pem(draft: &mut Draft, stem: &str) -> Result<Option<Pem>, Problem> {
    match (draft.take(&format!("{stem}.location")), draft.take(&format!("{stem}.pem"))) {
        (None, None) => Ok(None),
        // A file has the whole text on one line.
        (None, Some(text)) if text.contains("-----BEGIN") && !text.contains("-----END") => {
            let hint = format!("write the PEM text on one line, or use {stem}.location");
            draft.refuse(Problem::new(format!("{stem}.pem has no END line"), hint)).map(|()| None)
        }
        (None, Some(text)) => Ok(Some(Pem::Inline(text.replace("\\n", "\n")))),
        (Some(path), None) if path.contains("-----BEGIN") => {
            let message = format!("{stem}.location has PEM text instead of a path");
            draft.refuse(Problem::new(message, format!("use {stem}.pem"))).map(|()| None)
        }
        (Some(path), None) => Ok(Some(Pem::File(paths::absolute(path.trim(), draft.directory.as_deref())))),
        (Some(_), Some(_)) => {
            let message = format!("{stem}.location and {stem}.pem are both set");
            draft.refuse(Problem::new(message, "remove one of them")).map(|()| None)
        }
    }
}

/// Returns a placeholder for the content of a file, and declares its provider.
fn placeholder(draft: &mut Draft, path: &str) -> Result<String, Problem> {
    let (directory, file) = path.rsplit_once('/').filter(|_| !path.contains([':', '}'])).ok_or_else(|| {
        let hint = "put the key and the certificate in one PEM file, and name it for both";
        Problem::new(format!("cannot refer to {path}, because the path contains `:` or `}}`"), hint)
    })?;
    let declared = draft.get("config.providers").unwrap_or_default();
    let mut providers: Vec<&str> = declared.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if !providers.contains(&PROVIDER) {
        providers.push(PROVIDER);
    }
    let providers = providers.join(",");
    draft.values.set("config.providers", providers);
    draft.values.set(format!("config.providers.{PROVIDER}.class"), PROVIDER_CLASS);
    Ok(format!("${{{PROVIDER}:{}:{file}}}", if directory.is_empty() { "/" } else { directory }))
}

/// Returns whether the user declared a config provider, so that placeholders are meant as such.
pub(crate) fn has_own_providers(draft: &Draft) -> bool {
    draft.get("config.providers").is_some_and(|list| list != PROVIDER)
}
