//! Chooses the formats and schemas that `produce` encodes with.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::decoding::{RegistryUrl, SchemaFiles};
use crate::error::CliError;
use logbus_model::SuggestedCommand;
use logbus_record_io::produce::{Chosen, Encoders, no_registry};
use logbus_records::{Encoder, Format, LocalSchema, Part};
use logbus_registry::{RegistryClient, RegistryError, SchemaFile, URL_VARIABLE};
use logbus_schema::SchemaType;

/// Timeout of the list of all subjects, which only helps to notice a mistake.
const LISTING_TIMEOUT: Duration = Duration::from_secs(1);
const RAW_HINT: &str = "--raw sends the records unchanged, without the Schema Registry";

/// The schema options of `produce`.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    registry: RegistryUrl,
    /// Encode values with the schema of this subject [default: TOPIC-value if it exists]
    #[arg(long, value_name = "SUBJECT", help_heading = "Schemas", conflicts_with = "raw")]
    subject: Option<String>,
    /// Encode keys with the schema of this subject [default: TOPIC-key if it exists]
    #[arg(long, value_name = "SUBJECT", help_heading = "Schemas", conflicts_with = "raw")]
    key_subject: Option<String>,
    /// Version of the values' subject [default: the latest]
    #[arg(long, value_name = "N", help_heading = "Schemas", conflicts_with_all = ["raw", "schema_file"], value_parser = clap::value_parser!(i32).range(1..))]
    schema_version: Option<i32>,
    #[command(flatten)]
    files: SchemaFiles,
}

/// The contents of the input lines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lines {
    Keys,
    Values,
    KeysAndValues,
    Records,
}

impl Options {
    /// Returns whether keys and values are sent as plain bytes.
    pub const fn is_raw(&self) -> bool {
        self.files.raw
    }

    /// Fetches the schemas. A topic's own subjects apply wherever the registry is configured.
    pub async fn encoders(
        &self,
        topic: &str,
        lines: Lines,
        connection: &ConnectionArgs,
        quiet: bool,
    ) -> Result<Encoders, CliError> {
        let has_url = self.registry.schema_registry.is_some()
            || std::env::var_os(URL_VARIABLE).is_some_and(|url| !url.is_empty());
        let parts = [Part::Key, Part::Value];
        let formats = self.files.formats(connection)?.map(|rules| rules.of(topic));
        let names_format =
            parts.map(|part| self.files.named_formats(part).is_some_and(|rules| rules.of(topic) != Format::default()));
        let converts =
            parts.map(|part| self.subject(part).is_some() || part == Part::Value && self.schema_version.is_some());
        let is_in_lines = |part| !matches!((lines, part), (Lines::Keys, Part::Value) | (Lines::Values, Part::Key));
        // A record names its own schema.
        let needs_subject =
            |part| formats[part as usize].needs_schema() && is_in_lines(part) && lines != Lines::Records;
        let names_schema = |part| self.subject(part).is_some() || self.files.of(part) != (None, None);
        let registry = if self.files.raw { Ok(None) } else { self.registry.client(connection) };
        let registry = registry.map_err(|error| error.or_hint(RAW_HINT))?;

        let mut chosen = [None, None];
        for part in parts.into_iter().filter(|part| is_in_lines(*part) && !self.files.raw) {
            let format = formats[part as usize];
            if !format.allows_schema() && names_schema(part) {
                return Err(CliError::usage(format!(
                    "the {}s have the format {format}, which has no schema",
                    part.name()
                )));
            }
            if !format.allows_schema() {
                continue;
            }
            let found = self.choose(topic, part, format, registry.as_ref()).await?;
            let framed = |it: Chosen| it.encoder.framed_as(format).map(|encoder| Chosen { encoder, ..it });
            chosen[part as usize] = found.map(framed).transpose().map_err(CliError::usage)?;
            match &chosen[part as usize] {
                None | Some(Chosen { is_explicit: false, .. }) if lines == Lines::Records => {}
                Some(Chosen { name, .. }) if !quiet => note!("encoding {}s with {name}", part.name()),
                Some(_) => {}
                None if needs_subject(part) => {
                    let message = format!("the format {format} needs a schema for the {}s", part.name());
                    let subject = part.subject(topic);
                    return Err(CliError::usage(message)
                        .with_hint(format!("name a schema file, or a registry with the subject {subject}")));
                }
                None => {
                    let Some(registry) = registry.as_ref().filter(|_| part == Part::Value) else { continue };
                    check_no_record_subject(topic, registry).await?;
                    if has_url && !quiet {
                        note!("note: there is no subject {}", part.subject(topic));
                    }
                }
            }
        }
        Ok(Encoders::new(topic, registry, chosen, formats, names_format, converts))
    }

    const fn subject(&self, part: Part) -> Option<&String> {
        match part {
            Part::Key => self.key_subject.as_ref(),
            Part::Value => self.subject.as_ref(),
        }
    }

    async fn choose(
        &self,
        topic: &str,
        part: Part,
        format: Format,
        registry: Option<&RegistryClient>,
    ) -> Result<Option<Chosen>, CliError> {
        let (file, message) = self.files.of(part);
        // A payload without a schema ID needs no more than the file.
        let registry = registry.filter(|_| !format.is_bare() || file.is_none() || self.subject(part).is_some());
        let version = self.schema_version.filter(|_| part == Part::Value);
        let is_explicit = self.subject(part).is_some() || version.is_some() || file.is_some() || message.is_some();
        let subject = self.subject(part).cloned().unwrap_or_else(|| part.subject(topic));
        let (registry, found) = match (registry, file) {
            (None, Some(path)) if self.subject(part).is_none() && !format.needs_id() => {
                let encoder = Encoder::bare(LocalSchema::load(path, message)?);
                return Ok(Some(Chosen {
                    encoder,
                    name: format!("{}, without a schema ID", path.display()),
                    hint: format!("compare the line with {}", path.display()),
                    is_explicit,
                }));
            }
            (None, _) if is_explicit => return Err(no_registry().into()),
            (None, _) => return Ok(None),
            (Some(registry), Some(path)) => {
                let mut definition = SchemaFile::read(path, None)?.into_definition(Vec::new());
                definition.pin_references(registry).await?;
                let found = registry.lookup(&subject, &definition, false).await?.ok_or_else(|| {
                    let register = SuggestedCommand::new("schemas register").arg(&subject).option("-f", path.display());
                    CliError::failed(format!("subject {subject} does not have the schema in {}", path.display()))
                        .with_hint(format!("register it with `{register}`"))
                })?;
                (registry, found)
            }
            (Some(registry), None) if is_explicit => (registry, registry.version(&subject, version).await?),
            (Some(registry), None) => match registry.latest(&subject).await.map_err(|e| lookup_error(&subject, e))? {
                Some(found) => (registry, found),
                None => return Ok(None),
            },
        };
        let encoder = Encoder::registered(registry, &found.definition, Some(found.id), message).await?;
        let name =
            format!("version {} of {subject} ({} schema {})", found.version, found.definition.schema_type, found.id);
        let get = SuggestedCommand::new("schemas get").arg(&found.subject);
        let hint = match found.definition.schema_type {
            SchemaType::Protobuf if message.is_none() => {
                format!("`{get}` shows the schema; --message selects a message in it")
            }
            _ => format!("`{get}` shows the schema; --raw sends lines without encoding them"),
        };
        Ok(Some(Chosen { encoder, name, hint, is_explicit }))
    }
}

fn lookup_error(subject: &str, error: RegistryError) -> CliError {
    let doubt = format!("the records may need the schema of subject {subject}; {RAW_HINT}");
    CliError::from(error).with_details(vec![doubt])
}

/// Refuses plain values for a topic whose subjects are named after records (`TopicRecordNameStrategy`).
async fn check_no_record_subject(topic: &str, registry: &RegistryClient) -> Result<(), CliError> {
    let subjects = registry.clone().with_timeout(LISTING_TIMEOUT).subjects(false).await.unwrap_or_default();
    let is_of_record = |subject: &&String| {
        let name = subject.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-'));
        name.is_some_and(|name| !name.contains('-') && name != Part::Key.name())
    };
    let Some(other) = subjects.iter().find(is_of_record) else { return Ok(()) };

    let error =
        CliError::failed(format!("topic {topic} has the subject {other}, but no {}", Part::Value.subject(topic)));
    let other = logbus_model::shell_word(other);
    Err(error.with_hint(format!("add --subject {other} to encode the values, or --raw to send them unchanged")))
}
