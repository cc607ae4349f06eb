//! Searching all records of a topic. The search is the filter of the record list, after a prefix, so clearing the
//! filter or leaving the list cancels it.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::model::{Model, Notice, Open};
use super::navigation;
use logbus_tasks::JoinSet;
use logbus_watch::details::{DetailsResponse, Reading};
use logbus_watch::poller::{Source, now_ms};
use logbus_watch::search::{Progress, SearchRequest};

/// The start of a filter that is a search.
const PREFIX: &str = "find: ";
/// The syntax, which is shown while a search is typed.
pub(super) const SYNTAX: &str = "text  key:K  header:N=V  field:PATH=V  grep:REGEX  from:-1h  until:-5m";

/// Starts editing a search, in the records of the selected row if no records are open.
pub(super) fn prompt(model: &mut Model) {
    if !matches!(model.ui.open, Some(Open::Records(_))) {
        navigation::records(model);
    }
    if matches!(model.ui.open, Some(Open::Records(_))) {
        if !is_search(model) {
            model.ui.filter = PREFIX.to_owned();
        }
        model.ui.editing_filter = true;
    }
}

/// Returns whether the filter is a search, which does not apply to the rows on screen.
pub(super) fn is_search(model: &Model) -> bool {
    matches!(model.ui.open, Some(Open::Records(_))) && model.ui.filter.starts_with(PREFIX)
}

/// Returns the search that should be running.
fn wanted(model: &Model) -> Option<SearchRequest> {
    let (reading, filter): (&Reading, &str) = match &model.ui.open {
        Some(Open::Records(reading)) if !model.ui.editing_filter => (reading, &model.ui.filter),
        Some(Open::Record(reading, _)) => (reading, &model.ui.trail.last()?.filter),
        _ => return None,
    };
    let text = filter.strip_prefix(PREFIX).filter(|text| !text.trim().is_empty())?;
    Some(SearchRequest { reading: reading.clone(), text: text.to_owned() })
}

/// The running search. Dropping it cancels the search.
#[derive(Default)]
pub(super) struct Searcher {
    running: Option<(SearchRequest, mpsc::Receiver<Progress>, JoinSet<()>)>,
    latest: Option<Progress>,
}

impl Searcher {
    /// Starts or cancels the search to match the model, and shows its results in place of the latest records.
    pub(super) fn sync(&mut self, model: &mut Model, source: &Arc<impl Source>) {
        let wanted = wanted(model);
        if wanted.as_ref() != self.running.as_ref().map(|(request, ..)| request) {
            self.latest = wanted.as_ref().map(|_| Progress::default());
            self.running = wanted.map(|request| {
                let ((sender, receiver), mut task) = (mpsc::channel(1), JoinSet::new());
                let source = Arc::clone(source);
                let copy = request.clone();
                task.spawn(async move { source.search(copy, sender).await });
                (request, receiver, task)
            });
            if self.running.is_none() {
                (model.details, model.notice) = (None, None);
                navigation::request_details(model);
            }
        }
        if let (Some(progress), Some(details)) = (&self.latest, &mut model.details) {
            details.answer = Some(Ok(DetailsResponse::Records(progress.records.clone())));
            let is_bad = progress.problem.is_some();
            let is_listed = matches!(model.ui.open, Some(Open::Records(_)));
            model.notice = is_listed.then(|| Notice { at: now_ms(), text: progress.to_string(), is_bad });
        }
    }

    /// Waits until the search has made progress.
    pub(super) async fn progressed(&mut self) {
        let progress = match &mut self.running {
            Some((_, receiver, _)) => receiver.recv().await,
            None => None,
        };
        match progress {
            Some(progress) => self.latest = Some(progress),
            None => std::future::pending().await,
        }
    }
}
