//! The console's actions.
