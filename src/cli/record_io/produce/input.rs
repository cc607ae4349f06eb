//! Waits for input while the producer works, and decides whether a signal has cut the input short.

use std::fs::File;
use std::io::IsTerminal as _;
use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;

use super::Totals;
use logbus_actions::ActionError;
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::Producer;

/// Ctrl-C also stops the program that writes to a pipe, so the pipe can end just before the signal is noticed.
const SIGNAL_DELAY: Duration = Duration::from_millis(100);

/// The kind of file that the input comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// A regular file, which can be read twice.
    File,
    Terminal,
    Pipe,
}

impl Source {
    pub(super) fn of(file: &File) -> Source {
        if file.is_terminal() {
            Source::Terminal
        } else if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
            Source::File
        } else {
            Source::Pipe
        }
    }
}

/// The items that another thread reads.
pub(super) struct Input<'a, T> {
    items: Receiver<T>,
    source: Source,
    interrupt: &'a Interrupt,
}

impl<'a, T> Input<'a, T> {
    pub(super) const fn new(items: Receiver<T>, source: Source, interrupt: &'a Interrupt) -> Input<'a, T> {
        Input { items, source, interrupt }
    }

    /// Returns the next item, or `None` at the end or after a signal.
    pub(super) async fn next(&mut self, producer: &mut Producer, sent: &mut Totals) -> Result<Option<T>, ActionError> {
        while !self.interrupt.is_set() {
            let item = tokio::select! {
                biased;
                item = self.items.recv() => item,
                _ = self.interrupt.wait() => continue,
                driven = producer.drive() => {
                    driven?;
                    continue;
                }
            };
            if item.is_some() {
                return Ok(item);
            }

            if self.source == Source::Pipe {
                // The caller's own flush reports an error.
                let _ = timeout(SIGNAL_DELAY, producer.flush()).await;
                sent.is_cut_short = self.interrupt.is_set();
            }
            return Ok(None);
        }

        sent.is_cut_short = match self.source {
            Source::File => self.items.recv().await.is_some(),
            Source::Terminal => !self.items.is_empty(),
            Source::Pipe => true,
        };
        Ok(None)
    }
}
