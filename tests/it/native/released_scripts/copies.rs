//! Copies, standbys and failovers.
