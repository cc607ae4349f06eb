//! The principal, lifetime and scopes of a token.

use serde_json::Value;

use logbus_model::TimestampMs;

use super::json::Object;
use super::jwt::Jwt;

/// The claims of a token that Kafka uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The principal name, which follows `User:` in ACLs.
    pub principal: String,
    /// The scopes that the token grants.
    pub scopes: Vec<String>,
    /// The expiry time.
    pub expires: TimestampMs,
    /// The issue time, if the token has one.
    pub issued: Option<TimestampMs>,
}

impl Bearer {
    /// Parses a token on the client side. Verifying the signature is left to the broker.
    ///
    /// # Errors
    /// Kafka's message for the invalid token.
    pub fn of_own_token(token: &str, scope_claim: &str, subject_claim: &str) -> Result<Bearer, String> {
        let jwt = Jwt::parse(token).map_err(|error| error.to_string())?;
        Bearer::from_claims(&jwt.claims, scope_claim, subject_claim)
    }

    /// Extracts the claims that Kafka needs.
    pub(super) fn from_claims(claims: &Object, scope_claim: &str, subject_claim: &str) -> Result<Bearer, String> {
        let extracted = |name: &str| format!("Could not extract the '{name}' claim from the access token");
        let scopes = match claims.get(scope_claim) {
            Some(Value::String(one)) => vec![one.as_str()],
            Some(Value::Array(list)) => {
                list.iter().map(Value::as_str).collect::<Option<_>>().ok_or_else(|| extracted(scope_claim))?
            }
            _ => Vec::new(),
        };
        let expires = time(claims, "exp").map_err(|()| extracted("exp"))?;
        let principal = match claims.get(subject_claim) {
            None | Some(Value::Null) => None,
            Some(Value::String(text)) => Some(text.as_str()),
            Some(_) => return Err(extracted(subject_claim)),
        };
        let issued = time(claims, "iat").map_err(|()| extracted("iat"))?;

        let mut unique = Vec::with_capacity(scopes.len());
        for scope in scopes {
            let scope = non_blank(scope_claim, Some(scope))?;
            if unique.contains(&scope) {
                return Err(format!("{scope_claim} value must not contain duplicates - {scope} already present"));
            }
            unique.push(scope);
        }
        let expires = expires.ok_or("exp value must be non-null")?;
        if expires.0 < 0 {
            return Err(format!("exp value must be non-negative; value given was \"{}\"", expires.0));
        }
        let principal = non_blank(subject_claim, principal)?;
        if let Some(before) = issued.filter(|at| at.0 < 0) {
            return Err(format!("iat value must be null or non-negative; value given was \"{}\"", before.0));
        }
        Ok(Bearer { principal, scopes: unique, expires, issued })
    }
}

/// Returns a claim in whole seconds.
pub(super) fn seconds(claims: &Object, name: &str) -> Result<Option<i64>, ()> {
    match claims.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::Number(number)) if number.is_f64() => Ok(number.as_f64().map(|seconds| seconds as i64)),
        Some(Value::Number(number)) => number.as_i64().map(Some).ok_or(()),
        Some(_) => Err(()),
    }
}

fn time(claims: &Object, name: &str) -> Result<Option<TimestampMs>, ()> {
    let at = seconds(claims, name)?;
    at.map(|seconds| seconds.checked_mul(1000).map(TimestampMs).ok_or(())).transpose()
}

/// Trims a required value as Java does, and rejects it if nothing is left.
fn non_blank(name: &str, value: Option<&str>) -> Result<String, String> {
    match value {
        None => Err(format!("{name} value must be non-null")),
        Some("") => Err(format!("{name} value must be non-empty")),
        Some(text) => match text.trim_matches(|c| c <= ' ') {
            "" => Err(format!("{name} value must not contain only whitespace")),
            text => Ok(text.to_owned()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::super::json::{base64_url, object};
    use super::*;

    fn read(claims: &str) -> Result<Bearer, String> {
        Bearer::from_claims(&object(claims.as_bytes()).unwrap(), "scope", "sub")
    }

    #[test]
    fn a_client_reads_its_own_token() {
        let claims = base64_url(br#"{"upn":" alice ","exp":1000.9,"iat":400,"scp":["a","b"]}"#);
        let bearer = Bearer::of_own_token(&format!("e30.{claims}.AA"), "scp", "upn").unwrap();
        assert_eq!((bearer.principal.as_str(), bearer.scopes), ("alice", vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!((bearer.expires, bearer.issued), (TimestampMs(1_000_000), Some(TimestampMs(400_000))));
        // As in Kafka, a space-separated list in one string counts as one scope.
        assert_eq!(read(r#"{"sub":"a","exp":1,"scope":"a b"}"#).unwrap().scopes, ["a b"]);
    }

    #[test]
    fn reports_missing_and_invalid_claims() {
        for (claims, expected) in [
            (r#"{"sub":"a"}"#, "exp value must be non-null"),
            (r#"{"sub":"a","exp":-1}"#, "exp value must be non-negative; value given was \"-1000\""),
            (r#"{"sub":"a","exp":"1"}"#, "Could not extract the 'exp' claim from the access token"),
            (r#"{"sub":"a","exp":9223372036854775807}"#, "Could not extract the 'exp' claim from the access token"),
            (r#"{"sub":"a","exp":1e300}"#, "Could not extract the 'exp' claim from the access token"),
            (r#"{"exp":1}"#, "sub value must be non-null"),
            (r#"{"sub":"","exp":1}"#, "sub value must be non-empty"),
            (r#"{"sub":" ","exp":1}"#, "sub value must not contain only whitespace"),
            (r#"{"sub":7,"exp":1}"#, "Could not extract the 'sub' claim from the access token"),
            (r#"{"sub":"a","exp":1,"iat":-2}"#, "iat value must be null or non-negative; value given was \"-2000\""),
            (r#"{"sub":"a","exp":1,"scope":["a",1]}"#, "Could not extract the 'scope' claim from the access token"),
            (
                r#"{"sub":"a","exp":1,"scope":["a"," a"]}"#,
                "scope value must not contain duplicates - a already present",
            ),
        ] {
            assert_eq!(read(claims).unwrap_err(), expected, "{claims}");
        }
    }
}
