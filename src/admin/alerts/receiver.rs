//! A destination of alerts, and the requests to it.
//!
//! A URL is a credential. These types have no `Debug`, and no error quotes a URL, a header or a response's body.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use crate::outbox::Failure;
use crate::{Format, Route};
use logbus_client::{Properties, Secret};
use logbus_http_client::{Reply, StatusCode, Url, Webhook};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Slack accepts one message a second, and Teams four.
const CHAT_PAUSE: Duration = Duration::from_secs(1);
const ALERTMANAGER_PATH: &str = "/api/v2/alerts";

/// Returns a URL or the value of a header, around which spaces mean nothing.
fn read(secret: &Secret, what: &str) -> Result<String, String> {
    let text = secret.read(what)?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty()).ok_or_else(|| format!("{what} is empty"))
}

/// A destination of alerts.
pub struct Receiver {
    /// The name in the console, in metrics and in the state file.
    pub name: String,
    /// The type.
    pub format: Format,
    /// The URL. For Alertmanager, its base URL is enough.
    pub url: Secret,
    /// Further HTTP headers.
    pub headers: Vec<(String, Secret)>,
    /// PEM certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The alerts that it gets.
    pub route: Route,
    /// The pace of its requests, which all clusters share.
    pub pace: Pace,
}

/// The end of the last request to a chat. The lock is held during a request.
#[derive(Default)]
pub struct Pace(tokio::sync::Mutex<Option<Instant>>);

impl Receiver {
    /// Checks the URL, the headers and the certificates, without sending a request.
    ///
    /// # Errors
    /// Returns a message that quotes no secret.
    pub fn validate(&self) -> Result<(), String> {
        self.open().map(drop)
    }

    fn open(&self) -> Result<(Webhook, Format), String> {
        let url = Url::parse(&read(&self.url, "the URL")?).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url = url.ok_or("the URL is invalid: write it as https://HOST/PATH or http://HOST/PATH")?;
        if self.format == Format::Alertmanager {
            let base = url.path().trim_end_matches('/').trim_end_matches(ALERTMANAGER_PATH);
            let path = format!("{base}{ALERTMANAGER_PATH}");
            url.set_path(&path);
        }
        let mut tls = Properties::default();
        if let Some(path) = &self.ca_file {
            tls.set("ssl.truststore.type", "PEM");
            tls.set("ssl.truststore.location", path.display().to_string());
        }
        let format = self.format.for_url(&url);
        let mut webhook = Webhook::new(url, &tls).map_err(|error| error.to_string())?;
        for (name, value) in &self.headers {
            webhook.add_header(name, &read(value, "a header's value")?)?;
        }
        Ok((webhook, format))
    }

    /// Sends one request, with the body for the format that the current URL needs.
    pub(crate) async fn send(self: &Arc<Self>, body: impl FnOnce(Format) -> Value) -> Result<(), Failure> {
        let receiver = Arc::clone(self);
        let opened = logbus_tasks::spawn_blocking(move || receiver.open()).await;
        let opened = opened.unwrap_or_else(|_| Err("the request was interrupted".to_owned()));
        let (webhook, format) = opened.map_err(Failure::retriable)?;
        if !format.is_chat() {
            return evaluate(&webhook.post(&body(format), TIMEOUT).await.map_err(Failure::retriable)?);
        }
        let mut last = self.pace.0.lock().await;
        tokio::time::sleep_until(last.map_or_else(Instant::now, |last| last + CHAT_PAUSE)).await;
        let reply = webhook.post(&body(format), TIMEOUT).await;
        *last = Some(Instant::now());
        let mut reply = reply.map_err(Failure::retriable)?;
        if format == Format::Teams && reply.status.is_success() {
            reply.status = teams_status(&reply.body_start(TIMEOUT).await).unwrap_or(reply.status);
        }
        evaluate(&reply)
    }
}

/// Returns the status that a connector of Teams reports in the body of a successful response.
fn teams_status(body: &str) -> Option<StatusCode> {
    let code = body.split_once("returned HTTP error ").and_then(|(_, rest)| rest.get(..3)?.parse().ok());
    code.or_else(|| body.contains("message delivery failed").then_some(StatusCode::BAD_GATEWAY))
}

fn evaluate(reply: &Reply) -> Result<(), Failure> {
    let (advice, is_final) = match reply.status {
        status if status.is_success() => return Ok(()),
        status if status.is_redirection() => (": redirects are not followed, so configure the final URL", false),
        StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE | StatusCode::UNPROCESSABLE_ENTITY => {
            (": the receiver rejects the message, so check its type", true)
        }
        // A rotated secret can repair these.
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND | StatusCode::GONE => {
            (": check the URL and the credentials", false)
        }
        _ => ("", false),
    };
    let retry_after_ms = reply.retry_after.map(|pause| i64::try_from(pause.as_millis()).unwrap_or(i64::MAX));
    Err(Failure { text: format!("HTTP {}{advice}", reply.status.as_u16()), is_final, retry_after_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn teams_reports_a_refusal_in_the_body() {
        let throttled = "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error 429 with ContextId x";
        assert_eq!([throttled, "1", ""].map(teams_status), [Some(StatusCode::TOO_MANY_REQUESTS), None, None]);
    }
}
