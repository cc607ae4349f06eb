//! Awaits many futures concurrently. `futures_util` compiles 30 KB for each type of future, so they are boxed first.

use logbus_client::BoxFuture;

/// Like [`futures_util::future::join_all`]. The outputs are in the order of the futures.
pub(crate) fn join_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let mut boxed: Vec<BoxFuture<'a, T>> = Vec::new();
    for future in futures {
        boxed.push(Box::pin(future));
    }
    Box::pin(collect_outputs(boxed))
}

async fn collect_outputs<T: Send>(futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut outputs: Vec<Option<T>> = Vec::new();
    outputs.resize_with(futures.len(), || None);
    let mut pending: Vec<BoxFuture<'_, ()>> = Vec::with_capacity(futures.len());
    for (future, output) in futures.into_iter().zip(&mut outputs) {
        pending.push(Box::pin(async move { *output = Some(future.await) }));
    }
    futures_util::future::join_all(pending).await;
    let mut finished = Vec::with_capacity(outputs.len());
    for output in outputs {
        finished.push(output.expect("every future has finished"));
    }
    finished
}

#[cfg(test)]
mod tests {
    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn futures_run_concurrently_and_keep_their_order() {
        for count in [0, 3, 100] {
            let barrier = &Barrier::new(count);
            let futures = (0..count).map(|index| async move {
                barrier.wait().await;
                index
            });
            assert_eq!(join_all(futures).await, Vec::from_iter(0..count));
        }
    }
}
