//! Types function calls, and converts the arguments that a function compares or computes with.

use sqlite3_parser::ast::{Distinctness, Expr, FunctionCallOrder, FunctionTail, Over, Window};

use super::comparison::{Test, has_mixed_units, ordering, to_numbers, to_time};
use super::operand::{Form, Operand, Typing, Unit};
use super::{Typer, optional, unquote};
use crate::conversion::Conversion;
use crate::functions::math;
use crate::functions::typed::{JSON_ARGUMENT, WITH_SORT_KEY, WITHOUT_SORT_KEY};
use crate::value_type::Kind;
use crate::{Result, Value};

/// How a function treats its arguments, and what it returns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Signature {
    /// It computes a number from numbers.
    Arithmetic,
    /// Like `Arithmetic`, and gives a time for times.
    Average,
    /// `min` or `max`.
    Extreme,
    /// It returns one of its arguments.
    Choice,
    /// `iif`, whose arguments are conditions and results.
    Conditional,
    /// It returns a value of its first or third argument.
    First,
    NullIf,
    /// A date function, with the index of its time.
    Date(usize, Kind),
    /// It puts its arguments into JSON.
    BuildsJson,
    Path,
    Substring,
    /// It edits the text of its first argument, which usually stays a time if it is one.
    Edit,
    Returns(Kind),
    /// Like `Returns`, but the result may be a [`Value::Exact`] or of any type.
    MayReturn(Kind),
}

fn signature(name: &str) -> Signature {
    use Signature::*;
    let mut math_names =
        math::ROUNDING.iter().chain(math::UNARY).map(|entry| entry.0).chain(math::BINARY.iter().map(|entry| entry.0));
    match name {
        "abs" | "round" | "sign" | "sum" | "total" => Arithmetic,
        _ if math_names.any(|other| other == name) => Arithmetic,
        "avg" | "median" | "percentile" | "percentile_cont" | "percentile_disc" => Average,
        "min" | "max" => Extreme,
        "coalesce" | "ifnull" => Choice,
        "if" | "iif" => Conditional,
        "first_value" | "last_value" | "nth_value" | "lag" | "lead" | "likely" | "unlikely" | "likelihood" => First,
        "nullif" => NullIf,
        "date" | "datetime" => Date(0, Kind::IsoText),
        "time" => Date(0, Kind::Text),
        "julianday" | "unixepoch" => Date(0, Kind::Number),
        "strftime" => Date(1, Kind::Text),
        "json_array" | "json_group_array" | "json_group_object" | "json_insert" | "json_object" | "json_quote"
        | "json_replace" | "json_set" => BuildsJson,
        "json_extract" => Path,
        "substr" | "substring" => Substring,
        "ltrim" | "rtrim" | "trim" | "upper" => Edit,
        "epoch_ms" => Returns(Kind::Time),
        "iso_time" => Returns(Kind::IsoText),
        "count" | "cume_dist" | "dense_rank" | "instr" | "json_array_length" | "json_valid" | "length" | "ntile"
        | "octet_length" | "percent_rank" | "pi" | "random" | "rank" | "row_number" | "unicode" => {
            Returns(Kind::Number)
        }
        "char" | "concat" | "concat_ws" | "format" | "group_concat" | "hex" | "json" | "json_type" | "lower"
        | "printf" | "quote" | "replace" | "string_agg" | "typeof" => Returns(Kind::Text),
        "to_number" => MayReturn(Kind::Number),
        _ => MayReturn(Kind::Any),
    }
}

impl<'a> Typer<'a> {
    /// Types a call. `suffixes` are those of [`Typer::call_suffixes`].
    pub(super) fn call(
        &mut self,
        name: &str,
        distinctness: Option<Distinctness>,
        arguments: &'a [Expr<'a>],
        [order, tail]: &[String; 2],
    ) -> Result<Operand<'a>> {
        let mut arguments = self.expressions(arguments)?;
        let lowercase = unquote(name).to_ascii_lowercase();
        let combines = matches!(signature(&lowercase), Signature::Extreme | Signature::Choice);
        if matches!(&*lowercase, "epoch_ms" | "iso_time")
            || combines && has_mixed_units(&arguments.iter().collect::<Vec<_>>())
        {
            arguments = arguments.iter().map(Operand::in_milliseconds).collect();
        }
        if signature(&lowercase) == Signature::Extreme {
            arguments = self.with_checked_units(&arguments)?;
        }
        if let ("epoch_ms" | "iso_time", [time]) = (&*lowercase, &mut arguments[..])
            && time.kind() != Kind::Time
            && !time.kind().is_time_text()
        {
            *time = self.checked(time, Conversion::TimeOrDuration)?;
        }
        let mut sql: Vec<String> = arguments.iter().map(|argument| argument.sql.clone()).collect();
        let print =
            |sql: &[String]| format!("{name}({} {}{order}){tail}", optional(distinctness.as_ref()), sql.join(", "));
        let any_of = |is_result: &dyn Fn(usize) -> bool| {
            let results = arguments.iter().enumerate().filter(|(index, _)| is_result(*index));
            results.fold(Typing::certain(Kind::Null), |all, (_, one)| all.or(&one.typing)).computed()
        };
        let typing = match (signature(&lowercase), &arguments[..]) {
            // `ago` and `epoch_ms` of a literal arrive in this form.
            (Signature::Returns(Kind::Time), [Operand { form: Form::Literal(Value::Integer(ms)), .. }]) => {
                return Ok(Operand::literal(Value::Integer(*ms), Kind::Time));
            }
            (signature @ (Signature::Arithmetic | Signature::Average), [first, ..]) => {
                let conversion =
                    if lowercase == "mod" { Conversion::IntegerArithmetic } else { Conversion::Arithmetic };
                sql = arguments.iter().map(|argument| self.number(argument, conversion)).collect::<Result<_>>()?;
                let is_time = signature == Signature::Average
                    && matches!(first.kind(), Kind::Time | Kind::Instant | Kind::IsoText);
                let keeps_unit = signature == Signature::Average || matches!(&*lowercase, "round" | "floor" | "ceil");
                let unit = first.typing.unit.filter(|_| keeps_unit);
                let doubt = first.typing.doubt.filter(|_| is_time);
                Typing { unit, doubt, ..Typing::certain(if is_time { Kind::Time } else { Kind::Number }) }
            }
            (Signature::Extreme, [_, ..]) => {
                let mut typing = any_of(&|_| true);
                let mut arguments = arguments.clone();
                if typing.kind == Kind::Any
                    && let Some((conversion, kind)) = to_numbers(&arguments.iter().collect::<Vec<_>>())
                {
                    for argument in &mut arguments {
                        argument.sql = self.convert(argument, conversion)?;
                    }
                    typing = Typing::uncertain(kind);
                }
                if let Some(conversion) = ordering(&typing) {
                    // SQLite's own function must do the work, so that other columns come from the row that it picks.
                    let label = arguments.iter().map(Operand::label).collect::<Vec<_>>().join(" or ");
                    sql = arguments.iter().map(|argument| argument.call(WITH_SORT_KEY, conversion, &label)).collect();
                    return Ok(Operand::new(format!("{WITHOUT_SORT_KEY}({})", print(&sql)), typing));
                }
                typing
            }
            (Signature::Choice, _) => any_of(&|_| true),
            (Signature::Conditional, _) => {
                let is_result = |index| index % 2 == 1 || index + 1 == arguments.len();
                for (index, condition) in arguments.iter().enumerate().filter(|(index, _)| !is_result(*index)) {
                    sql[index] = self.truth(condition)?;
                }
                any_of(&is_result)
            }
            (Signature::First, _) => any_of(&|index| index % 2 == 0),
            (Signature::NullIf, [first, second]) => {
                // nullif(amount, 'n/a') removes text that a later conversion would refuse.
                let is_word = second.text().is_some() && second.kind() == Kind::Text;
                let keys = if is_word { sql.clone() } else { self.comparable(&[first, second], Test::Equality)? };
                if keys != sql {
                    let sql = format!("iif(({}) = ({}), NULL, {})", keys[0], keys[1], first.sql);
                    return Ok(Operand::new(sql, first.typing.computed()));
                }
                first.typing.computed()
            }
            (Signature::Date(index, kind), _) => {
                let is_unit = |text: &str| ["auto", "julianday", "unixepoch"].contains(&&*text.to_ascii_lowercase());
                let has_unit = arguments.iter().skip(index + 1).filter_map(Operand::text).any(is_unit);
                match arguments.get(index).filter(|_| !has_unit) {
                    Some(time) if time.kind() == Kind::Time => sql[index] = format!("iso_time({})", time.sql),
                    Some(time) => sql[index] = self.convert(time, Conversion::DateArgument)?,
                    None => {}
                }
                let unit = match (&*lowercase, arguments.first().and_then(Operand::text)) {
                    ("unixepoch", _) | ("strftime", Some("%s")) => Some(Unit::Seconds),
                    ("julianday", _) | ("strftime", Some("%J")) => Some(Unit::JulianDays),
                    _ => None,
                };
                Typing { unit, ..Typing::certain(kind) }
            }
            (Signature::Edit, [text, ..]) => {
                let is_collated = arguments.iter().any(|argument| argument.typing.is_collated);
                let has_times = text.kind().is_time_text();
                let typing = if has_times { Typing::uncertain(Kind::SomeTimes) } else { Typing::certain(Kind::Text) };
                Typing { is_collated, ..typing }
            }
            (Signature::BuildsJson, _) => {
                for (sql, argument) in sql.iter_mut().zip(&arguments).filter(|(_, one)| may_be_exact(one)) {
                    *sql = format!("{JSON_ARGUMENT}({})", argument.sql);
                }
                Typing::certain(Kind::Json)
            }
            (Signature::Path, [document, path]) => self.at_path(document, path),
            (Signature::Substring, [text, ..]) => {
                if may_be_exact(text) {
                    sql[0] = self.convert(text, Conversion::Text)?;
                }
                Typing::certain(Kind::Text)
            }
            (Signature::Returns(kind), _) => {
                if let (Some(Distinctness::Distinct), [only], "count") = (distinctness, &arguments[..], &*lowercase)
                    && let Some(key) = self.groupable(only)?
                {
                    sql[0] = key;
                }
                let is_collated = arguments.iter().any(|argument| argument.typing.is_collated);
                Typing { is_collated, ..Typing::certain(kind) }
            }
            (Signature::MayReturn(kind), _) => Typing::uncertain(kind),
            _ => Typing::uncertain(Kind::Any),
        };
        Ok(Operand::new(print(&sql), typing))
    }

    /// Returns the arguments of `min` or `max`, with a check of the numbers that are compared with a time.
    fn with_checked_units(&self, arguments: &[Operand<'a>]) -> Result<Vec<Operand<'a>>> {
        let all: Vec<_> = arguments.iter().collect();
        let has_time = arguments.iter().any(|argument| matches!(argument.kind(), Kind::Time | Kind::Instant));
        let check = |argument: &Operand<'a>| match argument.kind() {
            Kind::Number | Kind::Any if has_time => self.checked(argument, to_time(argument, &all)),
            _ => Ok(argument.clone()),
        };
        arguments.iter().map(check).collect()
    }

    /// Returns the `ORDER BY` inside the parentheses of a call, and the `FILTER` and `OVER` after them.
    pub(super) fn call_suffixes(
        &mut self,
        order: Option<&'a FunctionCallOrder<'a>>,
        tail: Option<&'a FunctionTail<'a>>,
    ) -> Result<[String; 2]> {
        let order = match order {
            Some(FunctionCallOrder::SortList(terms)) => self.order_by(terms, &[], false)?,
            _ => String::new(),
        };
        let filter = self.condition_clause("FILTER (WHERE", tail.and_then(|tail| tail.filter_clause))?;
        let over = match tail.and_then(|tail| tail.over_clause) {
            Some(Over::Window(window)) => format!(" OVER {}", self.window(window)?),
            Some(Over::Name(name)) => format!(" OVER {name}"),
            None => String::new(),
        };
        Ok([order, format!("{filter}{}{over}", if filter.is_empty() { "" } else { ")" })])
    }

    pub(super) fn window(&mut self, window: &'a Window<'a>) -> Result<String> {
        let partitions = self.group_by("PARTITION BY", window.partition_by, &[])?;
        let order = self.order_by(window.order_by.unwrap_or_default(), &[], self.has_range_frame)?;
        Ok(format!("({}{partitions}{order}{})", optional(window.base.as_ref()), optional(window.frame_clause.as_ref())))
    }
}

/// Returns whether a value may be a [`Value::Exact`], which SQLite takes for a blob.
fn may_be_exact(operand: &Operand<'_>) -> bool {
    !operand.typing.is_certain && !operand.kind().is_text()
}
