//! Encodes keys and values with their formats and schemas.

use std::collections::HashMap;

use super::json_line::{Data, Decoded, LineSchema};
use logbus_actions::ActionError;
use logbus_records::{Encoder, Format, Part, checksum};
use logbus_registry::{RegistryClient, SchemaId};
use logbus_schema::DataType;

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
    /// Whether the bytes of the current line differ from those that were consumed.
    is_changed: bool,
    /// The encoders for the schemas that lines name, and whether their IDs are in headers, for keys and for values.
    by_line: [HashMap<(LineSchema, bool), Encoder>; 2],
}

/// The schema that the command line or the topic selects.
pub struct Chosen {
    /// Its encoder.
    pub encoder: Encoder,
    /// The subject and version, or the file.
    pub name: String,
    /// What to do about a line that does not fit.
    pub hint: String,
    /// Whether the user named it, so that it also replaces the schema that a line names.
    pub is_explicit: bool,
}

/// Returns the error for a schema that needs a registry.
pub fn no_registry() -> ActionError {
    ActionError::usage("no Schema Registry is configured").with_hint("add --schema-registry URL")
}

fn mismatch(part: Part, error: impl std::fmt::Display, hint: &str) -> ActionError {
    ActionError::failed(format!("the {} does not fit the schema: {error}", part.name())).with_hint(hint)
}

fn encode_as(part: Part, format: Format, json: &[u8], schema: Option<&Encoder>) -> Result<Vec<u8>, ActionError> {
    let encoded = format.encode(json, schema);
    encoded.map_err(|reason| ActionError::failed(format!("cannot write the {} as {format}: {reason}", part.name())))
}

impl Encoders {
    /// Creates the encoders of a topic. Each array has the entry for keys, then that for values.
    pub fn new(
        topic: &str,
        registry: Option<RegistryClient>,
        chosen: [Option<Chosen>; 2],
        formats: [Format; 2],
        names_format: [bool; 2],
        converts: [bool; 2],
    ) -> Encoders {
        Encoders {
            topic: topic.to_owned(),
            registry,
            chosen,
            formats,
            names_format,
            converts,
            is_changed: false,
            by_line: Default::default(),
        }
    }

    /// Encodes the text of a line, or returns `None` if it is sent unchanged.
    pub(super) fn encode_text(&self, part: Part, text: &[u8]) -> Result<Option<Vec<u8>>, ActionError> {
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
    pub(super) const fn encodes_values(&self) -> bool {
        let format = self.formats[Part::Value as usize];
        self.chosen[Part::Value as usize].is_some() || !format.allows_schema() && !format.is_string()
    }

    /// Returns the bytes of a key from the command line.
    ///
    /// # Errors
    /// Fails if it does not fit the format or the schema of the keys.
    pub fn encode_key(&self, key: &str) -> Result<Vec<u8>, ActionError> {
        Ok(self.encode_text(Part::Key, key.as_bytes())?.unwrap_or_else(|| key.into()))
    }

    pub(super) const fn has_schema(&self, part: Part) -> bool {
        self.chosen[part as usize].is_some()
    }

    /// Returns the type of the values, if they have a schema.
    pub(super) fn value_type(&self) -> Option<DataType> {
        self.chosen[Part::Value as usize].as_ref().map(|chosen| chosen.encoder.data_type())
    }

    /// Returns whether the bytes of the last line differ from those that were consumed, and forgets it.
    pub(super) const fn take_changed(&mut self) -> bool {
        std::mem::replace(&mut self.is_changed, false)
    }

    /// Returns whether the command line names another format than the one that a line was decoded with.
    fn replaces_format(&self, part: Part, decoded: &Decoded<'_>) -> bool {
        let named = self.formats[part as usize];
        self.names_format[part as usize] && !decoded.schema.format().is_ok_and(|own| named.includes(own))
    }

    /// Returns whether the data is sent as the bytes that its line has kept.
    pub(super) fn keeps_original(&self, part: Part, data: &Data<'_>) -> bool {
        let Data::Decoded(decoded) = data else { return false };
        let has_id = self.registry.is_some() && !decoded.schema.format().is_ok_and(Format::is_bare);
        let gets_new_id = self.converts[part as usize] || self.is_explicit(part) && has_id;
        decoded.unedited.is_some() && !gets_new_id && !self.replaces_format(part, decoded)
    }

    /// Returns whether the user named the schema, which then replaces the one in a line's header.
    pub(super) fn is_explicit(&self, part: Part) -> bool {
        self.chosen[part as usize].as_ref().is_some_and(|chosen| chosen.is_explicit)
    }

    /// Returns the bytes of a key or value from a JSON line. `in_header` means that a header has its schema ID, and
    /// `is_own` that the line was read from this topic.
    pub(super) async fn encode_data(
        &mut self,
        part: Part,
        data: Data<'_>,
        in_header: bool,
        is_own: bool,
    ) -> Result<Option<Vec<u8>>, ActionError> {
        // Text that starts with a zero byte has a schema ID, and happens to be valid UTF-8.
        let lacks_schema = |text: &str| self.has_schema(part) && !is_own && !in_header && !text.starts_with('\0');
        let is_named = self.is_explicit(part) || self.names_format[part as usize];
        let keeps_original = self.keeps_original(part, &data);
        let is_text = self.formats[part as usize].is_text();
        let json = match data {
            Data::Null => return Ok(None),
            Data::Bytes(bytes) => return Ok(Some(bytes)),
            Data::Text(text, _) if !is_named && !lacks_schema(&text) || is_text => return Ok(Some(text.into_bytes())),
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
    ) -> Result<Vec<u8>, ActionError> {
        let json = decoded.json.as_bytes();
        let format = decoded.schema.format().map_err(ActionError::failed)?;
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
                encode_as(part, format, json, Some(&encoder.clone().framed_as(format).map_err(ActionError::failed)?))?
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
            self.is_changed = true;
        }
        Ok(bytes)
    }

    async fn encoder_for(
        &mut self,
        part: Part,
        schema: &LineSchema,
        format: Format,
        in_header: bool,
    ) -> Result<&Encoder, ActionError> {
        let key = (schema.clone(), in_header);
        if !self.by_line[part as usize].contains_key(&key) {
            let needs = |option| format!("the {} was decoded, so sending it needs {option}", part.name());
            let id = schema
                .id()
                .map_err(ActionError::failed)?
                .ok_or_else(|| ActionError::failed(needs("its schema file")))?;
            let registry = self.registry.as_ref().ok_or_else(|| {
                ActionError::failed(needs("its schema")).with_hint("add --schema-registry URL, or consume with --raw")
            })?;
            // The subject selects the context in which the ID is valid, as it does for the decoder.
            let definition = registry.by_id(id, Some(&part.subject(&self.topic))).await?.ok_or_else(|| {
                ActionError::failed(format!("the registry has no schema {id}")).with_hint(
                    "copy the schemas with `logbus schemas export` and `import`, or choose one with --subject",
                )
            })?;
            let prefix = match id {
                _ if in_header => None,
                SchemaId::Id(id) => Some(id),
                SchemaId::Guid(_) => return Err(ActionError::failed(needs("the header with its GUID"))),
            };
            let encoder = Encoder::registered(registry, &definition, prefix, schema.message.as_deref()).await?;
            self.by_line[part as usize].insert(key.clone(), encoder.framed_as(format).map_err(ActionError::failed)?);
        }
        Ok(&self.by_line[part as usize][&key])
    }
}
