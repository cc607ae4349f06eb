//! Aborts a transaction.

use crate::error::or_hint;
use crate::{Action, Context, Purpose, Report, Resources, Result, Risk};
use logbus_client::{At, ClientError, Cluster};
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, Warning, plural};
use logbus_ops::reassign::name;
use logbus_ops::transactions::{self, AbortSpec, Described, Owner};
use logbus_text::display;

/// Maximum number of partitions listed by name. The rest are only counted.
const MAX_LISTED: usize = 3;

/// Aborts an open transaction.
#[derive(Debug, PartialEq, Eq)]
pub enum AbortTransaction {
    /// The transaction of a transactional ID. Its coordinator ends it, and fences the producer.
    Id(String),
    /// The transaction that starts at an offset of a partition. Only that partition gets an abort marker.
    Partition(At, i64),
}

/// The transaction before its abort.
pub enum Plan {
    /// As its coordinator describes it.
    Coordinator(Described),
    /// The marker to write, and the transaction's owner if it is known.
    Marker(AbortSpec, Option<Owner>),
}

impl Action for AbortTransaction {
    type Plan = Plan;
    type Output = ();

    fn title(&self) -> String {
        format!("abort the transaction of {}", self.name())
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("transactions abort");
        let command = match self {
            AbortTransaction::Id(id) => command.option("--transactional-id", id),
            AbortTransaction::Partition((topic, index), start) => {
                command.arg(format!("{topic}:{index}")).option("--start-offset", start)
            }
        };
        vec![command.flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Plan> {
        match self {
            // This also checks that the ID exists, because terminating an unknown ID would create it.
            AbortTransaction::Id(id) => {
                transactions::describe(cluster, id).await.map(Plan::Coordinator).map_err(Into::into)
            }
            AbortTransaction::Partition(at, start) => plan_marker(cluster, at, *start).await,
        }
        .map_err(or_hint(self.hint()))
    }

    fn resources(&self, plan: &Plan) -> Resources {
        match plan {
            // The records of a hanging transaction can never be committed, so its abort loses nothing.
            Plan::Marker(marker, Some(Owner::Hanging)) => Resources::topics([&marker.topic]),
            Plan::Marker(marker, _) => Resources::topics([&marker.topic]).at_risk(),
            Plan::Coordinator(transaction) => {
                Resources::topics(transaction.partitions.iter().map(|at| &at.0)).at_risk()
            }
        }
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, _: &Context, plan: &Plan) -> Result<(Report, ())> {
        Ok((Report { risk: Risk::DeletesRecords, ..self.report(plan, ["would terminate", "would abort"]) }, ()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        let identity = |plan: &Plan| match plan {
            Plan::Coordinator(t) => (t.producer_id, t.producer_epoch, t.started_ms, t.state.clone()),
            Plan::Marker(marker, _) => (marker.producer_id, marker.producer_epoch, None, String::new()),
        };
        (identity(previewed) != identity(current)).then(|| "the transaction ended".to_owned())
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, ())> {
        let result = match plan {
            Plan::Coordinator(transaction) => transactions::terminate(cluster, &transaction.transactional_id).await,
            Plan::Marker(marker, _) => transactions::abort(cluster, marker).await,
        };
        result.map_err(or_hint(self.hint()))?;
        // The runner has the warnings of the preview. These would repeat them with a later age.
        Ok((Report { warnings: Vec::new(), ..self.report(plan, ["terminated", "aborted"]) }, ()))
    }

    async fn verify(&self, context: &Context, plan: &Plan, (): &()) -> Result<bool> {
        match self.plan(context, Purpose::Run).await {
            Err(error) if error.code == Some(ErrorCode::InvalidTxnState) => Ok(true),
            current => Ok(self.difference(plan, &current?).is_some()),
        }
    }
}

impl AbortTransaction {
    fn name(&self) -> String {
        match self {
            AbortTransaction::Id(id) => id.clone(),
            AbortTransaction::Partition(at, _) => name(at),
        }
    }

    const fn hint(&self) -> &'static str {
        match self {
            AbortTransaction::Id(_) => "`logbus transactions list` shows the transactional IDs",
            AbortTransaction::Partition(..) => {
                "`logbus producers list TOPIC` shows the start offsets of open transactions"
            }
        }
    }

    fn report(&self, plan: &Plan, [terminate, abort]: [&str; 2]) -> Report {
        let mut report = Report::default();
        let name = self.name();
        let start = if let AbortTransaction::Partition(_, start) = self { *start } else { 0 };
        let summary = match plan {
            Plan::Coordinator(t @ Described { producer_id, state, .. }) => {
                report.warnings.extend(consequences(t, TimestampMs::now().0).into_iter().map(Warning::effect));
                let partitions = plural(t.partitions.len(), "partition");
                format!("{terminate} the transaction of {name} (producer {producer_id}, {state}) in {partitions}")
            }
            Plan::Marker(AbortSpec { producer_id, topic, partition, .. }, owner) => {
                report.warnings.extend(
                    partition_consequences(owner.as_ref(), &(topic.clone(), *partition))
                        .into_iter()
                        .map(Warning::effect),
                );
                format!("{abort} the transaction of producer {producer_id} starting at offset {start} in {name}")
            }
        };
        report.add(&name, Ok(summary));
        report
    }
}

async fn plan_marker(cluster: &Cluster, at: &At, start: i64) -> logbus_ops::Result<Plan> {
    let found = transactions::describe_producers(cluster, std::slice::from_ref(at), None).await?;
    let producers = found.into_iter().find_map(|(each, producers)| (each == *at).then_some(producers));
    let producers = producers.unwrap_or(Ok(Vec::new())).map_err(|refusal| refusal.about(name(at)))?;
    let Some(producer) = producers.into_iter().find(|p| p.transaction_start == Some(start)) else {
        let message = Some(format!("no open transaction starts at offset {start}"));
        return Err(ClientError::refused(name(at), ErrorCode::InvalidTxnState, message).into());
    };
    let marker = AbortSpec {
        topic: at.0.clone(),
        partition: at.1,
        producer_id: producer.producer_id,
        producer_epoch: i16::try_from(producer.producer_epoch).unwrap_or(i16::MAX),
        coordinator_epoch: producer.coordinator_epoch.max(0),
    };
    // An abort needs only the partition leader, so it must still work while a coordinator is down.
    let owner = transactions::owner(cluster, at, &producer).await.ok();
    Ok(Plan::Marker(marker, owner))
}

/// Describes the consequences for the producer of terminating its transaction by transactional ID.
fn consequences(t: &Described, now_ms: i64) -> Vec<String> {
    let mut lines = Vec::new();
    match t.state.as_str() {
        "Ongoing" => {
            let age = display::or_empty(t.started_ms, |started| display::millis((now_ms - started).max(0)));
            let timeout = display::millis(i64::from(t.timeout_ms));
            let named = t.partitions.iter().take(MAX_LISTED).map(|(topic, partition)| format!("{topic}-{partition}"));
            let mut partitions = named.collect::<Vec<_>>().join(", ");
            if t.partitions.len() > MAX_LISTED {
                partitions.push_str(&format!(" and {} more", t.partitions.len() - MAX_LISTED));
            }
            lines
                .push(format!("The coordinator tracks this transaction: open for {age}, with a timeout of {timeout}."));
            lines.push(format!("The producer loses all records of this transaction, in {partitions}."));
            lines.push("A Flink sink does not rewrite checkpointed records, so they are lost permanently.".to_owned());
        }
        "PrepareCommit" | "PrepareAbort" | "PrepareEpochFence" => {
            lines
                .push("The coordinator is already completing the transaction; the outcome does not change.".to_owned());
        }
        _ => lines.push("No transaction was open at the time of the check.".to_owned()),
    }
    lines.push("The producer is fenced: it fails until it is restarted.".to_owned());
    lines
}

/// Describes the consequences of writing an abort marker to one partition. `owner` is `None` if the lookup failed.
fn partition_consequences(owner: Option<&Owner>, (topic, partition): &At) -> Vec<String> {
    let loss = format!("The producer loses the records of this transaction in {topic}-{partition}.");
    let partial = "If the producer commits, the commit succeeds without them and reports no error.".to_owned();
    match owner {
        Some(Owner::Hanging) => vec!["The transaction is hanging: no coordinator will complete it.".to_owned(), loss],
        Some(Owner::Ended) => vec!["The transaction has just completed.".to_owned()],
        Some(Owner::Coordinator(t)) => {
            vec![format!("The transaction is not hanging: {} is {}.", t.transactional_id, t.state), loss, partial]
        }
        Some(Owner::Unknown(_)) | None => {
            vec!["The transaction may still be running: its state is unknown.".to_owned(), loss, partial]
        }
    }
}
