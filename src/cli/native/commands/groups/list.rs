//! `logbus groups list`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::nearest::one_of;
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::Cluster;
use logbus_ops::groups::{self, ListedGroup, PartitionLag};

#[rustfmt::skip]
const STATES: [&str; 9] = [
    "Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady", "Dead", "Unknown",
];
const TYPES: [&str; 5] = ["Classic", "Consumer", "Share", "Streams", "Unknown"];
/// The lag is an extra, which must not keep the list waiting.
const LAG_TIMEOUT: Duration = Duration::from_secs(2);

/// List groups with their state, coordinator and lag
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only the groups that match one of these patterns, with * and ?
    #[arg(value_name = "PATTERN", value_parser = crate::patterns::parse)]
    patterns: Vec<String>,
    /// Only groups in these states, such as Stable or Empty
    #[arg(long, value_name = "STATE", value_delimiter = ',', value_parser = |text: &str| one_of(&STATES, text))]
    state: Vec<String>,
    /// Only groups of these types, such as classic or consumer
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',', value_parser = |text: &str| one_of(&TYPES, text))]
    kind: Vec<String>,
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
        let (mut listed, lags) = self.connect.run(async |cluster| {
            let mut listed = reporter.take(groups::list(&cluster, &self.state, &self.kind).await?);
            listed.retain(|group| !group.is_internal() && crate::patterns::is_listed(&self.patterns, &group.group));
            let lags = if self.output.needs_rows() { lags(&cluster, &listed).await } else { BTreeMap::new() };

            let mut view = cluster.visibility().await?;
            // With Describe on the cluster, the list has every group.
            view.all_groups |= view.cluster;
            view.all_topics |= !self.output.needs_rows();
            reporter.note_view(view.ignoring_cluster());
            Ok::<_, CliError>((listed, lags))
        })?;

        // Brokers send the type in lowercase. `groups describe` and Kafka's tools capitalize it, like the state.
        for group in &mut listed {
            if let Ok(kind) = one_of(&TYPES, &group.kind) {
                group.kind = kind;
            }
        }

        let rows = Vec::from_iter(listed.iter().map(|listed| Row { listed, lag: lags.get(&listed.group).copied() }));
        let names = || listed.iter().map(|g| g.group.clone()).collect();
        reporter.show("groups", &rows, names, |_, style| table(&rows, style))
    }
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    listed: &'a ListedGroup,
    /// The total lag in records, if it is known.
    lag: Option<i64>,
}

fn table(rows: &[Row<'_>], style: Style) -> Table {
    let mut table = Table::new(&["GROUP", "STATE", "TYPE", "PROTOCOL", ">COORDINATOR", ">LAG"]);
    for Row { listed, lag } in rows {
        table.row([
            listed.group.clone(),
            listed.state.clone(),
            listed.kind.clone(),
            listed.protocol_type.clone(),
            listed.coordinator.to_string(),
            display::or_empty(*lag, |lag| style.grouped(lag)),
        ]);
    }
    table
}

/// Returns the lag of each group for which it is known in every partition.
async fn lags(cluster: &Cluster, listed: &[ListedGroup]) -> BTreeMap<String, i64> {
    let measure = async {
        let described = groups::describe_listed(cluster, listed).await.ok()?;
        let described = Vec::from_iter(described.into_iter().filter_map(|(_, group)| group.ok()));
        let rows = groups::offsets_of(cluster, &described).await.ok()?;
        let total = |rows: Vec<PartitionLag>| rows.first().and(rows.iter().map(|row| row.lag).sum::<Option<i64>>());
        Some(
            described
                .into_iter()
                .zip(rows)
                .filter_map(|(group, rows)| Some((group.group, total(rows.ok()?)?)))
                .collect(),
        )
    };
    tokio::time::timeout(cluster.extend_for_latency(LAG_TIMEOUT), measure).await.ok().flatten().unwrap_or_default()
}
