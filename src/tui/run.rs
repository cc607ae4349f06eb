//! The entry points. They choose between one frame, a recording without a terminal, and the live screen.

use std::io::{self, Write as _};
use std::sync::Arc;

use super::live::EventLoop;
use super::model::Model;
use super::once::Outcome;
use super::operator::Operator;
use super::options::{Options, TopError};
use super::record::{self, RecordingWriter};
use super::tasks::Tasks;
use super::terminal::{self, TerminalGuard};
use super::{navigation, once};
use logbus_watch::ClusterSnapshot;
use logbus_watch::poller::Source;

/// Runs until the user quits. With `once`, prints one frame and returns its outcome. It
/// can start with the list of clients open.
///
/// # Errors
/// See [`TopError`]. A cluster that stops responding is not an error: the screen reports it and polling continues.
pub async fn run_view(
    source: impl Source,
    operator: impl Operator,
    options: Options,
    opens_clients: bool,
) -> Result<Outcome, TopError> {
    let mut model = live_model(&source, &options, opens_clients);
    model.cluster.set_profile(operator.profile());
    let source = Arc::new(source);
    if options.once {
        return once::print(&source, model, &options).await;
    }

    let mut recording = None;
    if let Some(path) = &options.record {
        let writer = RecordingWriter::create(path, &options, &*source)?;
        if !terminal::is_interactive() {
            record::run_headless(&source, writer, options.interval).await?;
            return Ok(Outcome::default());
        }
        recording = Some(writer);
    }

    let mut terminal = TerminalGuard::enter()?;
    let mut tasks = Tasks::new(operator);
    let result = EventLoop::new(&source, model, &mut tasks, recording.as_ref()).run(&mut terminal, &options).await;

    let summary = recording.map(RecordingWriter::finish);
    drop(terminal);
    tasks.finish().await;
    if let Some(summary) = summary {
        let _ = writeln!(io::stderr(), "{}", summary?);
    }
    result.map(|()| Outcome::default())
}

/// Returns the cluster state for one frame and its outcome, for callers that print another format.
pub async fn poll_view(
    source: impl Source,
    options: Options,
    opens_clients: bool,
) -> Result<(ClusterSnapshot, Outcome), TopError> {
    let model = live_model(&source, &options, opens_clients);
    let (model, outcome) = once::poll_twice(&Arc::new(source), model, &options).await?;
    Ok((model.cluster.into_snapshot(), outcome))
}

fn live_model(source: &impl Source, options: &Options, opens_clients: bool) -> Model {
    let mut model = options.initial_model();
    model.cluster.set_lag_policy(source.lag_policy());
    if opens_clients {
        navigation::clients(&mut model);
    }
    model
}
