//! Chooses the schemas that `produce` encodes with.

use std::collections::HashMap;
use std::time::Duration;

use super::json_line::{Data, LineSchema};
use crate::connect::Connect;
use crate::decoding::{RegistryUrl, SchemaFiles};
use crate::error::CliError;
use logbus_model::SuggestedCommand;
use logbus_records::{Encoder, LocalSchema, Part};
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
        let names_schema = |part| self.subject(part).is_some() || self.files.of(part) != (None, None);
        let wants_schemas =
            has_url || self.schema_version.is_some() || names_schema(Part::Key) || names_schema(Part::Value);
        let registry = match self.registry.client(connection) {
            _ if self.files.raw => None,
            Err(error) if wants_schemas => return Err(error),
            registry => registry.ok().flatten(),
        };
        let mut chosen = [None, None];
        if wants_schemas && !self.files.raw {
            for part in
                [Part::Key, Part::Value].into_iter().filter(|part| lines != Lines::Values || *part == Part::Value)
            {
                chosen[part as usize] = self.choose(topic, part, registry.as_ref()).await?;
                match &chosen[part as usize] {
                    // A record names its own schema.
                    None | Some(Chosen { is_explicit: false, .. }) if lines == Lines::Records => {}
                    Some(Chosen { name, .. }) if !quiet => note!("encoding {}s with {name}", part.name()),
                    None if !quiet && part == Part::Value => note!("note: there is no subject {}", part.subject(topic)),
                    _ => {}
                }
            }
        } else if let Some(registry) = registry.as_ref().filter(|_| lines != Lines::Records) {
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
        Ok(Encoders { topic: topic.to_owned(), registry, chosen, by_line: Default::default() })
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
        registry: Option<&RegistryClient>,
    ) -> Result<Option<Chosen>, CliError> {
        let (file, message) = self.files.of(part);
        let version = self.schema_version.filter(|_| part == Part::Value);
        let is_explicit = self.subject(part).is_some() || version.is_some() || file.is_some() || message.is_some();
        let subject = self.subject(part).cloned().unwrap_or_else(|| part.subject(topic));
        let (registry, found) = match (registry, file) {
            (None, Some(path)) if self.subject(part).is_none() => {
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

fn no_registry() -> CliError {
    CliError::usage("no Schema Registry is configured").with_hint("add --schema-registry URL")
}

fn mismatch(part: Part, error: impl std::fmt::Display, hint: &str) -> CliError {
    CliError::failed(format!("the {} does not fit the schema: {error}", part.name())).with_hint(hint)
}

impl Encoders {
    /// Encodes the text of a line, or returns `None` if there is no schema for it.
    pub fn encode_text(&self, part: Part, text: &[u8]) -> Result<Option<Vec<u8>>, CliError> {
        let Some(Chosen { encoder, hint, .. }) = &self.chosen[part as usize] else { return Ok(None) };
        let encoded = if part == Part::Key { encoder.encode_key(text) } else { encoder.encode(text) };
        encoded.map(Some).map_err(|error| mismatch(part, error, hint))
    }

    pub const fn encodes_values(&self) -> bool {
        self.chosen[Part::Value as usize].is_some()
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
        let is_explicit = self.is_explicit(part);
        let json = match data {
            Data::Null => return Ok(None),
            Data::Bytes(bytes) => return Ok(Some(bytes)),
            Data::Text(text, _) if !is_explicit => return Ok(Some(text.into_bytes())),
            // A string that holds a document is a plain JSON record, which is being given a schema.
            Data::Text(text, _) if text.starts_with('{') => return self.encode_text(part, text.as_bytes()),
            Data::Json(json, Some(schema)) if !is_explicit => {
                let encoder = self.encoder_for(part, schema, in_header).await?;
                return encoder
                    .encode(json.as_bytes())
                    .map(Some)
                    .map_err(|error| mismatch(part, error, "`logbus schemas get --id ID` shows the schema"));
            }
            Data::Text(_, json) | Data::Json(json, _) => json.as_bytes(),
        };
        Ok(Some(self.encode_text(part, json)?.unwrap_or_else(|| json.to_vec())))
    }

    async fn encoder_for(&mut self, part: Part, schema: &LineSchema, in_header: bool) -> Result<&Encoder, CliError> {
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
            self.by_line[part as usize].insert(
                key.clone(),
                Encoder::registered(registry, &definition, prefix, schema.message.as_deref()).await?,
            );
        }
        Ok(&self.by_line[part as usize][&key])
    }
}
