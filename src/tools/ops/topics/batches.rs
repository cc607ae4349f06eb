//! Splits changes to many topics into requests that a controller accepts.

use std::future::Future;

use crate::{Outcome, Result};
use logbus_model::ErrorCode;

/// A controller rejects a request that writes more than 10,000 metadata records. Half of that leaves room for the
/// partitions of topics that use the cluster's default count.
const MAX_RECORDS: usize = 5_000;
/// Keeps each request well within its timeout.
const MAX_TOPICS: usize = 500;

/// Sends `topics` in batches. `records` estimates the metadata records that a topic needs; a batch that the controller
/// still finds too large is halved.
pub(super) async fn in_batches<'a, T, R, F>(
    topics: &'a [T],
    records: impl Fn(&T) -> usize,
    send: impl Fn(&'a [T]) -> F,
) -> Result<Vec<Outcome<R>>>
where
    F: Future<Output = Result<Vec<Outcome<R>>>>,
{
    let mut outcomes = Vec::with_capacity(topics.len());
    let mut rest = topics;
    let mut max_topics = MAX_TOPICS;
    while !rest.is_empty() {
        // A batch has at least one topic, however large that is.
        let mut length = 1;
        let mut sum = records(&rest[0]);
        while length < rest.len().min(max_topics) {
            sum = sum.saturating_add(records(&rest[length]));
            if sum > MAX_RECORDS {
                break;
            }
            length += 1;
        }

        let (batch, later) = rest.split_at(length);
        let results = send(batch).await?;
        if length > 1 && results.iter().any(is_too_large) {
            max_topics = length / 2;
            continue;
        }

        outcomes.extend(results);
        rest = later;
    }
    Ok(outcomes)
}

/// Returns whether the whole request was rejected for its size. A topic policy returns the same error code.
fn is_too_large<R>(outcome: &Outcome<R>) -> bool {
    let Err(refusal) = &outcome.result else { return false };
    refusal.code == ErrorCode::PolicyViolation && refusal.text().to_ascii_lowercase().contains("excessively large")
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::Refusal;

    /// Sends topics of the given sizes to a controller with Kafka's limit. Returns the request sizes and the failures.
    async fn send(topics: &[usize], estimate: impl Fn(&usize) -> usize) -> (Vec<usize>, usize) {
        let requests = RefCell::new(Vec::new());
        let outcomes = in_batches(topics, estimate, |batch| {
            requests.borrow_mut().push(batch.len());
            let message = Some("Unable to perform excessively large batch operation.".to_owned());
            let refusal = Refusal { code: ErrorCode::PolicyViolation, message };
            let result = if batch.iter().sum::<usize>() > 10_000 { Err(refusal) } else { Ok(()) };
            std::future::ready(Ok(vec![Outcome { name: String::new(), result }; batch.len()]))
        });
        let outcomes = outcomes.await.unwrap();
        assert_eq!(outcomes.len(), topics.len());
        (requests.take(), outcomes.iter().filter(|outcome| outcome.result.is_err()).count())
    }

    #[tokio::test]
    async fn requests_stay_below_the_controllers_limit() {
        assert_eq!(send(&[7; 1700], |size| *size).await, (vec![500, 500, 500, 200], 0));
        assert_eq!(send(&[2000; 5], |size| *size).await, (vec![2, 2, 1], 0));
    }

    #[tokio::test]
    async fn an_underestimated_batch_is_halved_and_an_oversized_topic_fails_alone() {
        assert_eq!(send(&[50; 300], |_| 2).await, (vec![300, 150, 150], 0));
        assert_eq!(send(&[1, 20_000, 1], |size| *size).await, (vec![1, 1, 1], 1));
    }
}
