//! Searching or following a topic. The user types either as the filter of the record list, after `find: ` or
//! `follow: `, so clearing the filter or leaving the list ends it.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::model::{Cursor, Model, Open, Sort};
use super::navigation;
use logbus_tasks::JoinSet;
use logbus_watch::details::{DetailsResponse, Reading};
use logbus_watch::poller::Source;
use logbus_watch::search::{Progress, SearchRequest};

/// The syntax, which is shown while a search is typed.
pub(super) const SYNTAX: &str = "text  key:K  header:N=V  field:PATH=V  grep:REGEX  from:-1h  until:-5m";

/// The records that a search covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Existing,
    New,
}

impl Scope {
    const fn prefix(self) -> &'static str {
        match self {
            Scope::Existing => "find: ",
            Scope::New => "follow: ",
        }
    }

    /// Splits a filter into its scope and its conditions, if it is a search.
    fn parse(filter: &str) -> Option<(Scope, &str)> {
        [Scope::Existing, Scope::New].into_iter().find_map(|scope| Some((scope, filter.strip_prefix(scope.prefix())?)))
    }
}

/// Returns the scope of the record list's filter, if that is a search.
pub(super) fn scope(model: &Model) -> Option<Scope> {
    let is_listed = matches!(model.ui.open, Some(Open::Records(_)));
    Scope::parse(&model.ui.filter).filter(|_| is_listed).map(|(scope, _)| scope)
}

/// Returns whether the filter is a search, which does not apply to the rows on screen.
pub(super) fn is_search(model: &Model) -> bool {
    scope(model).is_some()
}

/// Opens the records of the selected row, unless a list is open. Returns whether one is open now.
fn open_list(model: &mut Model) -> bool {
    if !matches!(model.ui.open, Some(Open::Records(_))) {
        navigation::records(model);
    }
    matches!(model.ui.open, Some(Open::Records(_)))
}

/// Starts editing a search.
pub(super) fn prompt(model: &mut Model) {
    if open_list(model) {
        if !is_search(model) {
            model.ui.filter = Scope::Existing.prefix().to_owned();
        }
        model.ui.editing_filter = true;
    }
}

/// Starts or stops following the topic.
pub(super) fn toggle_follow(model: &mut Model) {
    if open_list(model) {
        model.ui.filter = match Scope::parse(&model.ui.filter) {
            Some((Scope::New, _)) => String::new(),
            _ => Scope::New.prefix().to_owned(),
        };
        sort_by_time(model, false);
    }
}

/// Lists the records from a time on, oldest first.
pub(super) fn start_at_time(model: &mut Model, time: &str) {
    model.ui.filter = format!("{}from:\"{}\"", Scope::Existing.prefix(), time.trim());
    sort_by_time(model, true);
}

/// Returns the typed time, if the list is one that [`start_at_time`] has started.
pub(super) fn start_time(model: &Model) -> Option<&str> {
    let conditions = model.ui.filter.strip_prefix(Scope::Existing.prefix())?;
    let time = conditions.strip_prefix("from:\"")?.strip_suffix('"')?;
    (!time.contains('"')).then_some(time)
}

/// Returns whether the listed records are the result of a search.
pub(super) fn is_running(model: &Model) -> bool {
    wanted(model).is_some()
}

fn sort_by_time(model: &mut Model, is_oldest_first: bool) {
    let at = model.ui.screen.index();
    model.ui.sort[at] = Sort { column: 0, reversed: is_oldest_first };
    model.ui.cursor[at] = Cursor::default();
}

/// Returns the search that should be running.
fn wanted(model: &Model) -> Option<(Scope, SearchRequest)> {
    let (reading, filter): (&Reading, &str) = match &model.ui.open {
        Some(Open::Records(reading)) if !model.ui.editing_filter => (reading, &model.ui.filter),
        Some(Open::Record(reading, _)) => (reading, &model.ui.trail.last()?.filter),
        _ => return None,
    };
    let (scope, text) = Scope::parse(filter)?;
    let request = SearchRequest { reading: reading.clone(), text: text.to_owned() };
    (scope == Scope::New || !text.trim().is_empty()).then_some((scope, request))
}

/// The running search. Dropping it cancels the search.
#[derive(Default)]
pub(super) struct Searcher {
    running: Option<((Scope, SearchRequest), mpsc::Receiver<Progress>, JoinSet<()>)>,
    /// Progress that is not on screen yet.
    latest: Option<Progress>,
    shown: Option<Progress>,
}

impl Searcher {
    /// Starts or cancels the search to match the model, and shows its results in place of the latest records.
    pub(super) fn sync(&mut self, model: &mut Model, source: &Arc<impl Source>) {
        let wanted = wanted(model);
        if wanted.as_ref() != self.running.as_ref().map(|(search, ..)| search) {
            self.latest = None;
            self.shown = wanted.as_ref().map(|_| Progress::default());
            self.running = wanted.map(|(scope, request)| {
                let (sender, receiver) = mpsc::channel(1);
                let source = Arc::clone(source);
                let copy = request.clone();
                let mut task = JoinSet::new();
                task.spawn(async move {
                    match scope {
                        Scope::Existing => source.search(copy, sender).await,
                        Scope::New => source.follow(copy, sender).await,
                    }
                });
                ((scope, request), receiver, task)
            });
            if self.running.is_none() {
                model.details = None;
                navigation::request_details(model);
            }
        }
        // An open record must not leave the list.
        let is_paused =
            matches!(model.ui.open, Some(Open::Record(..))) || model.ui.frozen && scope(model) == Some(Scope::New);
        if !is_paused && self.latest.is_some() {
            self.shown = self.latest.take();
        }
        if let (Some(progress), Some(details)) = (&self.shown, &mut model.details) {
            details.response = Some(Ok(DetailsResponse::Records(progress.records.clone(), None)));
        }
    }

    /// Returns the progress that belongs to the records on screen.
    pub(super) const fn progress(&self) -> Option<&Progress> {
        self.shown.as_ref()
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
