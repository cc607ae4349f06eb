//! `logbus brokers list`.

use std::collections::{BTreeMap, BTreeSet};

use super::load;
use super::viewed::Viewed;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Format, Listing};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::Cluster;
use logbus_client::shortfall::Partial;
use logbus_model::plural;
use logbus_ops::brokers::{self, BrokerSummary, ClusterSummary};
use logbus_ops::evidence::{Evidence, Missing};
use logbus_ops::load::BrokerLoads;
use logbus_ops::{OpsError, log_dirs};

/// List brokers with their leader and replica counts
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(serde::Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    cluster: &'a ClusterSummary,
    /// The brokers that accept no new replicas.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    cordoned: Vec<i32>,
    /// The release of each broker that reveals it, for the wide table.
    #[serde(skip)]
    releases: BTreeMap<i32, String>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        // Only the wide table has the load and the release, because they need more requests.
        let is_wide = self.output.is_wide() || self.output.is_arranged() || self.output.format == Format::Csv;
        let timeout = self.connect.timeout();
        let operation = |cluster: Cluster| async move {
            let loads = if is_wide { load::alongside(&cluster, timeout, None).await } else { Partial::default() };
            let summary = brokers::list(&cluster).await?;
            let responding =
                summary.brokers.iter().filter(|broker| !broker.log_dirs.is_empty()).map(|broker| broker.id);
            let cordons = log_dirs::cordons(&cluster, &Vec::from_iter(responding)).await.into_iter();
            let cordoned = Vec::from_iter(cordons.filter(|(_, cordon)| cordon.is_whole).map(|(id, _)| id));
            let releases = if is_wide { releases(&cluster, &summary).await } else { BTreeMap::new() };
            Ok::<_, OpsError>((summary, cordoned, releases, loads, cluster.visibility().await?))
        };
        let ((mut cluster, cordoned, releases, loads, visibility), evidence) =
            self.connect.run_with_evidence("querying all brokers", operation)?;
        let (loads, shortfalls) = loads.into_parts();
        // In KRaft mode, Metadata names a random broker.
        cluster.controller = evidence.controller.unwrap_or(-1);
        mark_displaced(&mut cluster, &evidence);
        let names = || cluster.brokers.iter().map(|b| b.id.to_string()).collect();
        let listed = Listed { cluster: &cluster, cordoned, releases };
        let shown = Viewed::new(&listed, visibility, reporter);
        let is_verified = evidence.has_controller() && !shown.partial_view;
        reporter.show("brokers", &shown, names, |wide, style| table(&listed, &loads, is_verified, wide, style))?;
        load::report_missing(reporter, &loads.notes, shortfalls, &evidence);
        Ok(())
    }
}

/// Removes what another broker has reported in the place of one that advertises its address.
fn mark_displaced(summary: &mut ClusterSummary, evidence: &Evidence) {
    for node in &evidence.missing {
        let Missing::Broker { id, is_displaced: true, .. } = node else { continue };
        let Some(broker) = summary.brokers.iter_mut().find(|broker| broker.id == *id) else { continue };

        broker.silent = Some("another broker responds at this address".to_owned());
        broker.bytes = None;
        broker.log_dirs.clear();
    }
}

/// Returns the releases of the brokers that have responded.
async fn releases(cluster: &Cluster, summary: &ClusterSummary) -> BTreeMap<i32, String> {
    let responding = summary.brokers.iter().filter(|broker| !broker.fenced && broker.silent.is_none());
    brokers::releases(cluster, &Vec::from_iter(responding.map(|broker| broker.id))).await
}

/// Returns the STATE cell. Without an active controller the ISR is unknown, so no broker is "ok".
fn state(broker: &BrokerSummary, is_verified: bool) -> String {
    match (broker.fenced, &broker.silent, broker.out_of_sync) {
        (true, ..) => display::fenced(&broker.host).into(),
        (false, Some(cause), _) => format!("unreachable: {cause}"),
        (false, None, 0) if is_verified => "ok".into(),
        (false, None, 0) => "answers".into(),
        (false, None, n) => format!("{} out of sync", plural(n, "replica")),
    }
}

fn table(
    Listed { cluster, cordoned, releases }: &Listed<'_>,
    loads: &BrokerLoads,
    is_verified: bool,
    wide: bool,
    style: Style,
) -> Table {
    let mut columns = vec![">ID", "ADDRESS", "RACK", ">LEADERS", ">REPLICAS", ">SIZE", ">DISK FREE", "STATE"];
    if wide {
        columns.push("LOG DIRS");
        columns.extend(load::COLUMNS);
        columns.push("RELEASE");
    }
    let mut table = Table::new(&columns);
    for b in &cluster.brokers {
        // Brokers do not name their file systems, but directories that share one report the same sizes.
        let disks = BTreeSet::from_iter(b.log_dirs.iter().map(|dir| (dir.total_bytes, dir.usable_bytes)));
        let free: Option<i64> = disks.into_iter().map(|(_, usable_bytes)| usable_bytes).sum();
        let mut row = vec![
            b.id.to_string(),
            display::address(&b.host, b.port),
            b.rack.clone().unwrap_or_default(),
            b.leaders.to_string(),
            b.replicas.to_string(),
            display::or_empty(b.bytes, |bytes| style.size(bytes)),
            display::or_empty(free.filter(|_| !b.log_dirs.is_empty()), |bytes| style.size(bytes)),
            state(b, is_verified) + if cordoned.contains(&b.id) { ", cordoned" } else { "" },
        ];
        if wide {
            row.push(b.log_dirs.iter().map(|d| d.path.as_str()).collect::<Vec<_>>().join(","));
            row.extend(load::cells(loads.of(b.id), style));
            row.push(releases.get(&b.id).cloned().unwrap_or_default());
        }
        table.row(row);
    }
    table
}
