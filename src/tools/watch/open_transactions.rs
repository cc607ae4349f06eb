//! Finds open transactions: lists them on every coordinator, then describes each one.

use crate::parts::missing_from_broker;
use logbus_client::Cluster;
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::Result;
use logbus_ops::transactions::{self, Described, ListFilter};
use logbus_tasks::JoinSet;

/// The transaction states that block `read_committed` consumers.
const OPEN_STATES: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// Maximum number of transactions to describe. With more than this open, no single one is the problem.
const MAX_DESCRIBED: usize = 200;

pub(super) async fn fetch(cluster: &Cluster) -> Result<Partial<Vec<Described>>> {
    let states = OPEN_STATES.map(str::to_owned).to_vec();
    let filter = ListFilter { states, ..ListFilter::default() };
    let (listed, unlisted) = transactions::list(cluster, &filter).await?.into_parts();
    let mut shortfalls = Vec::from_iter(unlisted.into_iter().map(|each| missing_from_broker("transactions", each)));

    let lack = |fact| Shortfall::new(Part::Transactions, fact, "");
    let more = listed.len().saturating_sub(MAX_DESCRIBED);
    if more > 0 {
        shortfalls.push(lack(format!("details of {more} more open transactions")));
    }

    let mut tasks = JoinSet::new();
    for listed in listed.into_iter().take(MAX_DESCRIBED) {
        let cluster = cluster.clone();
        let id = listed.transactional_id;
        tasks.spawn(async move { (transactions::describe(&cluster, &id).await, id) });
    }

    let mut open = Vec::new();
    for (response, id) in tasks.join_all().await {
        match response {
            Ok(described) if OPEN_STATES.contains(&described.state.as_str()) => open.push(described),
            // The transaction ended after it was listed.
            Ok(_) => {}
            Err(why) if why.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(why) => shortfalls.push(lack(format!("details of transaction {id}: {why}"))),
        }
    }
    open.sort_rows_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
    Ok(Partial::new(open, shortfalls))
}
