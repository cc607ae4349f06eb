//! An expression as SQL, with what is known about its values.

use sqlite3_parser::ast::Expr;

use super::Typer;
use crate::columns::Source;
use crate::conversion::Conversion;
use crate::functions::typed::{CONVERT, SORT_KEY};
use crate::tokens::quote_name;
use crate::value_type::{Kind, ValueType};
use crate::{ColumnType, Result, Value, time};

/// Maximum number of characters of an expression in a message.
const MAX_LABEL_CHARS: usize = 80;

/// The place where the values of a column are computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A column of a topic's table.
    Column { table: usize, column: usize },
    /// A result column of a subquery, by the address of its expression.
    Expression(usize),
}

/// The unit of a number that is a time, if it is not milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    JulianDays,
}

/// The reason why a value of [`Kind::Time`] may not be a time in milliseconds. A later one includes the earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
    /// Some values are plain numbers, as in `coalesce(created, timestamp)`.
    Unit,
    /// It is a time minus a number, which is a duration if that number is a time too.
    Duration,
}

/// What is known about the values of an expression.
#[derive(Clone, Debug)]
pub(crate) struct Typing<'a> {
    pub kind: Kind,
    /// Whether every value has that kind, and SQLite compares such values correctly. A field is never certain, because
    /// a record outside the sample may hold anything.
    pub is_certain: bool,
    /// The types inside the value, if it is a part of a key or value.
    pub value_type: Option<&'a ValueType>,
    pub origins: Vec<Origin>,
    /// Whether SQLite converts text to a number before it compares it with this column.
    pub has_numeric_affinity: bool,
    /// Whether it has a `COLLATE`, which a function around it would hide.
    pub is_collated: bool,
    pub unit: Option<Unit>,
    pub doubt: Option<Doubt>,
}

impl<'a> Typing<'a> {
    pub const fn uncertain(kind: Kind) -> Typing<'a> {
        Typing {
            kind,
            is_certain: false,
            value_type: None,
            origins: Vec::new(),
            has_numeric_affinity: false,
            is_collated: false,
            unit: None,
            doubt: None,
        }
    }

    pub fn certain(kind: Kind) -> Typing<'a> {
        Typing { is_certain: true, ..Typing::uncertain(kind) }
    }

    /// Returns the typing of a part of a key or value.
    pub fn of_part(value_type: Option<&'a ValueType>) -> Typing<'a> {
        let kind = value_type.map(|found| found.kind).filter(|kind| *kind != Kind::Null);
        Typing { value_type, ..Typing::uncertain(kind.unwrap_or(Kind::Any)) }
    }

    /// Returns the typing of an expression that has the values of either.
    #[must_use]
    pub fn or(&self, other: &Typing<'a>) -> Typing<'a> {
        let ours = self.kind;
        let theirs = other.kind;
        let is_alike = ours == Kind::Null || theirs == Kind::Null || ours.is_numeric() == theirs.is_numeric();
        let kind = ours.or(theirs);
        let has_plain_numbers = kind == Kind::Time && [ours, theirs].contains(&Kind::Number);
        Typing {
            doubt: self.doubt.max(other.doubt).max(has_plain_numbers.then_some(Doubt::Unit)),
            // Two sources may spell the same time differently.
            is_certain: self.is_certain && other.is_certain && is_alike && !kind.is_time_text(),
            unit: self.unit.or(other.unit).filter(|_| kind != Kind::Time),
            value_type: self.value_type.or(other.value_type).filter(|ours| other.value_type.is_none_or(|v| v == *ours)),
            origins: [&self.origins[..], &other.origins].concat(),
            is_collated: self.is_collated || other.is_collated,
            ..Typing::uncertain(kind)
        }
    }

    /// Returns the typing of a function that returns some of these values.
    #[must_use]
    pub fn computed(&self) -> Typing<'a> {
        Typing { origins: Vec::new(), has_numeric_affinity: false, ..self.clone() }
    }

    pub const fn is_number(&self) -> bool {
        self.is_certain && self.kind.is_numeric()
    }

    pub const fn is_text(&self) -> bool {
        self.is_certain && self.kind.is_text()
    }
}

/// The syntactic form of an operand, where it matters.
#[derive(Clone, Debug)]
pub(crate) enum Form<'a> {
    Literal(Value<'static>),
    /// A column, with the ID of its table in the `FROM` clause.
    Column(usize),
    /// Several expressions in parentheses.
    Row(Vec<Operand<'a>>),
    /// A subquery in parentheses with several columns.
    Select(Vec<Typing<'a>>),
    Other,
}

/// An expression.
#[derive(Clone, Debug)]
pub(crate) struct Operand<'a> {
    pub sql: String,
    pub typing: Typing<'a>,
    pub form: Form<'a>,
    /// The expression as the user wrote it, unless that is `sql`.
    pub written: Option<&'a Expr<'a>>,
}

impl<'a> Operand<'a> {
    pub const fn new(sql: String, typing: Typing<'a>) -> Operand<'a> {
        Operand { sql, typing, form: Form::Other, written: None }
    }

    pub fn literal(value: Value<'static>, kind: Kind) -> Operand<'a> {
        let sql = match &value {
            Value::Null => "NULL".to_owned(),
            Value::Integer(number) => number.to_string(),
            Value::Real(number) if number.is_nan() => "NULL".to_owned(),
            Value::Real(number) if number.is_infinite() => format!("{}e999", number.signum()),
            Value::Real(number) => format!("{number:?}"),
            Value::Text(text) => quote_text(text),
            Value::Exact(digits) => blob_literal(digits.as_bytes()),
            Value::Blob(bytes) => blob_literal(bytes),
        };
        let is_certain = !matches!(value, Value::Exact(_));
        Operand {
            sql,
            typing: Typing { is_certain, ..Typing::uncertain(kind) },
            form: Form::Literal(value),
            written: None,
        }
    }

    pub const fn kind(&self) -> Kind {
        self.typing.kind
    }

    /// Returns the text of a string literal.
    pub fn text(&self) -> Option<&str> {
        if let Form::Literal(Value::Text(text)) = &self.form { Some(text) } else { None }
    }

    /// Returns a time with a [`Unit`] in milliseconds, and any other operand unchanged.
    pub fn in_milliseconds(&self) -> Operand<'a> {
        let sql = match self.typing.unit {
            Some(Unit::Seconds) => format!("(({}) * 1000)", self.sql),
            Some(Unit::JulianDays) => format!("round((({}) - 2440587.5) * 86400000)", self.sql),
            None => return self.clone(),
        };
        Operand { written: self.written, ..Operand::new(sql, Typing::certain(Kind::Time)) }
    }

    /// Returns the SQL with the collation under which the spellings of a time are equal.
    pub fn collated_as_time(&self) -> String {
        format!("({}) COLLATE {}", self.sql, time::COLLATION)
    }

    /// Returns the expression for a message.
    pub fn label(&self) -> String {
        let mut label = self.written.map_or_else(|| self.sql.clone(), |written| written.to_string().replace(" (", "("));
        if let Some((end, _)) = label.char_indices().nth(MAX_LABEL_CHARS) {
            label.replace_range(end.., "…");
        }
        label
    }

    /// Returns a call of one of the functions that take a conversion.
    pub fn call(&self, function: &str, conversion: Conversion, label: &str) -> String {
        format!("{function}({}, {}, {})", self.sql, conversion as usize, quote_text(label))
    }

    pub fn sort_key(&self, conversion: Conversion, label: &str) -> String {
        self.call(SORT_KEY, conversion, label)
    }
}

impl<'a> Typer<'a> {
    /// Returns the SQL of a converted operand. A literal stays a literal, so that it can limit a fetch.
    pub(super) fn convert(&self, operand: &Operand<'a>, conversion: Conversion) -> Result<String> {
        let Form::Literal(value) = &operand.form else {
            let is_null = operand.kind() == Kind::Null;
            return Ok(if is_null { operand.sql.clone() } else { operand.call(CONVERT, conversion, &operand.label()) });
        };
        let converted = conversion.apply(value, &|| operand.label().into(), self.execution)?;
        Ok(converted.map_or_else(|| operand.sql.clone(), |value| Operand::literal(value, Kind::Any).sql))
    }

    /// Returns an operand that first passes a conversion which leaves its numbers unchanged.
    pub(super) fn checked(&self, operand: &Operand<'a>, check: Conversion) -> Result<Operand<'a>> {
        let sql = self.convert(operand, check)?;
        let form = if sql == operand.sql { operand.form.clone() } else { Form::Other };
        Ok(Operand { sql, form, ..operand.clone() })
    }

    /// Returns a TIMESTAMP field with the digits below a millisecond, which only the record's value has. It is `None`
    /// for another operand, and if the value is not in scope.
    pub(super) fn with_all_digits(&self, operand: &Operand<'a>) -> Option<Operand<'a>> {
        let &[Origin::Column { table: id, column }] = &operand.typing.origins[..] else { return None };
        let table = &self.tables[id];
        let column = &self.tables[id].columns[column];
        let (Source::Field(field), ColumnType::Timestamp) = (&column.source, column.kind) else { return None };
        let from = self.scopes.last()?.tables.iter().find(|from| match operand.form {
            Form::Column(other) => from.id == other,
            _ => operand.sql == format!("{}.{}", quote_name(&from.name), quote_name(&column.name)),
        })?;
        let visible = table.columns.iter().filter(|column| !column.is_hidden()).count();
        let is_whole_record = from.relation.sampled == [id] && from.relation.columns.len() == visible;
        let sql = format!("coalesce({}.value ->> {}, {})", quote_name(&from.name), quote_text(field), operand.sql);
        is_whole_record.then(|| Operand { written: operand.written, ..Operand::new(sql, operand.typing.computed()) })
    }

    /// Returns the SQL of an operand of arithmetic.
    pub(super) fn number(&self, operand: &Operand<'a>, conversion: Conversion) -> Result<String> {
        match (&operand.form, operand.kind()) {
            _ if operand.typing.is_number() => Ok(operand.sql.clone()),
            // Nobody expects arithmetic to keep twenty digits of pi.
            (Form::Literal(Value::Exact(digits)), _) if digits.contains('.') => Ok(digits.to_string()),
            (_, Kind::Time | Kind::Instant | Kind::IsoText) => self.convert(operand, Conversion::Milliseconds),
            _ => self.convert(operand, conversion),
        }
    }
}

fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn blob_literal(bytes: &[u8]) -> String {
    format!("x'{}'", hex::encode(bytes))
}
