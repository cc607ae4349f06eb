//! Confluent's console consumers and producers for Avro, Protobuf and JSON Schema. They are Kafka's console tools with
//! another formatter or line reader.

use std::io;

use logbus_client::Properties;
use logbus_kafka_common::cluster::{Failure, Settings};
use logbus_kafka_common::grammar::usage::Stop;
use logbus_records::{Decoder, Encoder, Part};
use logbus_registry::{Definition, RegisterOptions, RegistryClient, RegistryError, SchemaFile, SchemaId, URL_CONFIG};
use logbus_schema::{JsonStyle, SchemaType};

/// The registry that Confluent's scripts use if none is given.
const DEFAULT_URL: &str = "http://localhost:8081";
const CLASS_PREFIX: &str = "io.confluent.kafka.formatter.";

pub(super) const CONSUMER_ABOUT: &str = "\
Reads records from Kafka topics, and prints them as JSON with their schemas.
--property also takes schema.registry.url, basic.auth.user.info and
print.schema.ids.";
pub(super) const PRODUCER_ABOUT: &str = "\
Encodes JSON lines from standard input with a schema, and sends them to Kafka.
--property also takes schema.registry.url, basic.auth.user.info, value.schema,
value.schema.file, value.schema.id, the same for key, auto.register and
use.latest.version.";

/// Returns the schema type of one of Confluent's classes. `role` is `Formatter` or `Reader`.
pub(super) fn type_of_class(class: &str, role: &str) -> Option<SchemaType> {
    match class.strip_prefix(CLASS_PREFIX)?.strip_suffix(role)? {
        "AvroMessage" => Some(SchemaType::Avro),
        "protobuf.ProtobufMessage" => Some(SchemaType::Protobuf),
        "json.JsonSchemaMessage" => Some(SchemaType::Json),
        _ => None,
    }
}

fn failure(error: impl std::fmt::Display) -> Stop {
    Stop::Failure(Failure::new("org.apache.kafka.common.errors.SerializationException", error.to_string()).to_string())
}

/// Creates the client from the properties of the formatter or reader, for the cluster with these servers.
fn registry(servers: Option<&str>, settings: &Settings) -> Result<RegistryClient, Stop> {
    let own: Properties = settings.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    let (properties, url) = logbus_kafka_common::profile::registry_properties(servers, &own).map_err(failure)?;
    let url = url.as_deref().or(properties.get(URL_CONFIG).is_none().then_some(DEFAULT_URL));
    let client = RegistryClient::from_properties(url, &properties).map_err(failure)?;
    client.ok_or_else(|| failure(format!("{URL_CONFIG} is empty")))
}

pub(super) fn decoder(servers: Option<&str>, settings: &Settings) -> Result<Decoder, Stop> {
    Ok(Decoder::new(Some(registry(servers, settings)?)).with_style(JsonStyle::Standard))
}

/// The schemas of the keys and values that a producer reads.
pub(super) struct LineSchemas {
    key: Option<Encoder>,
    value: Encoder,
}

impl LineSchemas {
    /// Registers or looks up the schemas that the reader's properties name.
    pub(super) async fn new(
        kind: SchemaType,
        servers: &str,
        topic: &str,
        settings: &Settings,
    ) -> Result<LineSchemas, Stop> {
        let registry = registry(Some(servers), settings)?;
        let flag = |key| settings.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        let has_schema_key = match settings.get("key.serializer").map(|class| class.rsplit('.').next()) {
            None => flag("parse.key"),
            Some(Some("StringSerializer" | "ByteArraySerializer")) => false,
            Some(_) => return Err(failure("key.serializer must be StringSerializer or ByteArraySerializer")),
        };
        let source = Source { registry: &registry, kind, topic, settings };
        let key = if has_schema_key { Some(source.encoder(Part::Key).await.map_err(failure)?) } else { None };
        Ok(LineSchemas { key, value: source.encoder(Part::Value).await.map_err(failure)? })
    }

    /// Encodes a key or value. Returns `None` for null, and for a key that has no schema.
    pub(super) fn encode(&self, part: Part, text: Option<&[u8]>, line: u64) -> Result<Option<Vec<u8>>, Stop> {
        let encoder = if part == Part::Key { self.key.as_ref() } else { Some(&self.value) };
        let encoded = encoder.zip(text).map(|(encoder, text)| encoder.encode(text)).transpose();
        encoded.map_err(|error| failure(format!("The {} on line {line} does not fit the schema: {error}", part.name())))
    }
}

struct Source<'a> {
    registry: &'a RegistryClient,
    kind: SchemaType,
    topic: &'a str,
    settings: &'a Settings,
}

impl Source<'_> {
    fn get(&self, part: Part, key: &str) -> Option<&str> {
        self.settings.get(&format!("{}.{key}", part.name())).map(String::as_str)
    }

    fn flag(&self, keys: &[&str]) -> Option<bool> {
        keys.iter().find_map(|key| self.settings.get(*key)).map(|text| text.trim().eq_ignore_ascii_case("true"))
    }

    async fn encoder(&self, part: Part) -> Result<Encoder, RegistryError> {
        let (id, definition) = self.resolve(part).await?;
        let encoder =
            Encoder::registered(self.registry, &definition, Some(id), self.get(part, "schema.full.name")).await?;
        Ok(encoder.with_style(JsonStyle::Standard))
    }

    async fn resolve(&self, part: Part) -> Result<(i32, Definition), RegistryError> {
        let name = part.name();
        let invalid = RegistryError::Invalid;
        if let Some(id) = self.get(part, "schema.id") {
            let id = id.trim().parse().map_err(|_| invalid(format!("{name}.schema.id must be a number")))?;
            let definition = self.registry.by_id(SchemaId::Id(id), Some(&part.subject(self.topic))).await?;
            return Ok((id, definition.ok_or_else(|| invalid(format!("the registry has no schema {id}")))?));
        }
        let file = match (self.get(part, "schema"), self.get(part, "schema.file")) {
            (Some(text), _) => Some(SchemaFile::new(name.as_ref(), Some(self.kind), text.to_owned())),
            (None, path) => path.map(|path| SchemaFile::read(path.as_ref(), Some(self.kind))).transpose()?,
        };
        let references = serde_json::from_str(self.get(part, "refs").unwrap_or("[]"));
        let references = references.map_err(|error| invalid(format!("invalid {name}.refs: {error}")))?;
        let definition = file.map(|file| file.into_definition(references));
        let subject = self.subject(part, definition.as_ref()).await?;
        let use_latest = self.flag(&["use.latest.version"]) == Some(true);
        let auto_register = self.flag(&["auto.register.schemas", "auto.register"]) != Some(false);
        let mut definition = match definition {
            Some(definition) if auto_register || !use_latest => definition,
            _ if use_latest => {
                return self.registry.version(&subject, None).await.map(|found| (found.id, found.definition));
            }
            _ => {
                return Err(invalid(format!(
                    "set {name}.schema, {name}.schema.file, {name}.schema.id or use.latest.version=true"
                )));
            }
        };
        definition.pin_references(self.registry).await?;
        let normalize = self.flag(&["normalize.schemas"]) == Some(true);
        let id = match self.registry.lookup(&subject, &definition, normalize).await? {
            Some(found) => found.id,
            None if auto_register => {
                self.registry.register(&subject, &definition, RegisterOptions { normalize, import_as: None }).await?
            }
            None => {
                return Err(invalid(format!(
                    "subject {subject} does not have this schema, and auto.register is false"
                )));
            }
        };
        Ok((id, definition))
    }

    async fn subject(&self, part: Part, definition: Option<&Definition>) -> Result<String, RegistryError> {
        let strategy = self.get(part, "subject.name.strategy").and_then(|class| class.rsplit('.').next());
        let prefix = match strategy {
            None | Some("TopicNameStrategy") => return Ok(part.subject(self.topic)),
            Some("RecordNameStrategy") => String::new(),
            Some("TopicRecordNameStrategy") => format!("{}-", self.topic),
            Some(other) => return Err(RegistryError::Invalid(format!("unknown subject name strategy {other}"))),
        };
        let unnamed = || RegistryError::Invalid("this subject name strategy needs a schema with a name".to_owned());
        let schema = self.registry.parse(definition.ok_or_else(unnamed)?).await?;
        let message = self.get(part, "schema.full.name").and_then(|name| schema.find_message(name)).unwrap_or(vec![0]);
        Ok(prefix + &schema.name(&message).ok_or_else(unnamed)?)
    }
}

/// Logs the decoder's new warnings. Their records were printed as bytes.
pub(super) fn log_warnings(decoder: &Decoder, err: &mut dyn io::Write) -> io::Result<()> {
    decoder
        .take_warnings()
        .into_iter()
        .try_for_each(|warning| logbus_kafka_common::grammar::usage::log4j("WARN", warning, err))
}
