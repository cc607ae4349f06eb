//! Runs the actions of `top` with the same checks, messages and undo files as the equivalent commands.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::drain::DrainWatcher;
use crate::brokers::throttle as rates;
use crate::display;
use crate::error::CliError;
use crate::groups::{delete as group, reset_offsets, undo_hint};
use crate::partitions::{carry_out, elect};
use crate::style::Style;
use crate::table::{Side, Table};
use crate::topics::{delete as topic, refusal_of};
use logbus_client::{At, Cluster};
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::elections::{self, ElectionOutcome, ElectionType};
use logbus_ops::groups::reset::{self, Scope};
use logbus_ops::workflows::drain;
use logbus_ops::workflows::offset_reset::{self, ActiveMembers};
use logbus_ops::workflows::topic_deletion::TopicDeletion;

use logbus_ops::reassign::apply::{self, Order};
use logbus_ops::reassign::throttle::{self, Limits};
use logbus_ops::reassign::{name, requests};
use logbus_ops::topics::busy::busy;
use logbus_ops::{OpsError, groups, topics, undo};
use logbus_tui::acts::{Act, Foreseen, Operator, Plan, ResetTo, Sheet, Told};

/// Previews and runs the actions that the user selects in `top`.
pub(super) struct Hands {
    cluster: Cluster,
    /// Connection options to append to suggested commands.
    options: String,
    /// The replication throttle of a drain, in bytes per second.
    throttle: u64,
    drains: Arc<DrainWatcher>,
}

impl Hands {
    pub(super) fn new(cluster: Cluster, options: String, throttle: u64) -> Hands {
        Hands { cluster, options, throttle, drains: Arc::default() }
    }

    pub(super) fn drains(&self) -> Arc<DrainWatcher> {
        Arc::clone(&self.drains)
    }
}

impl Operator for Hands {
    async fn foresee(&self, act: Act) -> Told<Foreseen> {
        let Found { says, table, plan } = look_up(&self.cluster, &act, self.throttle).await.map_err(|e| e.lines())?;
        let command = on_cluster(&command(&act, self.throttle), &self.options);
        Ok(Foreseen { act, says, sheet: table.map(sheet).unwrap_or_default(), command, plan })
    }

    async fn carry_out(&self, foreseen: Foreseen) -> Told<Vec<String>> {
        carry_out_on(self, &foreseen.act, foreseen.plan).await.map_err(|e| e.lines())
    }
}

fn sheet(table: Table) -> Sheet {
    let (columns, rows) = table.into_parts();
    Sheet { columns: columns.into_iter().map(|(name, side)| (name, side == Side::Right)).collect(), rows }
}

/// Returns the equivalent command, without connection options.
fn command(act: &Act, throttle: u64) -> SuggestedCommand {
    let new = SuggestedCommand::new;
    match act {
        Act::Elect(topic, partition) => new("partitions elect").arg(place(topic, *partition)),
        Act::DeleteTopic(topic) => new("topics delete").arg(topic).flag("--yes"),
        Act::ResetOffsets(group, to) => {
            let reset = new("groups reset-offsets").arg(group).flag("--all-topics");
            let reset = match to {
                ResetTo::Earliest => reset.flag("--to-earliest"),
                ResetTo::Latest => reset.flag("--to-latest"),
                ResetTo::Time(time) => reset.option("--to-datetime", time),
            };
            reset.flag("--execute")
        }
        Act::DeleteGroup(group) => new("groups delete").arg(group).flag("--yes"),
        Act::Drain(broker) => new("brokers drain").arg(broker).option("--throttle", rate(throttle)).flag("--execute"),
        Act::CancelMoves(None) => new("partitions reassign cancel").flag("--yes"),
        Act::CancelMoves(Some((topic, partition))) => {
            new("partitions reassign cancel").option("--partition", place(topic, Some(*partition))).flag("--yes")
        }
        Act::ClearThrottles => new("brokers throttle").flag("--clear"),
    }
}

/// Adds the connection options to a command. They go before any `--`, after which they would be parsed as names.
pub(super) fn on_cluster(command: &SuggestedCommand, options: &str) -> String {
    let line = command.to_string();
    match line.split_once(" -- ").filter(|(before, _)| !before.contains('\'')) {
        Some((before, names)) => format!("{before}{options} -- {names}"),
        None => line + options,
    }
}

/// Formats a rate without rounding, in the syntax of `--throttle`.
fn rate(bytes: u64) -> String {
    if bytes.is_multiple_of(1_000_000) { format!("{}MB", bytes / 1_000_000) } else { bytes.to_string() }
}

/// Formats a topic or partition as a command argument.
fn place(topic: &str, partition: Option<i32>) -> String {
    partition.map_or_else(|| topic.to_owned(), |partition| format!("{topic}:{partition}"))
}

/// The preview of an action.
struct Found {
    says: Vec<String>,
    table: Option<Table>,
    plan: Option<Plan>,
}

async fn look_up(cluster: &Cluster, act: &Act, drain_rate: u64) -> Result<Found, CliError> {
    match act {
        Act::Elect(topic, partition) => {
            let wanted = elect::expand(cluster, &[place(topic, *partition)]).await?;
            let foreseen = elections::foresee(cluster, ElectionType::Preferred, Some(&wanted)).await?;
            let led = foreseen.iter().filter(|e| e.outcome == ElectionOutcome::WouldElect).count();
            let says = match led {
                0 => "no partition would get a new leader".to_owned(),
                n => format!("{n} of {} would get a new leader", plural(foreseen.len(), "partition")),
            };
            let plan = (led > 0).then_some(Plan::AsOrdered);
            Ok(Found { says: vec![says], table: Some(elect::table(&foreseen)), plan })
        }
        Act::DeleteTopic(name) => {
            let listed = topics::list(cluster, true, true).await?;
            let found = listed.iter().find(|t| t.name == *name).ok_or_else(|| topic::not_there(name))?;
            let written = busy(cluster, std::slice::from_ref(name)).await?;
            let says = std::iter::once(topic::would_delete(found)).chain(written.iter().map(topic::warning));
            Ok(Found { says: says.collect(), table: None, plan: Some(Plan::AsOrdered) })
        }
        Act::ResetOffsets(group, to) => {
            let plan = offset_reset::plan(cluster, group, &Scope::Committed, &target(to)?).await?;
            let changes = plan.moves.iter().any(|m| m.change() != Some(0));
            let mut says = vec![format!("would {}", reset_offsets::what(&plan))];
            // Show the plan even if the group is active, so that the user can review it before stopping the consumers.
            let blocked = reset::movable(cluster, group).await.err();
            let is_free = blocked.is_none();
            says.extend(blocked.into_iter().flat_map(|error| CliError::from(error).lines()));
            let table = Some(reset_offsets::table(&plan, Style::Human));
            Ok(Found { says, table, plan: (changes && is_free).then_some(Plan::Offsets(plan)) })
        }
        Act::DeleteGroup(name) => {
            let foretold = group::foretell(cluster, std::slice::from_ref(name)).await?;
            let says = foretold.into_iter().map(|(_, told)| told).collect::<Result<_, _>>()?;
            Ok(Found { says, table: None, plan: Some(Plan::AsOrdered) })
        }
        Act::Drain(broker) => {
            let plan = drain::plan(cluster, *broker).await.map_err(OpsError::from)?;
            if plan.moves.is_empty() {
                return Ok(Found { says: vec!["No reassignment is needed.".to_owned()], table: None, plan: None });
            }
            let speed = format!("replication is throttled to {}/s per broker (top --throttle)", rate(drain_rate));
            let says = vec![carry_out::sum(&plan), speed];
            Ok(Found { says, table: Some(carry_out::table(&plan, Style::Human)), plan: Some(Plan::Replicas(plan)) })
        }
        Act::CancelMoves(partition) => {
            let moving = requests::moving(cluster, only(partition).as_ref()).await?;
            let says = match moving.len() {
                0 => "No reassignment is in progress.".to_owned(),
                1 => "would cancel 1 reassignment and keep the original replicas".to_owned(),
                n => format!("would cancel {n} reassignments and keep the original replicas"),
            };
            let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING"]);
            for ((topic, partition), m) in &moving {
                let [replicas, adding, removing] = [&m.replicas, &m.adding, &m.removing].map(|ids| display::ids(ids));
                table.row([topic.clone(), partition.to_string(), replicas, adding, removing]);
            }
            let plan = (!moving.is_empty()).then_some(Plan::AsOrdered);
            Ok(Found { says: vec![says], table: Some(table), plan })
        }
        Act::ClearThrottles => {
            let (scope, silent) = throttle::release(cluster, &[], &[], true).await?;
            let is_set = scope != Limits::default();
            let says = if is_set { rates::released(&scope, true) } else { "No throttle is set.".to_owned() };
            let untold = rates::untold(&silent, "did not report its throttle", "--clear");
            let says = std::iter::once(says).chain(untold.flat_map(|(_, error)| error.lines())).collect();
            Ok(Found { says, table: None, plan: is_set.then_some(Plan::AsOrdered) })
        }
    }
}

fn target(to: &ResetTo) -> Result<reset::ResetTo, CliError> {
    Ok(match to {
        ResetTo::Earliest => reset::ResetTo::Earliest,
        ResetTo::Latest => reset::ResetTo::Latest,
        ResetTo::Time(text) => {
            let time = display::parse_time(text, TimestampMs::now().0).map_err(CliError::usage)?;
            reset::ResetTo::Time(TimestampMs(time))
        }
    })
}

fn only(partition: &Option<At>) -> Option<BTreeSet<At>> {
    partition.clone().map(|at| BTreeSet::from([at]))
}

/// Runs an action. The first line of the result is the summary.
async fn carry_out_on(hands: &Hands, act: &Act, plan: Option<Plan>) -> Result<Vec<String>, CliError> {
    let cluster = &hands.cluster;
    match (act, plan) {
        (Act::Elect(topic, partition), _) => {
            let wanted = elect::expand(cluster, &[place(topic, *partition)]).await?;
            let elections = elections::elect(cluster, ElectionType::Preferred, Some(&wanted)).await?;
            let led = elections.iter().filter(|e| e.outcome == ElectionOutcome::Elected).count();
            let mut refused = elections.iter().filter_map(elect::refusal_of);
            match led {
                0 => match refused.next() {
                    Some(error) => Err(error),
                    None => Ok(vec![format!("{} is already led by the preferred replicas", place(topic, *partition))]),
                },
                n => {
                    let led =
                        format!("elected a new leader for {n} of {} of {topic}", plural(elections.len(), "partition"));
                    Ok(std::iter::once(led).chain(refused.flat_map(|error| error.lines())).collect())
                }
            }
        }
        (Act::DeleteTopic(name), _) => {
            let deletion = TopicDeletion::run(cluster, std::slice::from_ref(name)).await?;
            for outcome in &deletion.outcomes {
                outcome.result.as_ref().map_err(|refusal| refusal_of("delete", name, refusal))?;
            }
            let back = deletion.recreated(cluster).await;
            let back = back.iter().flat_map(|back| topic::is_back(back).lines());
            Ok(std::iter::once(format!("deleted topic {name}")).chain(back).collect())
        }
        (Act::ResetOffsets(group, _), Some(Plan::Offsets(plan))) => {
            let changed = offset_reset::apply(cluster, &plan, ActiveMembers::Reject, None).await?;
            Ok(vec![format!("reset group {group}: {}", reset_offsets::what(&plan)), undo_hint(&changed.undo_file)])
        }
        (Act::DeleteGroup(name), _) => {
            for outcome in groups::delete(cluster, std::slice::from_ref(name)).await? {
                outcome.result.map_err(|refusal| group::stays(name, &refusal))?;
            }
            Ok(vec![format!("deleted group {name}")])
        }
        (Act::Drain(broker), Some(Plan::Replicas(plan))) => {
            let file = undo::file("drain");
            let back = format!("to undo: {}", SuggestedCommand::new("partitions reassign apply").arg(file.display()));
            match apply::start(cluster, &plan, Order { throttle: Some(hands.throttle), undo: &file }).await {
                Ok(throttle) => {
                    let mut lines = vec![format!("draining broker {broker}: {}", carry_out::sum(&plan)), back];
                    let status = SuggestedCommand::new("partitions reassign status").arg(file.display());
                    let watching = throttle.map(|throttle| hands.drains.watch(cluster, plan, throttle, file));
                    lines.push(match watching {
                        Some(Ok(())) => {
                            format!(
                                "top removes the throttle when the drain finishes; if you quit earlier, run: {status}"
                            )
                        }
                        _ => format!("to remove the throttle when the drain finishes, run: {status}"),
                    });
                    Ok(lines)
                }
                Err(error) if file.exists() => {
                    let error = CliError::from(error);
                    let details = error.lines().into_iter().skip(1).chain([back]).collect();
                    Err(error.with_details(details))
                }
                Err(error) => Err(error.into()),
            }
        }
        (Act::CancelMoves(partition), _) => {
            let prior = hands.drains.prior_throttles();
            let (stopped, cleared) = apply::cancel(cluster, only(partition).as_ref(), prior.as_ref()).await?;
            let names: Vec<String> = stopped.iter().map(name).collect();
            let said = match &names[..] {
                [] => "No reassignment is in progress.".to_owned(),
                [one] => format!("cancelled the reassignment of {one}"),
                all => format!("cancelled {} reassignments", all.len()),
            };
            Ok(std::iter::once(said).chain(carry_out::words_of(&cleared)).collect())
        }
        (Act::ClearThrottles, _) => {
            hands.drains.stop();
            let (scope, silent) = throttle::release(cluster, &[], &[], false).await?;
            let untold = rates::untold(&silent, "may still be throttled", "--clear");
            let untold = untold.flat_map(|(_, error)| error.lines());
            Ok(std::iter::once(rates::released(&scope, false)).chain(untold).collect())
        }
        (Act::ResetOffsets(..) | Act::Drain(_), _) => {
            Err(CliError::failed("the action has no plan, so nothing was changed"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_suggested_command_parses() {
        let reset = |to| Act::ResetOffsets("billing".into(), to);
        let acts = [
            Act::Elect("clicks".into(), None),
            Act::Elect("clicks".into(), Some(3)),
            Act::DeleteTopic("clicks".into()),
            reset(ResetTo::Earliest),
            reset(ResetTo::Latest),
            reset(ResetTo::Time("-2h".into())),
            Act::DeleteGroup("billing".into()),
            Act::DeleteGroup("--billing".into()),
            Act::Drain(3),
            Act::CancelMoves(None),
            Act::CancelMoves(Some(("clicks".into(), 3))),
            Act::ClearThrottles,
        ];
        for act in acts {
            let line = on_cluster(&command(&act, 50_000_000), " -b localhost:9092");
            let read = crate::app::command().try_get_matches_from(line.split(' '));
            assert!(read.is_ok(), "{line}: {}", read.unwrap_err());
        }
        let line = |name: &str| on_cluster(&command(&Act::DeleteGroup(name.into()), 1), " -b host:1");
        assert_eq!(line("a -- b"), "logbus groups delete 'a -- b' --yes -b host:1");
        assert_eq!(line("-a"), "logbus groups delete --yes -b host:1 -- -a");
    }
}
