//! Fetches and parses the Prometheus metrics at the admin daemon's `/metrics` route.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use logbus_client::Properties;
use logbus_client::security::Sasl;
use logbus_http_client::{Response, Server, ServerError, StatusCode, Url, authorization, parse_url};

/// Maximum response size, so that a wrong address cannot exhaust memory.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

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
    /// The address is not `HOST:PORT` or an HTTP or HTTPS URL.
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
    let url = parse_address(admin).ok_or_else(|| MetricsError::Address(admin.to_owned()))?;
    let address = admin.split_once("://").map_or(admin, |(_, rest)| rest).trim_end_matches('/').to_owned();
    let response = match tokio::time::timeout(timeout, fetch(&url, &address, settings)).await {
        Err(_) => return Err(MetricsError::Late(address)),
        Ok(response) => response?,
    };
    if response.status != 200 {
        let status = StatusCode::from_u16(response.status).map_or(response.status.to_string(), |code| code.to_string());
        return Err(MetricsError::Refused { address, status: format!("HTTP {status}") });
    }
    parse(&String::from_utf8_lossy(&response.body)).map_err(|(line, text)| MetricsError::Strange {
        address,
        line,
        text,
    })
}

/// Parses a URL without credentials. The scheme is optional if there is a port.
fn parse_address(admin: &str) -> Option<Url> {
    let url = if admin.contains("://") {
        parse_url(admin)
    } else {
        admin.split('/').next()?.rsplit_once(':')?.1.parse::<u16>().ok()?;
        parse_url(&format!("http://{admin}"))
    };
    url.ok().filter(|url| url.username().is_empty() && url.password().is_none())
}

async fn fetch(url: &Url, address: &str, settings: &Properties) -> Result<Response, MetricsError> {
    let insecure = |why: String| MetricsError::Security { address: address.to_owned(), why };
    let mut server = Server::new(url, settings, settings).map_err(|e| insecure(e.to_string()))?;
    if settings.get("sasl.mechanism").is_some() {
        let sasl = Sasl::from_properties(settings).map_err(|e| insecure(e.to_string()))?;
        let header = sasl.authorization().await.map_err(|e| insecure(e.to_string()))?;
        let (scheme, credentials) = header.split_once(' ').unwrap_or((&header, ""));
        server.authorization = Some(authorization(scheme, credentials).map_err(|e| insecure(e.to_string()))?);
    }
    server.get("/metrics", MAX_RESPONSE_BYTES).await.map_err(|error| match error {
        ServerError::Handshake(why) => insecure(why),
        ServerError::NoToken(why)
        | ServerError::NotSent(why)
        | ServerError::NoResponse(why)
        | ServerError::LateTlsFailure(why) => {
            MetricsError::Unreachable { address: address.to_owned(), source: std::io::Error::other(why) }
        }
        ServerError::TooLarge => MetricsError::Refused {
            address: address.to_owned(),
            status: format!("more than {} MiB", MAX_RESPONSE_BYTES >> 20),
        },
    })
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
            let mut text = String::new();
            let mut chars = value.char_indices();
            let mut closed = None;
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
    fn an_address_needs_a_scheme_or_a_port() {
        let parsed = |text| parse_address(text).map(String::from);
        assert_eq!(parsed("https://example.org").unwrap(), "https://example.org/");
        assert_eq!(parsed("[::1]:8082/kafka").unwrap(), "http://[::1]:8082/kafka");
        assert_eq!(["host", "ftp://host:21", "http://ann:secret@host"].map(parsed), [None, None, None]);
    }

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
