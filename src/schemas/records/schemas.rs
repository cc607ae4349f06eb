//! Fetches the schemas that a decoder needs from the registry, and limits the lookups that fail.

mod ownership;

use std::borrow::Cow;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use foldhash::HashMap;
use logbus_registry::{RegistryClient, RegistryError, SchemaId};
use logbus_schema::Schema;
use parking_lot::Mutex;

pub use self::ownership::Ownership;
use crate::Part;
use crate::cache::Cache;

/// Timeout of each request. Records wait for it, so it is short.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a failed lookup is repeated.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of failed lookups of a [`Budget`] in [`RETRY_AFTER`]. Binary data would otherwise flood the registry.
const MAX_FAILURES: usize = 200;

/// The schemas of one topic. Topics are kept apart, because they may belong to contexts with different IDs.
#[derive(Default)]
pub(crate) struct TopicSchemas {
    by_id: Cache<SchemaId, Known>,
    /// The ID of the latest version of the topic's subject, for keys and for values.
    latest: [OnceLock<SchemaId>; 2],
}

/// A schema, and the evidence that a topic's keys or values use it.
pub(crate) struct Known {
    pub schema: Arc<Schema>,
    /// Whether it has decoded data that cannot be a long.
    pub is_confirmed: [AtomicBool; 2],
    ownership: [OnceLock<Ownership>; 2],
}

/// The allowance that a failed lookup is charged to, so that one kind of data does not use up the lookups of another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Budget {
    Keys,
    Values,
    /// Data that probably has no schema.
    Guesses,
}

impl From<Part> for Budget {
    fn from(part: Part) -> Budget {
        if part == Part::Key { Budget::Keys } else { Budget::Values }
    }
}

/// A registry. A lookup blocks the thread, so that decoding needs no runtime.
pub(crate) struct Schemas {
    registry: RegistryClient,
    /// Locked during a lookup, so that threads that miss the same schema fetch it once.
    failures: Mutex<Failures>,
}

#[derive(Default)]
struct Failures {
    since: Option<Instant>,
    by_id: [HashMap<SchemaId, String>; 3],
    by_subject: HashMap<String, String>,
    /// The IDs of the topics' own subjects, which are looked up even without a budget.
    own_ids: HashMap<String, Vec<SchemaId>>,
    /// The error that any lookup would have.
    outage: Option<RegistryError>,
    /// Whether the ID of a key or value was not looked up, so that it may be valid.
    has_skipped: bool,
}

fn exhausted() -> RegistryError {
    RegistryError::Invalid(format!(
        "{MAX_FAILURES} schema IDs were not found, so no more are looked up for now; if the data has no schema, name its format"
    ))
}

impl Failures {
    /// Forgets old failures, and fails during an outage.
    fn check(&mut self) -> Result<(), String> {
        if self.since.is_some_and(|since| since.elapsed() >= RETRY_AFTER) {
            *self = Failures::default();
        }
        self.outage.as_ref().map_or(Ok(()), |error| Err(error.to_string()))
    }

    /// Returns the reason for a failure, and remembers it if it is an outage.
    fn record(&mut self, error: RegistryError) -> String {
        self.since.get_or_insert_with(Instant::now);
        let reason = error.to_string();
        match error {
            // A timeout or a rate limit says nothing about the schema.
            RegistryError::Refused { status: 408 | 429, .. } => self.outage = Some(error),
            RegistryError::Invalid(_) | RegistryError::Refused { status: ..500, .. } => {}
            _ => self.outage = Some(error),
        }
        reason
    }

    /// Handles the result of a request that not every registry supports or allows.
    fn optional<T>(&mut self, result: Result<T, RegistryError>) -> Result<Option<T>, String> {
        match result {
            Err(RegistryError::Refused { status: 501, .. }) => Ok(None),
            Err(error) if error.is_unavailable() => Err(self.record(error)),
            result => Ok(result.ok()),
        }
    }
}

impl Schemas {
    pub fn new(registry: RegistryClient) -> Schemas {
        Schemas { registry: registry.with_timeout(TIMEOUT), failures: Mutex::default() }
    }

    /// Returns a schema, or the reason why it is unavailable.
    pub fn get<'t>(
        &self,
        of_topic: &'t TopicSchemas,
        (topic, part): (&str, Part),
        id: SchemaId,
        budget: Budget,
    ) -> Result<Cow<'t, Arc<Known>>, String> {
        if let Some(known) = of_topic.by_id.get(&id) {
            return Ok(known);
        }
        let mut failures = self.failures.lock();
        if let Some(known) = of_topic.by_id.get(&id) {
            return Ok(known);
        }
        let available = failures.check();
        if let Some(reason) = failures.by_id[budget as usize].get(&id) {
            return Err(reason.clone());
        }
        available?;
        let subject = part.subject(topic);
        if failures.by_id[budget as usize].len() >= MAX_FAILURES && !self.is_in_subject(&mut failures, &subject, id)? {
            failures.has_skipped |= budget != Budget::Guesses;
            return Err(exhausted().to_string());
        }
        let fetched = block_on(async {
            let missing = || RegistryError::Invalid(format!("the registry has no schema {id}"));
            self.registry.parse(&self.registry.by_id(id, Some(&subject)).await?.ok_or_else(missing)?).await
        });
        let schema = Arc::new(fetched.map_err(|error| {
            let reason = failures.record(error);
            if failures.outage.is_none() {
                failures.by_id[budget as usize].insert(id, reason.clone());
            }
            reason
        })?);
        Ok(of_topic.by_id.insert(id, Known { schema, is_confirmed: Default::default(), ownership: Default::default() }))
    }

    fn is_in_subject(&self, failures: &mut Failures, subject: &str, id: SchemaId) -> Result<bool, String> {
        if !failures.own_ids.contains_key(subject) {
            let versions = failures.optional(block_on(self.registry.versions(subject, true)))?.unwrap_or_default();
            failures.own_ids.insert(subject.to_owned(), versions.iter().map(|each| SchemaId::Id(each.id)).collect());
        }
        Ok(failures.own_ids.get(subject).is_some_and(|ids| ids.contains(&id)))
    }

    /// Returns the ID of the latest version of a topic's subject.
    pub fn latest(&self, of_topic: &TopicSchemas, (topic, part): (&str, Part)) -> Result<SchemaId, String> {
        if let Some(id) = of_topic.latest[part as usize].get() {
            return Ok(*id);
        }
        let (subject, mut failures) = (part.subject(topic), self.failures.lock());
        failures.check()?;
        if let Some(reason) = failures.by_subject.get(&subject) {
            return Err(reason.clone());
        }
        let missing = || RegistryError::Invalid(format!("there is no schema file, and no subject {subject}"));
        match block_on(self.registry.latest(&subject)).and_then(|latest| latest.ok_or_else(missing)) {
            Ok(latest) => Ok(*of_topic.latest[part as usize].get_or_init(|| SchemaId::Id(latest.id))),
            Err(error) => {
                let reason = failures.record(error);
                if failures.outage.is_none() {
                    failures.by_subject.insert(subject, reason.clone());
                }
                Err(reason)
            }
        }
    }

    /// Returns how the subjects of a schema relate to a topic.
    pub fn ownership<'k>(
        &self,
        known: &'k Known,
        (topic, part): (&str, Part),
        id: i32,
    ) -> Result<&'k Ownership, String> {
        let slot = &known.ownership[part as usize];
        if let Some(ownership) = slot.get() {
            return Ok(ownership);
        }
        let mut failures = self.failures.lock();
        failures.check()?;
        let subjects = failures.optional(block_on(self.registry.subjects_of(id, &part.subject(topic))))?;
        Ok(slot.get_or_init(|| Ownership::of(subjects.as_deref(), &known.schema, topic, part)))
    }

    /// Returns the reason why lookups are not made, which leaves it unknown whether data is valid.
    pub fn error(&self) -> Option<RegistryError> {
        let failures = self.failures.lock();
        failures.outage.clone().or_else(|| failures.has_skipped.then(exhausted))
    }

    /// Returns whether the registry does not respond.
    pub fn is_down(&self) -> bool {
        self.failures.lock().outage.is_some()
    }

    /// Takes the result of [`Schemas::error`], so that the next lookup goes to the registry.
    pub fn take_error(&self) -> Option<RegistryError> {
        let mut failures = self.failures.lock();
        let skipped = std::mem::take(&mut failures.has_skipped).then(exhausted);
        if skipped.is_some() {
            failures.by_id[..Budget::Guesses as usize].iter_mut().for_each(HashMap::clear);
        }
        failures.outage.take().or(skipped)
    }
}

fn block_on<T: Send>(request: impl Future<Output = Result<T, RegistryError>> + Send) -> Result<T, RegistryError> {
    let mut response = None;
    run_on_own_thread(Box::pin(async { response = Some(request.await) }))?;
    response.expect("the request has run to its end")
}

fn run_on_own_thread(request: Pin<Box<dyn Future<Output = ()> + Send + '_>>) -> Result<(), RegistryError> {
    let failed = |why: String| RegistryError::Invalid(format!("cannot send a request to the Schema Registry: {why}"));
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| failed(error.to_string()))?;
        runtime.block_on(request);
        // Do not wait for a name lookup that has outlived the timeout.
        runtime.shutdown_background();
        Ok(())
    };
    // The caller may be inside a runtime, where another one must not start.
    std::thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|_| Err(failed("internal error".to_owned())))
}
