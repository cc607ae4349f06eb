//! Runs the probe a single time, or takes the results of a running one.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::responding_brokers;
use crate::probe::round_trip::{self, ProbeError, Target};
use crate::probe::topic::{ProbeTopic, Refresh, Route};
use crate::probe::{Probing, Results, TOPIC};
use logbus_client::Cluster;
use logbus_model::Uuid;
use logbus_ops::health::Facts;

/// For how long the set-up and a failed record are retried. The leaders of a new topic need a moment.
const RETRY_FOR: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(250);

pub(super) async fn fetch(cluster: &Cluster, facts: &Facts, probing: &Probing) -> Option<Results> {
    match probing {
        Probing::Off => None,
        Probing::Once => Some(probe(cluster, &responding_brokers(facts)).await),
        Probing::Continuous(results) => Some(results.borrow().clone()),
    }
}

/// Sets up the topic, and sends a record through each of these brokers that leads one of its partitions.
async fn probe(cluster: &Cluster, brokers: &[i32]) -> Results {
    let mut topic = ProbeTopic::new(TOPIC.to_owned());
    let mut results = Results::default();
    let deadline = Instant::now() + RETRY_FOR;
    loop {
        let refreshed = topic.refresh(cluster).await;
        let is_settled = refreshed != Ok(Refresh::Changed);
        results.topic_error = refreshed.err();

        // A leader that has moved is not retried.
        results.brokers.retain(|broker, result| result.is_ok() || topic.routes().contains_key(broker));
        let is_due = |broker: &i32| brokers.contains(broker) && !results.brokers.get(broker).is_some_and(Result::is_ok);
        let due = topic.routes().iter().filter(|(broker, _)| is_due(broker));
        let sent =
            join_all(due.map(async |(&broker, &route)| (broker, send_record(cluster, broker, route).await))).await;
        results.brokers.extend(sent);

        let may_recover = results.brokers.values().any(|result| result.as_ref().is_err_and(|error| !error.is_denied));
        if is_settled && !may_recover {
            return results;
        }
        if Instant::now() >= deadline {
            if !is_settled {
                results.topic_error = Some(format!("the brokers do not list the new partitions of {TOPIC} yet"));
            }
            return results;
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn send_record(cluster: &Cluster, broker: i32, route: Route) -> Result<Duration, ProbeError> {
    let target = Target { broker, partition: route.partition };
    if !route.is_led {
        return Err(ProbeError::no_leader(TOPIC, target));
    }

    let value = Uuid::random().to_string();
    let (sent, offset) = round_trip::produce(cluster, TOPIC, target, &value).await?;
    round_trip::consume(cluster, TOPIC, target, offset, &value, round_trip::REQUEST_TIMEOUT).await?;
    Ok(sent.elapsed())
}
