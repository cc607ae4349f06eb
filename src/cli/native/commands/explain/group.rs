//! `logbus explain group`.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::commands::groups::unreadable;
use crate::connection::ConnectionArgs;
use crate::decoding::Decoding;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::patterns;
use crate::reporter::Reporter;
use crate::table::Table;
use crate::wrap::wrapped;
use logbus_actions::next_with_connection_options;
use logbus_cli_common::terminal::cell;
use logbus_client::Cluster;
use logbus_client::shortfall::Part;
use logbus_findings::Next;
use logbus_transfer::browse::View;
use logbus_watch::explanation::{self, Explanation, LATER_RECORD, Observed, rebalance_table};

/// Show why a group rebalances or does not advance
///
/// The history covers the last hour, and needs the Read ACL on __consumer_offsets.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Group of any type, by name or by a pattern with * and ?
    group: String,
    /// How long to watch the group's offsets
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = display::parse_duration)]
    sample: Duration,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    decoding: Decoding,
    #[command(flatten)]
    output: Listing,
}

/// The explanation, with its next command as the user can type it.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    explanation: &'a Explanation,
    next: Option<String>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let groups = patterns::groups(&self.connect, vec![self.group.clone()])?;
        patterns::for_each(&groups, &self.output, |group| {
            Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(group, reporter))
        })
    }

    fn report(&self, group: &str, reporter: &mut Reporter) -> Result<(), CliError> {
        let decoder = self.decoding.decoder(&self.connect)?;
        let has_schemas = decoder.has_schemas();
        let view = View::new(Arc::new(decoder), "", 0).map_err(CliError::failed)?;
        let policy = self.connect.lag_policy_with_connect()?;
        let observe = |cluster: Cluster| async move {
            let observed = explanation::observe(&cluster, group, self.sample, &policy, &view, has_schemas).await?;
            Ok::<_, CliError>((observed, cluster.visibility().await?))
        };
        let ((Observed { explanation, lags, shortfalls }, visibility), evidence) =
            self.connect.run_with_evidence("watching the group", observe)?;

        reporter.add_evidence(&evidence);
        reporter.note_view(visibility.ignoring_cluster().ignoring_groups());
        let partitions = lags.iter().flat_map(|row| &row.partitions).map(|p| &p.standing);
        if let Some(error) = unreadable::partitions(group, partitions) {
            reporter.add_error(Part::Partitions, error);
        }
        shortfalls.into_iter().for_each(|shortfall| reporter.add(shortfall));

        let options = self.connect.typed_options();
        let next = explanation.next.as_ref().map(|next| next_with_connection_options(next, &options));
        let document = Document { explanation: &explanation, next };
        let names = || vec![group.to_owned()];
        let page = |wide| page(&document, wide);
        reporter.show_pages("group-explanation", &document, names, page, |_, _| table(&explanation))
    }
}

fn page(Document { explanation, next }: &Document<'_>, wide: bool) -> String {
    let mut text: String = explanation.observations.iter().map(|each| wrapped("", &each.text, 2)).collect();
    for stuck in &explanation.stuck_partitions {
        let size = display::size(stuck.value_size as i64);
        text.push_str(&format!("\n{}:\n", cell(&stuck.sentence())));
        text.push_str(&format!("  key: {}\n", cell(stuck.key.as_deref().unwrap_or("null"))));
        text.push_str(&format!("  value ({size}): {}\n", cell(stuck.value.as_deref().unwrap_or("null"))));
        text.extend(stuck.value_error.iter().map(|reason| format!("  cannot be decoded: {}\n", cell(reason))));
    }
    if !explanation.stuck_partitions.is_empty() {
        text.extend([LATER_RECORD, "\n"]);
    }
    if let Some(rebalances) = explanation.rebalances.as_ref().filter(|all| wide && !all.is_empty()) {
        text.push_str(&format!("\n{}", rebalance_table(rebalances).render()));
    }
    let has_command = explanation.next.as_ref().is_some_and(Next::has_command);
    match next {
        Some(command) if has_command => text.push_str(&format!("next: {}\n", cell(command))),
        Some(advice) => text.push_str(&wrapped("next: ", advice, 6)),
        None => {}
    }
    text
}

fn table(explanation: &Explanation) -> Table {
    let mut table = Table::new(&["KIND", "OBSERVATION"]);
    explanation.observations.iter().for_each(|each| table.row([each.kind.to_owned(), each.text.clone()]));
    table
}
