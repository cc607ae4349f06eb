//! Finds open transactions: lists them on every coordinator, then describes each one.

use tokio::task::JoinSet;

use super::parts::{Gap, Transactions};
use logbus_client::Cluster;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::Result;
use logbus_ops::transactions::{self, ListFilter};

/// The transaction states that block `read_committed` consumers.
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// Maximum number of transactions to describe. With more than this open, no single one is the problem.
const MOST: usize = 200;

pub(super) async fn look(cluster: &Cluster) -> Result<Transactions> {
    let states = OPEN.map(str::to_owned).to_vec();
    let told = transactions::list(cluster, &ListFilter { states, ..ListFilter::default() }).await?;
    let silent = |(id, why)| Gap { broker: Some(id), text: format!("transactions of broker {id}: {why}") };
    let mut found = Transactions { open: Vec::new(), gaps: told.silent.into_iter().map(silent).collect() };
    let more = told.listed.len().saturating_sub(MOST);
    if more > 0 {
        found.gaps.push(Gap { broker: None, text: format!("details of {more} more open transactions") });
    }
    let mut asked = JoinSet::new();
    for listed in told.listed.into_iter().take(MOST) {
        let (cluster, id) = (cluster.clone(), listed.transactional_id);
        asked.spawn(async move { (transactions::describe(&cluster, &id).await, id) });
    }
    for (answer, id) in asked.join_all().await {
        match answer {
            Ok(described) if OPEN.contains(&described.state.as_str()) => found.open.push(described),
            // The transaction ended after it was listed.
            Ok(_) => {}
            Err(why) if why.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(why) => found.gaps.push(Gap { broker: None, text: format!("details of transaction {id}: {why}") }),
        }
    }
    found.open.sort_rows_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    Ok(found)
}
