//! `logbus brokers decommission`.

use std::collections::BTreeSet;

use super::drain::{CommonArgs, distinct};
use crate::actions::{Actions, print_notes, print_warnings};
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::print_out;
use logbus_actions::brokers::{GiveUpPartitions, UnregisterBrokers};
use logbus_actions::configs::AlterConfigs;
use logbus_actions::partitions::Goal;
use logbus_actions::partitions::reassign::named;
use logbus_actions::{Consent, Mode};
use logbus_client::{Capability, Cluster, Topics};
use logbus_model::{SuggestedCommand, Warning};
use logbus_ops::cluster::Side;
use logbus_ops::configs::{Change, Resource};
use logbus_ops::quorum::Quorum;
use logbus_ops::{OpsError, cluster, log_dirs, restart};

const CORDON_CONFIG: &str = "cordoned.log.dirs";

/// Cordon, drain and unregister brokers (exit code 5 if they are empty, but still running)
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker IDs; the brokers may already be down
    #[arg(value_name = "ID", required = true)]
    brokers: Vec<i32>,
    /// Give up the records of the partitions that only these stopped brokers have, and restart those partitions empty
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// What is left to do for the chosen brokers.
struct State {
    running: Vec<i32>,
    /// All running brokers of the cluster.
    live: Vec<i32>,
    /// Those that are running or have replicas.
    to_drain: Vec<i32>,
    to_cordon: Vec<i32>,
    /// Those that are running and cannot be cordoned.
    too_old: Vec<i32>,
    /// It is missing with ZooKeeper, where a stopped broker is gone by itself.
    quorum: Option<Quorum>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let (brokers, CommonArgs { carrying, connect, output, execute, .. }) = (distinct(self.brokers), &self.common);
        if !carrying.waits() {
            return Err(CliError::usage("a decommission has to wait for its drain").with_hint("leave out --no-wait"));
        }
        let state = connect.run(async |cluster| State::read(&cluster, &brokers).await)?;
        let goal = Goal::Drain(state.to_drain.clone());
        if !state.too_old.is_empty() {
            note::warning(&Warning::effect(format!(
                "{} may get new partitions until it stops: cordons need Kafka 4.3",
                named(&state.too_old)
            )));
        }
        state.warn_about_quorum();

        let give_up = || GiveUpPartitions {
            brokers: brokers.clone(),
            accepts_loss: self.accept_loss,
            constraints: carrying.action(goal.clone()).constraints,
        };
        let (loss, restarts) = connect.act(give_up(), Mode::Preview)?;
        if !execute {
            print_warnings(&loss);
            let exit = carrying.preview_after(connect, output, goal, restarts.moves)?.exit;
            if output.is_table() {
                let cordon = (!state.to_cordon.is_empty()).then(|| format!("cordon {}", named(&state.to_cordon)));
                let unregister = state.quorum.as_ref().map(|_| format!("unregister {} once stopped", named(&brokers)));
                let steps = cordon.into_iter().chain(unregister).map(|step| format!("would {step}"));
                let steps = loss.lines.into_iter().chain(steps).map(|line| line + "\n");
                print_out(&format!(
                    "{}Nothing was changed: add --execute to decommission.\n",
                    String::from_iter(steps)
                ))?;
            }
            return Ok(exit);
        }

        // A drain that is impossible must not leave the brokers cordoned, or cost records. It cannot be planned while
        // the restarts of an interrupted run are in progress.
        if !restarts.is_resumed {
            let (preview, _) = connect.act(carrying.action(goal.clone()), Mode::Preview)?;
            preview.blocked.or(preview.denied).map_or(Ok(()), Err)?;
        }
        loss.denied.filter(|_| loss.has_changes).map_or(Ok(()), Err)?;
        self.common.cordon(&state)?;

        let mut actions = Actions::new(output, "move", "partition", false)?;
        let mut to_drain = state.to_drain;
        if loss.has_changes {
            let (report, _) = connect.act(give_up(), Mode::Run(Consent::from_flag(self.accept_loss)))?;
            actions.report_as("give up", &report)?;
            if report.errors().next().is_some() {
                return actions.finish("");
            }
            // An older cluster does not know a stopped broker that has no replica left.
            to_drain = connect.run(async |cluster| State::read(&cluster, &brokers).await)?.to_drain;
        }

        let mut exit = carrying.move_replicas(connect, Goal::Drain(to_drain), &mut actions)?.exit;
        if exit == Exit::Done {
            exit = self.common.unregister(&brokers, &mut actions)?;
        }
        actions.finish("")?;
        Ok(exit)
    }
}

impl CommonArgs {
    fn cordon(&self, state: &State) -> Result<(), CliError> {
        for id in &state.to_cordon {
            let changes = vec![(CORDON_CONFIG.to_owned(), Change::Set("*".to_owned()))];
            let action = AlterConfigs {
                resource: Resource::broker(Some(*id)),
                changes,
                measures_impact: true,
                side: Side::Brokers,
            };
            let (report, _) = self.connect.act(action, Mode::Run(Consent::Absent))?;
            report.errors().next().cloned().map_or(Ok(()), Err)?;
            let unset = SuggestedCommand::new("configs unset").option("--broker", id).arg(CORDON_CONFIG);
            note!("cordoned broker {id}");
            note!("to undo: {}", report.undo_command().unwrap_or(unset));
        }
        Ok(())
    }

    fn unregister(&self, brokers: &[i32], actions: &mut Actions<'_>) -> Result<Exit, CliError> {
        let state = self.connect.run(async |cluster| State::read(&cluster, brokers).await)?;
        // Unregistering none until all have stopped keeps the same command valid.
        if !state.running.is_empty() {
            // A broker that was down at the start has no cordon yet.
            self.cordon(&state)?;
            actions.mark_in_progress();
            actions.print(&format!("drained: no replica is left on {}", named(brokers)))?;
            let then = if state.quorum.is_some() { ", and run this command again to unregister" } else { "" };
            match state.loses_quorum() {
                true => note!("next: remove the voters with `logbus quorum remove` before you stop them"),
                false => note!("next: stop {}{then}", named(&state.running)),
            }
            return Ok(Exit::ConditionFails);
        } else if state.quorum.is_none() {
            // ZooKeeper forgets a stopped broker, so a mistyped ID looks the same.
            let gone = named(brokers);
            let live = named(&state.live);
            return actions.print(&format!("the cluster has no {gone}; it still has {live}")).map(|()| Exit::Done);
        }
        let (report, ()) = self.connect.act(UnregisterBrokers(brokers.to_vec()), Mode::Run(Consent::Given))?;
        report.lines.iter().try_for_each(|line| actions.print(line))?;
        for id in state.voters_among(brokers) {
            note::warning(&Warning::effect(format!(
                "node {id} is still a voter, so the controller quorum tolerates one failure less; replace it, or \
                 run `logbus quorum remove {id}`"
            )));
        }
        Ok(print_notes(&report))
    }
}

impl State {
    async fn read(cluster: &Cluster, brokers: &[i32]) -> Result<State, OpsError> {
        let metadata = cluster.metadata(Topics::All).await?;
        let holders =
            BTreeSet::from_iter(metadata.topics.values().flat_map(|t| &t.partitions).flat_map(|p| &p.replicas));
        let those = |applies: &dyn Fn(&i32) -> bool| Vec::from_iter(brokers.iter().copied().filter(applies));
        let running = those(&|id| metadata.brokers.contains_key(id));
        let to_drain = those(&|id| running.contains(id) || holders.contains(id));
        // An older cluster does not list a stopped broker. Unregistering then shows whether it exists.
        if cluster.supports(Capability::FencedBrokers).await? {
            let listed = cluster::listed_brokers(cluster).await?.nodes;
            if let Some(id) = those(&|id| !to_drain.contains(id) && listed.iter().all(|node| node.id != *id)).first() {
                let hint =
                    "leave it out if it is decommissioned already; `logbus brokers list` shows the others".to_owned();
                return Err(OpsError::Blocked {
                    message: format!("broker {id} is not registered"),
                    details: Vec::new(),
                    hint,
                });
            }
        }
        let mut to_cordon = Vec::new();
        let mut too_old = Vec::new();
        for &id in &running {
            match log_dirs::cordon(cluster, id).await? {
                Some(cordon) => to_cordon.extend((!cordon.is_whole).then_some(id)),
                None => too_old.push(id),
            }
        }
        let live = metadata.brokers.into_keys().collect();
        let quorum = restart::confirmed_quorum(cluster).await?;
        Ok(State { running, live, to_drain, to_cordon, too_old, quorum })
    }

    fn loses_quorum(&self) -> bool {
        self.quorum
            .as_ref()
            .is_some_and(|quorum| restart::live_voters_without(quorum, &self.running) < quorum.majority())
    }

    fn voters_among(&self, nodes: &[i32]) -> Vec<i32> {
        let voters = self.quorum.iter().flat_map(|quorum| &quorum.voters).map(|voter| voter.id);
        voters.filter(|id| nodes.contains(id)).collect()
    }

    fn warn_about_quorum(&self) {
        let voters = self.voters_among(&self.running);
        if !voters.is_empty() {
            let effect = if self.loses_quorum() { "leaves no active controller" } else { "weakens the quorum" };
            note::warning(&Warning::effect(format!(
                "stopping {} {effect}, because the controller runs in the same process",
                named(&voters)
            )));
        }
    }
}
