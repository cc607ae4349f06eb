//! The orders to delete all remote segments of a topic that this broker has seen in the metadata log.
//!
//! The metadata image does not show that a topic was deleted, or that a config was set for a moment. So each order is
//! kept in a file of every log directory until the topic has no segments left.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Once;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::warn;

use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::run_blocking;
use logbus_log::files::{FileClass, replace_file};
use logbus_model::Uuid;

/// Each line has the name of an order and a topic ID.
const FILE: &str = "logbus-remote-deletions";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ordered {
    TopicDeleted,
    TieringDisabled,
}

impl Ordered {
    const fn name(self) -> &'static str {
        match self {
            Ordered::TopicDeleted => "topic-deleted",
            Ordered::TieringDisabled => "tiering-disabled",
        }
    }
}

/// The orders by topic ID, with the time at which this process learned of each.
type Pending = BTreeMap<Uuid, (Ordered, Instant)>;

#[derive(Debug)]
pub(super) struct Orders {
    pending: Mutex<Pending>,
    loaded: Once,
    /// Held while the files are written, so that an older state cannot replace a newer one.
    writing: Mutex<()>,
}

impl Orders {
    pub(super) const fn new() -> Orders {
        Orders { pending: Mutex::new(BTreeMap::new()), loaded: Once::new(), writing: Mutex::new(()) }
    }

    pub(super) fn get(&self, topic_id: Uuid) -> Option<Ordered> {
        self.pending.lock().get(&topic_id).map(|(order, _)| *order)
    }

    /// Sets or withdraws the orders for topics. They are synced when this returns, unless the disks fail.
    pub(super) fn update(&self, broker: &Broker, changes: &[(Uuid, Option<Ordered>)]) {
        self.edit(broker, |pending| {
            let mut has_changed = false;
            for &(topic_id, order) in changes {
                let previous = match order {
                    Some(order) => pending.insert(topic_id, (order, Instant::now())),
                    None => pending.remove(&topic_id),
                };
                has_changed |= previous.map(|(previous, _)| previous) != order;
            }
            has_changed
        });
    }

    /// Forgets the orders that are done, and older than `min_age`.
    pub(super) fn forget(&self, broker: &Broker, min_age: Duration, is_done: impl Fn(Uuid) -> bool) {
        self.edit(broker, |pending| {
            let count = pending.len();
            pending.retain(|topic_id, (_, since)| since.elapsed() < min_age || !is_done(*topic_id));
            pending.len() < count
        });
    }

    fn edit(&self, broker: &Broker, change: impl FnOnce(&mut Pending) -> bool) {
        self.loaded.call_once(|| paths(broker).for_each(|path| self.load(&path)));
        if change(&mut self.pending.lock()) {
            run_blocking(|| self.save(broker));
        }
    }

    fn load(&self, path: &std::path::Path) {
        match std::fs::read_to_string(path) {
            Ok(text) => {
                self.pending.lock().extend(text.lines().filter_map(parse).map(|(id, o)| (id, (o, Instant::now()))))
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => warn!(path = %path.display(), %error, "cannot read the pending deletions of remote segments"),
        }
    }

    fn save(&self, broker: &Broker) {
        let _writing = self.writing.lock();
        let lines: Vec<_> =
            self.pending.lock().iter().map(|(id, (order, _))| format!("{} {id}\n", order.name())).collect();
        for path in paths(broker) {
            if let Err(error) = replace_file(&path, lines.concat().as_bytes(), FileClass::Durable) {
                warn!(path = %path.display(), %error, "cannot save the pending deletions of remote segments; after a restart, their objects may stay in the bucket");
            }
        }
    }
}

fn paths(broker: &Broker) -> impl Iterator<Item = PathBuf> {
    broker.replicas.dirs().iter().filter(|dir| !dir.is_offline()).map(|dir| dir.path().join(FILE))
}

fn parse(line: &str) -> Option<(Uuid, Ordered)> {
    let (name, topic_id) = line.split_once(' ')?;
    let order = [Ordered::TopicDeleted, Ordered::TieringDisabled].into_iter().find(|order| order.name() == name)?;
    Some((topic_id.parse().ok()?, order))
}
