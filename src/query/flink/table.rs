//! Writes `CREATE TABLE` in Flink's dialect.

/// The text in place of a secret.
pub(crate) const HIDDEN: &str = "[hidden]";

/// An entry of the `WITH` clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableOption {
    pub key: String,
    pub value: String,
    pub is_secret: bool,
}

impl TableOption {
    pub fn new(key: impl Into<String>, value: impl Into<String>) -> TableOption {
        TableOption { key: key.into(), value: value.into(), is_secret: false }
    }
}

/// A table definition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub name: String,
    /// The definitions of the columns, and any watermark or constraint.
    pub elements: Vec<String>,
    pub options: Vec<TableOption>,
}

impl Table {
    /// Creates a table without columns for a topic.
    pub fn new(name: &str, connector: &str, topic: &str) -> Table {
        let options = vec![TableOption::new("connector", connector), TableOption::new("topic", topic)];
        Table { name: name.to_owned(), elements: Vec::new(), options }
    }

    pub fn add_column(&mut self, name: &str, definition: &str) {
        self.elements.push(format!("{} {definition}", quote_name(name)));
    }

    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        self.options.push(TableOption::new(key, value));
    }

    /// Makes a column the key of the records, as unparsed text or bytes.
    pub fn set_raw_key(&mut self, column: &str) {
        self.set("key.format", "raw");
        self.set("key.fields", column);
        self.set("value.fields-include", "EXCEPT_KEY");
    }

    /// Returns the statement that creates the table, without a semicolon.
    pub fn to_sql(&self, with_secrets: bool) -> String {
        let option = |option: &TableOption| {
            let value = if option.is_secret && !with_secrets { HIDDEN } else { &option.value };
            format!("{} = {}", quote_text(&option.key), quote_text(value))
        };
        let options = self.options.iter().map(option).collect::<Vec<_>>().join(",\n  ");
        let name = quote_name(&self.name);
        let elements = self.elements.join(",\n  ");
        format!("CREATE TEMPORARY TABLE {name} (\n  {elements}\n) WITH (\n  {options}\n)")
    }
}

/// Quotes the name of a table or column.
pub(crate) fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes a string literal.
fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
