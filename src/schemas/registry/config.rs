//! The registry's URLs and the credentials that each may receive, from the client configs of Confluent's serializers.

use logbus_client::security::TokenProvider;
use logbus_client::{ClientError, Guard, Properties};
use logbus_http_client::{HeaderValue, Server, Url, authorization, basic_authorization, parse_url};

/// The config with the registry's URLs, separated by commas.
pub const URL_CONFIG: &str = "schema.registry.url";
/// The environment variable with the registry's URLs.
pub const URL_VARIABLE: &str = "LOGBUS_SCHEMA_REGISTRY";
const PREFIX: &str = "schema.registry.";
const BEARER_SOURCE: &str = "bearer.auth.credentials.source";
const ISSUER_URL: &str = "bearer.auth.issuer.endpoint.url";

/// Returns whether a client config identifies the user to the registry.
pub fn is_credential(key: &str) -> bool {
    let bare = key.strip_prefix(PREFIX).unwrap_or(key);
    // The prefix covers `ssl.keystore.*` and `ssl.key.password`.
    bare.starts_with("basic.auth.") || bare.starts_with("bearer.auth.") || key.starts_with("schema.registry.ssl.key")
}

/// Returns the servers in `url_override`, or else those in the properties.
pub(crate) fn servers(url_override: Option<&str>, properties: &Properties) -> Result<Vec<Server>, ClientError> {
    let configured = parse_urls(properties.get(URL_CONFIG).unwrap_or_default())?;
    let urls = url_override.map_or_else(|| Ok(configured.clone()), parse_urls)?;
    // A file without a URL was named together with the override. A profile may be in use without the user noticing.
    let is_unbound = configured.is_empty() && properties.get(Guard::PROFILE).is_none();
    let server = |(url, in_url): (Url, Option<HeaderValue>)| {
        let is_trusted = is_unbound || configured.iter().any(|(known, _)| known.origin() == url.origin());
        let allowed: Properties = properties
            .iter()
            .filter(|(key, _)| is_trusted || !is_credential(key))
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        let tls = allowed.iter().filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?.into(), value.into())));
        let tls: Properties = tls.collect();
        let mut server = Server::new(&url, &tls, properties)?;
        match in_url {
            Some(_) => server.authorization = in_url,
            None => set_credentials(&mut server, &allowed, &tls)?,
        }
        server.credentials_withheld = !is_trusted && properties.iter().any(|(key, _)| is_credential(key));
        Ok(server)
    };
    urls.into_iter().map(server).collect()
}

/// Parses URLs, and separates the credentials that they contain.
fn parse_urls(list: &str) -> Result<Vec<(Url, Option<HeaderValue>)>, ClientError> {
    let parse = |text: &str| {
        let mut url = parse_url(text).map_err(|why| {
            // A part of the list may be a part of a password.
            let shown = if list.contains(['@', '?']) { String::new() } else { format!(" {text}") };
            ClientError::Config(format!("invalid Schema Registry URL{shown}: {why}"))
        })?;
        let user_info = url.password().map(|password| format!("{}:{password}", url.username()));
        let decoded = user_info.map(|text| percent_encoding::percent_decode_str(&text).collect::<Vec<u8>>());
        // These fail only for a URL without a host.
        let _ = (url.set_password(None), url.set_username(""));
        Ok((url, decoded.as_deref().map(basic_authorization).transpose()?))
    };
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(parse).collect()
}

fn set_credentials(server: &mut Server, properties: &Properties, tls: &Properties) -> Result<(), ClientError> {
    let get = |key: &str| properties.get(&format!("{PREFIX}{key}")).or(properties.get(key)).filter(|v| !v.is_empty());
    let invalid = |text: &str| ClientError::Config(text.to_owned());
    for (key, supported) in [
        ("basic.auth.credentials.source", &["USER_INFO", "URL"][..]),
        (BEARER_SOURCE, &["STATIC_TOKEN", "OAUTHBEARER", "SASL_OAUTHBEARER_INHERIT"]),
    ] {
        if let Some(source) = get(key).filter(|source| !supported.contains(source)) {
            return Err(invalid(&format!("{key}={source} is not supported: use {}", supported.join(" or "))));
        }
    }
    let required = |key: &str| get(key).ok_or_else(|| invalid(&format!("{BEARER_SOURCE}=OAUTHBEARER needs {key}")));
    match (get(BEARER_SOURCE), get("basic.auth.user.info")) {
        (Some("OAUTHBEARER" | "SASL_OAUTHBEARER_INHERIT"), Some(_)) => {
            return Err(invalid(&format!("set either basic.auth.user.info or {BEARER_SOURCE}, not both")));
        }
        (Some("OAUTHBEARER"), None) => {
            let url = (ISSUER_URL, required(ISSUER_URL)?);
            let client = (required("bearer.auth.client.id")?, required("bearer.auth.client.secret")?);
            server.tokens = Some(TokenProvider::with_client_secret(url, client, get("bearer.auth.scope"), tls)?);
        }
        (Some("SASL_OAUTHBEARER_INHERIT"), None) => server.tokens = Some(TokenProvider::inherited(properties)?),
        (_, Some(user_info)) if user_info.contains(':') => {
            server.authorization = Some(basic_authorization(user_info.as_bytes())?);
        }
        (_, Some(_)) => return Err(invalid("basic.auth.user.info must have the form USER:PASSWORD")),
        (None, None) if get(ISSUER_URL).is_some() && get("bearer.auth.token").is_none() => {
            return Err(invalid(&format!("{ISSUER_URL} needs {BEARER_SOURCE}=OAUTHBEARER")));
        }
        (_, None) => {
            server.authorization = get("bearer.auth.token").map(|token| authorization("Bearer", token)).transpose()?;
        }
    }
    let inherited_pool = server.tokens.as_ref().and_then(|tokens| tokens.extension("identityPoolId"));
    for (header, key, inherited) in [
        ("target-sr-cluster", "bearer.auth.logical.cluster", None),
        ("confluent-identity-pool-id", "bearer.auth.identity.pool.id", inherited_pool),
    ] {
        if let Some(value) = get(key).or(inherited) {
            let value =
                HeaderValue::from_str(value).map_err(|_| invalid(&format!("{key} has an invalid character")))?;
            server.identity_headers.insert(header, value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(url: Option<&str>, configs: &str) -> Option<String> {
        let servers = servers(url, &Properties::parse(configs.as_bytes()).unwrap()).unwrap();
        servers[0].authorization.as_ref().map(|value| value.to_str().unwrap().to_owned())
    }

    #[test]
    fn credentials_go_only_to_the_configured_servers() {
        let configs = "schema.registry.url=http://a:8081, http://b:8081/\nbasic.auth.user.info=ann:pw";
        assert_eq!(header(None, configs).as_deref(), Some("Basic YW5uOnB3"));
        assert!(header(Some("http://B:8081"), configs).is_some());
        assert!(header(Some("http://c:8081"), configs).is_none());
        assert!(header(Some("http://c:8081"), "bearer.auth.token=t\nlogbus.profile=prod").is_none());
        assert_eq!(header(Some("http://c:8081"), "bearer.auth.token=t").as_deref(), Some("Bearer t"));
    }

    #[test]
    fn credentials_in_a_url_are_used_and_never_shown() {
        assert_eq!(header(Some("http://ann:p%77@a"), "").as_deref(), Some("Basic YW5uOnB3"));
        assert_eq!(parse_urls("http://ann:pw@a").unwrap()[0].0.as_str(), "http://a/");
        assert!(!parse_urls("http://ann:s3,cret@a").unwrap_err().to_string().contains("s3"));
    }
}
