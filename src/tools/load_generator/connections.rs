//! Measures the cost of idle connections to a broker.

use std::time::{Duration, Instant};

use serde::Serialize;

use super::meter::{Growth, Meter};
use super::socket::Socket;
use super::{Progress, thread_panicked};
use logbus_client::{BoxFuture, ClientError, Cluster, Result, Target};
use logbus_wire::api::ApiKey;
use logbus_wire::messages::api_versions::ApiVersionsRequest;

/// Options for the idle connections benchmark.
#[derive(Clone, Debug)]
pub struct ConnectionsBench {
    /// Number of connections. All of them go to one arbitrary broker.
    pub connections: usize,
    /// Time to keep the connections open.
    pub hold: Duration,
    /// Process ID of the broker, for measuring its memory growth.
    pub broker_pid: Option<u32>,
}

/// Results of the idle connections benchmark.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ConnectionsReport {
    /// Number of connections that were open at the same time.
    pub connections: u64,
    /// Seconds until every connection was open and had received its first response.
    pub seconds: f64,
    /// Seconds for which the connections were kept open.
    pub held_seconds: f64,
    /// Memory growth of the broker, and its CPU time while the connections were idle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<Growth>,
    /// Memory growth per connection, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_connection: Option<f64>,
}

/// Number of threads that open connections.
const CONNECT_THREADS: usize = 16;

/// Opens connections that send one ApiVersions request and then stay idle. Blocks the thread. `progress` counts
/// connections.
///
/// # Errors
/// Returns [`ClientError`] if a connection is refused or gets no response. The open file limits of both the client and
/// the broker apply.
pub async fn connections(
    cluster: &Cluster,
    bench: &ConnectionsBench,
    progress: &Progress,
) -> Result<ConnectionsReport> {
    connections_boxed(cluster, bench, progress).await
}

fn connections_boxed<'f>(
    cluster: &'f Cluster,
    bench: &'f ConnectionsBench,
    progress: &'f Progress,
) -> BoxFuture<'f, Result<ConnectionsReport>> {
    Box::pin(async move {
        let address = cluster.connection(Target::Any).await?.address().to_owned();
        let broker = bench.broker_pid.map(Meter::start).transpose()?;
        let before = broker.as_ref().map(Meter::resident).transpose()?;
        let started = Instant::now();
        let open = |share: usize| {
            let mut sockets = Vec::with_capacity(share);
            for _ in 0..share {
                let mut socket = Socket::open(&address, ApiKey::ApiVersions, cluster.config())?;
                socket.call(&ApiVersionsRequest::default(), 0)?;
                sockets.push(socket);
                progress.add(1);
            }
            Ok::<_, ClientError>(sockets)
        };
        let sockets = std::thread::scope(|scope| {
            let share = |i| bench.connections / CONNECT_THREADS + usize::from(i < bench.connections % CONNECT_THREADS);
            let threads: Vec<_> = (0..CONNECT_THREADS).map(|i| scope.spawn(move || open(share(i)))).collect();
            let mut sockets = Vec::with_capacity(bench.connections);
            for thread in threads {
                sockets.extend(thread.join().map_err(thread_panicked)??);
            }
            Ok::<_, ClientError>(sockets)
        })?;
        let seconds = started.elapsed().as_secs_f64();
        let idle = bench.broker_pid.map(Meter::start).transpose()?;
        std::thread::sleep(bench.hold);
        let growth = match (idle, before) {
            (Some(meter), Some(rss_before_bytes)) => {
                let rss_after_bytes = meter.resident()?;
                let cpu_seconds = meter.cpu()?;
                Some(Growth { rss_before_bytes, rss_after_bytes, cpu_seconds })
            }
            _ => None,
        };
        Ok(ConnectionsReport {
            connections: sockets.len() as u64,
            seconds,
            held_seconds: bench.hold.as_secs_f64(),
            broker: growth,
            bytes_per_connection: growth.map(|g| g.bytes_per_item(sockets.len() as u64)),
        })
    })
}
