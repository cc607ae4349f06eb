//! Backups, redrives and times.
