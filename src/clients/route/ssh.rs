//! Connections through the user's own `ssh`, which knows their keys, agents and jump hosts.
//!
//! One `ssh -D` process per destination serves SOCKS on a socket that only this user can open. Addresses from brokers
//! are sent to it in SOCKS requests, so they never reach a command line. A process that has ended is started again by
//! the next connection.

mod process;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::UnixStream;

use self::process::{Prompts, SshProcess};
use crate::{ConnectError, Stream, io_error_text, socks};

/// Time for which a failed start is reported again instead of being repeated.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// The limit for the connection to the SSH host, unless [`Destination::prepare`] sets one.
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The tunnel of each destination. All clients of this process share it, so that the user logs in once.
static TUNNELS: Mutex<Vec<(Destination, Arc<Mutex<Tunnel>>)>> = Mutex::new(Vec::new());

/// A `[USER@]HOST` or an `ssh://` URL, which `ssh` cannot take for an option or pass to a shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destination(String);

#[derive(Default)]
struct Tunnel {
    state: State,
    connect_timeout: Option<Duration>,
}

#[derive(Default)]
enum State {
    #[default]
    NotStarted,
    Running(SshProcess),
    Failed {
        at: Instant,
        reason: String,
    },
}

impl Destination {
    pub(crate) fn parse(text: &str) -> Result<Destination, String> {
        let is_url = text.starts_with("ssh://");
        let rest = text.trim_start_matches("ssh://");
        let is_plain = rest.chars().all(|c| c.is_ascii_alphanumeric() || "._-+@:[]".contains(c));
        if !is_plain || rest.split('@').any(|part| part.is_empty() || part.starts_with('-')) {
            return Err(
                "expected [USER@]HOST or ssh://[USER@]HOST:PORT; other options belong in ~/.ssh/config".to_owned()
            );
        }
        // One colon is a port, and more are an IPv6 address.
        if !is_url && rest.matches(':').count() == 1 {
            return Err(format!("write a port as ssh://{rest}"));
        }
        Ok(Destination(text.to_owned()))
    }

    fn tunnel(&self) -> Arc<Mutex<Tunnel>> {
        let mut tunnels = TUNNELS.lock();
        let index = tunnels.iter().position(|(known, _)| known == self).unwrap_or_else(|| {
            tunnels.push((self.clone(), Arc::default()));
            tunnels.len() - 1
        });
        Arc::clone(&tunnels[index].1)
    }

    pub(crate) fn prepare(&self, connect_timeout: Duration) {
        self.tunnel().lock().connect_timeout = Some(connect_timeout);
        let _ = self.start();
    }

    /// Returns the socket of the running process, or starts one and waits for its login.
    fn start(&self) -> Result<PathBuf, String> {
        let tunnel = self.tunnel();
        let mut tunnel = tunnel.lock();
        if let Some(socket) = tunnel.socket() {
            return Ok(socket);
        }
        let prompts = match &tunnel.state {
            State::Failed { at, reason } if at.elapsed() < RESTART_DELAY => return Err(reason.clone()),
            State::NotStarted => Prompts::Allowed,
            // By now the terminal may belong to `top`, or the command may be unattended.
            _ => Prompts::Forbidden,
        };
        let started = SshProcess::start(&self.0, prompts, tunnel.connect_timeout.unwrap_or(DEFAULT_CONNECT_TIMEOUT));
        let socket = started.as_ref().map(SshProcess::socket).map_err(String::clone);
        tunnel.state = started.map_or_else(|reason| State::Failed { at: Instant::now(), reason }, State::Running);
        socket
    }

    async fn socket(&self) -> Result<PathBuf, String> {
        if let Some(socket) = self.tunnel().try_lock().and_then(|mut tunnel| tunnel.socket()) {
            return Ok(socket);
        }
        // Not a blocking task, for which a runtime would wait when it shuts down.
        let (destination, (sender, started)) = (self.clone(), tokio::sync::oneshot::channel());
        let thread = std::thread::Builder::new().spawn(move || drop(sender.send(destination.start())));
        thread.map_err(|error| io_error_text(&error))?;
        started.await.map_err(|error| error.to_string())?
    }

    pub(crate) async fn connect(&self, target: &str, timeout: Duration) -> Result<Stream, ConnectError> {
        let failed = |reason: String| ConnectError::new(format!("{self} failed: {reason}"));
        let socket = UnixStream::connect(self.socket().await.map_err(failed)?).await;
        let socket = socket.map_err(|error| failed(io_error_text(&error)))?;
        socks::request(Stream::Unix(socket), target, None, timeout).await.map_err(|error| {
            // OpenSSH sends no SOCKS error codes.
            let unknown = "that host cannot connect to it, or does not allow forwarding";
            let reason = if error.reason == socks::CLOSED { unknown } else { &error.reason };
            ConnectError::new(format!("through {self}: {reason}"))
        })
    }
}

impl Tunnel {
    fn socket(&mut self) -> Option<PathBuf> {
        let State::Running(process) = &mut self.state else { return None };
        process.is_running().then(|| process.socket())
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ssh {}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_cannot_be_an_option_or_contain_shell_syntax() {
        for good in ["bastion", "ops@10.0.0.1", "first.last@corp@jump", "ssh://ops@[::1]:2222", "fd00::1"] {
            assert!(Destination::parse(good).is_ok(), "{good}");
        }
        for bad in ["-oProxyCommand", "ops@-x", "ssh://-x", "a b", "a;b", "$(id)", "`id`", "a%h", "@a", "a@", "a\nb"] {
            assert!(Destination::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(Destination::parse("ops@bastion:2222").unwrap_err(), "write a port as ssh://ops@bastion:2222");
    }
}
