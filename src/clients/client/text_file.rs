//! Reading user-edited text files.

use std::io;
use std::path::Path;

use logbus_model::text::{self, NotText};

/// Reads a text file in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
/// Any I/O error, or [`io::ErrorKind::InvalidData`] wrapping [`NotText`] if the file is not text.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    decoded(std::fs::read(path)?)
}

/// Decodes bytes as text.
///
/// # Errors
/// See [`read_text`].
pub fn decoded(bytes: Vec<u8>) -> io::Result<String> {
    text::decode(&bytes).map(std::borrow::Cow::into_owned).map_err(not_text)
}

/// Wraps a decoding error in an I/O error.
pub fn not_text(error: NotText) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Returns a hint if a read error was caused by the file's encoding.
pub fn how_to_save(error: &io::Error) -> Option<&'static str> {
    error.get_ref().is_some_and(|inner| inner.is::<NotText>()).then_some(NotText::HINT)
}

/// Formats a read error together with its hint, for callers that cannot show the hint separately.
pub fn reason(error: &io::Error) -> String {
    how_to_save(error).map_or_else(|| error.to_string(), |hint| format!("{error}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_an_unknown_encoding_with_a_hint() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("plan.csv");
        std::fs::write(&path, b"th\xe9me,0,5\n").unwrap();
        let error = read_text(&path).unwrap_err();
        assert!(error.to_string().starts_with("line 1 is not UTF-8"), "{error}");
        assert!(reason(&error).contains("save it as UTF-8"));
        let missing = read_text(folder.path().join("nothing")).unwrap_err();
        assert_eq!((missing.kind(), how_to_save(&missing)), (io::ErrorKind::NotFound, None));
    }
}
