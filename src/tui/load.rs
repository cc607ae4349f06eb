//! The list of clients, which opens from the Brokers tab, and the polls for it and for the brokers' load.

use std::time::Duration;

use tokio::sync::mpsc;

use super::model::{Model, Open, Screen};
use logbus_ops::load::{Client, LoadSource};
use logbus_tasks::JoinSet;
use logbus_watch::load::{self, LoadPart, LoadResult};
use logbus_watch::rows::{Health, Row};

/// A row of the list of clients.
pub(super) struct ClientRow<'a> {
    pub client: &'a Client,
    /// The position in the polled list, which has the busiest first.
    pub rank: usize,
}

impl Row for ClientRow<'_> {
    fn key(&self) -> String {
        let Client { principal, address, group, .. } = self.client;
        let parts =
            [principal, address, group, &self.client.software_text()].map(|part| part.clone().unwrap_or_default());
        format!("{} {}", self.client.name(), parts.join(" "))
    }

    fn health(&self) -> Health {
        if self.client.has_problem() { Health::AtRisk } else { Health::Ok }
    }

    fn text(&self) -> String {
        format!("{} {}", self.key(), self.client.topics_text())
    }
}

/// Returns the data that the current view needs.
pub(super) fn wanted(model: &Model) -> Option<LoadPart> {
    match (model.ui.screen, &model.ui.open) {
        (_, Some(Open::Clients)) => Some(LoadPart::Clients),
        (Screen::Brokers, _) => Some(LoadPart::Brokers),
        _ => None,
    }
}

/// The running poll. Dropping it cancels the poll.
pub(super) struct LoadPoller {
    source: Option<LoadSource>,
    running: Option<((LoadPart, Duration), mpsc::UnboundedReceiver<(LoadResult, i64)>, JoinSet<()>)>,
}

impl LoadPoller {
    pub(super) const fn new(source: Option<LoadSource>) -> LoadPoller {
        LoadPoller { source, running: None }
    }

    /// Starts or cancels the poll to match the model.
    pub(super) fn sync(&mut self, model: &Model) {
        let wanted = wanted(model).map(|part| (part, model.interval()));
        if wanted == self.running.as_ref().map(|(polled, ..)| *polled) {
            return;
        }
        self.running = wanted.zip(self.source.clone()).map(|((part, interval), source)| {
            let ((results, inbox), mut task) = (mpsc::unbounded_channel(), JoinSet::new());
            task.spawn(load::poll_forever(source, part, interval, move |result, at| {
                results.send((result, at)).is_ok()
            }));
            ((part, interval), inbox, task)
        });
    }

    /// Waits for the next result. Returns `None` if no poll is running.
    pub(super) async fn next(&mut self) -> Option<(LoadResult, i64)> {
        self.running.as_mut()?.1.recv().await
    }
}

/// Returns whether a frozen screen leaves out a result. It takes only one that it has none of.
pub(super) fn is_frozen_out(model: &Model, result: &LoadResult) -> bool {
    let is_shown = match result {
        LoadResult::Brokers(_) => model.cluster.broker_loads().is_some(),
        LoadResult::Clients(_) => model.cluster.clients().is_some(),
    };
    model.ui.frozen && is_shown
}
