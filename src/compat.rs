//! Deprecated paths of earlier releases that lead from one crate into another that it does not depend on.

#![allow(missing_docs, deprecated)]

/// Operations on any Kafka cluster.
pub mod ops {
    pub use logbus_ops::*;

    #[deprecated(note = "use `machine::links`")]
    pub mod links {
        pub use logbus_machine::links::*;
    }

    #[deprecated(note = "use `machine::local_brokers`")]
    pub mod local_brokers {
        pub use logbus_machine::local_brokers::*;
    }

    #[deprecated(note = "use `machine::local_cluster`")]
    pub mod local_cluster {
        pub use logbus_machine::local_cluster::*;
    }

    #[deprecated(note = "use `machine::profiles`")]
    pub mod profiles {
        pub use logbus_machine::profiles::*;
    }
}
