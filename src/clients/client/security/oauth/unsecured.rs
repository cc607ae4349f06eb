//! Unsigned tokens for testing (`OAuthBearerUnsecuredLoginCallbackHandler`).

use crate::security::jaas::LoginModule;
use logbus_credentials::oauth::base64_url;

/// Builds a JWT with the algorithm `none`, as `OAuthBearerUnsecuredLoginCallbackHandler` does.
pub(crate) fn token(module: &LoginModule, now: i64) -> std::result::Result<String, String> {
    let principal = module.option("unsecuredLoginPrincipalClaimName").unwrap_or("sub");
    let lifetime: i64 = match module.option("unsecuredLoginLifetimeSeconds") {
        None => 3600,
        Some(text) => text.parse().map_err(|_| format!("unsecuredLoginLifetimeSeconds={text} is not a number"))?,
    };
    let mut claims = serde_json::Map::new();
    for (key, value) in &module.options {
        if let Some(name) = key.strip_prefix("unsecuredLoginStringClaim_") {
            claims.insert(name.to_owned(), value.as_str().into());
        } else if let Some(name) = key.strip_prefix("unsecuredLoginNumberClaim_") {
            let number: f64 = value.parse().map_err(|_| format!("{key}={value} is not a number"))?;
            claims.insert(name.to_owned(), number.into());
        } else if let Some(name) = key.strip_prefix("unsecuredLoginListClaim_") {
            // The first character separates the elements.
            let mut rest = value.chars();
            let list = rest.next().map(|mark| rest.as_str().split(mark).map(str::to_owned).collect::<Vec<_>>());
            claims.insert(name.to_owned(), list.unwrap_or_default().into());
        }
    }
    if !claims.contains_key(principal) {
        return Err(format!("sasl.jaas.config is missing the option unsecuredLoginStringClaim_{principal}"));
    }
    claims.insert("iat".to_owned(), (now as f64 / 1000.0).into());
    claims.insert("exp".to_owned(), (now as f64 / 1000.0 + lifetime as f64).into());
    Ok(format!(
        "{}.{}.",
        base64_url(br#"{"alg":"none"}"#),
        base64_url(serde_json::Value::Object(claims).to_string().as_bytes())
    ))
}
