//! The progress bar of a reassignment.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use crate::display;
use crate::note;
use logbus_cli_common::terminal;
use logbus_model::Warning;
use logbus_reassignment::Update;

/// The time without progress after which the command warns.
const STALL_WARNING: Duration = Duration::from_secs(60);

/// A progress bar that is drawn only on a terminal.
pub(super) struct Bar {
    bar: ProgressBar,
    /// The first update, from which the rate is measured.
    first: Option<(Instant, u64)>,
    has_warned: bool,
}

impl Bar {
    pub(crate) fn new(total: u64) -> Bar {
        let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}\n{msg}");
        let bar = if terminal::supports_progress_bar() { ProgressBar::new(total) } else { ProgressBar::hidden() };
        Bar {
            bar: bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar())),
            first: None,
            has_warned: false,
        }
    }

    pub(crate) fn update(&mut self, update: &Update) {
        self.bar.set_position(self.bar.length().unwrap_or(0).saturating_sub(update.bytes_left));
        let (since, left_then) = *self.first.get_or_insert((Instant::now(), update.bytes_left));
        let rate = left_then.saturating_sub(update.bytes_left) as f64 / since.elapsed().as_secs_f64().max(1.0);
        let mut parts = vec![format!("{} moving, {} waiting", update.running, update.pending)];
        parts.push(logbus_model::format::byte_rate(rate));
        parts.extend(update.throttle.map(|rate| format!("throttle {}", logbus_model::format::byte_rate(rate as f64))));
        let time = (rate >= 1.0).then(|| Duration::from_secs((update.bytes_left as f64 / rate).ceil().min(1e9) as u64));
        parts.extend(time.map(|time| format!("{} left", display::duration(time))));
        self.bar.set_message(parts.join(", "));
        let is_stalled = update.stalled_for >= STALL_WARNING;
        if !std::mem::replace(&mut self.has_warned, is_stalled) && is_stalled {
            let reason = update.waiting.as_deref().unwrap_or("check `logbus isr` and `logbus brokers throttle`");
            self.bar.suspend(|| {
                note::warning(&Warning::retry(format!("the reassignment has made no progress for a minute: {reason}")))
            });
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
