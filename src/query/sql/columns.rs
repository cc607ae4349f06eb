//! The columns of a topic's table, and their names and types.

use crate::table_ref::View;
use crate::tokens::quote_name;
use crate::{Format, TopicSchema, time};
use logbus_records::Part;
use logbus_schema::DataType;

/// The indexes of the columns that can limit a fetch.
pub(crate) const PARTITION: usize = 0;
pub(crate) const OFFSET: usize = 1;
pub(crate) const TIMESTAMP: usize = 2;
/// The names of the hidden columns that `latest` needs.
pub(crate) const KEY_HASH: &str = "key hash";
pub(crate) const IS_TOMBSTONE: &str = "is tombstone";

/// The type of a column. A record can still hold a value of another type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// An integer.
    Integer,
    /// A floating-point number.
    Real,
    /// Text.
    Text,
    /// 0 or 1.
    Boolean,
    /// Milliseconds since the Unix epoch.
    Timestamp,
    /// JSON text.
    Json,
    /// Values of several types, or an expression.
    Any,
}

impl ColumnType {
    /// Returns the name that `DESCRIBE` shows.
    pub const fn name(self) -> &'static str {
        match self {
            ColumnType::Json => "JSON",
            ColumnType::Any => "ANY",
            other => other.declaration(),
        }
    }

    /// Returns the type to declare. SQLite derives the column's affinity from it.
    const fn declaration(self) -> &'static str {
        match self {
            ColumnType::Integer => "INTEGER",
            ColumnType::Real => "REAL",
            ColumnType::Text => "TEXT",
            ColumnType::Boolean => "BOOLEAN",
            ColumnType::Timestamp => "TIMESTAMP",
            ColumnType::Json => "JSON TEXT",
            ColumnType::Any => "",
        }
    }

    pub(crate) fn from_declaration(declaration: Option<&str>) -> ColumnType {
        use ColumnType::{Any, Boolean, Integer, Json, Real, Text, Timestamp};
        [Integer, Real, Text, Boolean, Timestamp, Json]
            .into_iter()
            .find(|kind| declaration == Some(kind.declaration()))
            .unwrap_or(Any)
    }

    /// Returns the definition of a column of this type in `CREATE TABLE`.
    pub(crate) fn define(self, name: &str) -> String {
        format!("{} {}", quote_name(name), self.declaration())
    }

    /// Returns whether SQLite compares the values of such a column as numbers.
    pub(crate) const fn is_numeric(self) -> bool {
        !matches!(self, ColumnType::Text | ColumnType::Json | ColumnType::Any)
    }

    fn of(data_type: &DataType) -> ColumnType {
        let is_integer = |branch: &logbus_schema::Field| matches!(branch.data_type, DataType::Int | DataType::Long);
        match data_type {
            DataType::Boolean => ColumnType::Boolean,
            DataType::Int | DataType::Long => ColumnType::Integer,
            // As text, decimals would compare and sort by their characters.
            DataType::Float | DataType::Double | DataType::Decimal(_) => ColumnType::Real,
            DataType::String | DataType::Bytes | DataType::Date | DataType::Time => ColumnType::Text,
            DataType::Timestamp | DataType::LocalTimestamp => ColumnType::Timestamp,
            DataType::Array(_) | DataType::Map(..) | DataType::Record(_) => ColumnType::Json,
            DataType::Union(branches) if branches.iter().all(is_integer) => ColumnType::Integer,
            DataType::Union(_) | DataType::Any => ColumnType::Any,
        }
    }
}

/// The part of a record that a column holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    Partition,
    Offset,
    Timestamp,
    Key,
    Value,
    Headers,
    WindowStart,
    WindowEnd,
    KeyHash,
    IsTombstone,
    /// A top-level field of the value.
    Field(String),
}

/// A column of a topic's table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub kind: ColumnType,
    pub source: Source,
    /// Whether it has times as text, which SQLite must compare as instants.
    pub has_times: bool,
}

impl Column {
    pub(crate) fn untyped(name: String, source: Source) -> Column {
        Column { name, kind: ColumnType::Any, source, has_times: false }
    }

    /// Returns the definition in `CREATE TABLE`.
    pub(crate) fn define(&self, is_hidden: bool) -> String {
        let hidden = if is_hidden { " HIDDEN" } else { "" };
        let collation = if self.has_times { format!(" COLLATE {}", time::COLLATION) } else { String::new() };
        format!("{}{hidden}{collation}", self.kind.define(&self.name))
    }

    /// Returns the name under which a named query stores the type. Such a name must keep its meaning.
    pub(crate) fn type_name(&self) -> &'static str {
        self.kind.name()
    }

    /// Takes the type with this [`Column::type_name`], and returns whether there is one.
    pub(crate) fn set_type_name(&mut self, name: &str) -> bool {
        use ColumnType::{Any, Boolean, Integer, Json, Real, Text, Timestamp};
        let known = [Integer, Real, Text, Boolean, Timestamp, Json, Any].into_iter().find(|kind| kind.name() == name);
        self.kind = known.unwrap_or(self.kind);
        known.is_some()
    }

    pub(crate) fn is_hidden(&self) -> bool {
        matches!(self.source, Source::KeyHash | Source::IsTombstone)
    }
}

/// Returns the columns of a table. A field whose name is taken, in any case, gets the prefix `value_`.
pub(crate) fn of(schema: &TopicSchema, view: &View) -> Vec<Column> {
    let content = |format: &Format, part: Part| match (format, &schema.types.numbers[part as usize]) {
        (_, Some(number)) => ColumnType::of(number),
        (Format::Plain, None) => ColumnType::Text,
        _ => ColumnType::Json,
    };
    let mut fixed = vec![
        ("partition", ColumnType::Integer, Source::Partition),
        ("offset", ColumnType::Integer, Source::Offset),
        ("timestamp", ColumnType::Timestamp, Source::Timestamp),
        ("key", content(&schema.key, Part::Key), Source::Key),
        ("value", content(&schema.value, Part::Value), Source::Value),
        ("headers", ColumnType::Json, Source::Headers),
    ];
    match view {
        View::Records => {}
        View::Latest => fixed.extend([
            (KEY_HASH, ColumnType::Any, Source::KeyHash),
            (IS_TOMBSTONE, ColumnType::Boolean, Source::IsTombstone),
        ]),
        View::Tumble(_) => fixed.extend([
            ("window_start", ColumnType::Timestamp, Source::WindowStart),
            ("window_end", ColumnType::Timestamp, Source::WindowEnd),
        ]),
    }
    let mut columns: Vec<Column> = fixed
        .into_iter()
        .map(|(name, kind, source)| Column { kind, ..Column::untyped(name.to_owned(), source) })
        .collect();
    for field in schema.fields.iter().filter(|field| !field.name.contains('\0')) {
        let mut name = field.name.clone();
        while name.is_empty() || columns.iter().any(|column| column.name.eq_ignore_ascii_case(&name)) {
            name.insert_str(0, "value_");
        }
        let kind = ColumnType::of(&field.data_type);
        let has_times =
            !kind.is_numeric() && schema.types.value.member(&field.name).is_some_and(|found| found.kind.is_time_text());
        columns.push(Column { name, kind, source: Source::Field(field.name.clone()), has_times });
    }
    columns
}

/// A set of columns, as SQLite's `colUsed` mask: the last bit covers all columns from the 64th on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ColumnSet(pub u64);

impl ColumnSet {
    pub(crate) fn contains(self, index: usize) -> bool {
        self.0 >> index.min(63) & 1 == 1
    }

    #[must_use]
    pub(crate) fn with(self, index: usize) -> ColumnSet {
        ColumnSet(self.0 | 1 << index.min(63))
    }
}
