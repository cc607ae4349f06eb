//! `logbus export`.

use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, escape_controls, print_out};
use crate::reporter::Reporter;
use crate::yaml;
use logbus_actions::manifest::read_chosen;
use logbus_client::shortfall::{HEALTH_HINT, Part, Shortfall};
use logbus_model::SuggestedCommand;
use logbus_ops::configs::Resource;
use logbus_ops::manifest::Kinds;

/// Export the cluster's state as a manifest for `plan` and `apply`
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus export > cluster.yaml
  logbus export --only topics --out topics.yaml
  logbus export --topic clicks --topic orders

Sensitive values, such as passwords, are not exported. Topics and sections that ACLs hide are left out
with a note. To fail instead, name them with --topic or --only.")]
pub(crate) struct Args {
    /// Only export these sections [default: all that the cluster supports]
    #[arg(long, value_enum, value_name = "SECTION,…", value_delimiter = ',')]
    only: Vec<Section>,
    /// Only export this topic or those that match a pattern with * and ?, and no other section; may be repeated
    #[arg(long = "topic", value_name = "TOPIC", conflicts_with = "only")]
    topics: Vec<String>,
    /// Include internal topics
    #[arg(long)]
    internal: bool,
    /// Format of the manifest
    #[arg(short = 'o', long, value_enum, value_name = "FORMAT", default_value = "yaml")]
    output: Syntax,
    /// Output file, or `-` for stdout
    #[arg(long, value_name = "FILE", default_value = "-")]
    out: PathBuf,
    #[command(flatten)]
    connect: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Section {
    Topics,
    Configs,
    Quotas,
    Users,
    Acls,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Syntax {
    Yaml,
    Json,
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.topics = crate::patterns::topics(&self.connect, self.topics)?;

        let wants = |part| {
            self.only.contains(&part) || self.only.is_empty() && (self.topics.is_empty() || part == Section::Topics)
        };
        let kinds = Kinds {
            topics: wants(Section::Topics),
            configs: wants(Section::Configs),
            quotas: wants(Section::Quotas),
            users: wants(Section::Users),
            acls: wants(Section::Acls),
            internal: self.internal || !self.topics.is_empty(),
            lenient: self.only.is_empty(),
            named: self.topics.iter().map(|name| Resource::topic(name)).collect(),
        };
        let mut shortfalls = Vec::new();
        let mut read = self.connect.run(async |cluster| read_chosen(&cluster, kinds).await)?;
        if !self.topics.is_empty() {
            read.unread.retain(|(_, name), _| self.topics.contains(name));
        }
        for ((_, name), reason) in &read.unread {
            shortfalls.push(Shortfall::new(Part::Configs, format!("skipped {name}: {reason}"), HEALTH_HINT));
        }
        if let (Some(topics), false) = (&mut read.now.topics, self.topics.is_empty()) {
            let is_missing = |name: &&String| !topics.contains_key(*name) && shortfalls.is_empty();
            if let Some(missing) = self.topics.iter().find(is_missing) {
                return Err(CliError::failed(format!("topic {missing} does not exist"))
                    .with_hint("`logbus topics list` lists the topics"));
            }
            topics.retain(|name, _| self.topics.contains(name));
        }
        if read.now.remove_throttles() > 0 {
            note!("note: skipped the throttles of reassignments; `logbus brokers throttle` shows them");
        }
        for part in &read.notes {
            note!("note: {part}");
        }
        for (_, name, setting) in &read.secrets {
            note!("note: skipped {setting} of {name}, because it is sensitive");
        }
        let value = serde_json::to_value(&read.now)
            .map_err(|e| CliError::failed(format!("cannot serialize the manifest: {e}")))?;
        let text = match self.output {
            Syntax::Yaml => yaml::write(&value)?,
            Syntax::Json => format!("{}\n", escape_controls(&format!("{value:#}"))),
        };
        if self.out == Path::new("-") {
            print_out(&text)?;
        } else {
            logbus_platform::permissions::write_private(&self.out, text)
                .map_err(|e| CliError::file("write", &self.out, &e))?;
            note!("next: {}", SuggestedCommand::new("plan").option("-f", self.out.display()));
        }
        let mut reporter = Reporter::new(&Output::default());
        reporter.add_all("the manifest is incomplete", &shortfalls);
        reporter.finish()
    }
}
