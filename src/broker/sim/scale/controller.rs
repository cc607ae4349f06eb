//! A controller whose records are committed at once, and which measures its own work.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::controller::rules::Rules;
use logbus_model::{LeaderEpoch, Offset};
use logbus_state::controller::{BrokerSessions, Context, Decision, Defaults, Refusal};
use logbus_state::metadata::{
    MetadataChanges, MetadataImage, MetadataLoader, bootstrap_records, image_records, record_version,
};
use logbus_wire::records::metadata::{BeginTransactionRecord, EndTransactionRecord, MetadataRecord};

const SESSION_TIMEOUT_MS: i64 = 9_000;

/// Returns the time since any fixed instant.
pub type Clock = Box<dyn Fn() -> Duration>;

/// Decides on a request, given the sessions and the next offset of the metadata log.
type Decide<'a, A> = &'a mut dyn FnMut(&Context<'_>, &mut BrokerSessions, Offset) -> Result<Decision<A>, Refusal>;

/// The work of the controller.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Cost {
    /// Number of requests, including heartbeats.
    pub requests: u64,
    /// Number of metadata records that were written or loaded.
    pub records: u64,
    /// Total time, in seconds.
    pub seconds: f64,
    /// Time of the slowest request, in seconds.
    pub max_seconds: f64,
}

pub(super) struct Controller {
    loader: MetadataLoader,
    published: Arc<MetadataImage>,
    sessions: BrokerSessions,
    clock: Clock,
    cost: Cost,
}

impl Controller {
    pub(crate) fn new(clock: Clock) -> Controller {
        let sessions = BrokerSessions::new(SESSION_TIMEOUT_MS);
        Controller {
            loader: MetadataLoader::default(),
            published: Arc::default(),
            sessions,
            clock,
            cost: Cost::default(),
        }
    }

    pub(crate) fn image(&self) -> &MetadataImage {
        &self.published
    }

    pub(crate) fn take_cost(&mut self) -> Cost {
        std::mem::take(&mut self.cost)
    }

    pub(crate) fn bootstrap(&mut self) -> Result<(), String> {
        self.execute(&mut |_, _, _| Ok(Decision { records: bootstrap_records(), answer: () }))
    }

    /// Handles a request, and commits its records.
    pub(crate) fn execute<A>(&mut self, decide: Decide<'_, A>) -> Result<A, String> {
        let started = (self.clock)();
        let defaults = Defaults { replication_factor: Some(3), ..Defaults::UNSET };
        let ctx = Context { image: &self.published, rules: &Rules { min_insync: 2 }, defaults };
        let decision = decide(&ctx, &mut self.sessions, self.published.offset().next());
        let Decision { records, answer } = decision.map_err(|refusal| refusal.to_string())?;
        let count = records.len();
        self.commit(records).map_err(|error| error.to_string())?;
        self.add_cost(started, count);
        Ok(answer)
    }

    fn commit(&mut self, records: Vec<MetadataRecord>) -> Result<(), Box<dyn std::error::Error>> {
        // The real controller decides its next request on this image, while the records are being committed.
        let mut uncommitted = (*self.published).clone();
        records.iter().try_for_each(|record| uncommitted.apply(record, &mut MetadataChanges::default()))?;
        let is_transaction = records.len() > 1;
        let begin = is_transaction.then(|| BeginTransactionRecord::default().into());
        let end = is_transaction.then(|| EndTransactionRecord::default().into());
        for record in begin.into_iter().chain(records).chain(end) {
            let stored = through_log(&record, &uncommitted)?;
            self.loader.load(self.loader.last().offset.next(), LeaderEpoch(1), &stored)?;
        }
        if let Some(update) = self.loader.publish() {
            self.published = update.new;
        }
        Ok(())
    }

    /// Replaces the controller with one that starts from a snapshot.
    pub(crate) fn fail_over(&mut self) -> Result<(), String> {
        let started = (self.clock)();
        let mut image = MetadataImage::default();
        let mut count = 0;
        for record in image_records(&self.published) {
            let stored = through_log(&record, &self.published).map_err(|error| error.to_string())?;
            image.apply(&stored, &mut MetadataChanges::default()).map_err(|error| error.to_string())?;
            count += 1;
        }
        let image = image.at(self.published.position());
        (self.loader, self.published) = (MetadataLoader::new(image.clone()), Arc::new(image));
        self.sessions = BrokerSessions::new(SESSION_TIMEOUT_MS);
        self.add_cost(started, count);
        Ok(())
    }

    fn add_cost(&mut self, started: Duration, records: usize) {
        let seconds = ((self.clock)() - started).as_secs_f64();
        self.cost.requests += 1;
        self.cost.records += records as u64;
        self.cost.seconds += seconds;
        self.cost.max_seconds = self.cost.max_seconds.max(seconds);
    }
}

/// Encodes and decodes a record.
fn through_log(
    record: &MetadataRecord,
    image: &MetadataImage,
) -> Result<MetadataRecord, logbus_wire::codec::DecodeError> {
    let value = record.to_value(record_version(record, image.features().metadata_version()));
    MetadataRecord::from_value(value).map(|(record, _)| record)
}
