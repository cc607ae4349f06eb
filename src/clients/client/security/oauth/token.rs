//! A token that need not be a JWT, and the places where its expiry time can be stated.

use logbus_credentials::oauth::{Jwt, Renewal};
use logbus_model::TimestampMs;
use serde_json::Value;

use crate::security::cache::Lease;

/// The time for which a token without an expiry time is reused.
const DEFAULT_LIFETIME_MS: i64 = 60_000;

/// A bearer token, and the SASL extensions that came with it.
#[derive(Clone)]
pub(crate) struct Token {
    pub text: String,
    pub extensions: Vec<(String, String)>,
}

impl Token {
    /// Creates a token without extensions.
    pub const fn new(text: String) -> Token {
        Token { text, extensions: Vec::new() }
    }

    /// Schedules a token that arrived in `response`, or alone if that is null.
    pub fn lease(self, response: &Value, max_seconds: Option<i64>, renewal: &Renewal) -> Result<Lease<Token>, String> {
        if self.text.is_empty() || !self.text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("the token is empty, or contains spaces, line breaks or other invalid characters".into());
        }
        let now = TimestampMs::now();
        let expires = expiry(&self.text, response, now);
        let expires = max_seconds.map_or(expires, |seconds| expires.min(now + seconds.saturating_mul(1000)));
        Ok(Lease::new(self, None, expires, renewal))
    }
}

/// Returns the earliest of the `exp` claim, OAuth's `expires_in` and Azure's `expires_on`.
fn expiry(token: &str, response: &Value, now: TimestampMs) -> TimestampMs {
    let ms = |value: &Value| Some((value.as_f64().or_else(|| value.as_str()?.parse().ok())? * 1000.0) as i64);
    let claim = Jwt::parse(token).ok().and_then(|jwt| jwt.claims.get("exp").and_then(ms));
    let absolute = [claim, ms(&response["expires_on"])].into_iter().flatten().map(TimestampMs);
    absolute.chain(ms(&response["expires_in"]).map(|ms| now + ms)).min().unwrap_or(now + DEFAULT_LIFETIME_MS)
}

#[cfg(test)]
mod tests {
    use logbus_credentials::oauth::base64_url;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_token_expires_at_the_earliest_stated_time() {
        let jwt = format!("e30.{}.AA", base64_url(br#"{"exp":500}"#));
        for (token, response, seconds) in [
            ("opaque", Value::Null, 160),
            ("opaque", json!({"expires_in": 3600}), 3700),
            ("opaque", json!({"expires_in": "20", "expires_on": 130}), 120),
            ("opaque", json!({"expires_on": "130"}), 130),
            (&jwt, Value::Null, 500),
            (&jwt, json!({"expires_in": 3600}), 500),
        ] {
            assert_eq!(expiry(token, &response, TimestampMs(100_000)), TimestampMs(seconds * 1000), "{response}");
        }
    }
}
