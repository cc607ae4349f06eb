//! TCP keepalive, which keeps firewalls from forgetting an idle connection, and finds out when they have.
//!
//! The peer's kernel responds to the probes, so a server that is busy or waits for its disk keeps its connections.
//! Errors are ignored, because request timeouts end a dead connection too.

use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// When the kernel probes a silent connection.
struct Probes {
    first_after: Duration,
    interval: Duration,
    /// The number of lost probes that closes the connection.
    count: u32,
}

/// Closes a dead connection after 30 seconds, which is the default of `request.timeout.ms`.
const DEFAULT: Probes = Probes { first_after: Duration::from_secs(10), interval: Duration::from_secs(5), count: 4 };
/// Closes a dead connection after 5 seconds, which leaves a broker time to reconnect within its session.
const FAST: Probes = Probes { first_after: Duration::from_secs(2), interval: Duration::from_secs(1), count: 3 };

impl Probes {
    fn apply(&self, socket: &TcpStream) -> io::Result<()> {
        sockopt::set_socket_keepalive(socket, true)?;
        sockopt::set_tcp_keepidle(socket, self.first_after)?;
        sockopt::set_tcp_keepintvl(socket, self.interval)?;
        sockopt::set_tcp_keepcnt(socket, self.count)?;
        Ok(())
    }

    fn timeout(&self) -> Duration {
        self.first_after + self.interval * self.count
    }
}

pub(crate) fn enable(socket: &TcpStream) {
    let _ = DEFAULT.apply(socket);
}

pub(crate) fn enable_fast(socket: &TcpStream) {
    let _ = FAST.apply(socket);
    // The kernel sends no probes while data is unacknowledged. It would resend that data for 15 minutes.
    let _ = logbus_platform::socket::set_send_timeout(socket.as_fd(), FAST.timeout());
}
