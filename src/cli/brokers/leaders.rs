//! The leader elections of `logbus brokers rebalance --leaders`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::partitions::elect;
use crate::table::Table;
use logbus_client::{At, Cluster, Topics};
use logbus_ops::OpsError;
use logbus_ops::elections::{self, Election, ElectionOutcome, ElectionType};
use logbus_ops::reassign::leaders::{elections_after, leader_counts};
use logbus_ops::reassign::{Layout, Plan};
use logbus_watch::format::plural;

/// Partitions per request; a controller rejects more than 10,000.
const BATCH_SIZE: usize = 2_000;
/// Maximum time to wait for the brokers' metadata to catch up with the controller.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Prints the leader count that each broker would have. Returns whether any election is needed.
pub(super) fn preview(layout: &Layout, plan: &Plan, output: &Output) -> Result<bool, CliError> {
    let wanted = elections_after(layout, plan);
    let summary = format!("{} would get a new leader", plural(wanted.len(), "partition", "partitions"));
    report(layout, plan, &leader_counts(layout, &wanted), &summary, output)?;
    Ok(!wanted.is_empty())
}

/// Elects the preferred leaders after `plan` has run, and prints each broker's leader count.
pub(super) fn elect(connect: &Connect, layout: &Layout, plan: &Plan, output: &Output) -> Result<Exit, CliError> {
    let wanted = &elections_after(layout, plan);
    let (results, counts) = connect.run(|cluster| async move {
        let partitions: Vec<At> = wanted.keys().cloned().collect();
        let mut results = Vec::new();
        for batch in partitions.chunks(BATCH_SIZE) {
            results.extend(elections::elect(&cluster, ElectionType::Preferred, Some(batch)).await?);
        }
        let counts = observed_counts(&cluster, wanted, &results).await?;
        Ok::<_, OpsError>((results, counts))
    })?;
    let refused: Vec<CliError> = results.iter().filter_map(elect::election_error).collect();
    let summary = format!("{} got a new leader", plural(results.len() - refused.len(), "partition", "partitions"));
    report(layout, plan, &counts, &summary, output)?;
    refused.iter().for_each(CliError::print);
    Ok(if refused.is_empty() { Exit::Done } else { Exit::Partly })
}

/// Counts the leaders per broker, once the cluster metadata reflects the elections.
async fn observed_counts(
    cluster: &Cluster,
    wanted: &BTreeMap<At, i32>,
    results: &[Election],
) -> Result<BTreeMap<i32, usize>, OpsError> {
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    loop {
        let metadata = cluster.metadata(Topics::All).await?;
        let is_visible = |election: &Election| {
            let at = (election.topic.clone(), election.partition);
            cluster.leader(&at.0, at.1) == wanted.get(&at).copied()
        };
        let mut elected = results.iter().filter(|election| !matches!(election.outcome, ElectionOutcome::Refused(_)));
        if elected.all(is_visible) || Instant::now() >= deadline {
            let mut counts = BTreeMap::new();
            for partition in metadata.topics.values().flat_map(|topic| &topic.partitions) {
                *counts.entry(partition.leader).or_default() += 1;
            }
            return Ok(counts);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn report(
    layout: &Layout,
    plan: &Plan,
    after: &BTreeMap<i32, usize>,
    summary: &str,
    output: &Output,
) -> Result<(), CliError> {
    let target = plan.target();
    let mut table = Table::new(&[">BROKER", ">REPLICAS", ">LEADERS BEFORE", ">LEADERS AFTER"]);
    let mut counts = Vec::new();
    for (id, before) in leader_counts(layout, &BTreeMap::new()) {
        let hosted = layout.partitions.iter().filter(|(at, p)| target.get(*at).unwrap_or(&p.replicas).contains(&id));
        let (replicas, leaders) = (hosted.count(), after.get(&id).copied().unwrap_or(0));
        table.row([id.to_string(), replicas.to_string(), before.to_string(), leaders.to_string()]);
        counts.push((leaders, id));
    }
    if output.is_table() && !output.is_arranged() {
        print_out(&format!("\n{}{summary}\n", table.render()))?;
    } else {
        note!("{summary}");
    }
    if let (Some((min, id)), Some((max, _))) = (counts.iter().min(), counts.iter().max())
        && max - min > 1
    {
        note!(
            "warning: leaders are still unbalanced: broker {id} has too few in-sync replicas to lead more partitions"
        );
        note!("hint: `logbus brokers rebalance --leaders --replicas` also moves replicas");
    }
    Ok(())
}
