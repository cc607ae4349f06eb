//! The schemas that a decoder has fetched from the registry.

use std::sync::Arc;
use std::time::{Duration, Instant};

use foldhash::HashMap;
use logbus_registry::{RegistryClient, RegistryError, SchemaId};
use logbus_schema::Schema;
use parking_lot::{Mutex, RwLock};

use crate::Part;

/// Timeout of each request. Records wait for it, so it is short.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a failed lookup is repeated.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of cached schemas of a topic.
const MAX_SCHEMAS: usize = 10_000;
/// Maximum number of failed lookups in [`RETRY_AFTER`]. Random binary data would otherwise flood the registry.
const MAX_FAILURES: usize = 200;

/// A cache of schemas by topic and ID. A miss blocks the thread, so that decoding needs no runtime.
pub struct Schemas {
    registry: RegistryClient,
    /// Topics are kept apart, because they may belong to contexts with different IDs.
    found: RwLock<HashMap<String, HashMap<SchemaId, Arc<Schema>>>>,
    /// Locked during a lookup, so that threads that miss the same schema fetch it once.
    failures: Mutex<Failures>,
}

#[derive(Default)]
struct Failures {
    since: Option<Instant>,
    /// For keys and for values. Many integer keys look like schema IDs, and must not use up the lookups of values.
    by_id: [HashMap<SchemaId, String>; 2],
    /// The error that any lookup would have.
    outage: Option<RegistryError>,
}

impl Schemas {
    pub fn new(registry: RegistryClient) -> Schemas {
        Schemas { registry: registry.with_timeout(TIMEOUT), found: RwLock::default(), failures: Mutex::default() }
    }

    /// Returns a schema, or the reason why it is unavailable.
    pub fn get(&self, topic: &str, part: Part, id: SchemaId) -> Result<Arc<Schema>, String> {
        let cached = || self.found.read().get(topic)?.get(&id).cloned();
        if let Some(schema) = cached() {
            return Ok(schema);
        }
        let mut failures = self.failures.lock();
        if let Some(schema) = cached() {
            return Ok(schema);
        }
        if failures.since.is_some_and(|since| since.elapsed() >= RETRY_AFTER) {
            *failures = Failures::default();
        }
        let of_id = failures.by_id[part as usize].get(&id).cloned();
        if let Some(reason) = of_id.or_else(|| Some(failures.outage.as_ref()?.to_string())) {
            return Err(reason);
        }
        if failures.by_id[part as usize].len() >= MAX_FAILURES {
            return Err(format!("{MAX_FAILURES} schema IDs were not found, so no more are looked up for now"));
        }
        let error = match self.fetch(&part.subject(topic), id) {
            Ok(schema) => return Ok(self.insert(topic, id, schema)),
            Err(error) => error,
        };
        failures.since.get_or_insert_with(Instant::now);
        let reason = error.to_string();
        match error {
            // A timeout or a rate limit says nothing about the ID.
            RegistryError::Refused { status: 408 | 429, .. } => failures.outage = Some(error),
            RegistryError::Invalid(_) | RegistryError::Refused { status: ..500, .. } => {
                failures.by_id[part as usize].insert(id, reason.clone());
            }
            _ => failures.outage = Some(error),
        }
        Err(reason)
    }

    /// Returns the error with which all lookups currently fail.
    pub fn outage(&self) -> Option<RegistryError> {
        self.failures.lock().outage.clone()
    }

    /// Takes that error, so that the next lookup goes to the registry.
    pub fn take_outage(&self) -> Option<RegistryError> {
        self.failures.lock().outage.take()
    }

    fn insert(&self, topic: &str, id: SchemaId, schema: Schema) -> Arc<Schema> {
        let mut found = self.found.write();
        let of_topic = found.entry(topic.to_owned()).or_default();
        if of_topic.len() >= MAX_SCHEMAS {
            of_topic.clear();
        }
        Arc::clone(of_topic.entry(id).or_insert(Arc::new(schema)))
    }

    fn fetch(&self, subject: &str, id: SchemaId) -> Result<Schema, RegistryError> {
        let fetch = async {
            let missing = || RegistryError::Invalid(format!("the registry has no schema {id}"));
            self.registry.parse(&self.registry.by_id(id, Some(subject)).await?.ok_or_else(missing)?).await
        };
        let failed = |why: String| RegistryError::Invalid(format!("cannot fetch schema {id}: {why}"));
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|error| failed(error.to_string()))?;
            let result = runtime.block_on(fetch);
            // Do not wait for a name lookup that has outlived the timeout.
            runtime.shutdown_background();
            result
        };
        // The caller may be inside a runtime, where another one must not start.
        std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|_| Err(failed("internal error".to_owned())))
    }
}
