//! The progress bar of a copy.

use indicatif::{ProgressBar, ProgressStyle};

use crate::display;
use logbus_cli_common::terminal::supports_progress_bar;
use logbus_transfer::copy::CopyProgress;

/// A progress bar that is drawn only on a terminal.
pub(super) struct Bar(Option<ProgressBar>);

impl Bar {
    pub(super) fn new() -> Bar {
        Bar(supports_progress_bar().then(|| {
            let style = ProgressStyle::with_template("{bar:40} {msg}  {per_sec}  {eta} left");
            ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        }))
    }

    pub(super) fn show(&self, progress: &CopyProgress) {
        let Some(bar) = &self.0 else { return };
        bar.set_length(progress.counts.read + progress.left.unwrap_or(0));
        bar.set_position(progress.counts.read);
        bar.set_message(format!(
            "{} copied",
            display::grouped(i64::try_from(progress.counts.copied).unwrap_or(i64::MAX))
        ));
    }

    pub(super) fn finish(&self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}
