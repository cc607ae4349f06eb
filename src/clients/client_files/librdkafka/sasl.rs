//! librdkafka's SASL credentials, as a JAAS entry.

use super::{KINIT, flag, rename, tls};
use crate::dialect::Dialect;
use crate::{Draft, Problem, paths};
use logbus_config::system_property;
use logbus_model::Warning;

/// The SASL configs that only librdkafka has.
#[rustfmt::skip]
pub(crate) const CONFIGS: [&str; 17] = [
    "enable.sasl.oauthbearer.unsecure.jwt", "https.ca.location", "https.ca.pem", "sasl.kerberos.keytab",
    "sasl.kerberos.principal", "sasl.mechanisms", "sasl.oauthbearer.assertion.jwt.template.file",
    "sasl.oauthbearer.assertion.private.key.pem", "sasl.oauthbearer.client.id", "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.config", "sasl.oauthbearer.extensions", "sasl.oauthbearer.grant.type",
    "sasl.oauthbearer.metadata.authentication.type", "sasl.oauthbearer.method", "sasl.password", "sasl.username",
];

const JAAS: &str = "sasl.jaas.config";
const KAFKA: &str = "org.apache.kafka.common.security";
const TOKEN_COMMAND: &str = "logbus.oauth.token.command";

/// The class and the options of a login module.
type Module = (String, Vec<(String, String)>);

/// Replaces librdkafka's SASL configs with `sasl.jaas.config`, unless that is set.
pub(crate) fn translate(draft: &mut Draft) -> Result<(), Problem> {
    let is_librdkafka = draft.dialect == Dialect::Librdkafka;
    if is_librdkafka && draft.take(KINIT).is_some() {
        draft.ignore(KINIT, "logbus does not run it; set sasl.kerberos.keytab, or run kinit first");
    }
    let has_credentials = CONFIGS.iter().any(|key| draft.values.get(key).is_some());
    // Without credentials, librdkafka uses the ticket cache, and Java the JAAS file in KAFKA_OPTS.
    let uses_ticket_cache = is_librdkafka
        && draft.get("sasl.mechanism").is_none_or(|name| name == "GSSAPI")
        && system_property("java.security.auth.login.config").is_none();
    let uses_sasl = draft.get("security.protocol").is_some_and(|name| name.to_ascii_uppercase().starts_with("SASL_"));
    let reason = if draft.get(JAAS).is_some() {
        "sasl.jaas.config is set".to_owned()
    } else if has_credentials || uses_sasl && uses_ticket_cache {
        let mechanism = draft.get("sasl.mechanism").unwrap_or("GSSAPI").to_owned();
        match module(draft, &mechanism) {
            Ok(Some((class, options))) => {
                let entry = jaas_entry(&class, &options, tls::has_own_providers(draft));
                draft.values.set(JAAS, entry);
            }
            Ok(None) => {}
            Err(problem) if uses_sasl => draft.refuse(problem)?,
            Err(_) => {}
        }
        if !uses_sasl {
            let fact = "the file has SASL credentials, but its security.protocol is not SASL_SSL or SASL_PLAINTEXT";
            match draft.get("security.protocol") {
                Some(_) => draft.warnings.push(Warning::unused(fact)),
                None => draft.refuse(Problem::new(fact, "set security.protocol, or remove the credentials"))?,
            }
        }
        format!("it does not apply to this login with {mechanism}")
    } else {
        String::new()
    };
    for key in CONFIGS {
        if draft.take(key).is_some() {
            draft.ignore(key, &reason);
        }
    }
    Ok(())
}

/// Returns `None` for an unknown mechanism, which the client reports.
fn module(draft: &mut Draft, mechanism: &str) -> Result<Option<Module>, Problem> {
    Ok(Some(match mechanism {
        "PLAIN" => (format!("{KAFKA}.plain.PlainLoginModule"), password(draft, mechanism)?),
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => (format!("{KAFKA}.scram.ScramLoginModule"), password(draft, mechanism)?),
        "GSSAPI" => ("com.sun.security.auth.module.Krb5LoginModule".to_owned(), kerberos(draft)?),
        "OAUTHBEARER" => (format!("{KAFKA}.oauthbearer.OAuthBearerLoginModule"), oauth(draft)?),
        _ => return Ok(None),
    }))
}

fn option(name: &str, value: impl Into<String>) -> (String, String) {
    (name.to_owned(), value.into())
}

fn password(draft: &mut Draft, mechanism: &str) -> Result<Vec<(String, String)>, Problem> {
    let mut options = Vec::new();
    for name in ["username", "password"] {
        let key = format!("sasl.{name}");
        let value = draft.take(&key).ok_or_else(|| {
            let hint = format!("add it to the file, or import the file with `--set {key}=VALUE`");
            Problem::new(format!("{mechanism} needs a {name}, but the file has none"), hint)
        })?;
        if value.len() > 1 && ['"', '\''].iter().any(|quote| value.starts_with(*quote) && value.ends_with(*quote)) {
            draft.warnings.push(Warning::observation(format!("the quotes around {key} are a part of the {name}")));
        }
        if draft.directory.is_none() && value.contains(" #") {
            let fact = format!("the text after `#` is a part of {key}, and not a comment");
            draft.warnings.push(Warning::observation(fact));
        }
        options.push(option(name, value));
    }
    Ok(options)
}

fn kerberos(draft: &mut Draft) -> Result<Vec<(String, String)>, Problem> {
    if draft.get("sasl.mechanism").is_none() && draft.get("sasl.username").is_some() {
        let message = "the file has sasl.username, but no SASL mechanism, and the default is GSSAPI";
        return Err(Problem::new(message, "set sasl.mechanism to PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"));
    }
    draft.set_default("sasl.kerberos.service.name", "kafka");
    // librdkafka passes the principal only to kinit. Without a keytab, the ticket cache decides who the client is.
    let principal = draft.take("sasl.kerberos.principal");
    let Some(keytab) = draft.take("sasl.kerberos.keytab") else { return Ok(vec![option("useTicketCache", "true")]) };
    Ok(vec![
        option("useKeyTab", "true"),
        option("storeKey", "true"),
        option("keyTab", paths::absolute(keytab.trim(), draft.directory.as_deref())),
        option("principal", principal.as_deref().map_or("kafkaclient", str::trim)),
    ])
}

fn oauth(draft: &mut Draft) -> Result<Vec<(String, String)>, Problem> {
    let is_oidc = draft.take("sasl.oauthbearer.method").is_some_and(|name| name.trim().eq_ignore_ascii_case("oidc"));
    let is_unsecured = flag(draft, "enable.sasl.oauthbearer.unsecure.jwt")? == Some(true);
    if draft.get(TOKEN_COMMAND).is_some() {
        extensions(draft)
    } else if is_oidc {
        oidc(draft)
    } else if is_unsecured {
        unsecured(&draft.take("sasl.oauthbearer.config").unwrap_or_default())
    } else {
        let message = "with these settings, librdkafka gets its OAuth tokens from a callback in the application";
        Err(Problem::new(message, format!("set sasl.oauthbearer.method=oidc, or {TOKEN_COMMAND}")))
    }
}

fn oidc(draft: &mut Draft) -> Result<Vec<(String, String)>, Problem> {
    let name = |key: &str| format!("sasl.oauthbearer.{key}");
    if draft.take(&name("metadata.authentication.type")).is_some_and(|kind| kind.trim() != "none") {
        let message = format!("{} is not supported", name("metadata.authentication.type"));
        return Err(Problem::new(message, format!("set {TOKEN_COMMAND} to a command that prints the token")));
    }
    if draft.take(&name("assertion.private.key.pem")).is_some() {
        let message = format!("{} is not supported", name("assertion.private.key.pem"));
        return Err(Problem::new(message, format!("use {}", name("assertion.private.key.file"))));
    }
    rename(draft, &name("client.id"), &name("client.credentials.client.id"))?;
    rename(draft, &name("client.secret"), &name("client.credentials.client.secret"))?;
    rename(draft, &name("assertion.jwt.template.file"), &name("assertion.template.file"))?;
    match draft.take(&name("grant.type")).as_deref().map(str::trim) {
        None | Some("client_credentials") => {}
        Some("urn:ietf:params:oauth:grant-type:jwt-bearer") => {
            draft.set_default(&name("jwt.retriever.class"), &format!("{KAFKA}.oauthbearer.JwtBearerJwtRetriever"));
        }
        Some(_) => {
            let hint = "use client_credentials or urn:ietf:params:oauth:grant-type:jwt-bearer";
            return Err(Problem::new(format!("{} has an unknown value", name("grant.type")), hint));
        }
    }
    let handler = format!("{KAFKA}.oauthbearer.OAuthBearerLoginCallbackHandler");
    draft.set_default("sasl.login.callback.handler.class", &handler);
    let mut options = extensions(draft)?;
    let file = draft.take("https.ca.location").filter(|path| path.trim() != "probe");
    let file = file.map(|path| option("ssl.truststore.location", paths::absolute(path.trim(), None)));
    let inline =
        draft.take("https.ca.pem").map(|text| option("ssl.truststore.certificates", text.replace("\\n", "\n")));
    if let Some(ca) = file.or(inline) {
        options.extend([option("ssl.truststore.type", "PEM"), ca]);
    }
    Ok(options)
}

fn extensions(draft: &mut Draft) -> Result<Vec<(String, String)>, Problem> {
    let list = draft.take("sasl.oauthbearer.extensions").unwrap_or_default();
    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=').filter(|(name, _)| crate::format::is_name(name)).ok_or_else(|| {
            Problem::new("sasl.oauthbearer.extensions is invalid", "write it as NAME=VALUE,NAME=VALUE")
        })?;
        Ok(option(&format!("extension_{name}"), value))
    };
    list.split(',').map(str::trim).filter(|pair| !pair.is_empty()).map(parse).collect()
}

/// Translates the claims of an unsigned token.
fn unsecured(config: &str) -> Result<Vec<(String, String)>, Problem> {
    let invalid = || Problem::new("sasl.oauthbearer.config is invalid", "write it as `principal=NAME scope=A,B`");
    let pairs: Option<Vec<(&str, &str)>> = config.split_whitespace().map(|pair| pair.split_once('=')).collect();
    let pairs = pairs.ok_or_else(invalid)?;
    let claim = |key: &str, default: &'static str| {
        let name = pairs.iter().find(|(name, _)| *name == key).map_or(default, |&(_, value)| value);
        if crate::format::is_name(name) { Ok(name.to_owned()) } else { Err(invalid()) }
    };
    let principal = claim("principalClaimName", "sub")?;
    let scope = claim("scopeClaimName", "scope")?;
    let translate = |&(name, value): &(&str, &str)| match name {
        "principal" => Ok(option(&format!("unsecuredLoginStringClaim_{principal}"), value)),
        "scope" => Ok(option(&format!("unsecuredLoginListClaim_{scope}"), format!(",{value}"))),
        "principalClaimName" => Ok(option("unsecuredLoginPrincipalClaimName", value)),
        "scopeClaimName" => Ok(option("unsecuredLoginScopeClaimName", value)),
        "lifeSeconds" => Ok(option("unsecuredLoginLifetimeSeconds", value)),
        _ => match name.strip_prefix("extension_").filter(|name| crate::format::is_name(name)) {
            Some(name) => Ok(option(&format!("unsecuredLoginExtension_{name}"), value)),
            None => Err(invalid()),
        },
    };
    pairs.iter().map(translate).collect()
}

/// Formats a value of `sasl.jaas.config`. Unless `has_placeholders`, no value is mistaken for a placeholder.
pub(crate) fn jaas_entry(class: &str, options: &[(String, String)], has_placeholders: bool) -> String {
    let mut entry = format!("{class} required");
    for (name, value) in options {
        let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
        let escaped = if has_placeholders { escaped } else { escaped.replace("${", "\\044{") };
        entry.push_str(&format!(" {name}=\"{escaped}\""));
    }
    entry + ";"
}
