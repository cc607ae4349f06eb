//! Deliberately empty. The real crate generates and compiles the time zone database, which nothing here reads.
