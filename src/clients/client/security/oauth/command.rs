//! Tokens from a user's command, such as a cloud's CLI.

use std::convert::Infallible;
use std::sync::Arc;

use logbus_credentials::oauth::Renewal;
use serde_json::Value;

use super::token::Token;
use crate::security::cache::{Cache, Lease, Shared, Source};
use crate::security::shell;
use crate::{BoxFuture, Properties};

const TOKEN_COMMAND: &str = "logbus.oauth.token.command";

static COMMANDS: Shared<String, Token> = Shared::new();

struct TokenCommand(String);

/// Returns the tokens of the configured command, if there is one.
pub(crate) fn tokens(properties: &Properties) -> Option<Arc<Cache<Token>>> {
    let command = properties.get(TOKEN_COMMAND).filter(|command| !command.is_empty())?.to_owned();
    let create = || Ok::<_, Infallible>(Cache::new(TokenCommand(command.clone())));
    let Ok(cache) = COMMANDS.get_or_create(&command, create);
    Some(cache)
}

impl Source<Token> for TokenCommand {
    fn fetch<'a>(&'a self, _: &'a mut Option<String>) -> BoxFuture<'a, Result<Lease<Token>, String>> {
        Box::pin(async move {
            let (token, response) = parse(&shell::output(&self.0).await?)?;
            token.lease(&response, None, &Renewal::default())
        })
    }

    fn failure_prefix(&self) -> String {
        format!("cannot get a token from {TOKEN_COMMAND}")
    }
}

/// Parses a bare token, or a JSON object with one. Errors do not quote the output.
fn parse(output: &[u8]) -> Result<(Token, Value), String> {
    let text = std::str::from_utf8(output).map_err(|_| "its output is not UTF-8")?.trim();
    if !text.starts_with(['{', '"']) {
        return Ok((Token::new(text.to_owned()), Value::Null));
    }
    let response: Value = serde_json::from_str(text).map_err(|error| format!("its output is invalid JSON: {error}"))?;
    let field = || ["token", "access_token", "accessToken"].into_iter().find_map(|name| response[name].as_str());
    let text = response.as_str().or_else(field).ok_or("its output has no token, access_token or accessToken")?;
    let mut token = Token::new(text.to_owned());
    match &response["extensions"] {
        Value::Null => {}
        Value::Object(extensions) => {
            for (name, value) in extensions {
                token.extensions.push(super::extension(name, value.as_str().unwrap_or_default())?);
            }
        }
        _ => return Err("extensions in its output is not an object".into()),
    }
    Ok((token, response))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_a_bare_token_and_the_json_of_common_tools() {
        for output in ["t\n", "\"t\"\n", r#"{"token":"t"}"#, r#"{"access_token":"t"}"#, r#" {"accessToken":"t"}"#] {
            assert_eq!(parse(output.as_bytes()).unwrap().0.text, "t", "{output}");
        }
        let (token, _) = parse(br#"{"token":"t","extensions":{"logicalCluster":"lkc-1"}}"#).unwrap();
        assert_eq!(token.extensions, [("logicalCluster".to_owned(), "lkc-1".to_owned())]);
    }

    #[test]
    fn rejects_other_output_without_quoting_it() {
        for output in [
            "",
            "Welcome!\ns3cret",
            "s3cret\u{1}a=b",
            r#"{"token":"s3cret""#,
            r#"{"password":"s3cret"}"#,
            r#"{"token":"s3cret","extensions":[]}"#,
            r#"{"token":"t","extensions":{"auth":"s3cret"}}"#,
            r#"{"token":"t","extensions":{"a":"s3cret\u0001"}}"#,
        ] {
            let lease =
                parse(output.as_bytes()).and_then(|(token, json)| token.lease(&json, None, &Renewal::default()));
            assert!(lease.is_err_and(|error| !error.contains("s3cret")), "{output}");
        }
    }
}
