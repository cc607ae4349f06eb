//! `logbus report failures`.

use serde::Serialize;

use crate::commands::partitions::limits::LimitArgs;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_actions::partitions::reassign::DEFAULT_THROTTLE;
use logbus_client::ErrorKind;
use logbus_client::shortfall::{OptionalRead as _, Part, Shortfall, facts};
use logbus_model::{format, plural};
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::requests;
use logbus_ops::{OpsError, restart};
use logbus_planner::failures::{self, BrokersNeeded, Domain, Loss};
use logbus_planner::{Limits, Load, PlanError, Snapshot, Status};
use logbus_reassignment::Survey;

/// Show what the loss of each broker or rack would do (exit code 5 if it causes an outage)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
OFFLINE and UNDER MIN ISR count partitions, with those that already are. RECOVERY says whether the other brokers could
recreate the lost replicas: the bytes, the time at 50 MB/s per broker, and the fullest disk afterwards.

Examples:
  logbus report failures
  logbus report failures -o wide      also the busiest broker's input afterwards, and the partitions")]
pub(crate) struct Args {
    #[command(flatten)]
    limits: LimitArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Report {
    losses: Vec<Row>,
    brokers_needed: BrokersNeeded,
    /// What could not be checked.
    unknown: Vec<String>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    domain: Domain,
    offline: Vec<String>,
    under_min_isr: Vec<String>,
    quorum_survives: Option<bool>,
    recovery: Recovery,
}

#[derive(Serialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
enum Recovery {
    Possible { bytes: u64, duration_ms: u64, max_disk_percent: Option<f64>, max_bytes_in_per_second: Option<f64> },
    TooFewBrokers { reason: String },
    NoSpace { reason: String },
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let constraints = self.limits.constraints();
        let mut shortfalls = Vec::new();
        let (snapshot, quorum) = self.connect.run(async |cluster| {
            let mut snapshot = Survey { disk_size: constraints.disk_size, ..Survey::default() }.read(&cluster).await?;

            // While a partition moves, it has more replicas than a recovery would have to restore.
            let moving = requests::moving(&cluster, None)
                .await
                .or_partial(&[ErrorKind::Unsupported], Part::Reassignments, "a recovery may copy less than is shown")
                .report_to(&mut shortfalls);
            for partition in snapshot.partitions.iter_mut().filter(|_| !moving.is_empty()) {
                let Some(moving) = moving.get(&(partition.topic.clone(), partition.partition)) else { continue };
                partition.replicas.retain(|replica| replica.is_in_sync || !moving.adding.contains(&replica.broker));
            }
            Ok::<_, OpsError>((snapshot, restart::confirmed_quorum(&cluster).await?))
        })?;

        let row = |domain| Row::of(domain, &snapshot, quorum.as_ref(), &constraints.limits);
        let losses = failures::domains(&snapshot).into_iter().map(row).collect::<Result<Vec<Row>, _>>()?;
        shortfalls.extend(unknown(&snapshot, &losses));
        let needed = failures::brokers_needed(&snapshot, &constraints.limits);
        let report = Report { losses, brokers_needed: needed, unknown: facts(&shortfalls) };

        let names = || report.losses.iter().filter(|row| row.is_outage()).map(Row::name).collect();
        reporter.show("failures", &report, names, |wide, _| table(&report.losses, wide))?;
        if self.output.is_table() && !self.output.is_arranged() {
            let for_disks = needed.for_disks.map_or("unknown".to_owned(), |count| count.to_string());
            print_out(&format!(
                "\nTo recover from the loss of one broker, the cluster needs at least {}:\n\
                 {} for the replication factor, {for_disks} for disk space. CPU and network are not modeled.\n",
                plural(needed.for_replicas.max(needed.for_disks.unwrap_or(0)), "broker"),
                needed.for_replicas,
            ))?;
        }
        shortfalls.into_iter().for_each(|shortfall| reporter.add(shortfall));

        let outages = Vec::from_iter(report.losses.iter().filter(|row| row.is_outage()).map(Row::name));
        if outages.is_empty() {
            return Ok(());
        }
        Err(CliError::failed(format!("each of these losses causes an outage: {}", logbus_actions::list(outages)))
            .with_exit(Exit::ConditionFails)
            .with_hint("-o wide names the partitions"))
    }
}

impl Row {
    fn of(domain: Domain, snapshot: &Snapshot, quorum: Option<&Quorum>, limits: &Limits) -> Result<Row, OpsError> {
        let Loss { offline, under_min_isr, recovery } = failures::loss(snapshot, &domain.brokers, limits);
        let recovery = match recovery {
            Ok(plan) => {
                let left = || plan.brokers.iter().filter(|broker| broker.status != Status::Down);
                let max =
                    |of: fn(&Load) -> Option<f64>| left().filter_map(|broker| of(&broker.after)).max_by(f64::total_cmp);
                Recovery::Possible {
                    bytes: plan.bytes(),
                    duration_ms: plan.duration(DEFAULT_THROTTLE).as_millis() as u64,
                    max_disk_percent: max(|load| load.disk_percent),
                    max_bytes_in_per_second: max(|load| load.bytes_in_per_second),
                }
            }
            Err(error @ PlanError::TooFewBrokers { .. }) => Recovery::TooFewBrokers { reason: error.to_string() },
            Err(error @ PlanError::NoSpace { .. }) => Recovery::NoSpace { reason: error.to_string() },
            Err(error) => return Err(logbus_reassignment::blocked(error)),
        };
        let quorum_survives = quorum.and_then(|quorum| {
            let lost = Vec::from_iter(domain.brokers.iter().copied());
            let survives = restart::live_voters_without(quorum, &lost) >= quorum.majority();
            // No request returns the rack of a controller that is not a broker.
            let are_racks_known = quorum.voters.iter().all(|voter| snapshot.broker(voter.id).is_some());
            (!survives || domain.rack.is_none() || are_racks_known).then_some(survives)
        });
        Ok(Row { domain, offline, under_min_isr, quorum_survives, recovery })
    }

    fn name(&self) -> String {
        let broker = || format!("broker {}", display::ids(&Vec::from_iter(self.domain.brokers.iter().copied())));
        self.domain.rack.as_ref().map_or_else(broker, |rack| format!("rack {rack}"))
    }

    fn is_outage(&self) -> bool {
        !self.offline.is_empty() || !self.under_min_isr.is_empty() || self.quorum_survives == Some(false)
    }
}

fn unknown(snapshot: &Snapshot, losses: &[Row]) -> Vec<Shortfall> {
    let reasons = [
        (snapshot.partitions.iter().any(|p| p.min_isr.is_none()), "min.insync.replicas of some topics cannot be read"),
        (
            snapshot.brokers.iter().any(|broker| broker.status != Status::Down && broker.disks.is_empty()),
            "the disk space of some brokers is unknown: --disk-size sets it",
        ),
        (
            losses.iter().any(|row| row.quorum_survives.is_none()),
            "no request reveals the racks of dedicated controllers or the state of ZooKeeper: check them yourself",
        ),
    ];
    reasons
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, reason)| Shortfall::new(Part::Nodes, reason, ""))
        .collect()
}

fn table(losses: &[Row], wide: bool) -> Table {
    let columns = ["LOSE", ">OFFLINE", ">UNDER MIN ISR", "QUORUM", "RECOVERY", ">MAX IN", "PARTITIONS"];
    let mut table = Table::new(&columns[..if wide { 7 } else { 5 }]);
    for row in losses {
        let (recovery, input) = match &row.recovery {
            Recovery::Possible { bytes, duration_ms, max_disk_percent, max_bytes_in_per_second } => {
                let disk = max_disk_percent.map_or("unknown".to_owned(), |percent| format!("{percent:.0}%"));
                let time = display::duration(std::time::Duration::from_secs(duration_ms / 1000));
                let text = format!("{} in {time}, disk {disk}", format::size(*bytes));
                (if row.offline.is_empty() { text } else { format!("partial: {text}") }, *max_bytes_in_per_second)
            }
            Recovery::TooFewBrokers { .. } => ("too few brokers".to_owned(), None),
            Recovery::NoSpace { .. } => ("not enough disk space".to_owned(), None),
        };
        let quorum = row.quorum_survives.map_or("unknown", |survives| if survives { "survives" } else { "lost" });
        let mut cells = vec![
            row.name(),
            row.offline.len().to_string(),
            row.under_min_isr.len().to_string(),
            quorum.to_owned(),
            recovery,
        ];
        if wide {
            let partitions = logbus_actions::list(row.offline.iter().chain(&row.under_min_isr).cloned());
            cells.extend([display::or_empty(input, format::byte_rate), partitions]);
        }
        table.row(cells);
    }
    table
}
