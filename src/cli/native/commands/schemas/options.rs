//! The options that select a registry and a schema file.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::RegistryUrl;
use crate::error::CliError;
use crate::route::RouteOptions;
use crate::{display, progress};
use logbus_actions::Context;
use logbus_model::shell_word;
use logbus_registry::{Definition, Reference, RegistryClient, SchemaFile};
use logbus_schema::SchemaType;
use logbus_settings::Service;

/// The registry of a plain `logbus broker`.
const DEFAULT_URL: &str = "http://127.0.0.1:8082";

/// The options of every `schemas` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Registry {
    #[command(flatten)]
    url: RegistryUrl,
    /// Connection profile to use; see `logbus profiles` [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Schemas")]
    profile: Option<String>,
    /// Properties file with schema.registry.url and credentials
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    command_config: Option<PathBuf>,
    /// Timeout for each request
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = display::parse_duration, help_heading = "Schemas")]
    timeout: Duration,
    #[command(flatten)]
    route: RouteOptions,
}

impl Registry {
    fn connection(&self) -> ConnectionArgs {
        ConnectionArgs::new(None, self.profile.clone(), self.command_config.clone()).with_route(&self.route)
    }

    /// Returns a client. The default URL applies only if no cluster is configured either.
    pub fn client(&self) -> Result<RegistryClient, CliError> {
        let connection = self.connection();
        let client = match self.url.client(&connection)? {
            None if connection.is_default()? => connection.registry_client(Some(DEFAULT_URL))?,
            client => client,
        };
        client.map(|client| client.with_timeout(self.timeout)).ok_or_else(|| {
            CliError::usage("no Schema Registry URL is configured").with_hint(
                "pass --schema-registry URL (port 8082 of a logbus broker), set LOGBUS_SCHEMA_REGISTRY, or set schema.registry.url in the profile",
            )
        })
    }

    /// Returns the context for actions on schemas.
    pub fn context(&self) -> Result<Context, CliError> {
        let connection = self.connection();
        let settings = connection.resolve_service(Service::Registry, self.url.schema_registry.as_deref())?;
        let context = connection.service_context(Service::Registry, &settings)?;
        let url: String =
            self.public_url().iter().map(|url| format!(" --schema-registry {}", shell_word(url))).collect();
        Ok(Context { registry: Some(self.client()?), command_options: url + &context.command_options, ..context })
    }

    fn public_url(&self) -> Option<String> {
        self.url.schema_registry.clone().filter(|url| !url.contains('@'))
    }
}

/// The options that describe a schema file.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FileOptions {
    /// Schema type: avro, protobuf or json [default: by the file's extension or text]
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_type)]
    kind: Option<SchemaType>,
    /// A reference to another subject; may be repeated [default for a Protobuf import: the subject named like its path]
    #[arg(long = "reference", value_name = "NAME=SUBJECT[@VERSION]", value_parser = parse_reference)]
    references: Vec<Reference>,
}

fn parse_type(text: &str) -> Result<SchemaType, String> {
    SchemaType::from_name(text).ok_or_else(|| "expected avro, protobuf or json".to_owned())
}

fn parse_reference(text: &str) -> Result<Reference, String> {
    let (name, target) = crate::commands::configs::parse_pair(text)?;
    let numbered = target.rsplit_once('@').and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    let (subject, version) = numbered.unwrap_or((&target, -1));
    Ok(Reference { name, subject: subject.to_owned(), version })
}

impl FileOptions {
    /// Reads a schema. Its references may still select the latest version.
    pub fn definition(&self, path: &Path) -> Result<Definition, CliError> {
        Ok(SchemaFile::read(path, self.kind)?.into_definition(self.references.clone()))
    }

    /// Reads a schema, and gives its references their version numbers.
    pub fn read(&self, path: &Path, registry: &RegistryClient) -> Result<Definition, CliError> {
        let mut definition = self.definition(path)?;
        wait_for(definition.pin_references(registry))?;
        Ok(definition)
    }
}

/// A version number, or the latest version.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Version(pub Option<i32>);

impl std::str::FromStr for Version {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Version, &'static str> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Version(Some(number))),
            _ if text == "latest" => Ok(Version(None)),
            _ => Err("expected a number from 1, or latest"),
        }
    }
}

/// Runs requests to completion on this thread, with a spinner if they are slow.
pub(crate) fn wait_for<T, E>(requests: impl Future<Output = Result<T, E>>) -> Result<T, CliError>
where
    CliError: From<E>,
{
    Ok(block_on(progress::with_spinner("waiting for the Schema Registry", requests))??)
}

/// Returns the error for a subject that does not exist.
pub(crate) fn unknown_subject(subject: &str) -> CliError {
    CliError::failed(format!("subject {subject} does not exist")).with_hint("`logbus schemas list` shows the subjects")
}
