//! Token endpoint requests (RFC 6749, 7521, 7523) and their responses.

use serde_json::Value;

use logbus_model::base64_encode;

use super::rules::sanitize;

/// A form to be posted.
#[derive(Clone, PartialEq, Eq)]
pub struct Form {
    /// The `Authorization` header, if there is one.
    pub authorization: Option<String>,
    /// The body, `application/x-www-form-urlencoded`.
    pub body: String,
}

/// Builds a client credentials request with a client secret. `encode` URL-encodes the id and secret, which RFC 6749
/// requires but some providers do not support.
pub fn by_secret(id: &str, secret: &str, scope: Option<&str>, encode: bool) -> Form {
    let part = |text: &str| if encode { encoded(text) } else { text.to_owned() };
    let pair = base64_encode(format!("{}:{}", part(id), part(secret)).as_bytes());
    Form {
        authorization: Some(format!("Basic {pair}")),
        body: form(&[("grant_type", Some("client_credentials")), ("scope", scope)]),
    }
}

/// Builds a client credentials request with a signed assertion instead of a secret.
pub fn by_client_assertion(id: Option<&str>, assertion: &str, scope: Option<&str>) -> Form {
    let kind = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
    let pairs = [
        ("client_assertion_type", Some(kind)),
        ("client_assertion", Some(assertion)),
        ("grant_type", Some("client_credentials")),
        ("client_id", id),
        ("scope", scope),
    ];
    Form { authorization: None, body: form(&pairs) }
}

/// Builds a JWT bearer request, which exchanges an assertion for a token.
pub fn by_assertion(assertion: &str, scope: Option<&str>) -> Form {
    let grant = "urn:ietf:params:oauth:grant-type:jwt-bearer";
    let pairs = [("grant_type", Some(grant)), ("assertion", Some(assertion)), ("scope", scope)];
    Form { authorization: None, body: form(&pairs) }
}

/// Encodes the fields that have a value as a form.
pub fn form(pairs: &[(&str, Option<&str>)]) -> String {
    let given = pairs.iter().filter_map(|(name, value)| Some(format!("{name}={}", encoded((*value)?))));
    given.collect::<Vec<_>>().join("&")
}

/// Encodes text as `java.net.URLEncoder` does.
fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Extracts the token from a response body.
///
/// # Errors
/// Kafka's message if there is no token. The body is not included, because it may contain other tokens.
pub fn token_of(response: &[u8]) -> Result<String, String> {
    let missing = "The token endpoint response did not contain a valid JWT";
    let response: Value =
        serde_json::from_slice(response).map_err(|error| format!("{missing}: invalid JSON ({error})"))?;
    let token = ["access_token", "id_token"]
        .into_iter()
        .find_map(|name| response.get(name)?.as_str().map(str::trim).filter(|token| !token.is_empty()));
    token.map(str::to_owned).ok_or_else(|| {
        let names: Vec<_> = response.as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
        format!("{missing}: it has [{}], but no access_token", sanitize(&names.join(", ")))
    })
}

/// Returns whether an HTTP status is not worth retrying.
pub fn is_final(status: u16) -> bool {
    matches!(status, 400..=407 | 409..=415 | 501 | 505)
}

/// Extracts the error description from a response body.
pub fn reason(response: &[u8]) -> String {
    let Ok(Value::Object(response)) = serde_json::from_slice(response) else {
        return sanitize(String::from_utf8_lossy(response).trim());
    };
    let text = |name: &str| response.get(name).and_then(Value::as_str).map(sanitize);
    let (error, more) = match text("error") {
        Some(error) => (Some(error), text("error_description")),
        None => (text("errorCode"), text("errorSummary")),
    };
    error.into_iter().chain(more).collect::<Vec<_>>().join(" - ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_a_request_with_a_client_secret() {
        let plain = by_secret("id", "a b:c", Some("read write"), false);
        assert_eq!(plain.authorization.as_deref(), Some("Basic aWQ6YSBiOmM="));
        assert_eq!(plain.body, "grant_type=client_credentials&scope=read+write");
        let encoded = by_secret("id", "a b:c", None, true);
        assert_eq!(encoded.authorization.unwrap(), format!("Basic {}", base64_encode(b"id:a+b%3Ac")));
        assert_eq!(encoded.body, "grant_type=client_credentials");
    }

    #[test]
    fn a_form_keeps_the_same_punctuation_as_java() {
        assert_eq!(encoded("a.-*_ ~+&=%"), "a.-*_+%7E%2B%26%3D%25");
    }

    #[test]
    fn an_assertion_can_replace_the_secret_or_be_the_grant() {
        assert_eq!(
            by_client_assertion(Some("id"), "a.b.c", None).body,
            "client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer&client_assertion=a.b.c\
             &grant_type=client_credentials&client_id=id"
        );
        assert_eq!(
            by_assertion("a.b.c", Some("é")).body,
            "grant_type=urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer&assertion=a.b.c&scope=%C3%A9"
        );
    }

    #[test]
    fn parses_the_token_or_the_error_from_a_response() {
        assert_eq!(token_of(br#"{"access_token":" a.b.c ","id_token":"d"}"#).unwrap(), "a.b.c");
        assert_eq!(token_of(br#"{"access_token":"","id_token":"d"}"#).unwrap(), "d");
        let refused = token_of(br#"{"refresh_token":"secret"}"#).unwrap_err();
        assert!(refused.contains("[refresh_token]") && !refused.contains("secret"), "{refused}");
        assert!(token_of(b"<html>").unwrap_err().contains("invalid JSON"));
        assert_eq!(
            reason(br#"{"error":"invalid_client","error_description":"no such client"}"#),
            "invalid_client - no such client"
        );
        assert_eq!(reason(br#"{"errorCode":"E1","errorSummary":"no"}"#), "E1 - no");
        assert_eq!(reason(b" busy\n"), "busy");
        assert!(is_final(401) && !is_final(408) && !is_final(503) && !is_final(429));
    }
}
