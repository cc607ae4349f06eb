//! The config section for alerts. `docs/admin/alerts.md` describes it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;

use super::file::List;
use super::secret::Secret;
use logbus_actions::ActionError;
use logbus_admin::ClusterConfig;
use logbus_alerts::{self as alerts, FindingPattern, Format, Pace, Receiver, Route};
use logbus_client::glob_matches;
use logbus_findings::Severity;
use logbus_text::display::parse_duration;

/// Longer than a broker takes to restart, so that a rolling restart sends nothing.
const DEFAULT_DELAY: Duration = Duration::from_secs(120);
const MAX_DELAY: Duration = Duration::from_secs(86_400);
const MAX_NAME_LEN: usize = 64;

/// The section `alerts`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AlertSection {
    delay: Option<String>,
    receivers: Vec<ReceiverSection>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReceiverSection {
    name: String,
    #[serde(default, rename = "type")]
    format: Format,
    url: Secret,
    #[serde(default)]
    headers: BTreeMap<String, Secret>,
    ca_file: Option<PathBuf>,
    clusters: Option<List>,
    #[serde(default)]
    severity: SeverityName,
    names: Option<List>,
    ignore: Option<List>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SeverityName {
    #[default]
    Fail,
    Warn,
}

impl AlertSection {
    /// Resolves relative paths against the config file's directory.
    pub(crate) fn resolve_paths(&mut self, directory: &Path) {
        for receiver in &mut self.receivers {
            receiver.ca_file.iter_mut().for_each(|path| *path = directory.join(&*path));
            for secret in receiver.headers.values_mut().chain([&mut receiver.url]) {
                if let Secret::File(path) = secret {
                    *path = directory.join(&*path);
                }
            }
        }
    }

    /// Gives each cluster its receivers, with the webhook and the delay of the command line. The state file is placed
    /// beside the cluster's history.
    pub fn apply(
        self,
        webhook: Option<logbus_client::Secret>,
        chosen_delay: Option<String>,
        clusters: &mut [ClusterConfig],
    ) -> Result<(), ActionError> {
        let mut receivers = Vec::new();
        if let Some(url) = webhook {
            let name = "webhook".to_owned();
            let format = Format::Webhook;
            let route = Route::default();
            let receiver =
                Receiver { name, format, url, headers: Vec::new(), ca_file: None, route, pace: Pace::default() };
            receiver.validate().map_err(|why| ActionError::usage(format!("invalid alert webhook: {why}")))?;
            receivers.push(Arc::new(receiver));
        }
        for (index, section) in self.receivers.into_iter().enumerate() {
            check_name(&section.name, index, &receivers)?;
            let subject = format!("alert receiver {}", section.name);
            receivers.push(Arc::new(receiver(section, clusters).map_err(|error| error.about(&subject))?));
        }
        let delay = chosen_delay.or(self.delay).as_deref().map(delay).transpose()?;
        if delay.is_some() && receivers.is_empty() {
            return Err(ActionError::usage("an alert delay is set, but alerts have no receiver")
                .with_hint("add --alert-webhook, or alerts.receivers in the config file"));
        }
        for cluster in clusters {
            let receivers: Vec<_> =
                receivers.iter().filter(|r| r.route.covers_cluster(&cluster.name)).cloned().collect();
            if receivers.is_empty() {
                continue;
            }
            let state_file = cluster.history_file.as_ref().map(|path| path.with_extension("alerts"));
            if state_file.is_none() {
                tracing::warn!(
                    "without a data directory, a restart sends the open alerts of {} again and loses its mutes; set \
                     --data-dir",
                    cluster.name
                );
            }
            cluster.alerts = Some(alerts::Config {
                cluster: cluster.name.clone(),
                command_options: cluster.command_options.clone(),
                connect_options: cluster.all_connect_options(),
                console_url: String::new(),
                delay: delay.unwrap_or(DEFAULT_DELAY),
                receivers,
                state_file,
            });
        }
        Ok(())
    }
}

fn delay(text: &str) -> Result<Duration, ActionError> {
    let invalid = |why: &str| ActionError::usage(format!("invalid --alert-delay or alerts.delay: {why}"));
    let delay = parse_duration(text).map_err(|why| invalid(&why))?;
    if delay > MAX_DELAY { Err(invalid("must be at most 1d")) } else { Ok(delay) }
}

fn check_name(name: &str, index: usize, earlier: &[Arc<Receiver>]) -> Result<(), ActionError> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if name.is_empty() || name.len() > MAX_NAME_LEN || !name.chars().all(is_valid) {
        // The name is not quoted, because it may be a URL in the wrong place.
        return Err(ActionError::usage(format!("the name of alert receiver {} is invalid", index + 1))
            .with_hint(format!("use up to {MAX_NAME_LEN} letters, digits, `.`, `_` and `-`")));
    }
    if earlier.iter().any(|receiver| receiver.name == name) {
        return Err(ActionError::usage(format!("two alert receivers are named {name}"))
            .with_hint("rename one; the receiver of --alert-webhook is named webhook"));
    }
    Ok(())
}

fn receiver(section: ReceiverSection, known: &[ClusterConfig]) -> Result<Receiver, ActionError> {
    let clusters = patterns("clusters", section.clusters)?;
    if let Some(glob) = clusters.iter().find(|glob| !known.iter().any(|cluster| glob_matches(glob, &cluster.name))) {
        let names: Vec<&str> = known.iter().map(|cluster| cluster.name.as_str()).collect();
        return Err(ActionError::usage(format!("`{glob}` matches no cluster"))
            .with_hint(format!("the clusters are {}", names.join(", "))));
    }
    let ignore = section.ignore.map(|list| list.0).unwrap_or_default();
    let route = Route {
        clusters,
        severity: match section.severity {
            SeverityName::Fail => Severity::Fail,
            SeverityName::Warn => Severity::Warn,
        },
        names: patterns("names", section.names)?,
        ignore: ignore
            .iter()
            .map(|text| FindingPattern::parse(text))
            .collect::<Result<_, _>>()
            .map_err(ActionError::usage)?,
    };
    let headers = section.headers.into_iter().map(|(name, value)| Ok((name, secret(value, "headers")?)));
    let receiver = Receiver {
        name: section.name,
        format: section.format,
        url: secret(section.url, "url")?,
        headers: headers.collect::<Result<_, ActionError>>()?,
        ca_file: section.ca_file,
        route,
        pace: Pace::default(),
    };
    receiver.validate().map_err(ActionError::usage)?;
    Ok(receiver)
}

/// Returns the globs of a key. An empty list could mean everything or nothing, so it is an error.
fn patterns(key: &str, list: Option<List>) -> Result<Vec<String>, ActionError> {
    match list {
        Some(List(globs)) if globs.is_empty() || globs.iter().any(String::is_empty) => {
            Err(ActionError::usage(format!("{key} is empty, or has an empty pattern"))
                .with_hint("omit the key to match all"))
        }
        list => Ok(list.map(|list| list.0).unwrap_or_default()),
    }
}

fn secret(secret: Secret, key: &str) -> Result<logbus_client::Secret, ActionError> {
    match secret {
        Secret::File(path) => Ok(logbus_client::Secret::File(path)),
        other => other.read(key).map(logbus_client::Secret::Text),
    }
}
