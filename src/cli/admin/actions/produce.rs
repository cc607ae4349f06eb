//! Produces one record.

use std::time::Duration;

use super::partitions::check_exists;
use super::topics::{self, TopicIds};
use super::{outcome, preview};
use crate::display;
use crate::error::CliError;
use crate::interactive::Report;
use crate::interactive::commands::with_connection_options;
use logbus_admin::actions::{ActionContext, NewRecord, Preview};
use logbus_client::{Producer, ProducerConfig, ProducerRecord};
use logbus_model::{SuggestedCommand, plural, shell_word};
use logbus_records::{Encoder, Part};
use logbus_registry::Registered;

/// The delivery timeout, including retries.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn produce(context: &ActionContext, record: NewRecord) -> Result<Preview, CliError> {
    let topic = topics::fetch(&context.cluster, &record.topic).await?;
    record.partition.map_or(Ok(()), |partition| check_exists(&topic, partition))?;
    let mut report = Report { can_run: true, ..Report::new(summary(&record)) };
    let is_tombstone = record.key.is_some() && record.value.is_none();
    if is_tombstone {
        let warning =
            "a null value is a tombstone: if the topic is compacted, earlier records with this key are deleted";
        report.warnings.push(warning.to_owned());
    }

    let mut command = SuggestedCommand::new("produce").arg(&record.topic);
    let mut data = [None, None];
    for (part, text, option) in [(Part::Key, &record.key, "--key-subject"), (Part::Value, &record.value, "--subject")] {
        let Some(text) = text else { continue };
        let encoded = if record.raw { None } else { encode(context, &record.topic, part, text).await? };
        if let Some((schema, _)) = &encoded {
            report.lines.push(format!(
                "the {} is encoded with version {} of {}",
                part.name(),
                schema.version,
                schema.subject
            ));
            command = command.option(option, &schema.subject);
        }
        data[part as usize] = Some(encoded.map_or_else(|| text.clone().into_bytes(), |(_, bytes)| bytes));
    }
    let bare = record.partition.into_iter().fold(command, |command, index| command.option("--partition", index));
    let complete = with_content(bare.clone(), &record, &context.command_options);
    if complete.is_none() {
        let note = "the command omits the record, because `logbus produce` cannot send line breaks or these headers";
        report.lines.push(note.to_owned());
    }
    let ids = TopicIds::of(&topic);
    let mut preview = preview(context, report, &[bare], async move |context| {
        // The producer would create a topic that no longer exists.
        ids.check(&context.cluster).await?;
        Ok(outcome(send(&context, &record, &data).await?, None))
    });
    preview.audit_command = complete.map(|complete| std::mem::replace(&mut preview.command, complete));
    Ok(Preview { is_destructive: is_tombstone, ..preview })
}

/// Encodes JSON with the latest schema of the topic's subject, if there is one.
async fn encode(
    context: &ActionContext,
    topic: &str,
    part: Part,
    text: &str,
) -> Result<Option<(Registered, Vec<u8>)>, CliError> {
    let registry =
        context.registry.as_ref().map_err(|_| CliError::failed("the config of the Schema Registry is invalid"))?;
    let Some(registry) = registry else { return Ok(None) };
    let Some(schema) = registry.latest(&part.subject(topic)).await? else { return Ok(None) };
    let encoder = Encoder::registered(registry, &schema.definition, Some(schema.id), None).await?;
    let encoded = if part == Part::Key { encoder.encode_key(text.as_bytes()) } else { encoder.encode(text.as_bytes()) };
    let mismatch =
        |error| CliError::usage(format!("the {} does not fit the schema of {}: {error}", part.name(), schema.subject));
    let bytes = encoded.map_err(mismatch)?;
    Ok(Some((schema, bytes)))
}

fn summary(record: &NewRecord) -> String {
    let describe = |part: &str, text: &Option<String>| match text {
        Some(text) => format!("a {part} of {}", display::size(text.len() as i64)),
        None => format!("a null {part}"),
    };
    let place = match record.partition {
        Some(partition) => format!("{}-{partition}", record.topic),
        None => format!("topic {}", record.topic),
    };
    let (key, value) = (describe("key", &record.key), describe("value", &record.value));
    format!("would produce 1 record to {place}, with {key}, {value} and {}", plural(record.headers.len(), "header"))
}

/// Returns the command line that sends exactly this record, if there is one.
fn with_content(mut command: SuggestedCommand, record: &NewRecord, options: &str) -> Option<String> {
    const NULL: &str = "NULL";
    if let Some(key) = &record.key {
        command = command.option("--key", key);
    }
    for header in &record.headers {
        let is_plain = !header.name.contains('=') && header.name.trim() == header.name;
        let value = header.value.as_ref().filter(|_| is_plain)?;
        command = command.option("--header", format!("{}={value}", header.name));
    }
    let input = match &record.value {
        Some(value) if value.contains(['\n', '\r', '\0']) => return None,
        Some(value) => value,
        None => {
            command = command.option("--null", NULL);
            NULL
        }
    };
    Some(format!("{} <<< {}", with_connection_options(&command, options), shell_word(input)))
}

async fn send(
    context: &ActionContext,
    record: &NewRecord,
    [key, value]: &[Option<Vec<u8>>; 2],
) -> Result<Report, CliError> {
    let config = ProducerConfig {
        linger: Duration::ZERO,
        delivery_timeout: DELIVERY_TIMEOUT,
        report_deliveries: true,
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(context.cluster.clone(), config);
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        record.headers.iter().map(|h| (h.name.as_bytes(), h.value.as_deref().map(str::as_bytes))).collect();
    let sent = ProducerRecord {
        topic: &record.topic,
        partition: record.partition,
        timestamp: None,
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers,
    };
    producer.send(&sent).await?;
    producer.flush().await?;
    let delivery = producer.take_deliveries().into_iter().next();
    let delivery = delivery
        .ok_or_else(|| CliError::failed("the leader did not acknowledge the record; it may have been written"))?;
    let offset = delivery.result?;
    Ok(Report::new(format!("produced 1 record to {}-{} at offset {offset}", record.topic, delivery.partition)))
}
