//! A spinner and a bar on stderr for slow operations. They appear only on a terminal, and are cleared at the end.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::watch;
use logbus_cli_common::terminal;

/// Delay before the spinner appears.
const SPINNER_DELAY: Duration = Duration::from_millis(300);
/// Interval between redraws.
const TICK: Duration = Duration::from_millis(100);

/// Awaits `operation`. If it is slow, shows `activity` and the elapsed time.
pub async fn with_spinner<T>(activity: &str, operation: impl Future<Output = T>) -> T {
    let mut operation = pin!(operation);
    // `--watch` draws over the whole screen.
    if watch::is_on() || !terminal::supports_progress_bar() {
        return operation.await;
    }
    if let Ok(done) = tokio::time::timeout(SPINNER_DELAY, &mut operation).await {
        return done;
    }
    let style = ProgressStyle::with_template("{spinner} {msg}  {elapsed}");
    let bar = ProgressBar::new_spinner().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    let bar = bar.with_elapsed(SPINNER_DELAY).with_message(terminal::line_for_err(activity).into_owned());
    let mut ticks = tokio::time::interval(TICK);
    let done = loop {
        tokio::select! {
            done = &mut operation => break done,
            _ = ticks.tick() => bar.tick(),
        }
    };
    bar.finish_and_clear();
    done
}

/// A progress bar with the percentage and the time left. Dropping it clears it.
pub struct PercentBar(Option<ProgressBar>);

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
