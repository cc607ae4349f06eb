//! The errors of parsing a schema, and of converting a value.

const LARGER_THAN: &str = " is larger than ";

/// The reason why a text is not a valid schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSchema(pub String);

/// The reason why a payload or a JSON value does not fit its schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataError {
    /// The path to the field, such as `items[2].price`. It is empty for the whole value.
    pub path: String,
    /// What is wrong with the field.
    pub reason: String,
}

impl DataError {
    /// Creates an error about the whole value.
    pub fn new(reason: impl Into<String>) -> DataError {
        DataError { path: String::new(), reason: reason.into() }
    }

    /// Creates the error for `what` exceeding the maximum size of decoded JSON.
    pub(crate) fn too_large(what: &str, max_bytes: usize) -> DataError {
        DataError::new(format!("the {what}{LARGER_THAN}{} MiB", max_bytes >> 20))
    }

    /// Returns whether decoding stopped at the maximum size, so the payload may well be valid.
    pub fn is_too_large(&self) -> bool {
        self.reason.contains(LARGER_THAN)
    }

    /// Prepends a field or a map key to the path.
    #[must_use]
    pub(crate) fn in_field(self, name: &str) -> DataError {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        DataError { path: format!("{name}{dot}{}", self.path), ..self }
    }

    /// Prepends an array index to the path.
    #[must_use]
    pub(crate) fn in_item(self, index: usize) -> DataError {
        self.in_field(&format!("[{index}]"))
    }
}

impl std::fmt::Display for DataError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.path.is_empty() {
            write!(f, "field {}: ", self.path)?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for DataError {}
