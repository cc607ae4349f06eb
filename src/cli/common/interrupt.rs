//! The one way in which a command that streams records learns of SIGINT, SIGTERM and SIGHUP.
//!
//! The command then takes no more input, flushes what it has accepted, commits only what it has written, leaves its
//! group and says how far it got. It does the same after a closed pipe or a failed write. If that hangs, another
//! signal ends the process.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// `timeout` signals its child and then its whole group, so an immediate repeat is the same request.
const SAME_REQUEST: Duration = Duration::from_secs(1);

/// A signal that stops a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Interrupt,
    Terminate,
    Hangup,
}

impl Signal {
    /// Returns the exit code of a process that this signal has ended, which Kafka's tools also use.
    pub const fn exit_code(self) -> u8 {
        match self {
            Signal::Interrupt => 130,
            Signal::Terminate => 143,
            Signal::Hangup => 129,
        }
    }
}

/// Remembers a signal, so that none is lost while the command is busy. It listens until its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Interrupt {
    flag: Arc<AtomicBool>,
    received: watch::Receiver<Option<Signal>>,
}

impl Interrupt {
    /// Starts listening. It has a thread of its own, because the command's thread may block in a write.
    pub fn listen() -> io::Result<Interrupt> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        // A handler would take away the protection of `nohup`.
        let handles_hangup = logbus_platform::process::ignores(rustix::process::Signal::HUP) == Some(false);
        let (mut interrupt, mut terminate, mut hangup) = {
            let _entered = runtime.enter();
            let hangup = handles_hangup.then(|| signal(SignalKind::hangup())).transpose()?;
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, hangup)
        };

        let flag = Arc::new(AtomicBool::new(false));
        let (sender, received) = watch::channel(None);
        let listener = Interrupt { flag: Arc::clone(&flag), received };

        let listening = async move {
            let mut first: Option<Instant> = None;
            loop {
                let signal = tokio::select! {
                    _ = interrupt.recv() => Signal::Interrupt,
                    _ = terminate.recv() => Signal::Terminate,
                    Some(()) = async { hangup.as_mut()?.recv().await } => Signal::Hangup,
                    () = sender.closed() => return,
                };

                // Both the shell and the kernel report a lost terminal, and neither asks for haste.
                if first.get_or_insert_with(Instant::now).elapsed() > SAME_REQUEST && signal != Signal::Hangup {
                    let _ = writeln!(io::stderr(), "error: interrupted again, so the work in flight was not finished");
                    std::process::exit(signal.exit_code().into());
                }
                sender.send_modify(|received| *received = received.or(Some(signal)));
                flag.store(true, Ordering::Release);
            }
        };
        std::thread::Builder::new().name("signals".to_owned()).spawn(move || runtime.block_on(listening))?;
        Ok(listener)
    }

    /// Returns a flag that the first signal sets. It is cheap enough to check for each record.
    pub fn flag(&self) -> &Arc<AtomicBool> {
        &self.flag
    }

    /// Returns whether a signal has arrived.
    #[inline]
    pub fn is_set(&self) -> bool {
        self.flag.load(Ordering::Acquire)
    }

    /// Returns the first signal, if one has arrived.
    pub fn signal(&self) -> Option<Signal> {
        *self.received.borrow()
    }

    /// Waits for the first signal. It returns at once if that has arrived already.
    pub async fn wait(&self) -> Signal {
        let mut received = self.received.clone();
        let signal = received.wait_for(Option::is_some).await.ok().and_then(|signal| *signal);
        match signal {
            Some(signal) => signal,
            None => std::future::pending().await,
        }
    }
}
