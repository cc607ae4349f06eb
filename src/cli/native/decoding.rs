//! The options that select a Schema Registry and the schemas and formats of records.

use std::path::PathBuf;

use crate::connection::ConnectionArgs;
use crate::error::CliError;
use crate::note;
use logbus_model::Warning;
use logbus_records::{Decoder, FormatRules, LocalSchema, Part};
use logbus_registry::RegistryClient;

/// The `--schema-registry` option.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct RegistryUrl {
    /// URLs of the Schema Registry, separated by commas [env: LOGBUS_SCHEMA_REGISTRY] [default: from the profile]
    #[arg(long, value_name = "URL,…", help_heading = "Schemas", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub schema_registry: Option<String>,
}

impl RegistryUrl {
    /// Returns a client, or `None` if no URL is configured.
    pub fn client(&self, connection: &ConnectionArgs) -> Result<Option<RegistryClient>, CliError> {
        connection.registry_client(self.schema_registry.as_deref())
    }
}

/// The options that name formats, and take schemas from files.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct SchemaFiles {
    /// Schema of the values: an .avsc, .proto or JSON Schema file, or a Protobuf descriptor set (.desc)
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    pub schema_file: Option<PathBuf>,
    /// Schema of the keys
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    pub key_schema_file: Option<PathBuf>,
    /// Protobuf message of the values [default: the first in the schema]
    #[arg(long, value_name = "NAME", help_heading = "Schemas")]
    pub message: Option<String>,
    /// Protobuf message of the keys
    #[arg(long, value_name = "NAME", help_heading = "Schemas")]
    pub key_message: Option<String>,
    /// Format of the keys: auto, text, hex, short, integer, long, float, double, uuid, msgpack, avro or protobuf (without
    /// a schema ID), confluent, apicurio, glue, time-windowed:FORMAT, session-windowed:FORMAT, consumer-offsets,
    /// transaction-state or share-group-state. TOPIC=FORMAT,… names it by topic pattern [default: from the profile, or auto]
    #[arg(long, value_name = "FORMAT", help_heading = "Schemas")]
    pub key_format: Option<FormatRules>,
    /// Format of the values, as for --key-format
    #[arg(long, value_name = "FORMAT", help_heading = "Schemas")]
    pub value_format: Option<FormatRules>,
    /// Treat keys and values as plain bytes, even with a Schema Registry
    #[arg(long, help_heading = "Schemas", conflicts_with_all = ["schema_file", "key_schema_file", "message", "key_message", "key_format", "value_format"])]
    pub raw: bool,
}

impl SchemaFiles {
    /// Returns the formats that the command line names for keys or for values.
    pub const fn named_formats(&self, part: Part) -> Option<&FormatRules> {
        match part {
            Part::Key => self.key_format.as_ref(),
            Part::Value => self.value_format.as_ref(),
        }
    }

    /// Returns the formats of keys and of values: those of the command line, and then those of the profile.
    pub fn formats(&self, connection: &ConnectionArgs) -> Result<[FormatRules; 2], CliError> {
        if self.raw {
            return Ok(Default::default());
        }
        let configured = FormatRules::both_from_properties(&connection.properties()?).map_err(CliError::usage)?;
        let of = |part| self.named_formats(part).cloned().unwrap_or_default().before(&configured[part as usize]);
        Ok([Part::Key, Part::Value].map(of))
    }

    /// Returns the file and the Protobuf message for keys or for values.
    pub fn of(&self, part: Part) -> (Option<&PathBuf>, Option<&str>) {
        match part {
            Part::Key => (self.key_schema_file.as_ref(), self.key_message.as_deref()),
            Part::Value => (self.schema_file.as_ref(), self.message.as_deref()),
        }
    }
}

/// The options of every command that shows records.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Decoding {
    #[command(flatten)]
    registry: RegistryUrl,
    #[command(flatten)]
    files: SchemaFiles,
}

impl Decoding {
    /// Returns the decoder that the options and the connection's properties select.
    pub fn decoder(&self, connection: &ConnectionArgs) -> Result<Decoder, CliError> {
        if self.files.raw {
            return Ok(Decoder::raw());
        }
        let registry = match self.registry.client(connection) {
            // A client file may have registry configs for other programs, which must not keep records from being read.
            // A record that does need the registry counts as undecodable.
            Err(error) if self.registry.schema_registry.is_none() => {
                note::warning(&Warning::unused(format!("the Schema Registry is not used: {error}")));
                None
            }
            registry => registry?,
        };
        self.with_files(Decoder::new(registry).with_formats(self.files.formats(connection)?))
    }

    /// Returns the registry that [`Decoding::decoder`] uses.
    pub fn registry(&self, connection: &ConnectionArgs) -> Result<Option<RegistryClient>, CliError> {
        match self.registry.client(connection) {
            _ if self.files.raw => Ok(None),
            // The decoder has printed a warning.
            Err(_) if self.registry.schema_registry.is_none() => Ok(None),
            registry => registry,
        }
    }

    /// Returns the URLs of that registry, as they were configured.
    pub(crate) fn registry_url(&self, connection: &ConnectionArgs) -> Result<Option<String>, CliError> {
        self.registry.schema_registry.clone().map_or_else(|| connection.registry_url(), |url| Ok(Some(url)))
    }

    fn with_files(&self, decoder: Decoder) -> Result<Decoder, CliError> {
        [Part::Key, Part::Value].into_iter().try_fold(decoder, |decoder, part| match self.files.of(part) {
            (None, Some(_)) => Err(CliError::usage(format!("a message for the {}s needs a schema file", part.name()))
                .with_hint("records with a schema ID name their message themselves")),
            (path, message) => {
                Ok(decoder.with_file(part, path.map(|path| LocalSchema::load(path, message)).transpose()?))
            }
        })
    }
}

/// Prints the causes of decoding failures that have not been printed yet.
pub(crate) fn print_warnings(decoder: &Decoder) {
    let warnings = decoder.take_warnings();
    note::warnings(&warnings);
    if warnings.is_empty() || decoder.registry_error().is_some() {
        return;
    }
    if !decoder.has_schemas() {
        note!("hint: for data with a schema, add --schema-registry URL or --schema-file FILE");
    }
    note!("hint: --key-format and --value-format name a format, and --raw shows plain bytes");
}
