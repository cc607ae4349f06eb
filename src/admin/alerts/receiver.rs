//! A destination of alerts, and the requests to it.
//!
//! A URL is a credential. These types have no `Debug`, and no error quotes a URL, a header or a response's body.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::outbox::Failure;
use crate::{Format, Route};
use logbus_client::{Properties, Secret};
use logbus_http_client::{Reply, StatusCode, Url, Webhook};

const TIMEOUT: Duration = Duration::from_secs(10);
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
}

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
        let opened = tokio::task::spawn_blocking(move || receiver.open()).await;
        let opened = opened.unwrap_or_else(|_| Err("the request was interrupted".to_owned()));
        let (webhook, format) = opened.map_err(Failure::retriable)?;
        let body = body(format);
        evaluate(&webhook.post(&body, TIMEOUT).await.map_err(Failure::retriable)?)
    }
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
