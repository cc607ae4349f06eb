//! A spinner on stderr for slow operations. It appears only on a terminal and is cleared before the result is printed.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::watch;
use logbus_cli_common::terminal;

/// Delay before the spinner appears.
const A_MOMENT: Duration = Duration::from_millis(300);
/// Interval between redraws.
const BEAT: Duration = Duration::from_millis(100);

/// Awaits `operation`. If it is slow, shows `activity` and the elapsed time.
pub async fn shown<T>(doing: &str, operation: impl Future<Output = T>) -> T {
    let mut operation = pin!(operation);
    // `--watch` draws over the whole screen.
    if watch::is_on() || !terminal::takes_bars() {
        return operation.await;
    }
    if let Ok(done) = tokio::time::timeout(A_MOMENT, &mut operation).await {
        return done;
    }
    let style = ProgressStyle::with_template("{spinner} {msg}  {elapsed}");
    let bar = ProgressBar::new_spinner().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    let bar = bar.with_elapsed(A_MOMENT).with_message(terminal::line_for_err(doing).into_owned());
    let mut beat = tokio::time::interval(BEAT);
    let done = loop {
        tokio::select! {
            done = &mut operation => break done,
            _ = beat.tick() => bar.tick(),
        }
    };
    bar.finish_and_clear();
    done
}
