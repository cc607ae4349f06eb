//! Finds open transactions: lists them on every coordinator, then describes each one.

use super::parts::{Gap, Transactions};
use logbus_client::Cluster;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::Result;
use logbus_ops::transactions::{self, ListFilter};
use logbus_tasks::JoinSet;

/// The transaction states that block `read_committed` consumers.
const OPEN_STATES: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// Maximum number of transactions to describe. With more than this open, no single one is the problem.
const MAX_DESCRIBED: usize = 200;

pub(super) async fn fetch(cluster: &Cluster) -> Result<Transactions> {
    let states = OPEN_STATES.map(str::to_owned).to_vec();
    let listing = transactions::list(cluster, &ListFilter { states, ..ListFilter::default() }).await?;
    let silent = |(id, why)| Gap { broker: Some(id), text: format!("transactions of broker {id}: {why}") };
    let mut found = Transactions { open: Vec::new(), gaps: listing.silent.into_iter().map(silent).collect() };
    let more = listing.listed.len().saturating_sub(MAX_DESCRIBED);
    if more > 0 {
        found.gaps.push(Gap { broker: None, text: format!("details of {more} more open transactions") });
    }
    let mut tasks = JoinSet::new();
    for listed in listing.listed.into_iter().take(MAX_DESCRIBED) {
        let cluster = cluster.clone();
        let id = listed.transactional_id;
        tasks.spawn(async move { (transactions::describe(&cluster, &id).await, id) });
    }
    for (response, id) in tasks.join_all().await {
        match response {
            Ok(described) if OPEN_STATES.contains(&described.state.as_str()) => found.open.push(described),
            // The transaction ended after it was listed.
            Ok(_) => {}
            Err(why) if why.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(why) => found.gaps.push(Gap { broker: None, text: format!("details of transaction {id}: {why}") }),
        }
    }
    found.open.sort_rows_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    Ok(found)
}
