//! Migrates a cluster between Apache Kafka and logbus, one node at a time.

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook, leaders};
use crate::hook::Hook;
use logbus_actions::{ActionError, list};
use logbus_client::Cluster;
use logbus_model::plural;
use logbus_ops::migration::{self, Finding, Software, Status};

/// The checks of `logbus migrate`. The caller provides them, because they need the broker's code to read its files.
pub trait Checks {
    /// Describes the nodes. Fails without an active controller.
    fn status(&self, cluster: &Cluster) -> impl Future<Output = Result<Status>>;

    /// Returns the failed checks.
    fn blockers(&self, cluster: &Cluster, status: &Status, to: Software) -> impl Future<Output = Result<Vec<Finding>>>;
}

/// Switches each node's software.
pub struct Migrate<C> {
    /// The new software.
    pub to: Software,
    /// The commands that stop and that start `$SOFTWARE` on node `$ID`. A preview needs none.
    pub hooks: Option<(Hook, Hook)>,
    /// The maximum number of nodes to switch.
    pub steps: Option<usize>,
    /// The checks.
    pub checks: C,
}

impl<C: Checks> Runbook for Migrate<C> {
    const NAME: &str = "migrate";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let to = self.to;
        let status = self.checks.status(&run.cluster()).await?;
        let blockers = self.checks.blockers(&run.cluster(), &status, to).await?;
        for Finding { check, nodes, detail, hint, .. } in &blockers {
            let nodes = nodes.iter().map(|id| format!("node {id}: ")).collect::<Vec<_>>().concat();
            run.found(format!("{check}: {nodes}{detail}"));
            hint.iter().for_each(|hint| run.next(hint));
        }
        if !blockers.is_empty() {
            return Ok(Outcome::Unresolved.because(format!("the cluster cannot move to {to} yet")));
        }
        let steps = migration::plan(&status, to).steps;
        let nodes: Vec<i32> = steps.iter().take(self.steps.unwrap_or(usize::MAX)).map(|step| step.node).collect();
        let remaining = match steps.len() - nodes.len() {
            0 => format!("every node runs {to}"),
            count => format!("{} left on {}", plural(count, "node"), to.other()),
        };
        if nodes.is_empty() {
            return Ok(Outcome::Healthy.because(remaining));
        }
        let _lock = super::broker_restart::lock(run).await?;
        for id in &nodes {
            self.switch(run, *id).await?;
        }
        leaders::restore(run).await?;
        let nodes = plural(nodes.len(), "node");
        Ok(match run.execute {
            true => Outcome::Fixed.because(format!("moved {nodes} to {to}; {remaining}")),
            false => Outcome::Preview.because(format!("move {nodes} to {to}; nothing was changed")),
        })
    }
}

impl<C: Checks> Migrate<C> {
    async fn switch(&self, run: &mut Run<'_>, id: i32) -> Result<()> {
        let from = self.to.other();
        let to = self.to;
        let Some((stop, start)) = &self.hooks else {
            return match run.execute {
                true => Err(ActionError::usage("a migration needs --stop-with and --start-with").into()),
                false => run.begin(format!("stop {from} on node {id}, and start {to}")).map(drop),
            };
        };
        let runs_new = |status: &Status| status.nodes.iter().any(|node| node.id == id && node.software == Some(to));
        let status = self.checks.status(&run.cluster()).await?;
        if runs_new(&status) {
            run.note(format!("node {id} already runs {to}"));
            return Ok(());
        }
        if not_ready(&status).is_some() {
            run.wait("every node is in sync", async |cluster| Ok(not_ready(&self.checks.status(cluster).await?)))
                .await?;
        }
        let node = id.to_string();
        run.hook(&format!("stop {from} on node {id}"), stop, &[("ID", &node), ("SOFTWARE", variable(from))]).await?;
        run.unfinished = Some((LineKind::Undo, format!("stop {to} on node {id}, and start {from}")));
        run.hook(&format!("start {to} on node {id}"), start, &[("ID", &node), ("SOFTWARE", variable(to))]).await?;
        run.wait(&format!("node {id} runs {to} and every node is in sync"), async |cluster| {
            let status = self.checks.status(cluster).await?;
            Ok(not_ready(&status).or_else(|| (!runs_new(&status)).then(|| format!("node {id} does not run {to}"))))
        })
        .await?;
        run.unfinished = None;
        Ok(())
    }
}

fn not_ready(status: &Status) -> Option<String> {
    let node = status.nodes.iter().find(|node| !node.problems.is_empty())?;
    Some(format!("node {} is not ready: {}", node.id, list(node.problems.iter().cloned())))
}

/// Returns the value of `$SOFTWARE`.
const fn variable(software: Software) -> &'static str {
    match software {
        Software::Kafka => "kafka",
        Software::Logbus => "logbus",
    }
}
