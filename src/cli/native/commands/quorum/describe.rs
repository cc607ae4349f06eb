//! `logbus quorum describe`.

use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_model::plural;
use logbus_ops::migration::{self, Status};
use logbus_ops::quorum::{self, Quorum, Replica};

/// Show the metadata quorum's leader, voters, observers and lag
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let (quorum, nodes) = block_on(async {
            let quorum = quorum::describe_soon(&cluster, side).await?;
            if quorum.is_led() {
                return Ok((quorum, None));
            }
            migration::leaderless_status(&cluster, side, &quorum, None).await.map(|nodes| (quorum, Some(nodes)))
        })??;
        if let Some(nodes) = nodes {
            return self.leaderless(reporter, &quorum, &nodes);
        }
        if self.output.is_table() {
            print_out(&format!(
                "cluster {}   leader {}   epoch {}   high watermark {}   {}\n\n",
                quorum.cluster_id,
                quorum.leader_id,
                quorum.leader_epoch,
                quorum.high_watermark,
                plural(quorum.voters.len(), "voter")
            ))?;
        }
        show(reporter, &quorum)
    }

    /// Prints what is known about a quorum without a leader, then fails.
    fn leaderless(&self, reporter: &mut Reporter, quorum: &Quorum, nodes: &Status) -> Result<(), CliError> {
        if !self.output.is_table() || !quorum.voters.is_empty() {
            show(reporter, quorum)?;
        }
        let hint = nodes.election_hint().unwrap_or_else(|| {
            "start the controllers; `logbus quorum describe --bootstrap-controller HOST:PORT` queries one directly"
                .to_owned()
        });
        Err(CliError::failed(format!("cluster {} has no active controller", quorum.cluster_id))
            .with_exit(Exit::Unreachable)
            .with_hint(hint))
    }
}

fn show(reporter: &mut Reporter, quorum: &Quorum) -> Result<(), CliError> {
    let names = || quorum.voters.iter().map(|voter| voter.id.to_string()).collect();
    reporter.show("quorum", quorum, names, |wide, style| table(quorum, wide, style))
}

fn table(quorum: &Quorum, wide: bool, style: Style) -> Table {
    let mut columns = vec![">NODE", "ROLE", ">END", ">BEHIND", "LAST FETCH", "CAUGHT UP"];
    if wide {
        columns.extend(["DIRECTORY ID", "ENDPOINTS"]);
    }
    let mut table = Table::new(&columns);
    // Use the leader's clock, which may differ from ours. The leader's own row holds its current time.
    let now = quorum.leader().and_then(|leader| leader.last_fetch);
    let ago = |at: Option<i64>| match (at, now) {
        (Some(at), Some(now)) => style.ago(at, now),
        _ => String::new(),
    };
    let mut row = |replica: &Replica, role: &str| {
        let mut row = vec![
            replica.id.to_string(),
            role.to_owned(),
            display::or_empty(Some(replica.log_end_offset).filter(|end| *end >= 0), |end| end.to_string()),
            display::or_empty(quorum.is_led().then(|| quorum.lag(replica)), |lag| lag.to_string()),
            ago(replica.last_fetch),
            ago(replica.last_caught_up),
        ];
        if wide {
            let node = quorum.nodes.iter().find(|node| node.id == replica.id);
            row.push(if replica.directory_id.is_zero() { String::new() } else { replica.directory_id.to_string() });
            row.push(node.map(|node| node.endpoints.join(",")).unwrap_or_default());
        }
        table.row(row);
    };
    for voter in &quorum.voters {
        row(voter, if voter.id == quorum.leader_id { "leader" } else { "voter" });
    }
    quorum.observers.iter().for_each(|observer| row(observer, "observer"));
    table
}
