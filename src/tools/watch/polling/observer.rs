//! Runs every poller of a source, and delivers their results as one stream.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::{poll_forever, poll_while_wanted};
use crate::connect::{self, ConnectorsResult};
use crate::inventory::Inventory;
use crate::inventory::survey::SurveyPoll;
use crate::parts::{Part, Poll};
use crate::poller::{Source, now_ms};
use crate::recording::Recorder;
use crate::snapshot::ClusterSnapshot;
use logbus_tasks::JoinSet;

/// Maximum time between Connect polls, so that the connectors stay fresh if the user shortens a long interval.
const MAX_CONNECT_INTERVAL: Duration = Duration::from_secs(10);

/// The result of one of the pollers. Times are in milliseconds since the epoch.
#[derive(Clone)]
pub enum Observation {
    /// One part of the cluster state.
    Part(Box<Poll>),
    /// The connectors of a Connect cluster, which has a name if there are several.
    Connectors { cluster: Option<String>, result: ConnectorsResult, at: i64 },
    /// The configs and ACLs.
    Inventory { inventory: Inventory, at: i64 },
    /// The costly facts.
    Survey(SurveyPoll),
}

impl Observation {
    /// Applies the result to a snapshot.
    pub fn apply_to(self, snapshot: &mut ClusterSnapshot) {
        match self {
            Observation::Part(poll) => snapshot.apply(*poll),
            Observation::Connectors { cluster, result, at } => {
                snapshot.take_connectors(cluster.as_deref(), result, at);
            }
            Observation::Inventory { inventory, at } => snapshot.take_inventory(inventory, at),
            Observation::Survey(poll) => snapshot.take_survey(poll),
        }
    }

    /// Records the result. Returns the bytes to append to the file.
    pub fn record(self, recorder: &mut Recorder) -> io::Result<Vec<u8>> {
        match self {
            Observation::Part(poll) => recorder.record_poll(*poll),
            Observation::Connectors { cluster, result, at } => recorder.take_connectors(cluster.as_deref(), result, at),
            Observation::Inventory { inventory, at } => recorder.take_inventory(inventory, at),
            Observation::Survey(poll) => recorder.take_survey(poll),
        }
    }
}

/// The running pollers of a source. Dropping it stops them.
pub struct Observer {
    observations: mpsc::UnboundedReceiver<Observation>,
    _pollers: JoinSet<()>,
}

impl Observer {
    /// Starts the pollers. If `wanted` is given, only that one of the [`Part::ON_DEMAND`] parts is polled.
    pub fn start(
        source: &Arc<impl Source>,
        interval: &watch::Receiver<Duration>,
        wanted: Option<&watch::Receiver<Option<Part>>>,
    ) -> Observer {
        let (sender, observations) = mpsc::unbounded_channel();
        let send = move |observation| sender.send(observation).is_ok();
        let mut pollers = JoinSet::new();

        for part in Part::ALL.into_iter().chain(Part::ON_DEMAND) {
            let source = Arc::clone(source);
            let send = send.clone();
            let on_result = move |poll| send(Observation::Part(Box::new(poll)));
            match wanted {
                Some(wanted) if Part::ON_DEMAND.contains(&part) => {
                    pollers.spawn(poll_while_wanted(source, part, interval.clone(), wanted.clone(), on_result))
                }
                _ => pollers.spawn(poll_forever(source, part, interval.clone(), on_result)),
            };
        }

        for client in source.connect_clients() {
            let cluster = client.cluster().map(str::to_owned);
            let send = send.clone();
            let on_result = move |result, at| send(Observation::Connectors { cluster: cluster.clone(), result, at });
            pollers.spawn(connect::poll_forever(client, MAX_CONNECT_INTERVAL.min(*interval.borrow()), on_result));
        }

        pollers.spawn(poll_inventory(Arc::clone(source), interval.clone(), send.clone()));
        if let Some(poller) = source.survey_poller() {
            pollers.spawn(poller.poll_forever(move |result| send(Observation::Survey(result))));
        }
        Observer { observations, _pollers: pollers }
    }

    /// Waits for the next result.
    pub async fn next(&mut self) -> Option<Observation> {
        self.observations.recv().await
    }
}

async fn poll_inventory(
    source: Arc<impl Source>,
    interval: watch::Receiver<Duration>,
    send: impl Fn(Observation) -> bool,
) {
    while let Some(inventory) = source.inventory().await
        && send(Observation::Inventory { inventory, at: now_ms() })
    {
        let pause = Part::Settings.every(*interval.borrow());
        tokio::time::sleep(pause).await;
    }
}
