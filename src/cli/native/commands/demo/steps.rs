//! The steps that cause the incidents of the demo. The fixes of their findings end them, as on any cluster.

use super::banner::{self, Situation};
use super::brokers::Brokers;
use super::scenario::{BadRecord, Incident, SharedScenario};
use crate::commands::top::guide::Guide;
use logbus_client::BoxFuture;
use logbus_findings::Finding;
use logbus_tui::operations::DemoStep;

/// The broker that the menu crashes. It is not a controller, so the quorum stays complete.
const CRASHED_BROKER: i32 = 4;

pub(super) struct DemoGuide {
    brokers: Brokers,
    scenario: SharedScenario,
}

impl DemoGuide {
    pub(super) const fn new(brokers: Brokers, scenario: SharedScenario) -> DemoGuide {
        DemoGuide { brokers, scenario }
    }

    async fn crash_broker(&self) -> Result<String, String> {
        // With two brokers down, partitions would refuse writes.
        if let Some(id) = self.brokers.stopped().first() {
            return Ok(format!("Broker {id} is already down."));
        }

        self.brokers.kill(CRASHED_BROKER).await?;
        Ok(format!("Killed broker {CRASHED_BROKER} with SIGKILL."))
    }

    fn open_transaction(&self) -> &'static str {
        if std::mem::replace(&mut self.scenario.lock().has_open_transaction, true) {
            return "The transaction of refunds is already open.";
        }
        "The producer refunds is leaving a transaction open on payments."
    }

    fn write_bad_record(&self) -> &'static str {
        let mut scenario = self.scenario.lock();
        if scenario.bad_record != BadRecord::Skipped {
            return "The group billing is already stuck on a bad record.";
        }

        scenario.bad_record = BadRecord::Requested;
        "A malformed record is on its way to orders."
    }
}

impl Guide for DemoGuide {
    fn banner(&self, problems: &[Finding], opened: Option<&Finding>) -> Vec<String> {
        let scenario = *self.scenario.lock();
        let has_stopped_broker = !self.brokers.stopped().is_empty();
        let situation = Situation { scenario, has_stopped_broker, problems, opened };
        vec![situation.advice().to_owned(), banner::addresses(self.brokers.first_running())]
    }

    fn incidents(&self) -> Vec<DemoStep> {
        Incident::ALL.into_iter().map(step).collect()
    }

    fn run(&self, key: char) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(async move {
            let incident = Incident::ALL.into_iter().find(|incident| step(*incident).key == key);
            let incident = incident.ok_or_else(|| format!("the demo has no step `{key}`"))?;
            self.scenario.lock().latest = incident;

            match incident {
                Incident::CrashedBroker => self.crash_broker().await,
                Incident::OpenTransaction => Ok(self.open_transaction().to_owned()),
                Incident::BadRecord => Ok(self.write_bad_record().to_owned()),
            }
        })
    }
}

fn step(incident: Incident) -> DemoStep {
    let (key, title, explanation) = match incident {
        Incident::CrashedBroker => {
            ('b', "crash a broker", "The broker is gone for good, and the other three take over its partitions.")
        }
        Incident::OpenTransaction => {
            ('t', "leave a transaction open", "A producer hangs in a transaction, which blocks the group shipping.")
        }
        Incident::BadRecord => {
            ('r', "write a bad record", "An order is not valid JSON, and the group billing does not get past it.")
        }
    };
    DemoStep { key, title: title.to_owned(), explanation: vec![explanation.to_owned()] }
}
