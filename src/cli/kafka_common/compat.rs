//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::cluster::Failure {
    renamed!(fn of(exception: &str, message: impl Into<String>) -> crate::cluster::Failure = Self::new);

    renamed!(
        fn of_code(code: logbus_model::ErrorCode, message: Option<&str>) -> crate::cluster::Failure = Self::from_code
    );

    renamed!(fn of_error(error: &logbus_ops::OpsError, call: &str) -> crate::cluster::Failure = Self::from_ops_error);

    renamed!(
        fn of_settings(error: &logbus_client::ClientError, context: &str)
            -> crate::cluster::Failure = Self::from_config_error
    );
}
