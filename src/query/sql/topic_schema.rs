//! Finds the format and the fields of a topic from a sample of its records.

use std::ops::Range;
use std::sync::Arc;

use crate::execution::Execution;
use crate::infer::{MAX_FIELDS, common_type};
use crate::outline::Outliner;
use crate::scan::{Scan, open_batch};
use crate::snapshot::Snapshot;
use crate::value_type::{Kind, ValueType};
use crate::{Result, json};
use logbus_model::SortRows as _;
use logbus_records::{Decoder, Encoding, Part, SchemaInfo};
use logbus_registry::RegistryError;
use logbus_schema::{DataType, Fallback, Field, Schema, SchemaType};
use logbus_transfer::fetch::{Chunk, batch_error};
use logbus_wire::batch::{Record, RecordsIter};

/// Number of offsets to sample at each end of a partition.
const SAMPLE_OFFSETS: i64 = 100;
/// Number of partitions whose newest records are sampled.
const TAIL_PARTITIONS: usize = 8;
/// Number of partitions whose oldest records are sampled. The broker sends a full response for each.
const HEAD_PARTITIONS: usize = 2;
/// Maximum size of the JSON in a sample.
const MAX_SAMPLE_BYTES: usize = 1 << 20;

/// The format of a topic's keys or values.
#[derive(Clone, Debug)]
pub enum Format {
    /// Text or bytes, or unknown because the topic is empty.
    Plain,
    /// JSON objects without a schema.
    Json,
    /// Payloads with a schema. If records have different schemas, this is the newest in the sample.
    Schema {
        /// The schema.
        schema: Arc<Schema>,
        /// The path to the Protobuf message.
        message: Vec<u32>,
        /// Whether the records have a schema ID.
        has_id: bool,
    },
}

impl Format {
    fn data_type(&self) -> Option<DataType> {
        if let Format::Schema { schema, message, .. } = self {
            Some(schema.data_type_with_unions(message))
        } else {
            None
        }
    }
}

/// The formats and fields of a topic.
#[derive(Clone, Debug)]
pub struct TopicSchema {
    /// The format of the keys.
    pub key: Format,
    /// The format of the values.
    pub value: Format,
    /// The top-level fields of the values.
    pub fields: Vec<Field>,
    /// Whether the sample has values with a schema that could not be decoded.
    pub has_undecodable: bool,
    /// The failure of the registry, if fields may be missing because of it.
    pub(crate) registry_error: Option<RegistryError>,
    pub(crate) types: PartTypes,
    /// The aliases and defaults of the fields, from the most recently used schema first.
    pub(crate) fallbacks: Vec<Fallback>,
}

/// The types of the parts of a topic's records.
#[derive(Clone, Debug)]
pub(crate) struct PartTypes {
    pub key: ValueType,
    pub value: ValueType,
    pub headers: ValueType,
    /// The types of the keys and of the values, where those are decoded to numbers.
    pub numbers: [Option<DataType>; 2],
}

impl TopicSchema {
    pub(crate) fn sample(execution: &Execution, snapshot: &Snapshot) -> Result<TopicSchema> {
        let mut keys = Sample::new(Part::Key);
        let mut values = Sample::new(Part::Value);
        let decoder = &*execution.engine.decoder;
        let topic = snapshot.topic.as_str();
        let filled = || snapshot.available().filter(|(_, offsets)| !offsets.is_empty());
        let tail_start = |offsets: &Range<i64>| offsets.start.max(offsets.end - SAMPLE_OFFSETS);
        let tails = filled().take(TAIL_PARTITIONS).map(|(at, offsets)| (at, tail_start(&offsets)..offsets.end));
        let heads = filled().take(HEAD_PARTITIONS);
        let heads =
            heads.map(|(at, offsets)| (at, offsets.start..tail_start(&offsets).min(offsets.start + SAMPLE_OFFSETS)));
        for ranges in [tails.collect(), heads.collect()] {
            let mut scan = Scan::sample(execution, ranges);
            while let Some(chunks) = scan.next_chunks()? {
                for_each_record(execution, &chunks, &mut |record| {
                    keys.add(decoder, topic, record);
                    values.add(decoder, topic, record);
                })?;
            }
        }
        let mut schemas = values.schemas(decoder, topic);
        let mut key_schemas = keys.schemas(decoder, topic);
        if values.count == 0 {
            schemas.extend(declared_schema(execution, topic, Part::Value)?);
            if keys.count == 0 {
                key_schemas.extend(declared_schema(execution, topic, Part::Key)?);
            }
        }
        let (key_type, key_number) = keys.types(decoder.format(topic, Part::Key), &key_schemas);
        let (value_type, value_number) = values.types(decoder.format(topic, Part::Value), &schemas);
        let headers = ValueType::map_of(Kind::Text);
        let types = PartTypes { key: key_type, value: value_type, headers, numbers: [key_number, value_number] };
        let declared: Vec<DataType> = schemas.iter().filter_map(Format::data_type).collect();
        declared.iter().for_each(|data_type| execution.schemas.add(data_type));
        let fields =
            merge_fields(declared.into_iter().chain([common_type(&values.objects.iter().collect::<Vec<_>>())]));
        let fallbacks = schemas.iter().flat_map(|format| match format {
            Format::Schema { schema, .. } => schema.fallbacks(),
            _ => Vec::new(),
        });
        let key = keys.format(key_schemas);
        let fallbacks = fallbacks.collect();
        let registry_error = decoder.registry_error().filter(|_| values.has_undecodable);
        Ok(TopicSchema {
            key,
            value: values.format(schemas),
            fields,
            has_undecodable: values.has_undecodable,
            registry_error,
            types,
            fallbacks,
        })
    }
}

fn for_each_record(execution: &Execution, chunks: &[Chunk], visit: &mut dyn FnMut(&Record<'_>)) -> Result<()> {
    for chunk in chunks {
        for batch in &chunk.batches {
            let invalid = |source| batch_error(&chunk.at, batch.header.base_offset.0, source);
            let (header, body) = open_batch(execution, &chunk.at, batch, chunk.offsets.start)?;
            for record in RecordsIter::new(&header, &body).take(SAMPLE_OFFSETS as usize) {
                visit(&record.map_err(invalid)?);
            }
        }
    }
    Ok(())
}

/// Returns the schema that the keys or values of an empty topic will have.
fn declared_schema(execution: &Execution, topic: &str, part: Part) -> Result<Option<Format>> {
    if !execution.engine.decoder.format(topic, part).has_type_of_schema() {
        return Ok(None);
    }
    if let Some((schema, message)) = execution.engine.decoder.file_schema(part) {
        return Ok(Some(Format::Schema { schema, message, has_id: false }));
    }
    let Some(registry) = &execution.engine.registry else { return Ok(None) };
    let Some(latest) = execution.wait(registry.latest(&part.subject(topic)))?? else { return Ok(None) };
    let schema = Arc::new(execution.wait(registry.parse(&latest.definition))??);
    Ok(Some(Format::Schema { schema, message: vec![0], has_id: true }))
}

/// Returns the fields of all records among `types`. The first type of a name wins.
fn merge_fields(types: impl Iterator<Item = DataType>) -> Vec<Field> {
    let mut merged: Vec<Field> = Vec::new();
    let branches = |data_type: DataType| match data_type {
        DataType::Union(branches) => branches.into_iter().map(|branch| branch.data_type).collect(),
        single => vec![single],
    };
    for data_type in types.flat_map(branches) {
        let DataType::Record(fields) = data_type else { continue };
        for field in fields {
            if merged.len() < MAX_FIELDS && merged.iter().all(|known| known.name != field.name) {
                merged.push(field);
            }
        }
    }
    merged
}

/// The keys or the values of the sampled records.
struct Sample {
    part: Part,
    count: usize,
    /// Each schema, with the highest timestamp among its records.
    schemas: Vec<(i64, SchemaInfo)>,
    objects: Vec<serde_json::Value>,
    /// The other decoded values that have no fixed type.
    scalars: Vec<serde_json::Value>,
    object_bytes: usize,
    outliner: Outliner,
    has_undecodable: bool,
}

impl Sample {
    fn new(part: Part) -> Sample {
        Sample {
            part,
            count: 0,
            schemas: Vec::new(),
            objects: Vec::new(),
            scalars: Vec::new(),
            object_bytes: 0,
            outliner: Outliner::default(),
            has_undecodable: false,
        }
    }

    fn add(&mut self, decoder: &Decoder, topic: &str, record: &Record<'_>) {
        let Some(data) = (if self.part == Part::Key { record.key } else { record.value }) else { return };
        self.count += 1;
        let mut buffer = Vec::new();
        let content = decoder.decode(topic, self.part, data, record.headers, &mut buffer);
        let is_decoded = matches!(content.encoding, Encoding::Decoded(_));
        let has_fixed_fields = match content.encoding {
            Encoding::Plain => false,
            Encoding::Undecodable(..) => return self.has_undecodable = true,
            Encoding::Decoded(info) => {
                let is_fixed = matches!(info.kind, Some(SchemaType::Avro | SchemaType::Protobuf));
                match self.schemas.iter_mut().find(|(_, known)| *known == info) {
                    Some((newest, _)) => *newest = record.timestamp.0.max(*newest),
                    None => self.schemas.push((record.timestamp.0, info)),
                }
                is_fixed
            }
        };
        if !has_fixed_fields && self.object_bytes < MAX_SAMPLE_BYTES {
            let parsed = json::text(content.bytes).ok().and_then(|text| self.outliner.parse(text));
            if let Some(value) = parsed.filter(|value: &serde_json::Value| value.is_object() || is_decoded) {
                self.object_bytes += content.bytes.len();
                if value.is_object() { self.objects.push(value) } else { self.scalars.push(value) }
            }
        }
    }

    /// Returns the type of the decoded values, and their number type if they are all numbers.
    fn types(&self, named: logbus_records::Format, schemas: &[Format]) -> (ValueType, Option<DataType>) {
        if let Some(number) = named.number_type() {
            return (ValueType::of(Kind::Number), Some(number));
        }
        let mut value_type = ValueType::default();
        let samples = self.objects.iter().chain(&self.scalars);
        // The sample knows more than a JSON schema, such as which strings are times.
        let is_sampled = |format: &&Format| {
            self.count > 0 && matches!(format, Format::Schema { schema, .. } if schema.kind() == SchemaType::Json)
        };
        let declared: Vec<DataType> =
            schemas.iter().filter(|format| !is_sampled(format)).filter_map(Format::data_type).collect();
        declared.iter().for_each(|data_type| value_type.add_declared(data_type));
        samples.for_each(|sample| value_type.add_sample(sample));
        let root = declared.into_iter().next().unwrap_or_else(|| common_type(&self.scalars.iter().collect::<Vec<_>>()));
        let is_number = value_type.kind == Kind::Number && !matches!(root, DataType::Decimal(_) | DataType::Any);
        (value_type, is_number.then_some(root))
    }

    /// Returns the schemas, the most recently used first.
    fn schemas(&self, decoder: &Decoder, topic: &str) -> Vec<Format> {
        let mut used: Vec<&(i64, SchemaInfo)> = self.schemas.iter().collect();
        used.sort_rows_by_key(|(newest, _)| *newest);
        let format = |(_, info): &(i64, SchemaInfo)| {
            let (schema, message) = decoder.schema(topic, self.part, info)?;
            Some(Format::Schema { schema, message, has_id: info.id.is_some() })
        };
        used.into_iter().rev().filter_map(format).collect()
    }

    fn format(&self, schemas: Vec<Format>) -> Format {
        schemas.into_iter().next().unwrap_or(if self.objects.is_empty() { Format::Plain } else { Format::Json })
    }
}
