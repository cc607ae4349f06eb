//! Runs independent requests at the same time, so that they share their round trips.

use futures_util::future::join_all;

use crate::BoxFuture;

/// Maximum number of requests at a time. A broker handles those of a connection in turn, and each one's timeout runs.
const MAX_AT_ONCE: usize = 32;

/// Runs the futures concurrently on this task, and returns their results in order.
pub async fn side_by_side<T>(mut requests: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut results = Vec::with_capacity(requests.len());
    while !requests.is_empty() {
        let later = requests.split_off(requests.len().min(MAX_AT_ONCE));
        results.extend(join_all(requests).await);
        requests = later;
    }
    results
}
