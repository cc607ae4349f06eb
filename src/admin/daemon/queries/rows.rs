//! Collects the rows of a result as JSON, up to a number of rows and a size.

use std::ops::ControlFlow;

use logbus_sql::{ResultColumn, RowSink, Value};

/// Maximum size of the rows, as JSON.
const MAX_BYTES: usize = 8 << 20;

/// A result. It ends the statement at the first row that does not fit.
pub(crate) struct JsonRows {
    pub(crate) columns: Vec<ResultColumn>,
    /// Whether the statement had more rows.
    pub(crate) is_truncated: bool,
    /// An array of arrays, without its closing bracket.
    json: Vec<u8>,
    count: usize,
    max_rows: usize,
}

impl JsonRows {
    pub(super) fn new(max_rows: usize) -> JsonRows {
        JsonRows { columns: Vec::new(), is_truncated: false, json: vec![b'['], count: 0, max_rows }
    }

    /// Returns an array with one array of values for each row.
    pub(crate) fn into_json(mut self) -> Vec<u8> {
        self.json.push(b']');
        self.json
    }

    /// Appends a row, or stops within it and returns false if it does not fit.
    fn append(&mut self, values: &[Value<'_>]) -> bool {
        self.json.extend((self.count > 0).then_some(b','));
        self.json.push(b'[');
        for (index, (column, value)) in self.columns.iter().zip(values).enumerate() {
            self.json.extend((index > 0).then_some(b','));
            value.write_json(column.kind, &mut self.json);
            if self.json.len() > MAX_BYTES {
                return false;
            }
        }
        self.json.push(b']');
        true
    }
}

impl RowSink for JsonRows {
    fn start(&mut self, columns: &[ResultColumn]) -> ControlFlow<()> {
        self.columns = columns.to_vec();
        ControlFlow::Continue(())
    }

    fn row(&mut self, values: &[Value<'_>]) -> ControlFlow<()> {
        let start = self.json.len();
        if self.count < self.max_rows && self.append(values) {
            self.count += 1;
            return ControlFlow::Continue(());
        }
        self.json.truncate(start);
        self.is_truncated = true;
        ControlFlow::Break(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_sql::ColumnType;

    fn collect(max_rows: usize, texts: &[&str]) -> (String, bool) {
        let mut rows = JsonRows::new(max_rows);
        let _ = rows.start(&["a", "b"].map(|name| ResultColumn { name: name.to_owned(), kind: ColumnType::Any }));
        let _ = texts.iter().try_for_each(|text| rows.row(&[Value::Null, Value::Text((*text).into())]));
        let is_truncated = rows.is_truncated;
        (String::from_utf8(rows.into_json()).unwrap(), is_truncated)
    }

    #[test]
    fn a_result_is_truncated_only_if_a_row_is_left_out() {
        let first = r#"[[null,"x"]]"#.to_owned();
        assert_eq!(collect(1, &[]), ("[]".to_owned(), false));
        assert_eq!(collect(1, &["x"]), (first.clone(), false));
        assert_eq!(collect(1, &["x", "y"]), (first.clone(), true));
        assert_eq!(collect(9, &["x", &"y".repeat(MAX_BYTES), "z"]), (first, true));
    }
}
