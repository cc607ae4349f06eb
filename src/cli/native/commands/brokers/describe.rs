//! `logbus brokers describe`.

use serde::Serialize;

use super::load;
use super::viewed::Viewed;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::{Cluster, ErrorKind};
use logbus_ops::brokers::{self, BrokerSummary};
use logbus_ops::isr::{self, OutOfSync};
use logbus_ops::load::BrokerLoad;
use logbus_ops::log_dirs::{self, LogDirDescription};

/// Show a broker's address, load, log directories and out-of-sync replicas
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker ID
    #[arg(value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct BrokerDescription {
    #[serde(flatten)]
    broker: BrokerSummary,
    log_dirs: Vec<LogDirDescription>,
    out_of_sync_replicas: Vec<OutOfSync>,
    load: Option<BrokerLoad>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let id = self.broker;
        let timeout = self.connect.timeout();
        let (described, loads, visibility) = self.connect.run(|cluster| async move {
            let mut described = describe(&cluster, id).await?;
            let loads = if described.broker.fenced {
                Default::default()
            } else {
                load::alongside(&cluster, timeout, Some(id)).await
            };
            described.load = loads.value().of(id).cloned();
            Ok::<_, CliError>((described, loads, cluster.visibility().await?))
        })?;
        reporter.take(loads);
        let shown = Viewed::new(&described, visibility, reporter);
        let names = || vec![id.to_string()];
        reporter.show_pages(
            "broker",
            &shown,
            names,
            |_| text(&described),
            |_, style| log_dirs_table(&described, style),
        )?;
        Ok(())
    }
}

async fn describe(cluster: &Cluster, id: i32) -> Result<BrokerDescription, CliError> {
    let all = brokers::list(cluster).await?;
    let known: Vec<String> = all.brokers.iter().map(|broker| broker.id.to_string()).collect();
    let mut broker = all.brokers.into_iter().find(|broker| broker.id == id).ok_or_else(|| {
        CliError::failed(format!("broker {id} is not registered (registered brokers: {})", known.join(", ")))
            .with_hint("`logbus isr` shows replicas that are still assigned to a removed broker")
    })?;
    // The log directories are reported in full in a separate field.
    broker.log_dirs.clear();
    let directories = if broker.fenced { None } else { log_dirs::describe(cluster, &[id]).await.remove(&id) };
    let mut out_of_sync = isr::out_of_sync(cluster, None).await?.best_effort();
    out_of_sync.retain(|replica| replica.replica == id);
    // The note about the partial view explains a denial.
    let directories = directories.filter(|found| !found.as_ref().is_err_and(|e| e.kind() == ErrorKind::Denied));
    let log_dirs = directories.transpose()?.unwrap_or_default();
    Ok(BrokerDescription { broker, log_dirs, out_of_sync_replicas: out_of_sync, load: None })
}

fn log_dirs_table(described: &BrokerDescription, style: Style) -> Table {
    let mut table = Table::new(&["DIR", ">REPLICAS", ">SIZE", ">DISK", ">DISK FREE", "STATE"]);
    for dir in &described.log_dirs {
        table.row([
            dir.path.clone(),
            dir.replicas.len().to_string(),
            style.size(dir.replicas.iter().map(|r| r.size).sum()),
            display::or_empty(dir.total_bytes, |bytes| style.size(bytes)),
            display::or_empty(dir.usable_bytes, |bytes| style.size(bytes)),
            if dir.error.is_ok() { "ok".to_owned() } else { dir.error.message().to_owned() },
        ]);
    }
    table
}

fn text(described: &BrokerDescription) -> String {
    let b = &described.broker;
    let rack = b.rack.as_ref().map(|rack| format!("   rack {rack}")).unwrap_or_default();
    let state = if b.fenced { display::fenced(&b.host) } else { "active" };
    let address = if b.host.is_empty() { String::new() } else { format!("   {}", display::address(&b.host, b.port)) };
    let mut text = format!(
        "broker {}{address}{rack}   {state}   leaders {}   replicas {}   {} out of sync\n",
        b.id, b.leaders, b.replicas, b.out_of_sync
    );
    for line in described.load.iter().flat_map(BrokerLoad::summary) {
        text.push_str(&format!("{line}\n"));
    }
    if !described.log_dirs.is_empty() {
        text.push_str(&format!("\n{}", log_dirs_table(described, Style::Human).render()));
    }
    if !described.out_of_sync_replicas.is_empty() {
        let mut table = Table::new(&["OUT OF SYNC", ">P", ">LEADER", ">BEHIND REC", ">BEHIND BYTES"]);
        for f in &described.out_of_sync_replicas {
            table.row([
                f.topic.clone(),
                f.partition.to_string(),
                display::or_empty(f.leader, |id| id.to_string()),
                display::or_empty(f.behind_records, |records| records.to_string()),
                display::or_empty(f.behind_bytes, display::size),
            ]);
        }
        text.push_str(&format!("\n{}", table.render()));
    }
    text
}
