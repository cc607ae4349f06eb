//! Fetches and parses the Prometheus metrics at the admin daemon's `/metrics` route.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use logbus_client::Properties;
use logbus_client::security::{Sasl, Tls};

/// Maximum response size, so that a wrong address cannot exhaust memory.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;

/// A metric family.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Family {
    /// The name.
    pub name: String,
    /// `counter`, `gauge`, …
    #[serde(rename = "type")]
    pub kind: String,
    /// The help text.
    pub help: String,
    /// One sample for each set of labels.
    pub samples: Vec<Sample>,
}

/// One sample of a metric.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Sample {
    /// The name, including the suffix of a histogram series.
    pub name: String,
    /// The labels.
    pub labels: BTreeMap<String, String>,
    /// The value.
    pub value: f64,
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<String> = self.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        match labels.is_empty() {
            true => write!(f, "{}", self.name),
            false => write!(f, "{}{{{}}}", self.name, labels.join(",")),
        }
    }
}

/// An error from fetching metrics.
#[derive(Debug, thiserror::Error)]
pub enum MetricsError {
    /// The address is not `http://HOST:PORT` or `https://HOST:PORT`.
    #[error("`{0}` is not a valid admin daemon address")]
    Address(String),
    /// The connection failed.
    #[error("cannot reach {address}: {source}")]
    Unreachable {
        /// The daemon's address.
        address: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The authentication settings or the daemon's certificate are invalid.
    #[error("cannot set up HTTPS or authentication for {address}: {why}")]
    Security {
        /// The daemon's address.
        address: String,
        /// The cause.
        why: String,
    },
    /// The request timed out.
    #[error("request to {0} timed out")]
    Late(String),
    /// The response status is not 200.
    #[error("{address} responded to GET /metrics with {status:?}")]
    Refused {
        /// The daemon's address.
        address: String,
        /// The status line.
        status: String,
    },
    /// The body is not in the Prometheus text format.
    #[error("the response from {address} is not in the Prometheus text format: line {line}, {text:?}")]
    Strange {
        /// The daemon's address.
        address: String,
        /// The line number.
        line: usize,
        /// The line.
        text: String,
    },
}

/// Fetches the metrics of an admin daemon such as `http://127.0.0.1:8082`. `settings` holds a client's TLS and SASL
/// config.
pub async fn get(admin: &str, settings: &Properties, timeout: Duration) -> Result<Vec<Family>, MetricsError> {
    let (authority, is_secure) = match admin.strip_prefix("https://") {
        Some(authority) => (authority, true),
        None => (admin.strip_prefix("http://").unwrap_or(admin), false),
    };
    let authority = authority.trim_end_matches('/');
    let has_port =
        authority.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if !has_port || authority.contains('/') {
        return Err(MetricsError::Address(admin.to_owned()));
    }
    let address = authority.to_owned();
    let response = match tokio::time::timeout(timeout, fetch(authority, is_secure, settings)).await {
        Err(_) => return Err(MetricsError::Late(address)),
        Ok(response) => response?,
    };
    let text = String::from_utf8_lossy(&response);
    let status = text.lines().next().unwrap_or_default().to_owned();
    let Some((_, body)) = text.split_once("\r\n\r\n").filter(|_| status.split(' ').nth(1) == Some("200")) else {
        return Err(MetricsError::Refused { address, status: status.chars().take(80).collect() });
    };
    parse(body).map_err(|(line, text)| MetricsError::Strange { address, line, text })
}

async fn fetch(authority: &str, is_secure: bool, settings: &Properties) -> Result<Vec<u8>, MetricsError> {
    let refused = |why: String| MetricsError::Security { address: authority.to_owned(), why };
    let unreachable = |source| MetricsError::Unreachable { address: authority.to_owned(), source };
    let authorization = match settings.get("sasl.mechanism") {
        None => None,
        Some(_) => {
            let sasl = Sasl::from_properties(settings).map_err(|e| refused(e.to_string()))?;
            Some(sasl.authorization().await.map_err(|e| refused(e.to_string()))?)
        }
    };
    let tls = if is_secure { Some(Tls::from_properties(settings).map_err(|e| refused(e.to_string()))?) } else { None };
    let socket = TcpStream::connect(authority).await.map_err(unreachable)?;
    match tls {
        None => exchange(socket, authority, authorization).await.map_err(unreachable),
        Some(tls) => {
            let stream = tls.connect(authority, socket).await.map_err(|e| refused(e.to_string()))?;
            exchange(stream, authority, authorization).await.map_err(unreachable)
        }
    }
}

/// Sends one HTTP/1.0 request, so that the response ends when the connection closes.
async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    authority: &str,
    authorization: Option<String>,
) -> std::io::Result<Vec<u8>> {
    let login = authorization.map_or_else(String::new, |login| format!("Authorization: {login}\r\n"));
    stream.write_all(format!("GET /metrics HTTP/1.0\r\nHost: {authority}\r\n{login}\r\n").as_bytes()).await?;
    stream.flush().await?;
    let mut response = Vec::new();
    stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut response).await?;
    Ok(response)
}

/// Parses the Prometheus text format. An error holds the line number and the line.
fn parse(text: &str) -> Result<Vec<Family>, (usize, String)> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    let family = |name: &str| Family { name: name.to_owned(), ..Family::default() };
    for (at, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let mut words = line.splitn(4, ' ');
        match (words.next(), words.next(), words.next()) {
            (Some("#"), Some(what @ ("HELP" | "TYPE")), Some(name)) => {
                let known = families.entry(name.to_owned()).or_insert_with(|| family(name));
                let rest = words.next().unwrap_or_default().to_owned();
                if what == "HELP" { known.help = rest } else { known.kind = rest }
            }
            (Some(first), ..) if first.starts_with('#') => {}
            _ => {
                let sample = parse_sample(line).ok_or_else(|| (at + 1, line.chars().take(80).collect()))?;
                let ends = ["_bucket", "_sum", "_count"];
                let base = ends.iter().find_map(|end| sample.name.strip_suffix(end));
                let name = base.filter(|base| families.contains_key(*base)).unwrap_or(&sample.name).to_owned();
                families.entry(name.clone()).or_insert_with(|| family(&name)).samples.push(sample);
            }
        }
    }
    Ok(families.into_values().collect())
}

/// Parses `name{label="value",…} number`, with an optional timestamp.
fn parse_sample(line: &str) -> Option<Sample> {
    let end = line.find(['{', ' '])?;
    let (name, rest) = line.split_at(end);
    let mut labels = BTreeMap::new();
    let number = match rest.strip_prefix('{') {
        None => rest,
        Some(mut rest) => loop {
            if let Some(behind) = rest.strip_prefix('}') {
                break behind;
            }
            let (label, value) = rest.trim_start_matches(',').split_once("=\"")?;
            let (mut text, mut chars, mut closed) = (String::new(), value.char_indices(), None);
            while let Some((at, c)) = chars.next() {
                match c {
                    '"' => {
                        closed = Some(at);
                        break;
                    }
                    '\\' => text.push(match chars.next()?.1 {
                        'n' => '\n',
                        other => other,
                    }),
                    c => text.push(c),
                }
            }
            labels.insert(label.trim().to_owned(), text);
            rest = &value[closed? + 1..];
        },
    };
    let number = number.split_whitespace().next()?;
    let value = match number {
        "+Inf" => f64::INFINITY,
        "-Inf" => f64::NEG_INFINITY,
        number => number.parse().ok()?,
    };
    Some(Sample { name: name.to_owned(), labels, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_prometheus_text() {
        let text = "# HELP up Whether\n# TYPE up gauge\nup 1\n\n# TYPE took histogram\ntook_bucket{le=\"+Inf\",a=\"x \\\"y\\\"\"} 3\ntook_sum 4.5\n";
        let families = parse(text).unwrap();
        assert_eq!(families.len(), 2);
        assert_eq!((families[1].kind.as_str(), families[1].help.as_str()), ("gauge", "Whether"));
        assert_eq!(families[0].samples.len(), 2);
        assert_eq!(families[0].samples[0].to_string(), "took_bucket{a=x \"y\",le=+Inf}");
        assert_eq!(families[0].samples[1].value, 4.5);
    }

    #[test]
    fn reports_the_first_invalid_line() {
        assert_eq!(parse("<html>\n").unwrap_err(), (1, "<html>".to_owned()));
        assert!(parse("a{b=\"c} 1").is_err() && parse("a x").is_err());
    }
}
