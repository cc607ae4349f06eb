//! Describes transactions and producer state, finds hanging transactions, and aborts them.

mod abort;
mod hanging;
mod held_back;
mod owners;
mod producers;

pub use self::owners::hides_transactional_ids;
pub use abort::{AbortSpec, abort, terminate};
pub use hanging::{Hanging, find_hanging, partitions_to_search};
pub use held_back::{HeldBack, held_back, held_back_by_anyone};
pub(crate) use held_back::{identify_transactions, stable_offsets};
pub use owners::{Owner, owner};
pub use producers::{Producer, ProducersOf, describe_producers};

use serde::{Deserialize, Serialize};

use crate::Result;
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{At, Capability, ClientError, Cluster, ErrorKind, Target};
use logbus_model::{SortRows as _, TimestampMs};
use logbus_tasks::JoinSet;
use logbus_wire::messages::describe_transactions::DescribeTransactionsRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Listed {
    /// `transactional.id`.
    pub transactional_id: String,
    /// The coordinator's broker ID.
    pub coordinator: i32,
    /// The producer ID.
    pub producer_id: i64,
    /// `Ongoing`, `CompleteCommit`, …
    pub state: String,
}

/// Filters for listing transactional IDs. An empty or `None` filter matches all.
#[derive(Clone, Debug, Default)]
pub struct ListFilter {
    /// Matches these states.
    pub states: Vec<String>,
    /// Matches these producer IDs.
    pub producer_ids: Vec<i64>,
    /// Matches transactions that are open for longer than this many milliseconds. A negative value matches all.
    pub longer_than_ms: Option<i64>,
    /// Matches IDs by this regular expression (RE2).
    pub pattern: Option<String>,
}

/// Lists the transactional IDs on all brokers. Each broker that does not respond is a shortfall.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or a broker rejects the request.
pub async fn list(cluster: &Cluster, filter: &ListFilter) -> Result<Partial<Vec<Listed>>> {
    let metadata = cluster.recent_metadata(&[]).await?;
    let mut requests = JoinSet::new();
    for &broker in metadata.brokers.keys() {
        let cluster = cluster.clone();
        let filter = filter.clone();
        requests.spawn(async move { (broker, list_from_broker(&cluster, broker, &filter).await) });
    }
    let mut results = requests.join_all().await;
    results.sort_rows_by_key(|(broker, _)| *broker);

    let mut all = Vec::new();
    let mut shortfalls = Vec::new();
    for (broker, result) in results {
        match result {
            Ok(listed) => all.extend(listed),
            Err(error) if error.is_unreachable() => {
                let fact = format!("cannot list the transactions of broker {broker}: {error}");
                shortfalls.push(Shortfall::new(Part::Transactions, fact, "").of_broker(broker).caused_by(error));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Partial::new(all, shortfalls))
}

async fn list_from_broker(cluster: &Cluster, broker: i32, filter: &ListFilter) -> Result<Vec<Listed>, ClientError> {
    let mut own_filter = None;
    if filter.longer_than_ms.is_some() {
        let connection = cluster.connection(Target::Broker(broker)).await?;
        if !connection.versions().supports(Capability::TransactionDurationFilter) {
            own_filter = filter.longer_than_ms;
        }
    }

    let request = ListTransactionsRequest {
        state_filters: filter.states.clone(),
        producer_id_filters: filter.producer_ids.clone(),
        duration_filter: filter.longer_than_ms.filter(|_| own_filter.is_none()).unwrap_or(-1),
        transactional_id_pattern: filter.pattern.clone(),
    };
    let response = cluster.request(Target::Broker(broker), &request).await?;
    ClientError::check(response.error_code, None, || format!("cannot list the transactions of broker {broker}"))?;

    let listed = response.transaction_states.into_iter().map(|t| Listed {
        transactional_id: t.transactional_id,
        coordinator: broker,
        producer_id: t.producer_id,
        state: t.transaction_state,
    });
    match own_filter {
        Some(duration_ms) => {
            started_before(cluster, listed.collect(), TimestampMs::now().0.saturating_sub(duration_ms)).await
        }
        None => Ok(listed.collect()),
    }
}

/// Filters by duration as a coordinator of Kafka 3.8 does, for which an id without a transaction counts as old.
async fn started_before(cluster: &Cluster, listed: Vec<Listed>, time_ms: i64) -> Result<Vec<Listed>, ClientError> {
    let mut older = Vec::new();
    for one in listed {
        match describe(cluster, &one.transactional_id).await {
            Ok(described) if described.started_ms.is_none_or(|started| started < time_ms) => older.push(one),
            Err(error) if error.kind() != ErrorKind::Absent => return Err(error),
            _ => {}
        }
    }
    Ok(older)
}

/// A transactional ID as its coordinator describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Described {
    /// `transactional.id`.
    pub transactional_id: String,
    /// The coordinator's broker ID.
    pub coordinator: i32,
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// `Ongoing`, `CompleteCommit`, …
    pub state: String,
    /// `transaction.timeout.ms` of the producer.
    pub timeout_ms: i32,
    /// Start time of the open transaction, in milliseconds since the Unix epoch.
    pub started_ms: Option<i64>,
    /// The partitions in the open transaction.
    #[serde(with = "as_names")]
    pub partitions: Vec<At>,
}

/// Serializes partitions as names such as `clicks-0`.
mod as_names {
    use logbus_client::At;
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(super) fn serialize<S: Serializer>(all: &[At], out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(all.iter().map(|(topic, partition)| format!("{topic}-{partition}")))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<At>, D::Error> {
        let read = |name: String| {
            let (topic, partition) = name.rsplit_once('-')?;
            Some((topic.to_owned(), partition.parse().ok()?))
        };
        let names = Vec::<String>::deserialize(from)?;
        let all: Option<Vec<At>> = names.into_iter().map(read).collect();
        all.ok_or_else(|| D::Error::custom("expected a partition name such as clicks-0"))
    }
}

/// Describes one transactional ID.
///
/// # Errors
/// [`ClientError::Refused`] with TRANSACTIONAL_ID_NOT_FOUND if its coordinator does not know it.
pub async fn describe(cluster: &Cluster, transactional_id: &str) -> Result<Described, ClientError> {
    let coordinator = cluster.transaction_coordinator(transactional_id).await?;
    let request = DescribeTransactionsRequest { transactional_ids: vec![transactional_id.to_owned()] };
    let response = cluster.request(Target::Transaction(transactional_id), &request).await?;
    let about = || format!("cannot describe transactional id {transactional_id}");
    let Some(t) = response.transaction_states.into_iter().next() else {
        return Err(ClientError::refused(about(), logbus_model::ErrorCode::UnknownServerError, None));
    };
    ClientError::check(t.error_code, None, about)?;
    let topics = t.topics.into_iter();
    Ok(Described {
        transactional_id: t.transactional_id,
        coordinator,
        producer_id: t.producer_id,
        producer_epoch: t.producer_epoch,
        state: t.transaction_state,
        timeout_ms: t.transaction_timeout_ms,
        started_ms: (t.transaction_start_time_ms >= 0).then_some(t.transaction_start_time_ms),
        partitions: topics.flat_map(|t| t.partitions.into_iter().map(move |p| (t.topic.clone(), p))).collect(),
    })
}
