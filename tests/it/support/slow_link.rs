//! A proxy that delays responses, and can forget its connections as a firewall does. It needs no privileges.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::support::harness::free_port;

const MAX_CHUNKS_IN_FLIGHT: usize = 64;

/// A running proxy. Dropping it stops the proxy.
pub struct SlowLink {
    pub address: String,
    forget: watch::Sender<()>,
    /// The length of the longest chain of requests whose responses have been delivered.
    round_trips: Arc<AtomicUsize>,
    _runtime: tokio::runtime::Runtime,
}

impl SlowLink {
    pub fn start(target: &str, round_trip: Duration) -> SlowLink {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let address = format!("127.0.0.1:{}", free_port());
        let listener = runtime.block_on(TcpListener::bind(&address)).unwrap();
        let forget = watch::Sender::new(());

        let target = target.to_owned();
        let signal = forget.clone();
        let round_trips = Arc::default();
        let counter = Arc::clone(&round_trips);
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                logbus_tasks::spawn(relay(
                    client,
                    target.clone(),
                    round_trip,
                    signal.subscribe(),
                    Arc::clone(&counter),
                ));
            }
        });
        SlowLink { address, forget, round_trips, _runtime: runtime }
    }

    /// Returns the round trips since the last call. Requests that are in flight together count as one.
    pub fn take_round_trips(&self) -> usize {
        self.round_trips.swap(0, Ordering::Relaxed)
    }

    /// Stops forwarding on the current connections, without closing them. New connections work.
    pub fn forget_connections(&self) {
        self.forget.send_replace(());
    }
}

async fn relay(
    mut client: TcpStream,
    target: String,
    round_trip: Duration,
    mut forget: watch::Receiver<()>,
    round_trips: Arc<AtomicUsize>,
) {
    let Ok(mut server) = TcpStream::connect(target).await else { return };
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();

    // As on a real link, a response does not wait for the delay of the one before it.
    let (sender, mut in_flight) = mpsc::channel(MAX_CHUNKS_IN_FLIGHT);
    let round_trips = &*round_trips;
    let receive = async move {
        let mut buffer = vec![0; 1 << 20];
        while let Ok(length @ 1..) = from_server.read(&mut buffer).await {
            let chain = round_trips.load(Ordering::Relaxed) + 1;
            if sender.send((Instant::now() + round_trip, chain, buffer[..length].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let deliver = async move {
        while let Some((due, chain, chunk)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            round_trips.fetch_max(chain, Ordering::Relaxed);
            if to_client.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    let responses = async { tokio::join!(receive, deliver) };

    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
        _ = responses => {}
        _ = forget.changed() => std::future::pending().await,
    }
}
