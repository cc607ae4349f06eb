//! Changes and their undo.
