//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

impl crate::cluster::Failure {
    #[deprecated(note = "use `new`")]
    pub fn of(exception: &str, message: impl Into<String>) -> crate::cluster::Failure {
        Self::new(exception, message)
    }

    #[deprecated(note = "use `from_code`")]
    pub fn of_code(code: logbus_model::ErrorCode, message: Option<&str>) -> crate::cluster::Failure {
        Self::from_code(code, message)
    }

    #[deprecated(note = "use `from_ops_error`")]
    pub fn of_error(error: &logbus_ops::OpsError, call: &str) -> crate::cluster::Failure {
        Self::from_ops_error(error, call)
    }

    #[deprecated(note = "use `from_config_error`")]
    pub fn of_settings(error: &logbus_client::ClientError, context: &str) -> crate::cluster::Failure {
        Self::from_config_error(error, context)
    }
}
