//! State and processes on the user's machine: local clusters, local brokers, links for the Kafka-named tools, and
//! profiles.

pub use logbus_machine::*;

pub mod links {
    pub use logbus_machine::links::*;

    renamed!(
        fn look(folder: &std::path::Path, names: &[String], program: &std::path::Path)
            -> std::io::Result<Vec<Link>> = inspect
    );
}
