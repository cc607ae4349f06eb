//! Chooses the formats and schemas that `produce` encodes with.

use std::collections::HashMap;
use std::time::Duration;

use super::json_line::{Data, Decoded, LineSchema};
use crate::connect::Connect;
use crate::decoding::{RegistryUrl, SchemaFiles};
use crate::error::CliError;
use logbus_model::SuggestedCommand;
use logbus_records::{Encoder, Format, LocalSchema, Part, checksum};
use logbus_registry::{RegistryClient, SchemaFile, SchemaId, URL_VARIABLE};
use logbus_schema::SchemaType;

/// Timeout of a lookup that only serves a warning.
const WARNING_TIMEOUT: Duration = Duration::from_secs(1);

/// The schema options of `produce`.
#[derive(Debug, clap::Args)]
pub struct Options {
    #[command(flatten)]
    registry: RegistryUrl,
    /// Encode values with the schema of this subject [default: TOPIC-value if it exists, with --schema-registry]
    #[arg(long, value_name = "SUBJECT", help_heading = "Schemas", conflicts_with = "raw")]
    subject: Option<String>,
    /// Encode keys with the schema of this subject [default: TOPIC-key if it exists, with --schema-registry]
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
pub enum Lines {
    Values,
    KeysAndValues,
    Records,
}

/// The schemas for keys and values.
pub struct Encoders {
    topic: String,
    registry: Option<RegistryClient>,
    chosen: [Option<Chosen>; 2],
    formats: [Format; 2],
    /// Whether the command line names each format, so that it also replaces the one that a line names.
    names_format: [bool; 2],
    /// Whether the command line names each subject or version, so that other bytes than were consumed are intended.
    converts: [bool; 2],
    /// The part of the current line whose bytes differ from those that were consumed.
    changed: Option<Part>,
    /// The encoders for the schemas that lines name, and whether their IDs are in headers, for keys and for values.
    by_line: [HashMap<(LineSchema, bool), Encoder>; 2],
}

struct Chosen {
    encoder: Encoder,
    /// The subject and version, or the file.
    name: String,
    /// What to do about a line that does not fit.
    hint: String,
    /// Whether the user named it, so that it also replaces the schema that a line names.
    is_explicit: bool,
}

impl Options {
    /// Fetches the schemas.
    pub async fn encoders(
        &self,
        topic: &str,
        lines: Lines,
        connection: &Connect,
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
        let is_in_lines = |part| lines != Lines::Values || part == Part::Value;
        // A record names its own schema.
        let needs_subject =
            |part| formats[part as usize].needs_schema() && is_in_lines(part) && lines != Lines::Records;
        let names_schema = |part| self.subject(part).is_some() || self.files.of(part) != (None, None);
        let wants_schemas =
            has_url || self.schema_version.is_some() || names_schema(Part::Key) || names_schema(Part::Value);
        let registry = match self.registry.client(connection) {
            _ if self.files.raw => None,
            Err(error) if wants_schemas || parts.into_iter().any(needs_subject) => return Err(error),
            registry => registry.ok().flatten(),
        };
        let mut chosen = [None, None];
        for part in parts.into_iter().filter(|part| is_in_lines(*part) && !self.files.raw) {
            let format = formats[part as usize];
            if !format.allows_schema() && names_schema(part) {
                return Err(CliError::usage(format!(
                    "the {}s have the format {format}, which has no schema",
                    part.name()
                )));
            }
            if !format.allows_schema() || !wants_schemas && !needs_subject(part) {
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
                None => report_missing_subject(topic, part, registry.as_ref(), quiet).await,
            }
        }
        let is_plain = !wants_schemas && formats[Part::Value as usize] == Format::default() && lines != Lines::Records;
        if let Some(registry) = registry.as_ref().filter(|_| is_plain) {
            // Scripts rely on plain lines being sent unchanged, whatever their client file contains.
            let subject = Part::Value.subject(topic);
            if let Ok(Some(_)) = registry.clone().with_timeout(WARNING_TIMEOUT).latest(&subject).await {
                note!("warning: subject {subject} exists, but plain values are not encoded with it");
                note!(
                    "hint: add --subject {} to encode them, or --raw to send them unchanged",
                    logbus_model::shell_word(&subject)
                );
            }
        }
        Ok(Encoders {
            topic: topic.to_owned(),
            registry,
            chosen,
            formats,
            names_format,
            converts,
            changed: None,
            by_line: Default::default(),
        })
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
            (None, _) if is_explicit => return Err(no_registry()),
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
            (Some(registry), None) => match registry.latest(&subject).await? {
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

/// Reports that plain lines are sent. It is a warning if the topic has subjects that are named after records.
async fn report_missing_subject(topic: &str, part: Part, registry: Option<&RegistryClient>, quiet: bool) {
    let Some(registry) = registry.filter(|_| part == Part::Value) else { return };
    let subjects = registry.clone().with_timeout(WARNING_TIMEOUT).subjects(false).await.unwrap_or_default();
    let is_of_record = |subject: &&String| {
        let name = subject.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-'));
        name.is_some_and(|name| !name.contains('-') && name != Part::Key.name())
    };
    match subjects.iter().find(is_of_record) {
        Some(other) => {
            note!("warning: there is no subject {}, so values are sent unchanged", part.subject(topic));
            note!("hint: add --subject {} to encode them, or --raw", logbus_model::shell_word(other));
        }
        None if !quiet => note!("note: there is no subject {}", part.subject(topic)),
        None => {}
    }
}

fn no_registry() -> CliError {
    CliError::usage("no Schema Registry is configured").with_hint("add --schema-registry URL")
}

fn mismatch(part: Part, error: impl std::fmt::Display, hint: &str) -> CliError {
    CliError::failed(format!("the {} does not fit the schema: {error}", part.name())).with_hint(hint)
}

fn encode_as(part: Part, format: Format, json: &[u8], schema: Option<&Encoder>) -> Result<Vec<u8>, CliError> {
    let encoded = format.encode(json, schema);
    encoded.map_err(|reason| CliError::failed(format!("cannot write the {} as {format}: {reason}", part.name())))
}

impl Encoders {
    /// Encodes the text of a line, or returns `None` if it is sent unchanged.
    pub fn encode_text(&self, part: Part, text: &[u8]) -> Result<Option<Vec<u8>>, CliError> {
        let format = self.formats[part as usize];
        if format.is_text() {
            return Ok(None);
        }
        if !format.has_type_of_schema() || format.is_read_only() {
            let schema = self.chosen[part as usize].as_ref().map(|chosen| &chosen.encoder);
            return encode_as(part, format, text, schema).map(Some);
        }
        let Some(Chosen { encoder, hint, .. }) = &self.chosen[part as usize] else { return Ok(None) };
        let encoded = if part == Part::Key { encoder.encode_key(text) } else { encoder.encode(text) };
        encoded.map(Some).map_err(|error| mismatch(part, error, hint))
    }

    /// Returns whether an empty line is not a value.
    pub const fn encodes_values(&self) -> bool {
        let format = self.formats[Part::Value as usize];
        self.chosen[Part::Value as usize].is_some() || !format.allows_schema() && !format.is_string()
    }

    /// Takes the part of the last line whose bytes differ from those that were consumed.
    pub const fn take_changed(&mut self) -> Option<Part> {
        self.changed.take()
    }

    /// Returns whether the command line names another format than the one that a line was decoded with.
    fn replaces_format(&self, part: Part, decoded: &Decoded<'_>) -> bool {
        let named = self.formats[part as usize];
        self.names_format[part as usize] && !decoded.schema.format().is_ok_and(|own| named.includes(own))
    }

    /// Returns whether the data is sent as the bytes that its line has kept.
    pub fn keeps_original(&self, part: Part, data: &Data<'_>) -> bool {
        let Data::Decoded(decoded) = data else { return false };
        let has_id = self.registry.is_some() && !decoded.schema.format().is_ok_and(Format::is_bare);
        let gets_new_id = self.converts[part as usize] || self.is_explicit(part) && has_id;
        decoded.unedited.is_some() && !gets_new_id && !self.replaces_format(part, decoded)
    }

    /// Returns whether the user named the schema, which then replaces the one in a line's header.
    pub fn is_explicit(&self, part: Part) -> bool {
        self.chosen[part as usize].as_ref().is_some_and(|chosen| chosen.is_explicit)
    }

    /// Returns the bytes of a key or value from a JSON line. `in_header` means that a header has its schema ID.
    pub async fn encode_data(
        &mut self,
        part: Part,
        data: Data<'_>,
        in_header: bool,
    ) -> Result<Option<Vec<u8>>, CliError> {
        let is_named = self.is_explicit(part) || self.names_format[part as usize];
        let (keeps_original, is_text) = (self.keeps_original(part, &data), self.formats[part as usize].is_text());
        let json = match data {
            Data::Null => return Ok(None),
            Data::Bytes(bytes) => return Ok(Some(bytes)),
            Data::Text(text, _) if !is_named || is_text => return Ok(Some(text.into_bytes())),
            // A string that holds a document is a plain JSON record, which is being given a schema.
            Data::Text(text, _) if text.starts_with('{') => return self.encode_text(part, text.as_bytes()),
            Data::Text(_, json) | Data::Json(json) => json.as_bytes(),
            Data::Decoded(decoded) if keeps_original => return Ok(decoded.unedited),
            Data::Decoded(decoded) => return self.encode_decoded(part, &decoded, in_header).await.map(Some),
        };
        Ok(Some(self.encode_text(part, json)?.unwrap_or_else(|| json.to_vec())))
    }

    async fn encode_decoded(
        &mut self,
        part: Part,
        decoded: &Decoded<'_>,
        in_header: bool,
    ) -> Result<Vec<u8>, CliError> {
        let (json, format) = (decoded.json.as_bytes(), decoded.schema.format().map_err(CliError::failed)?);
        if self.replaces_format(part, decoded) {
            let schema = self.chosen[part as usize].as_ref().map(|chosen| &chosen.encoder);
            return encode_as(part, self.formats[part as usize], json, schema);
        }
        let bytes = match &self.chosen[part as usize] {
            Some(Chosen { is_explicit: true, encoder, hint, .. })
                if !format.has_type_of_schema() && format.allows_schema() =>
            {
                encode_as(part, format, json, Some(encoder)).map_err(|error| error.with_hint(hint))?
            }
            Some(Chosen { is_explicit: true, encoder, .. }) if format.is_bare() && !self.converts[part as usize] => {
                encode_as(part, format, json, Some(&encoder.clone().framed_as(format).map_err(CliError::failed)?))?
            }
            Some(Chosen { is_explicit: true, .. }) => self.encode_text(part, json)?.unwrap_or_else(|| json.to_vec()),
            _ if !format.allows_schema() || format.is_read_only() => encode_as(part, format, json, None)?,
            _ => {
                let encoded =
                    format.encode(json, Some(self.encoder_for(part, decoded.schema, format, in_header).await?));
                encoded.map_err(|error| mismatch(part, error, "`logbus schemas get --id ID` shows the schema"))?
            }
        };
        if !self.converts[part as usize] && decoded.crc.is_some_and(|crc| crc != checksum(&bytes)) {
            self.changed = Some(part);
        }
        Ok(bytes)
    }

    async fn encoder_for(
        &mut self,
        part: Part,
        schema: &LineSchema,
        format: Format,
        in_header: bool,
    ) -> Result<&Encoder, CliError> {
        let key = (schema.clone(), in_header);
        if !self.by_line[part as usize].contains_key(&key) {
            let needs = |option| format!("the {} was decoded, so sending it needs {option}", part.name());
            let id =
                schema.id().map_err(CliError::failed)?.ok_or_else(|| CliError::failed(needs("its schema file")))?;
            let registry = self.registry.as_ref().ok_or_else(|| {
                CliError::failed(needs("its schema")).with_hint("add --schema-registry URL, or consume with --raw")
            })?;
            // The subject selects the context in which the ID is valid, as it does for the decoder.
            let definition = registry.by_id(id, Some(&part.subject(&self.topic))).await?.ok_or_else(|| {
                CliError::failed(format!("the registry has no schema {id}")).with_hint(
                    "copy the schemas with `logbus schemas export` and `import`, or choose one with --subject",
                )
            })?;
            let prefix = match id {
                _ if in_header => None,
                SchemaId::Id(id) => Some(id),
                SchemaId::Guid(_) => return Err(CliError::failed(needs("the header with its GUID"))),
            };
            let encoder = Encoder::registered(registry, &definition, prefix, schema.message.as_deref()).await?;
            self.by_line[part as usize].insert(key.clone(), encoder.framed_as(format).map_err(CliError::failed)?);
        }
        Ok(&self.by_line[part as usize][&key])
    }
}
