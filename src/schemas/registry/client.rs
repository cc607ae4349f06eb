//! The requests of the registry's REST API.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{BoxFuture, ClientError, Guard, Properties};
use logbus_http_client::{Failure, Method, Request, Response, Servers, path_segment, percent_encoded};
use logbus_schema::{Dependency, Schema};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::config;
use crate::error::{RegistryError, Result};
use crate::types::{Definition, Guid, Reference, Registered, SchemaId, Setting, Verdict};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of direct and indirect references of a schema.
pub(crate) const MAX_REFERENCES: usize = 1_000;
/// Number of requests that a listing has in flight.
pub(crate) const CONCURRENCY: usize = 8;
/// The number of subjects or versions to request at once. Apicurio filters a page after it has cut it, so that the length of a
/// page does not show where the next one starts. It accepts any limit, though.
const PAGE_SIZE: usize = 1_000_000;
/// The number of artifacts that Apicurio considers by default. Before it could page, it listed no more, and then
/// dropped those that are deleted or no schemas.
const APICURIO_MAX_SUBJECTS: usize = 1_000;
/// The number of subjects from which an Apicurio that does not count its artifacts may have reached that limit.
const APICURIO_SUSPECT_SUBJECTS: usize = 900;
/// The number of versions that Apicurio lists of a subject, with or without paging. It leaves out the newest.
const APICURIO_MAX_VERSIONS: usize = 500;

/// All pages of a list.
struct Pages<T> {
    items: BTreeSet<T>,
    /// The server that returned the last page.
    url: String,
    last_page_size: usize,
}

/// The way in which requests reach a registry.
pub trait Exchange: Send + Sync {
    /// Sends a request.
    fn send<'a>(&'a self, request: &'a Request, deadline: Instant) -> BoxFuture<'a, Result<Response, Failure>>;
}

impl Exchange for Servers {
    fn send<'a>(&'a self, request: &'a Request, deadline: Instant) -> BoxFuture<'a, Result<Response, Failure>> {
        Box::pin(Servers::send(self, request, deadline))
    }
}

/// Options for registering a schema.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegisterOptions {
    /// Whether the registry normalizes the schema first.
    pub normalize: bool,
    /// The ID and the version to keep, which needs the mode `IMPORT`.
    pub import_as: Option<(i32, i32)>,
}

/// A client for a Schema Registry. Cheap to clone. In its methods, a version of `None` selects the latest.
#[derive(Clone)]
pub struct RegistryClient {
    exchange: Arc<dyn Exchange>,
    guard: Guard,
    timeout: Duration,
}

impl std::fmt::Debug for RegistryClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryClient").finish_non_exhaustive()
    }
}

fn subject_path(subject: &str) -> Result<String> {
    path_segment(subject).ok_or_else(|| RegistryError::Invalid(format!("`{subject}` is not a valid subject name")))
}

fn version_path(subject: &str, version: Option<i32>) -> Result<String> {
    let version = version.map_or("latest".to_owned(), |version| version.to_string());
    Ok(format!("/subjects/{}/versions/{version}", subject_path(subject)?))
}

fn setting_path(setting: Setting, subject: Option<&str>) -> Result<String> {
    let base = if setting == Setting::Mode { "/mode" } else { "/config" };
    Ok(subject.map(subject_path).transpose()?.map_or(base.to_owned(), |subject| format!("{base}/{subject}")))
}

/// Turns "not found" into `None`.
fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    result.map(Some).or_else(|error| if error.is_not_found() { Ok(None) } else { Err(error) })
}

/// Returns an error if a profile forbids deleting from a subject. Protecting a topic also protects the schemas that its
/// records need, in every context.
pub fn check_may_delete(guard: &Guard, subject: &str) -> std::result::Result<(), ClientError> {
    guard.check_change("deleting a schema")?;
    let unqualified = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map(|(_, name)| name);
    for name in unqualified.into_iter().chain([subject]) {
        let topic = name.strip_suffix("-value").or(name.strip_suffix("-key"));
        topic.map_or(Ok(()), |topic| guard.check_protected("topic", topic))?;
        guard.check_protected("subject", name)?;
    }
    Ok(())
}

impl RegistryClient {
    /// Creates a client for `url_override`, or else for the URL in the properties. Returns `None` without a URL.
    pub fn from_properties(url_override: Option<&str>, properties: &Properties) -> Result<Option<RegistryClient>> {
        let servers = config::servers(url_override, properties)?;
        if servers.is_empty() {
            return Ok(None);
        }
        Ok(Some(RegistryClient::new(Arc::new(Servers::new(servers)), Guard::from_properties(properties)?)))
    }

    /// Creates a client that sends its requests through `exchange`.
    pub fn new(exchange: Arc<dyn Exchange>, guard: Guard) -> RegistryClient {
        RegistryClient { exchange, guard, timeout: DEFAULT_TIMEOUT }
    }

    /// Wraps the way in which requests reach the registry.
    #[must_use]
    pub fn map_exchange(self, wrap: impl FnOnce(Arc<dyn Exchange>) -> Arc<dyn Exchange>) -> RegistryClient {
        RegistryClient { exchange: wrap(self.exchange), ..self }
    }

    /// Sets the timeout of each request.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> RegistryClient {
        RegistryClient { timeout, ..self }
    }

    /// Like [`RegistryClient::list_subjects`], for a caller that draws no conclusion from what is absent.
    pub async fn subjects(&self, with_deleted: bool) -> Result<Vec<String>> {
        Ok(self.list_subjects(with_deleted).await?.best_effort())
    }

    /// Returns the subjects of all contexts, sorted.
    pub async fn list_subjects(&self, with_deleted: bool) -> Result<Partial<Vec<String>>> {
        let mut shortfalls = Vec::new();
        let path = format!("/subjects?deleted={with_deleted}");
        let mut subjects = self.get_subjects(&path).await?.report_to(&mut shortfalls);

        // A registry without contexts ignores the wildcard or takes it for a prefix, and returns nothing more.
        let all_contexts = self.get_subjects(&format!("{path}&subjectPrefix=%3A%2A%3A")).await?;
        subjects.append(&mut all_contexts.report_to(&mut shortfalls));

        shortfalls.dedup();
        Ok(Partial::new(Vec::from_iter(subjects), shortfalls))
    }

    /// Requests pages until one has nothing new. A registry may lower the limit, or ignore the offset.
    async fn get_pages<T: DeserializeOwned + Ord>(&self, path: &str) -> Result<Pages<T>> {
        let mut items = BTreeSet::new();
        let mut offset = 0;

        loop {
            let request = Request::new(Method::GET, format!("{path}&offset={offset}&limit={PAGE_SIZE}"));
            let (url, page): (String, Vec<T>) = self.send_to_any(request).await?;
            let last_page_size = page.len();
            let known = items.len();

            items.extend(page);
            if items.len() == known {
                return Ok(Pages { items, url, last_page_size });
            }
            offset += last_page_size;
        }
    }

    async fn get_subjects(&self, path: &str) -> Result<Partial<BTreeSet<String>>> {
        let Pages { items: subjects, url, last_page_size } = self.get_pages(path).await?;

        // Only a registry that cannot page repeats a page.
        let shortfall = match last_page_size {
            listed @ 1..=APICURIO_MAX_SUBJECTS if self.may_have_cut_list(&url, listed).await? => {
                let fact = "the Schema Registry lists at most 1,000 subjects and cannot page, so it may have more";
                Some(Shortfall::new(Part::Schemas, fact, "in Apicurio, raise apicurio.ccompat.max-subjects"))
            }
            _ => None,
        };
        Ok(Partial::new(subjects, Vec::from_iter(shortfall)))
    }

    /// Returns whether the registry at `url` may have more subjects than the `listed` ones.
    async fn may_have_cut_list(&self, url: &str, listed: usize) -> Result<bool> {
        #[derive(Deserialize)]
        struct Search {
            count: usize,
        }

        if !url.contains("/apis/ccompat/") {
            return Ok(listed == APICURIO_MAX_SUBJECTS);
        }
        // Apicurio's own API lies beside the one that imitates Confluent's.
        for version in ["v3", "v2"] {
            match self.get::<Search>(format!("/../../registry/{version}/search/artifacts?limit=1")).await {
                Ok(search) => return Ok(search.count > APICURIO_MAX_SUBJECTS),
                Err(error) if error.is_unavailable() => return Err(error),
                Err(_) => {}
            }
        }
        Ok(listed >= APICURIO_SUSPECT_SUBJECTS)
    }

    /// Adds the subjects of these topics' keys and values to a list that may be incomplete.
    pub async fn add_subjects_of(&self, topics: &[String], subjects: &mut Vec<String>) -> Result<()> {
        for subject in topics.iter().flat_map(|topic| ["key", "value"].map(|part| format!("{topic}-{part}"))) {
            if !subjects.contains(&subject) && !self.version_numbers(&subject, true).await?.is_empty() {
                subjects.push(subject);
            }
        }
        Ok(())
    }

    /// Returns the latest version of each of these subjects that still exists.
    pub async fn latest_versions(&self, subjects: &[String]) -> Result<Vec<Registered>> {
        // Some registries lack this route or limit its results, so it only saves requests.
        let listed: Vec<Registered> = match self.get("/schemas?latestOnly=true".to_owned()).await {
            Err(error) if error.is_unavailable() => return Err(error),
            listed => listed.unwrap_or_default(),
        };
        let mut by_subject = HashMap::new();
        for version in listed {
            let known = by_subject.entry(version.subject.clone()).or_insert_with(|| version.clone());
            *known = if version.version > known.version { version } else { continue };
        }
        let requests: Vec<_> =
            subjects.iter().map(|name| self.latest_unless_known(name, by_subject.remove(name))).collect();
        let found: Vec<_> = stream::iter(requests).buffered(CONCURRENCY).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn latest_unless_known(&self, subject: &str, known: Option<Registered>) -> Result<Option<Registered>> {
        if known.is_some() { Ok(known) } else { self.latest(subject).await }
    }

    /// Returns the version numbers of a subject, which has none if it does not exist.
    pub async fn version_numbers(&self, subject: &str, with_deleted: bool) -> Result<Vec<i32>> {
        let path = format!("/subjects/{}/versions?deleted={with_deleted}", subject_path(subject)?);
        let pages = optional(self.get_pages::<i32>(&path).await)?;
        let mut numbers = Vec::from_iter(pages.into_iter().flat_map(|pages| pages.items));
        if numbers.len() != APICURIO_MAX_VERSIONS {
            return Ok(numbers);
        }

        let last_listed = numbers.iter().copied().max().unwrap_or_default();
        let latest = self.latest(subject).await?.map_or(last_listed, |latest| latest.version);
        for number in (last_listed..=latest).skip(1) {
            let path = format!("{}?deleted={with_deleted}", version_path(subject, Some(number))?);
            if optional(self.get::<Value>(path).await)?.is_some() {
                numbers.push(number);
            }
        }
        Ok(numbers)
    }

    /// Returns all versions of a subject, oldest first.
    pub async fn versions(&self, subject: &str, with_deleted: bool) -> Result<Vec<Registered>> {
        let numbers = self.version_numbers(subject, with_deleted).await?;
        let requests: Vec<_> = numbers.into_iter().map(|number| self.version(subject, Some(number))).collect();
        stream::iter(requests).buffered(CONCURRENCY).try_collect().await
    }

    /// Returns a version of a subject. A version that is selected by number may be soft-deleted.
    pub async fn version(&self, subject: &str, version: Option<i32>) -> Result<Registered> {
        self.get(format!("{}?deleted={}", version_path(subject, version)?, version.is_some())).await
    }

    /// Returns the latest version of a subject, if it exists.
    pub async fn latest(&self, subject: &str) -> Result<Option<Registered>> {
        optional(self.version(subject, None).await)
    }

    /// Returns the schema with an ID. Each context has its own IDs, so `subject` helps to select one.
    pub async fn by_id(&self, id: SchemaId, subject: Option<&str>) -> Result<Option<Definition>> {
        let path = match id {
            SchemaId::Id(id) => format!("/schemas/ids/{id}"),
            SchemaId::Guid(guid) => format!("/schemas/guids/{guid}"),
        };
        if let (SchemaId::Id(_), Some(subject)) = (id, subject) {
            let found = optional(self.get(format!("{path}?subject={}", percent_encoded(subject))).await)?;
            // Some registries find a schema only under a subject that has it. A named context must not be left, though.
            if found.is_some() || subject.starts_with(":.") {
                return Ok(found);
            }
        }
        optional(self.get(path).await)
    }

    /// Returns the subjects that have the schema with an ID, in the context that `subject` selects.
    pub async fn subjects_of(&self, id: i32, subject: &str) -> Result<Vec<String>> {
        let path = format!("/schemas/ids/{id}/subjects?deleted=true");
        match optional(self.get(format!("{path}&subject={}", percent_encoded(subject))).await)? {
            Some(subjects) => Ok(subjects),
            None => self.get(path).await,
        }
    }

    /// Returns the ID of a schema in the default context, or else in another one.
    pub async fn id_of(&self, guid: Guid) -> Result<Option<i32>> {
        #[derive(Deserialize)]
        struct InContext {
            context: String,
            id: i32,
        }
        let ids: Vec<InContext> = optional(self.get(format!("/schemas/guids/{guid}/ids")).await)?.unwrap_or_default();
        Ok(ids.iter().find(|each| each.context == ".").or(ids.first()).map(|each| each.id))
    }

    /// Returns the version under which a subject has this schema, if it does.
    pub async fn lookup(&self, subject: &str, definition: &Definition, normalize: bool) -> Result<Option<Registered>> {
        let path = format!("/subjects/{}?normalize={normalize}", subject_path(subject)?);
        optional(self.send(Request::new(Method::POST, path).with_body(&json!(definition)).repeatable()).await)
    }

    /// Checks a schema against one version, or as registering it would. Returns `None` if the subject does not exist.
    pub(crate) async fn check(
        &self,
        subject: &str,
        definition: &Definition,
        against: Option<i32>,
    ) -> Result<Option<Verdict>> {
        if against.is_none() && self.version_numbers(subject, false).await?.is_empty() {
            return Ok(None);
        }
        self.request_verdict(subject, definition, against).await.map(Some)
    }

    /// Returns an error if the registry would refuse a schema as the first version of a subject.
    pub(crate) async fn check_first_version(&self, subject: &str, definition: &Definition) -> Result<()> {
        let schema = self.parse(definition).await?;
        let Some(error) = schema.violation().cloned().or_else(|| schema.validate_defaults().err()) else {
            return Ok(());
        };
        // Whether these errors count depends on the registry and its config. An old one cannot check a new subject.
        match optional(self.request_verdict(subject, definition, None).await)? {
            Some(Verdict { is_compatible: false, .. }) => {
                Err(RegistryError::Invalid(format!("invalid {} schema: {error}", definition.schema_type)))
            }
            _ => Ok(()),
        }
    }

    async fn request_verdict(&self, subject: &str, definition: &Definition, against: Option<i32>) -> Result<Verdict> {
        let version = against.map(|version| format!("/{version}")).unwrap_or_default();
        let path = format!("/compatibility/subjects/{}/versions{version}?verbose=true", subject_path(subject)?);
        self.send(Request::new(Method::POST, path).with_body(&json!(definition)).repeatable()).await
    }

    /// Registers a schema, and returns its ID. A schema that the subject already has keeps its ID and version.
    pub async fn register(&self, subject: &str, definition: &Definition, options: RegisterOptions) -> Result<i32> {
        #[derive(Deserialize)]
        struct Body {
            id: i32,
        }
        self.guard.check_change("registering a schema")?;
        let mut body = json!(definition);
        if let Some((id, version)) = options.import_as {
            (body["id"], body["version"]) = (id.into(), version.into());
        }
        let path = format!("/subjects/{}/versions?normalize={}", subject_path(subject)?, options.normalize);
        Ok(self.send::<Body>(Request::new(Method::POST, path).with_body(&body).repeatable()).await?.id)
    }

    /// Returns the IDs of the schemas that refer to a version.
    pub async fn referenced_by(&self, subject: &str, version: i32) -> Result<Vec<i32>> {
        self.get(format!("{}/referencedby", version_path(subject, Some(version))?)).await
    }

    /// Returns an error if the settings forbid every change.
    pub fn check_may_change(&self) -> Result<()> {
        Ok(self.guard.check_change("changing a subject")?)
    }

    /// Returns an error if the profile forbids deleting from a subject.
    fn check_may_delete(&self, subject: &str) -> Result<()> {
        Ok(check_may_delete(&self.guard, subject)?)
    }

    /// Deletes one version, or the whole subject. Only what is soft-deleted can be deleted permanently.
    pub async fn delete(&self, subject: &str, version: Option<i32>, permanent: bool) -> Result<()> {
        self.check_may_delete(subject)?;
        let path = match version {
            Some(_) => version_path(subject, version)?,
            None => format!("/subjects/{}", subject_path(subject)?),
        };
        self.send::<Value>(Request::new(Method::DELETE, format!("{path}?permanent={permanent}"))).await.map(drop)
    }

    /// Returns the global value of a setting, or a subject's own value if it has one.
    pub async fn setting(&self, setting: Setting, subject: Option<&str>) -> Result<Option<String>> {
        let body: Option<Value> = optional(self.get(setting_path(setting, subject)?).await)?;
        let field = if setting == Setting::Mode { "mode" } else { "compatibilityLevel" };
        Ok(body.and_then(|body| Some(body.get(field)?.as_str()?.to_owned())))
    }

    /// Returns the value that applies to a subject.
    pub async fn effective_setting(&self, setting: Setting, subject: &str) -> Result<String> {
        let body: Value = self.get(format!("{}?defaultToGlobal=true", setting_path(setting, Some(subject))?)).await?;
        let value = body["mode"].as_str().or(body["compatibilityLevel"].as_str());
        let missing = || RegistryError::Invalid(format!("the registry did not return the {setting} of {subject}"));
        value.map(str::to_owned).ok_or_else(missing)
    }

    /// Sets a setting globally or for a subject. `force` allows the mode `IMPORT` where schemas exist.
    pub async fn set(&self, setting: Setting, subject: Option<&str>, value: &str, force: bool) -> Result<()> {
        self.guard.check_change(&format!("changing the {setting}"))?;
        let body = if setting == Setting::Mode { json!({"mode": value}) } else { json!({"compatibility": value}) };
        let path = setting_path(setting, subject)? + if force { "?force=true" } else { "" };
        self.send::<Value>(Request::new(Method::PUT, path).with_body(&body).repeatable()).await.map(drop)
    }

    /// Removes a subject's own value of a setting.
    pub async fn unset(&self, setting: Setting, subject: &str) -> Result<()> {
        self.guard.check_change(&format!("changing the {setting}"))?;
        let request = Request::new(Method::DELETE, setting_path(setting, Some(subject))?).repeatable();
        optional(self.send::<Value>(request).await).map(drop)
    }

    /// Fetches the direct and indirect references of a schema, each after those that it needs.
    pub async fn dependencies(&self, references: &[Reference]) -> Result<Vec<Dependency>> {
        enum Step {
            Fetch(Reference),
            Emit(Dependency),
        }
        let mut steps: Vec<Step> = references.iter().rev().cloned().map(Step::Fetch).collect();
        let mut seen = BTreeSet::new();
        let mut dependencies = Vec::new();
        while let Some(step) = steps.pop() {
            match step {
                Step::Emit(dependency) => dependencies.push(dependency),
                Step::Fetch(Reference { name, .. }) if seen.contains(&name) => {}
                Step::Fetch(_) if seen.len() == MAX_REFERENCES => {
                    return Err(RegistryError::Invalid(format!(
                        "the schema has more than {MAX_REFERENCES} references"
                    )));
                }
                Step::Fetch(Reference { name, subject, version }) => {
                    let found = optional(self.version(&subject, (version > 0).then_some(version)).await)?;
                    let missing =
                        || format!("reference {name} needs version {version} of {subject}, which does not exist");
                    let definition = found.ok_or_else(|| RegistryError::Invalid(missing()))?.definition;
                    seen.insert(name.clone());
                    steps.push(Step::Emit(Dependency { name, text: definition.schema }));
                    steps.extend(definition.references.into_iter().rev().map(Step::Fetch));
                }
            }
        }
        Ok(dependencies)
    }

    /// Parses a schema with its references. It tolerates errors that do not affect the encoding of records.
    pub async fn parse(&self, definition: &Definition) -> Result<Schema> {
        let dependencies = self.dependencies(&definition.references).await?;
        Schema::parse_stored(definition.schema_type, &definition.schema, &dependencies)
            .map_err(|error| RegistryError::Invalid(format!("invalid {} schema: {error}", definition.schema_type)))
    }

    async fn get<T: DeserializeOwned>(&self, path: String) -> Result<T> {
        self.send(Request::new(Method::GET, path)).await
    }

    async fn send<T: DeserializeOwned>(&self, request: Request) -> Result<T> {
        Ok(self.send_to_any(request).await?.1)
    }

    /// Returns the URL of the server that has responded, and its response.
    async fn send_to_any<T: DeserializeOwned>(&self, request: Request) -> Result<(String, T)> {
        let response = successful(self.exchange.send(&request, Instant::now() + self.timeout).await?)?;
        let why = "the body is not the JSON that a Schema Registry sends".to_owned();
        match serde_json::from_slice(&response.body) {
            Ok(body) => Ok((response.url, body)),
            Err(_) => Err(RegistryError::Malformed { url: response.url, why }),
        }
    }
}

fn successful(response: Response) -> Result<Response> {
    #[derive(Deserialize)]
    struct ErrorBody {
        error_code: u32,
        message: String,
    }
    if (200..300).contains(&response.status) {
        return Ok(response);
    }
    let Response { url, status, body, credentials_withheld } = response;
    Err(match (status, serde_json::from_slice::<ErrorBody>(&body)) {
        (401 | 403, body) => {
            let message = body.map_or_else(|_| format!("HTTP {status}"), |body| body.message);
            RegistryError::Denied { url, message, credentials_withheld }
        }
        (_, Ok(ErrorBody { error_code: code, message })) if code != 404 => {
            RegistryError::Refused { status, code, message }
        }
        // A gateway in front of the registry has its own error format.
        (429, _) => RegistryError::Refused { status, code: 429, message: format!("too many requests to {url}") },
        (408 | 500, _) => {
            RegistryError::Refused { status, code: status.into(), message: format!("HTTP {status} from {url}") }
        }
        _ => RegistryError::Malformed { url, why: format!("HTTP {status}") },
    })
}
