//! The long-lived threads of a broker, for work that waits for the disk.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use tokio::runtime::Handle;

use super::catch_up;
use super::health::NodeHealth;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::metadata::Updates;
use crate::runtime::storage::{cleaner, housekeeping};
use logbus_model::Uuid;

/// Starts the thread that applies metadata updates ([`catch_up::follow`]).
pub(super) fn follow_metadata(
    broker: &Arc<Broker>,
    health: &Arc<NodeHealth>,
    history: Updates,
    incarnation: Option<Uuid>,
) -> io::Result<()> {
    let broker = Arc::clone(broker);
    let runtime = Handle::current();
    let follow = move || {
        let _runtime = runtime.enter();
        catch_up::follow(&broker, history, incarnation);
    };
    spawn_essential("metadata", health, follow).map(drop)
}

/// Starts retention and checkpoints, the cleaner, and moves between log directories.
pub(super) fn start_maintenance(broker: &Arc<Broker>, health: &Arc<NodeHealth>) -> io::Result<Vec<JoinHandle<()>>> {
    let housekeeper = Arc::clone(broker);
    let cleaned = Arc::clone(broker);
    let runtime = Handle::current();
    let full = Arc::clone(broker);
    let replicas = Arc::clone(&broker.replicas);
    let metadata = Arc::clone(&broker.metadata);
    let mut threads = vec![
        spawn_essential("fenced-brokers", health, move || replicas.checkpoint_for_elections(&metadata))?,
        spawn_essential("handover", health, move || housekeeping::hand_over_full_replicas(&full))?,
        spawn_essential("housekeeping", health, move || housekeeping::run(&housekeeper, &runtime))?,
        Builder::new().name("cleaner".to_owned()).spawn(move || cleaner::threads::run(&cleaned))?,
    ];
    if broker.replicas.dirs().iter().count() > 1 {
        for _ in 0..broker.config.num_replica_alter_log_dirs_threads() {
            let mover = broker.mover.clone();
            threads.push(Builder::new().name("mover".to_owned()).spawn(move || mover.run())?);
        }
    }
    Ok(threads)
}

/// Starts a thread whose panic stops the node, which would otherwise keep its leaderships without doing their work.
fn spawn_essential(
    name: &'static str,
    health: &Arc<NodeHealth>,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let health = Arc::clone(health);
    Builder::new().name(name.to_owned()).spawn(move || {
        if catch_unwind(AssertUnwindSafe(work)).is_err() {
            health.fail(format!("the {name} thread panicked; restart the broker and report the log above as a bug"));
        }
    })
}
