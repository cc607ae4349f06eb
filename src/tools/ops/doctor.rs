//! Step-by-step connection diagnostics. The first step that fails shows what is wrong.
//!
//! `reach` connects to a bootstrap address, `advertised` connects to every broker, and `membership` checks the
//! controller and fenced brokers. `probe` acts as a client, `permissions` checks its authorized operations, and
//! `settings` finds risky configs. `node` diagnoses a node that cannot join the cluster, using that node's own
//! connection settings.

mod advertised;
mod authentication;
mod controller_listener;
mod membership;
pub mod node;
mod permissions;
mod probe;
mod reach;
mod settings;

use std::time::Duration;

use serde::Serialize;

use super::OpsError;
use logbus_client::{ClientConfig, ClientError, Cluster, Topics};
use logbus_wire::api::ApiKey;

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// The step passed.
    Ok,
    /// The step passed, but may fail soon or for some clients.
    Warning,
    /// The step failed.
    Failed,
}

/// One diagnostic step.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// The kind of step: `dns`, `tcp`, `tls`, `sasl`, `api-versions`, `advertised`, or a permission check.
    pub step: &'static str,
    /// The address or resource that was checked.
    pub subject: String,
    /// The result.
    pub health: Health,
    /// The finding.
    pub detail: String,
    /// The suggested fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

impl Step {
    fn new(step: &'static str, subject: &str, health: Health, detail: impl Into<String>) -> Step {
        Step { step, subject: subject.to_owned(), health, detail: detail.into(), hint: None }
    }

    fn with_hint(mut self, hint: impl Into<String>) -> Step {
        self.hint = Some(hint.into());
        self
    }

    /// Adds the time that the step took to its detail.
    fn with_time(mut self, time: Duration) -> Step {
        self.detail = format!("{} ({:.1} ms)", self.detail, time.as_secs_f64() * 1000.0);
        self
    }

    /// Downgrades a failure to a warning.
    fn downgrade_to_warning(&mut self) {
        if self.health == Health::Failed {
            self.health = Health::Warning;
        }
    }

    fn failed(step: &'static str, subject: &str, error: &ClientError) -> Step {
        let failed = Step::new(step, subject, Health::Failed, error.to_string());
        Step { hint: OpsError::Client(error.clone()).hint(), ..failed }
    }
}

/// Optional checks to run.
#[derive(Clone, Debug, Default)]
pub struct Checkup {
    /// A topic to read from.
    pub topic: Option<String>,
    /// Whether to also produce a record to the topic.
    pub write: bool,
    /// A group to check permissions for.
    pub group: Option<String>,
}

/// The steps that ran, in order.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The steps.
    pub steps: Vec<Step>,
    /// Whether any broker responded.
    pub reached: bool,
}

impl Report {
    /// Returns the first step that failed.
    pub fn failure(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.health == Health::Failed)
    }
}

/// Runs all possible steps, and calls `on_step` after each one.
pub async fn check(config: &ClientConfig, checkup: &Checkup, on_step: &mut (dyn FnMut(&Step) + Send)) -> Report {
    let mut report = Report::default();
    let mut record = |report: &mut Report, step: Step| {
        on_step(&step);
        report.steps.push(step);
    };
    let mut has_broker = false;
    let mut cluster_ids = Vec::new();
    for address in &config.bootstrap {
        let mut steps = Vec::new();
        let connected = reach::reach(address, config, &mut steps).await;
        steps.into_iter().for_each(|step| record(&mut report, step));
        report.reached |= connected.is_ok();
        if let Some(open) = connected.ok().filter(|open| open.versions().ranges.contains_key(&ApiKey::Metadata.code()))
        {
            has_broker = true;
            cluster_ids.extend(reach::cluster_id(&open).await.map(|id| (address.as_str(), id)));
        }
    }
    if let Some(step) = reach::different_clusters(&cluster_ids) {
        record(&mut report, step);
        return report;
    }
    if !report.reached {
        return report;
    }
    let cluster = Cluster::new(config.clone());
    if !has_broker {
        for step in controller_listener::check(&cluster, checkup).await {
            record(&mut report, step);
        }
        return report;
    }
    let metadata = match cluster.metadata(Topics::All).await {
        Ok(metadata) => metadata,
        Err(error) => {
            let step = match reach::detect_required_sasl(config).await {
                Some(step) => step,
                None => Step::failed("metadata", "the cluster", &error),
            };
            record(&mut report, step);
            return report;
        }
    };
    for broker in metadata.brokers.values() {
        let step = advertised::check(broker, &metadata, config).await;
        record(&mut report, step);
    }
    for step in probe::permissions(&cluster).await {
        record(&mut report, step);
    }
    for step in membership::check(&cluster).await {
        record(&mut report, step);
    }
    for step in settings::check(&cluster, &metadata, checkup).await {
        record(&mut report, step);
    }
    if let Some(group) = &checkup.group {
        let step = permissions::check_group(&cluster, group).await;
        record(&mut report, step);
    }
    if let Some(topic) = &checkup.topic {
        for step in probe::topic(&cluster, topic, checkup.write).await {
            record(&mut report, step);
        }
    }
    report
}
