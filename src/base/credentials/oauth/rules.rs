//! Token validation on the broker: Kafka's `BrokerJwtValidator`, including the checks of the JOSE library that it uses.

use serde_json::Value;

use logbus_model::{TimestampMs, visible_line};

use super::bearer::{Bearer, seconds};
use super::json::Object;
use super::jwt::{Jwt, JwtParseError};
use super::keys::KeySet;
use super::signature::Algorithm;

/// The expected claims of a token, and the names of its scope and subject claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRules {
    audiences: Vec<String>,
    issuer: Option<String>,
    skew_seconds: i64,
    scope_claim: String,
    subject_claim: String,
}

/// The reason why a token was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Refusal {
    /// The message for the broker's log. The client only receives `invalid_token`.
    pub text: String,
    /// The id of the token's signing key, if the provider's key set has no such key.
    pub missing_key: Option<String>,
}

impl From<String> for Refusal {
    fn from(text: String) -> Refusal {
        Refusal { text, missing_key: None }
    }
}

/// Makes untrusted text from a token safe for a message, by truncating it and keeping it on one line.
pub(super) fn sanitize(text: &str) -> String {
    const MAX_LEN: usize = 200;
    let end = text.floor_char_boundary(MAX_LEN);
    let more = if end < text.len() { "…" } else { "" };
    format!("{}{more}", visible_line(&text[..end]))
}

impl TokenRules {
    /// Reads a listener's `sasl.oauthbearer.*` configs through `get`.
    ///
    /// # Errors
    /// Kafka's message if the configs would accept tokens for any audience or from any issuer.
    pub fn from_settings(get: impl Fn(&str) -> Option<String>) -> Result<TokenRules, String> {
        let text = |name: &str| get(name).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        let is_allowed = |name: &str| text(name).is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let audiences = text("sasl.oauthbearer.expected.audience").unwrap_or_default();
        let audiences: Vec<_> =
            audiences.split(',').map(str::trim).filter(|one| !one.is_empty()).map(str::to_owned).collect();
        let issuer = text("sasl.oauthbearer.expected.issuer");
        if audiences.is_empty() && !is_allowed("sasl.oauthbearer.allow.unverified.audience") {
            return Err(REQUIRES_AUDIENCE.into());
        }
        if issuer.is_none() && !is_allowed("sasl.oauthbearer.allow.unverified.issuer") {
            return Err(REQUIRES_ISSUER.into());
        }
        let skew = "sasl.oauthbearer.clock.skew.seconds";
        let skew_seconds = match text(skew) {
            None => 30,
            Some(text) => {
                i64::from(text.parse::<i32>().map_err(|_| format!("{skew}={text} is not a number or is out of range"))?)
            }
        };
        let claim = |name: &str, default: &str| text(name).unwrap_or_else(|| default.to_owned());
        Ok(TokenRules {
            audiences,
            issuer,
            skew_seconds,
            scope_claim: claim("sasl.oauthbearer.scope.claim.name", "scope"),
            subject_claim: claim("sasl.oauthbearer.sub.claim.name", "sub"),
        })
    }

    /// Validates a token.
    pub fn check(&self, token: &str, keys: &KeySet, now: TimestampMs) -> Result<Bearer, Refusal> {
        let jwt = Jwt::parse(token).map_err(|error| match error {
            JwtParseError::Parts => error.to_string(),
            JwtParseError::Claims(why) => format!(
                "Could not validate the access token: Unable to parse what was expected to be the JWT Claim Set JSON: {why}. \
                 Additional details: [[16] Invalid JSON.]"
            ),
            _ => processing_error(&error.to_string()),
        })?;
        self.check_signature(&jwt, keys)?;
        let errors = self.claim_errors(&jwt.claims, now.0.div_euclid(1000));
        if !errors.is_empty() {
            return Err(format!(
                "Could not validate the access token: JWT rejected due to invalid claims or other invalid content. \
                 Additional details: [{}]",
                errors.join(", ")
            )
            .into());
        }
        Ok(Bearer::from_claims(&jwt.claims, &self.scope_claim, &self.subject_claim)?)
    }

    fn check_signature(&self, jwt: &Jwt<'_>, keys: &KeySet) -> Result<(), Refusal> {
        let text = |name: &str| jwt.header.get(name).and_then(Value::as_str);
        let algorithm = Algorithm::named(text("alg")).map_err(|why| processing_error(&why))?;
        check_critical(&jwt.header).map_err(|why| processing_error(&why))?;
        if text("cty").is_some_and(|cty| cty.eq_ignore_ascii_case("jwt") || cty.eq_ignore_ascii_case("application/jwt"))
        {
            return Err(processing_error("A token inside a token is not supported.").into());
        }
        let Some(key) = keys.select(&jwt.header, algorithm) else {
            let id = text("kid");
            let with = id.map_or_else(|| "no kid".to_owned(), |id| format!("kid {}", sanitize(id)));
            let name = algorithm.name;
            return Err(Refusal {
                text: processing_error(&format!(
                    "Unable to find a suitable verification key for JWS w/ alg {name} and {with}"
                )),
                missing_key: id.map(str::to_owned),
            });
        };
        match algorithm.verify(&key.material, jwt.signed.as_bytes(), &jwt.signature) {
            Ok(true) => Ok(()),
            Ok(false) => Err("Could not validate the access token: JWT rejected due to invalid signature. Additional \
                              details: [[9] Invalid JWS Signature]"
                .to_owned()
                .into()),
            Err(why) => Err(processing_error(&why).into()),
        }
    }

    /// Returns all claim violations, each with the error number that Kafka logs for it.
    fn claim_errors(&self, claims: &Object, now: i64) -> Vec<String> {
        let malformed = |name: &str| format!("[18] The value of the '{name}' claim is not the expected type");
        let text = |name: &str| match claims.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.as_str())),
            Some(_) => Err(malformed(name)),
        };
        let mut errors = Vec::new();
        if !self.audiences.is_empty() {
            errors.extend(self.audience_error(claims.get("aud")));
        }
        match (text("iss"), &self.issuer) {
            (Err(error), _) => errors.push(error),
            (Ok(None), Some(_)) => errors.push("[11] No Issuer (iss) claim present.".into()),
            (Ok(Some(actual)), Some(expected)) if actual != expected => {
                let actual = sanitize(actual);
                errors.push(format!(
                    "[12] Issuer (iss) claim value ({actual}) doesn't match expected value of {expected}"
                ));
            }
            _ => {}
        }
        let date = |name: &str| seconds(claims, name).map_err(|()| malformed(name));
        errors.extend(match (date("exp"), date("iat"), date("nbf")) {
            (Ok(expires), Ok(issued), Ok(not_before)) => self.time_error(expires, issued, not_before, now),
            (Err(error), _, _) | (_, Err(error), _) | (_, _, Err(error)) => Some(error),
        });
        errors.extend(["sub", "jti"].into_iter().filter_map(|name| text(name).err()));
        errors
    }

    fn audience_error(&self, claim: Option<&Value>) -> Option<String> {
        let actual: Vec<&str> = match claim {
            None | Some(Value::Null) => return Some("[7] No Audience (aud) claim present.".into()),
            Some(Value::String(one)) => vec![one],
            Some(Value::Array(list)) => match list.iter().map(Value::as_str).collect() {
                Some(list) => list,
                None => return Some("[18] The array value of the 'aud' claim contains non string values".into()),
            },
            Some(_) => {
                let text = "[18] The value of the 'aud' claim is not an array of strings or a single string value.";
                return Some(text.into());
            }
        };
        if actual.iter().any(|one| self.audiences.iter().any(|expected| expected == one)) {
            return None;
        }
        let expected = match self.audiences.as_slice() {
            [one] => one.clone(),
            several => format!("one of [{}]", several.join(", ")),
        };
        let actual = sanitize(&actual.join(", "));
        Some(format!(
            "[8] Audience (aud) claim [{actual}] doesn't contain an acceptable identifier. Expected {expected} as an aud value."
        ))
    }

    fn time_error(
        &self,
        expires: Option<i64>,
        issued: Option<i64>,
        not_before: Option<i64>,
        now: i64,
    ) -> Option<String> {
        let Some(expires) = expires else { return Some("[2] No Expiration Time (exp) claim present.".into()) };
        let Some(issued) = issued else { return Some("[3] No Issued At (iat) claim present.".into()) };
        let at = date(now);
        let exp = date(expires);
        let leeway = match self.skew_seconds {
            ..=0 => ".".to_owned(),
            skew => format!(" (even when providing {skew} seconds of leeway to account for clock skew)."),
        };
        if now.saturating_sub(self.skew_seconds) >= expires {
            return Some(format!(
                "[1] The JWT is no longer valid - the evaluation time {at} is on or after the Expiration Time (exp={exp}) \
                 claim value{leeway}"
            ));
        }
        let before = |name: &str, short: &str, other: i64| {
            let other = date(other);
            format!(
                "[17] The Expiration Time (exp={exp}) claim value cannot be before the {name} ({short}={other}) claim value."
            )
        };
        if expires < issued {
            return Some(before("Issued At", "iat", issued));
        }
        let not_before = not_before?;
        if expires < not_before {
            return Some(before("Not Before", "nbf", not_before));
        }
        (now.saturating_add(self.skew_seconds) < not_before).then(|| {
            let nbf = date(not_before);
            format!(
                "[6] The JWT is not yet valid as the evaluation time {at} is before the Not Before (nbf={nbf}) claim \
                 time{leeway}"
            )
        })
    }
}

/// Formats the error for a token that was rejected before its claims were checked.
fn processing_error(why: &str) -> String {
    format!("Could not validate the access token: JWT processing failed. Additional details: [[17] {why}]")
}

/// Rejects a header that marks an unknown parameter as critical (RFC 7515, 4.1.11).
fn check_critical(header: &Object) -> Result<(), String> {
    match header.get("crit") {
        None | Some(Value::Null) => {}
        Some(Value::Array(names)) => {
            if let Some(unknown) = names.iter().find(|name| name.as_str() != Some("b64")) {
                return Err(format!("Unrecognized header {} marked as critical.", sanitize(&unknown.to_string())));
            }
        }
        Some(_) => return Err("crit header value not an array.".into()),
    }
    match header.get("b64") {
        Some(Value::Bool(false)) => Err("A payload that is not encoded (b64) is not supported.".into()),
        _ => Ok(()),
    }
}

fn date(seconds: i64) -> String {
    let at = jiff::Timestamp::from_second(seconds).ok();
    let at = at.map(|at| format!(" -> {}", at.strftime("%b %-d, %Y, %-I:%M:%S %p UTC"))).unwrap_or_default();
    format!("NumericDate{{{seconds}{at}}}")
}

const REQUIRES_AUDIENCE: &str = "The OAuth validator for the broker requires \"sasl.oauthbearer.expected.audience\" to be \
    configured so that the token's audience (\"aud\") claim can be verified, but it was not set. Set \
    \"sasl.oauthbearer.expected.audience\" to the audience(s) that identify this cluster, or set \
    \"sasl.oauthbearer.allow.unverified.audience\" to true to accept tokens regardless of their audience.";
const REQUIRES_ISSUER: &str = "The OAuth validator for the broker requires \"sasl.oauthbearer.expected.issuer\" to be \
    configured so that the token's issuer (\"iss\") claim can be verified, but it was not set. Set \
    \"sasl.oauthbearer.expected.issuer\" to the issuer URL of the OAuth/OIDC provider that signs the tokens, or set \
    \"sasl.oauthbearer.allow.unverified.issuer\" to true to accept tokens regardless of their issuer.";

#[cfg(test)]
mod tests;
