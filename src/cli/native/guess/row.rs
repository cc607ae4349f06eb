//! A row of the table of guesses, and the notation of its columns.

/// Words of another tool, and our words for them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    /// The commands in which the row applies, separated by `|`.
    pub scope: &'static str,
    /// The spellings that a user may type, separated by `|`.
    pub typed: &'static str,
    /// Our words. `{}` is replaced by a value that the user has typed.
    pub ours: &'static str,
    /// Whether both mean exactly the same.
    pub is_exact: bool,
    /// The difference between them, for the hint.
    pub note: Option<&'static str>,
    /// Words of which the command line must have one, separated by `|`.
    pub companions: Option<&'static str>,
    /// The name of the first positional argument that the command must have, such as `TOPIC`.
    pub positional: Option<&'static str>,
}

/// Returns a row for words that mean exactly the same as ours.
pub(super) const fn same(scope: &'static str, typed: &'static str, ours: &'static str) -> Row {
    Row { scope, typed, ours, is_exact: true, note: None, companions: None, positional: None }
}

/// Returns a row for words that are ambiguous or mean something slightly different. It only leads to a hint.
pub(super) const fn similar(scope: &'static str, typed: &'static str, ours: &'static str) -> Row {
    Row { is_exact: false, ..same(scope, typed, ours) }
}

impl Row {
    /// Adds an explanation to the hint.
    pub(super) const fn note(self, note: &'static str) -> Row {
        Row { note: Some(note), ..self }
    }

    /// Limits the row to command lines that also have one of these words.
    pub(super) const fn beside(self, companions: &'static str) -> Row {
        Row { companions: Some(companions), ..self }
    }

    /// Limits the row to commands whose first positional argument has this name.
    pub(super) const fn if_takes(self, positional: &'static str) -> Row {
        Row { positional: Some(positional), ..self }
    }

    /// Returns the alternatives of [`Row::typed`].
    pub(super) fn spellings(&self) -> impl Iterator<Item = &'static str> {
        self.typed.split('|')
    }

    /// Returns whether the command line has a companion, if the row needs one.
    pub(super) fn has_companion_in(&self, words: &[String]) -> bool {
        let Some(companions) = self.companions else { return true };
        let mut parts = words.iter().flat_map(|word| word.split('='));
        parts.any(|part| companions.split('|').any(|companion| companion == part))
    }
}
