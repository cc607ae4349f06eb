//! `logbus groups describe`.

use serde::Serialize;

use super::application::Application;
use crate::commands::groups::unreadable;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_client::shortfall::Part;
use logbus_model::plural;
use logbus_ops::OpsError;
use logbus_ops::groups::{self, DescribedGroup, PartitionLag};
use logbus_ops::lag::describe_past_end;

/// Show a group's offsets, lag and members
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Groups to describe, by name or by a pattern with * and ?
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Show members instead of partitions
    #[arg(long)]
    members: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct GroupView {
    #[serde(flatten)]
    group: DescribedGroup,
    /// The framework that the group belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    application: Option<Application>,
    offsets: Vec<PartitionLag>,
    /// Non-empty partitions of the group's topics that have no committed offset and are not assigned to a member.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    uncommitted: Vec<PartitionLag>,
    /// The error, if the offsets could not be fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    offsets_error: Option<String>,
}

impl Args {
    pub(super) fn run(mut self) -> Result<Exit, CliError> {
        self.groups = crate::patterns::groups(&self.connect, self.groups)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let wanted = self.groups.clone();
        let shown = self.connect.run(async |cluster| {
            let mut shown: Vec<GroupView> = Vec::new();
            for (name, described) in groups::describe_any(&cluster, &wanted).await? {
                match described {
                    Ok(group) => {
                        let (all, offsets_error) = match groups::all_partition_offsets(&cluster, &group).await {
                            Ok(offsets) => (offsets, None),
                            Err(e) => {
                                let why = e.to_string();
                                reporter.add(groups::unreadable(&name, e));
                                (Vec::new(), Some(why))
                            }
                        };
                        if let Some(error) = unreadable::partitions(&name, &all) {
                            reporter.add_error(Part::Partitions, error);
                        }
                        let (offsets, others): (Vec<_>, Vec<_>) = all.into_iter().partition(PartitionLag::is_of_group);
                        let uncommitted = others.into_iter().filter(|row| row.lag.is_some_and(|lag| lag > 0)).collect();
                        let application = Application::of(&group, &offsets);
                        shown.push(GroupView { group, application, offsets, uncommitted, offsets_error });
                    }
                    Err(e) => reporter.add(groups::unreadable(&name, e)),
                }
            }
            if !shown.is_empty() {
                reporter.note_view(cluster.visibility().await?.ignoring_cluster().ignoring_groups());
            }
            Ok::<_, OpsError>(shown)
        })?;
        let names = || shown.iter().map(|s| s.group.group.clone()).collect();
        let pages = |wide| shown.iter().map(|s| details(s, self.members, wide)).collect::<Vec<_>>().join("\n");
        let rows =
            |wide, style| if self.members { member_table(&shown, wide) } else { offset_table(&shown, wide, style) };
        reporter.show_pages("described-groups", &shown, names, pages, rows)?;
        reporter.set_has_result(!shown.is_empty());
        Ok(())
    }
}

fn details(shown: &GroupView, members: bool, wide: bool) -> String {
    let group = &shown.group;
    let lag: Option<i64> = shown.offsets.iter().chain(&shown.uncommitted).filter_map(|o| o.lag).reduce(|a, b| a + b);
    let at_least = if lag.is_some() && shown.offsets.iter().any(PartitionLag::is_unknown) { "at least " } else { "" };
    let mut text = format!(
        "{}   {}   {}   {}   lag {at_least}{}   coordinator {} ({})\n\n",
        cell(&group.group),
        group.state,
        group.kind.to_lowercase(),
        plural(group.members.len(), "member"),
        display::or_empty(lag, display::count),
        group.coordinator,
        group.coordinator_address,
    );
    let one = std::slice::from_ref(shown);
    let table = if members { member_table(one, wide) } else { offset_table(one, wide, Style::Human) };
    if table.is_empty() {
        text.push_str(match shown.offsets_error {
            _ if members => "no members\n",
            Some(_) => "offsets are unavailable\n",
            None => "no committed offsets\n",
        });
    } else {
        // Drop the GROUP column, because the heading names the group.
        let columns: Vec<usize> = (1..table.headers().count()).collect();
        text.push_str(&table.with_columns(&columns).render());
    }
    if !members {
        remarks(shown).iter().for_each(|remark| text.push_str(&format!("{remark}\n")));
    }
    text.extend(shown.application.as_ref().map(Application::description));
    text
}

/// Returns notes on conditions that the table does not show.
fn remarks(shown: &GroupView) -> Vec<String> {
    let mut remarks = Vec::new();
    for row in &shown.uncommitted {
        let records = plural(display::grouped(row.lag.unwrap_or_default()), "record");
        remarks.push(format!("{}-{}: {records}, no committed offset", row.topic, row.partition));
    }
    for row in &shown.offsets {
        let Some(position) = row.position() else { continue };
        let partition = format!("{}-{}", row.topic, row.partition);
        if let Some(committed) = position.committed.filter(|_| position.is_past_end()) {
            remarks.push(format!("{partition}: {}", describe_past_end(committed, position.end)));
        }
        if position.deleted_unread() > 0 {
            remarks.push(format!(
                "{partition}: {} deleted before being consumed",
                plural(display::grouped(position.deleted_unread()), "record")
            ));
        }
    }
    remarks
}

fn host(text: &str) -> String {
    text.trim_start_matches('/').to_owned()
}

fn offset_table(all: &[GroupView], wide: bool, style: Style) -> Table {
    let mut columns = vec!["GROUP", "TOPIC", ">P", ">COMMITTED", ">END", ">LAG", "CLIENT", "HOST"];
    if wide {
        columns.extend([">START", ">EPOCH", "MEMBER"]);
    }
    let mut table = Table::new(&columns);
    for (shown, o) in all.iter().flat_map(|shown| shown.offsets.iter().map(move |o| (shown, o))) {
        let member = o.member.and_then(|index| shown.group.members.get(index));
        let end = o.reason().unwrap_or_else(|| display::or_empty(o.end, |n| style.grouped(n)));
        let mut row = vec![
            shown.group.group.clone(),
            o.topic.clone(),
            o.partition.to_string(),
            display::or_empty(o.committed, |n| style.grouped(n)),
            end,
            display::or_empty(o.lag, |n| style.grouped(n)),
            member.map_or_else(String::new, |m| m.client_id.clone()),
            member.map_or_else(String::new, |m| host(&m.host)),
        ];
        if wide {
            row.push(display::or_empty(o.start, |n| style.grouped(n)));
            row.push(display::or_empty(o.leader_epoch, |e| e.to_string()));
            row.push(member.map_or_else(String::new, |m| m.id.clone()));
        }
        table.row(row);
    }
    table
}

fn member_table(all: &[GroupView], wide: bool) -> Table {
    let mut columns = vec!["GROUP", "MEMBER", "CLIENT", "HOST", ">PARTITIONS", "ASSIGNMENT"];
    if wide {
        columns.extend(["INSTANCE", ">EPOCH"]);
    }
    let mut table = Table::new(&columns);
    for (group, m) in all.iter().flat_map(|shown| shown.group.members.iter().map(move |m| (&shown.group, m))) {
        let assigned: Vec<String> = m.assignment.iter().map(|(topic, p)| format!("{topic}-{p}")).collect();
        let mut row = vec![
            group.group.clone(),
            m.id.clone(),
            m.client_id.clone(),
            host(&m.host),
            assigned.len().to_string(),
            assigned.join(","),
        ];
        if wide {
            row.push(m.instance_id.clone().unwrap_or_default());
            row.push(display::or_empty(m.epoch, |e| e.to_string()));
        }
        table.row(row);
    }
    table
}
