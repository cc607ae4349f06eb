//! Step by step to a cluster and through it: the first step that fails says what is wrong.
//!
//! `reach` goes from a name to a broker that answers, `advertised` from there to every broker, `standing` asks who leads and
//! who is missing, `probe` does what a client does, `rights` asks what this one may do, and `settings` looks for those that
//! will hurt. `node` is for a node that does not join: it takes that node's own ways to the others.

mod advertised;
pub mod node;
mod probe;
mod reach;
mod rights;
mod settings;
mod standing;

use serde::Serialize;

use super::OpsError;
use logbus_client::{ClientConfig, ClientError, Cluster, Topics};

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// As it should be.
    Ok,
    /// It works, and will not for long, or not for all.
    Warning,
    /// It does not work.
    Failed,
}

/// One step.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// What was tried: `dns`, `tcp`, `tls`, `sasl`, `api-versions`, `advertised`, or a permission.
    pub step: &'static str,
    /// At what.
    pub subject: String,
    /// How it ended.
    pub health: Health,
    /// What was found.
    pub detail: String,
    /// What helps.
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

    /// What fails, and stands in nobody's way.
    fn soften(&mut self) {
        if self.health == Health::Failed {
            self.health = Health::Warning;
        }
    }

    fn failed(step: &'static str, subject: &str, error: &ClientError) -> Step {
        let failed = Step::new(step, subject, Health::Failed, error.to_string());
        Step { hint: OpsError::Client(error.clone()).hint(), ..failed }
    }
}

/// What to look at.
#[derive(Clone, Debug, Default)]
pub struct Checkup {
    /// A topic to read from.
    pub topic: Option<String>,
    /// Whether to write a record to it, too.
    pub write: bool,
    /// A group to consume as.
    pub group: Option<String>,
}

/// The steps that were taken, in order.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The steps.
    pub steps: Vec<Step>,
    /// Whether a broker answered at all.
    pub reached: bool,
}

impl Report {
    /// The first step that failed.
    pub fn failure(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.health == Health::Failed)
    }
}

/// Takes every step that can be taken. `said` gets each as it is done.
pub async fn check(config: &ClientConfig, checkup: &Checkup, said: &mut (dyn FnMut(&Step) + Send)) -> Report {
    let mut report = Report::default();
    let mut note = |report: &mut Report, step: Step| {
        said(&step);
        report.steps.push(step);
    };
    for address in &config.bootstrap {
        let mut steps = Vec::new();
        let answered = reach::reach(address, config, &mut steps).await;
        steps.into_iter().for_each(|step| note(&mut report, step));
        report.reached |= answered.is_ok();
    }
    if !report.reached {
        return report;
    }
    let cluster = Cluster::new(config.clone());
    let metadata = match cluster.metadata(Topics::All).await {
        Ok(metadata) => metadata,
        Err(error) => {
            let step = match reach::wanted_login(config).await {
                Some(step) => step,
                None => Step::failed("metadata", "the cluster", &error),
            };
            note(&mut report, step);
            return report;
        }
    };
    for broker in metadata.brokers.values() {
        let step = advertised::look(broker, &metadata, config).await;
        note(&mut report, step);
    }
    for step in probe::permissions(&cluster).await {
        note(&mut report, step);
    }
    for step in standing::look(&cluster).await {
        note(&mut report, step);
    }
    for step in settings::look(&cluster, &metadata, checkup).await {
        note(&mut report, step);
    }
    if let Some(group) = &checkup.group {
        let step = rights::on_group(&cluster, group).await;
        note(&mut report, step);
    }
    if let Some(topic) = &checkup.topic {
        for step in probe::topic(&cluster, topic, checkup.write).await {
            note(&mut report, step);
        }
    }
    report
}
