//! Broker liveness. A broker whose process has exited is fenced immediately; any other is fenced when its session
//! expires.
//!
//! When a process dies, its host closes its connections and refuses new ones. So there is no need to wait for the
//! session timeout, as Kafka does, after a broker crashed or was killed. If the host or the network is down, nothing
//! refuses connections and the session timeout applies, as in Kafka. A broker that is fenced by mistake, because
//! something else refuses connections at its address, is unfenced on its next heartbeat.

use std::future::Future;
use std::io::ErrorKind;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{Controller, EventLoop, Job};
use crate::runtime::cluster::peers::connector::DEFAULT_SETUP_TIMEOUT;
use logbus_model::{BrokerId, TimestampMs};
use logbus_state::controller::fence_silent_broker;

/// Delay before each probe of a broker's ports. An exiting process closes its ports one at a time.
const PROBE_DELAYS: [Duration; 3] = [Duration::ZERO, Duration::from_millis(50), Duration::from_millis(250)];

/// A guard for the connection that carries a broker's heartbeats. When it is dropped, the controller probes whether the
/// broker is still running.
#[derive(Debug)]
pub struct HeartbeatGuard {
    controller: Controller,
    broker: BrokerId,
}

impl HeartbeatGuard {
    /// Creates a guard for the connection that a heartbeat arrived on.
    pub(crate) const fn new(controller: Controller, broker: BrokerId) -> HeartbeatGuard {
        HeartbeatGuard { controller, broker }
    }

    /// Returns the broker whose heartbeats the connection carries.
    pub(crate) const fn broker(&self) -> BrokerId {
        self.broker
    }
}

impl Drop for HeartbeatGuard {
    fn drop(&mut self) {
        let broker = self.broker;
        let probe: Job = Box::new(move |event_loop| event_loop.probe_broker(broker));
        // If the queue is full, the broker is probed once its heartbeat is late.
        drop(self.controller.jobs.try_send(probe));
    }
}

impl EventLoop {
    /// Fences brokers whose sessions have expired, and probes those whose heartbeat is late.
    pub(super) fn check_broker_sessions(&mut self) {
        let Some(active) = &mut self.active else { return };
        let now = TimestampMs::steady();
        active.sessions.discount_stall(now);

        let expired = active.sessions.expired(now);
        let late = active.sessions.take_late(now);
        for id in expired {
            tracing::warn!(broker = id.get(), "broker fenced: its session expired without a heartbeat");
            self.fence(id);
        }
        for id in late {
            self.probe_broker(id);
        }
    }

    /// Probes whether the process of an unfenced broker is still running, and fences the broker if not.
    pub(super) fn probe_broker(&self, id: BrokerId) {
        let Some(active) = &self.active else { return };
        let (Some(last_heartbeat), Some(broker)) = (active.sessions.last_heard(id), active.tip.broker(id)) else {
            return;
        };
        let endpoints = broker.endpoints.iter().map(|e| (e.host.to_string(), e.port)).collect::<Vec<_>>();
        let jobs = self.jobs.clone();
        logbus_tasks::spawn(async move {
            if !is_process_dead(&endpoints, refuses_connection).await {
                return;
            }
            let fence: Job = Box::new(move |event_loop| {
                let current_heartbeat = |event_loop: &EventLoop| event_loop.active.as_ref()?.sessions.last_heard(id);
                if current_heartbeat(event_loop) == Some(last_heartbeat) {
                    tracing::warn!(
                        broker = id.get(),
                        "broker fenced: its ports refuse connections, so its process has exited"
                    );
                    event_loop.fence(id);
                }
            });
            if let Some(jobs) = jobs.upgrade() {
                drop(jobs.send(fence).await);
            }
        });
    }

    /// Fences a broker and removes its session, so that a new process can register immediately.
    fn fence(&mut self, id: BrokerId) {
        self.process_own(move |active| {
            active.sessions.remove(id);
            fence_silent_broker(&active.ctx(), id, &active.sessions.silent(TimestampMs::steady()))
        });
    }
}

/// Returns whether every endpoint refuses connections, retrying briefly.
async fn is_process_dead<F: Future<Output = bool>>(
    endpoints: &[(String, u16)],
    refuses: impl Fn(String, u16) -> F,
) -> bool {
    for delay in PROBE_DELAYS {
        sleep(delay).await;
        // Each probe takes a DNS lookup and a round trip, while the broker's partitions are unavailable.
        let refusals = join_all(endpoints.iter().map(|(host, port)| refuses(host.clone(), *port))).await;
        if !refusals.contains(&false) {
            return !refusals.is_empty();
        }
    }
    false
}

async fn refuses_connection(host: String, port: u16) -> bool {
    let connecting = timeout(DEFAULT_SETUP_TIMEOUT, TcpStream::connect((host, port)));
    matches!(connecting.await, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn endpoints(ports: &[u16]) -> Vec<(String, u16)> {
        ports.iter().map(|port| ("127.0.0.1".to_owned(), *port)).collect()
    }

    #[tokio::test]
    async fn broker_is_dead_once_all_ports_refuse_connections() {
        let one = |port| move |_: String, p| std::future::ready(p == port);
        assert!(is_process_dead(&endpoints(&[1]), one(1)).await);
        assert!(!is_process_dead(&endpoints(&[1, 2]), one(1)).await);
        assert!(!is_process_dead(&endpoints(&[]), one(1)).await);
        let probes = Cell::new(0);
        let soon = |_, _| {
            probes.set(probes.get() + 1);
            std::future::ready(probes.get() > 1)
        };
        assert!(is_process_dead(&endpoints(&[1, 2]), soon).await);
    }

    #[tokio::test]
    async fn closed_port_refuses_connections() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(!refuses_connection("127.0.0.1".to_owned(), port).await);
        drop(listener);
        assert!(refuses_connection("127.0.0.1".to_owned(), port).await);
        assert!(!refuses_connection("no.such.host.invalid".to_owned(), port).await);
    }
}
