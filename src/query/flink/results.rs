//! The pages of an operation's result, and their conversion to rows.

use serde::Deserialize;
use serde_json::value::RawValue;

use logbus_model::base64_decode;
use logbus_sql::{ColumnType, ResultColumn, Value};

/// The name of the column with the kind of each change.
const CHANGE_COLUMN: &str = "op";
/// Number of decimal digits that a floating-point number keeps.
const EXACT_DIGITS: usize = 15;

/// A response to `fetchResults`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    pub result_type: PageType,
    #[serde(default)]
    pub is_query_result: bool,
    #[serde(rename = "jobID")]
    pub job_id: Option<String>,
    /// `SUCCESS` for a statement without rows of its own.
    pub result_kind: Option<String>,
    #[serde(default)]
    pub results: Rows,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum PageType {
    NotReady,
    Payload,
    Eos,
}

#[derive(Default, Deserialize)]
pub(crate) struct Rows {
    pub columns: Vec<Column>,
    pub data: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Column {
    name: String,
    logical_type: LogicalType,
}

#[derive(Deserialize)]
struct LogicalType {
    #[serde(rename = "type")]
    root: String,
}

#[derive(Deserialize)]
pub(crate) struct Row {
    pub kind: Change,
    /// The values as Flink wrote them, because parsing would round decimals.
    fields: Vec<Box<RawValue>>,
}

/// The kind of a row in a changelog.
#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Change {
    Insert,
    UpdateBefore,
    UpdateAfter,
    Delete,
}

impl Change {
    /// Returns Flink's notation.
    pub const fn symbol(self) -> &'static str {
        match self {
            Change::Insert => "+I",
            Change::UpdateBefore => "-U",
            Change::UpdateAfter => "+U",
            Change::Delete => "-D",
        }
    }
}

impl Rows {
    /// Returns the columns to print. A changelog starts with one for the kind of each change.
    pub fn result_columns(&self, is_changelog: bool) -> Vec<ResultColumn> {
        let mut columns: Vec<_> =
            self.columns.iter().map(|column| ResultColumn { name: column.name.clone(), kind: column.kind() }).collect();
        if is_changelog {
            let mut name = CHANGE_COLUMN.to_owned();
            while columns.iter().any(|column| column.name == name) {
                name.insert(0, '_');
            }
            columns.insert(0, ResultColumn { name, kind: ColumnType::Text });
        }
        columns
    }

    /// Passes the values of a row to `receive`, after `change` if there is one.
    pub fn with_values<T>(&self, row: &Row, change: Option<&str>, receive: impl FnOnce(&[Value<'_>]) -> T) -> T {
        let cells = || self.columns.iter().zip(&row.fields);
        let bytes: Vec<_> = cells().map(|(column, field)| column.bytes(field)).collect();
        let values = cells().zip(&bytes).map(|((column, field), bytes)| match bytes {
            Some(bytes) => str::from_utf8(bytes).map_or(Value::Blob(bytes), |text| Value::Text(text.into())),
            None => column.value(field.get()),
        });
        receive(&change.map(|symbol| Value::Text(symbol.into())).into_iter().chain(values).collect::<Vec<_>>())
    }
}

impl Row {
    /// Returns a field that is a string.
    pub fn text(&self, index: usize) -> Option<String> {
        serde_json::from_str(self.fields.get(index)?.get()).ok()
    }
}

/// Returns a decimal as an integer, unless it has a fraction. The gateway writes 150 as `1.5E+2`.
fn whole_number(decimal: &str) -> Option<i64> {
    let (mantissa, exponent) = decimal.split_once('E').unwrap_or((decimal, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');

    let zeros = exponent.parse::<u32>().ok()?.checked_sub(u32::try_from(fraction.len()).ok()?)?;
    format!("{whole}{fraction}").parse::<i64>().ok()?.checked_mul(10_i64.checked_pow(zeros)?)
}

impl Column {
    fn kind(&self) -> ColumnType {
        match self.logical_type.root.as_str() {
            "BOOLEAN" => ColumnType::Boolean,
            "TINYINT" | "SMALLINT" | "INTEGER" | "BIGINT" => ColumnType::Integer,
            "FLOAT" | "DOUBLE" | "DECIMAL" => ColumnType::Real,
            "ARRAY" | "MAP" | "MULTISET" | "ROW" => ColumnType::Json,
            _ => ColumnType::Text,
        }
    }

    fn bytes(&self, field: &RawValue) -> Option<Vec<u8>> {
        self.logical_type
            .root
            .ends_with("BINARY")
            .then(|| base64_decode(&serde_json::from_str::<String>(field.get()).ok()?))?
    }

    fn value<'a>(&self, json: &'a str) -> Value<'a> {
        let text = || Value::Text(json.into());
        let digits = json.trim_end_matches('0').bytes().filter(u8::is_ascii_digit).count();
        match (json, self.kind()) {
            ("null", _) => Value::Null,
            _ if json.starts_with('"') => serde_json::from_str(json).map_or_else(|_| text(), Value::Text),
            (_, ColumnType::Boolean) => Value::Integer((json == "true").into()),
            (_, ColumnType::Integer) => json.parse().map_or_else(|_| text(), Value::Integer),
            (_, ColumnType::Real)
                if self.logical_type.root == "DECIMAL"
                    && let Some(whole) = whole_number(json) =>
            {
                Value::Integer(whole)
            }
            (_, ColumnType::Real) if self.logical_type.root != "DECIMAL" || digits <= EXACT_DIGITS => {
                json.parse().map_or_else(|_| text(), Value::Real)
            }
            _ => text(),
        }
    }
}

/// Returns whether the output of `EXPLAIN CHANGELOG_MODE` shows a result whose rows never change.
pub(crate) fn is_append_only(plan: &str) -> bool {
    let root = plan.lines().skip_while(|line| *line != "== Optimized Physical Plan ==").nth(1);
    // The plan of a batch job has no changelog modes.
    root.is_some_and(|root| root.rsplit_once("changelogMode=").is_none_or(|(_, mode)| mode.starts_with("[I]")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_without_a_fraction_is_an_integer() {
        let decimals = ["0", "-7.000", "1.5E+2", "1E+1", "0.5", "1.25E+1", "1E-7", "1E+30"];
        assert_eq!(decimals.map(whole_number), [Some(0), Some(-7), Some(150), Some(10), None, None, None, None]);
    }

    #[test]
    fn values_keep_their_precision_and_their_bytes() {
        let types = ["DECIMAL", "DECIMAL", "VARBINARY", "BOOLEAN", "ROW", "DOUBLE"];
        let columns = types.map(|root| format!(r#"{{"name":"op","logicalType":{{"type":"{root}"}}}}"#)).join(",");
        let fields = r#"[1.50,1234567890.1234567891,"/w==",true,{"a":1},"NaN"]"#;
        let json = format!(r#"{{"columns":[{columns}],"data":[{{"kind":"DELETE","fields":{fields}}}]}}"#);
        let rows: Rows = serde_json::from_str(&json).unwrap();
        let text = |text: &'static str| Value::Text(text.into());
        rows.with_values(&rows.data[0], Some("-D"), |values| {
            let (decimals, others) = values.split_at(3);
            assert_eq!(decimals, [text("-D"), Value::Real(1.5), text("1234567890.1234567891")]);
            assert_eq!(others, [Value::Blob(&[255]), Value::Integer(1), text(r#"{"a":1}"#), text("NaN")]);
        });
        assert_eq!(rows.result_columns(true)[0].name, "_op");
    }
}
