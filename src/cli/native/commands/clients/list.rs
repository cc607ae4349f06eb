//! `logbus clients list`.

use std::num::NonZeroUsize;

use super::table::table;
use crate::commands::brokers::load::{Sample, report_missing};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::patterns;
use crate::reporter::Reporter;
use logbus_model::format::byte_rate;
use logbus_ops::load::{Client, Filter};
use logbus_ops::topic_patterns::is_pattern;

/// Number of rows of a table, so that the busiest client stays on the screen.
const DEFAULT_LIMIT: usize = 20;

/// List clients with their traffic, busiest first
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only show clients of this topic, or of a pattern with * and ?, ordered by their traffic on it
    #[arg(long, short)]
    topic: Option<String>,
    /// Only show client IDs that match this glob
    #[arg(long, value_name = "GLOB")]
    client_id: Option<String>,
    /// Only show users that match this glob
    #[arg(long, value_name = "GLOB")]
    user: Option<String>,
    /// Only show IP addresses that match this glob
    #[arg(long, value_name = "GLOB")]
    address: Option<String>,
    /// Only count the traffic of this broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Show the replication between brokers instead of clients
    #[arg(long, conflicts_with = "topic")]
    replication: bool,
    /// Show only this many of the busiest clients [default: 20 in a table without --sort, otherwise all]
    #[arg(long, value_name = "N")]
    limit: Option<NonZeroUsize>,
    #[command(flatten)]
    sample: Sample,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let Args { topic, client_id, user, address, broker, replication, limit, sample, connect, output } = self;
        let filter = Filter { client_id, user, address, topic, broker, replication };
        let ((found, view), evidence) = connect.run_with_evidence("querying all brokers", |cluster| {
            let source = sample.source(&cluster, &connect);
            let filter = &filter;
            async move {
                // Otherwise a misspelled or hidden topic would appear to have no clients.
                if let Some(topic) = &filter.topic {
                    if is_pattern(topic) {
                        patterns::select_topics(&cluster, vec![topic.clone()]).await?.require_matches("topic")?;
                    } else {
                        cluster.topic(topic, true).await?;
                    }
                }
                let mut view = cluster.visibility().await?;
                view.all_topics |= filter.topic.as_ref().is_some_and(|topic| !is_pattern(topic));
                Ok::<_, CliError>((source.clients(filter).await?, view))
            }
        })?;

        let (mut found, shortfalls) = found.into_parts();
        let default_limit = (output.is_table() && !output.is_arranged()).then_some(DEFAULT_LIMIT);
        let count = found.clients.len();
        if let Some(limit) = limit.map(NonZeroUsize::get).or(default_limit).filter(|limit| *limit < count) {
            found.clients.truncate(limit);
            found.notes.push(format!("showing {limit} of {count} clients; use --limit for more"));
        }
        let names = || found.clients.iter().map(Client::name).collect();
        reporter.show("clients", &found, names, |wide, style| table(&found, wide, style))?;
        if output.is_table() && !replication && found.replication_bytes_per_second > 0.0 {
            let rate = byte_rate(found.replication_bytes_per_second);
            note!("note: replication ({rate}) is listed separately, with --replication");
        }
        reporter.note_view(view.ignoring_cluster());
        report_missing(reporter, &found.notes, shortfalls, &evidence);
        Ok(())
    }
}
