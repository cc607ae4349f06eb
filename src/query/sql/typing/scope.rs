//! The tables that an expression can see, and the resolution of its names.

use super::Typer;
use super::operand::{Form, Operand, Origin, Typing};
use crate::ColumnType;
use crate::columns::{Column, Source};
use crate::table::TopicTable;
use crate::value_type::Kind;

/// A column of a table or of a subquery.
#[derive(Clone)]
pub(crate) struct NamedColumn<'a> {
    pub name: String,
    pub typing: Typing<'a>,
}

/// The columns of a table or of a subquery.
#[derive(Clone, Default)]
pub(crate) struct Relation<'a> {
    pub columns: Vec<NamedColumn<'a>>,
    /// The topic tables whose other fields would be columns too, if the sample had them.
    pub sampled: Vec<usize>,
    /// Whether it has columns that are not known here, so that positions mean nothing.
    pub is_incomplete: bool,
}

impl<'a> Relation<'a> {
    pub fn unknown() -> Relation<'a> {
        Relation { is_incomplete: true, ..Relation::default() }
    }

    pub fn of_topic(id: usize, table: &'a TopicTable) -> Relation<'a> {
        let visible = table.columns.iter().enumerate().filter(|(_, column)| !column.is_hidden());
        let columns = visible.map(|(index, column)| {
            let origin = Origin::Column { table: id, column: index };
            let has_numeric_affinity = column.kind.is_numeric();
            let typing = Typing { origins: vec![origin], has_numeric_affinity, ..topic_typing(table, column) };
            NamedColumn { name: column.name.clone(), typing }
        });
        Relation { columns: columns.collect(), sampled: vec![id], is_incomplete: false }
    }

    /// Returns a table whose values always have their column's type.
    pub fn of_fixed(columns: &[(&str, ColumnType)]) -> Relation<'a> {
        let column = |&(name, kind): &(&str, ColumnType)| NamedColumn {
            name: name.to_owned(),
            typing: Typing { is_certain: kind != ColumnType::Any, ..Typing::uncertain(declared_kind(kind)) },
        };
        Relation { columns: columns.iter().map(column).collect(), ..Relation::default() }
    }

    pub fn find(&self, name: &str) -> Option<&NamedColumn<'a>> {
        self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
    }
}

const fn declared_kind(column: ColumnType) -> Kind {
    match column {
        ColumnType::Integer | ColumnType::Real => Kind::Number,
        ColumnType::Boolean => Kind::Boolean,
        ColumnType::Timestamp => Kind::Time,
        ColumnType::Text => Kind::Text,
        ColumnType::Json => Kind::Json,
        ColumnType::Any => Kind::Any,
    }
}

fn topic_typing<'a>(table: &'a TopicTable, column: &Column) -> Typing<'a> {
    let types = &table.schema.types;
    let declared = declared_kind(column.kind);
    let part = Typing::of_part(match &column.source {
        Source::Key => Some(&types.key),
        Source::Value => Some(&types.value),
        Source::Headers => Some(&types.headers),
        Source::Field(name) => types.value.member(name),
        _ => return Typing::certain(declared),
    });
    let is_field = matches!(column.source, Source::Field(_));
    let is_more_precise = match declared {
        Kind::Any => true,
        Kind::Text | Kind::Json => part.kind.is_time_text() || matches!(part.kind, Kind::Digits | Kind::Decimal),
        _ => false,
    };
    // A key or value of type TEXT or JSON is always text.
    Typing {
        kind: if is_more_precise { part.kind } else { declared },
        is_certain: !is_field && declared.is_text(),
        ..part
    }
}

/// A table in a `FROM` clause.
pub(crate) struct TableInScope<'a> {
    pub id: usize,
    pub name: String,
    pub relation: Relation<'a>,
    /// The columns that `USING` has merged into those of an earlier table.
    pub merged: Vec<String>,
}

/// The names of one select.
#[derive(Default)]
pub(crate) struct Scope<'a> {
    pub tables: Vec<TableInScope<'a>>,
    /// The result columns that have an alias.
    pub aliases: Vec<NamedColumn<'a>>,
}

impl<'a> Scope<'a> {
    /// Returns the typing and the form of a column.
    pub fn find(&self, table: Option<&str>, name: &str) -> Option<(Typing<'a>, Form<'a>)> {
        let tables =
            self.tables.iter().filter(|other| table.is_none_or(|table| other.name.eq_ignore_ascii_case(table)));
        let mut found = tables.filter_map(|table| Some((&table.relation.find(name)?.typing, table.id)));
        let (first, id) = found.next()?;
        // SQLite accepts a name of several tables only if USING has merged their columns.
        Some((found.fold(first.clone(), |merged, (other, _)| merged.or(other)), Form::Column(id)))
    }
}

impl<'a> Typer<'a> {
    /// Resolves the name of a column as SQLite does.
    pub(super) fn column(&self, sql: String, table: Option<&str>, name: &str) -> Option<Operand<'a>> {
        for (depth, scope) in self.scopes.iter().enumerate().rev() {
            let alias = || {
                let found = scope.aliases.iter().find(|alias| table.is_none() && alias.name.eq_ignore_ascii_case(name));
                found.map(|alias| (alias.typing.clone(), Form::Other))
            };
            let is_incomplete = scope.tables.iter().any(|other| {
                other.relation.is_incomplete && table.is_none_or(|table| other.name.eq_ignore_ascii_case(table))
            });
            let (typing, form) = match scope.find(table, name) {
                None if is_incomplete => return None,
                found => match found.or_else(alias) {
                    Some(found) => found,
                    None => continue,
                },
            };
            if table.is_none() {
                self.require_absent(name, &self.scopes[depth + 1..]);
            }
            return Some(Operand { sql, typing, form, written: None });
        }
        None
    }

    /// Makes the query fail if a topic of an inner select has a field that its sample lacks, and whose name has
    /// therefore selected a column of an outer one.
    fn require_absent(&self, name: &str, inner: &[Scope<'a>]) {
        for id in inner.iter().flat_map(|scope| &scope.tables).flat_map(|table| &table.relation.sampled) {
            self.tables[*id].checks.lock().absent_fields.insert(name.to_owned());
        }
    }
}
