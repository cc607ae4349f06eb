//! A spinner and a bar on stderr for slow operations. They appear only on a terminal, and are cleared at the end.

use std::future::{Future, poll_fn};
use std::task::Context;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use super::watch;
use logbus_cli_common::terminal;
use logbus_client::BoxFuture;

/// Delay before the spinner appears.
const SPINNER_DELAY: Duration = Duration::from_millis(300);
/// Interval between redraws.
const TICK: Duration = Duration::from_millis(100);

/// Awaits `operation`. If it is slow, shows `activity` and the elapsed time.
pub(crate) fn with_spinner<T>(activity: &str, operation: impl Future<Output = T>) -> impl Future<Output = T> {
    let mut operation = Box::pin(operation);
    let mut spinner = Spinner::new(activity);
    poll_fn(move |context| {
        let output = operation.as_mut().poll(context);
        spinner.update(context, output.is_ready());
        output
    })
}

/// The part of [`with_spinner`] that is compiled once, instead of once per command.
struct Spinner<'a>(Option<BoxFuture<'a, ()>>);

impl<'a> Spinner<'a> {
    fn new(activity: &'a str) -> Spinner<'a> {
        // `--watch` draws over the whole screen.
        let is_shown = !watch::is_on() && terminal::supports_progress_bar();
        Spinner(if is_shown { Some(Box::pin(spin(activity))) } else { None })
    }

    fn update(&mut self, context: &mut Context<'_>, is_done: bool) {
        if is_done {
            self.0 = None;
        } else if let Some(spin) = &mut self.0 {
            let _ = spin.as_mut().poll(context);
        }
    }
}

/// Draws the spinner until the future is dropped, which clears it.
async fn spin(activity: &str) {
    tokio::time::sleep(SPINNER_DELAY).await;
    let style = ProgressStyle::with_template("{spinner} {msg}  {elapsed}");
    let bar = ProgressBar::new_spinner().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    let bar = bar.with_elapsed(SPINNER_DELAY).with_message(terminal::line_for_err(activity).into_owned());
    let bar = bar.with_finish(ProgressFinish::AndClear);
    let mut ticks = tokio::time::interval(TICK);
    loop {
        ticks.tick().await;
        bar.tick();
    }
}

/// A progress bar with the percentage and the time left. Dropping it clears it.
pub(crate) struct PercentBar(Option<ProgressBar>);

impl PercentBar {
    /// Creates a bar that appears with the first call to [`PercentBar::show`].
    pub fn new(activity: &'static str) -> PercentBar {
        PercentBar(terminal::supports_progress_bar().then(|| {
            let style = ProgressStyle::with_template("{prefix} {bar:40} {percent:>3}%  {eta} left");
            ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar())).with_prefix(activity)
        }))
    }

    /// Updates the bar, unless the total is unknown (0).
    pub fn show(&self, done: u64, total: u64) {
        if let Some(bar) = self.0.as_ref().filter(|_| total > 0) {
            bar.set_length(total);
            bar.set_position(done);
        }
    }
}

impl Drop for PercentBar {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}
