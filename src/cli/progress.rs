//! A spinner on stderr for slow operations. It appears only on a terminal and is cleared before the result is printed.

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
