//! Decides what a statement does when it needs a schema and the Schema Registry fails. The records may be valid, so
//! NULLs in their place would be a wrong result.

use std::time::Duration;

use crate::execution::Execution;
use crate::{Result, SqlError};
use logbus_client::shortfall::Part;
use logbus_model::Warning;
use logbus_registry::RegistryError;

/// Time between attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Number of attempts between repeated warnings.
const ATTEMPTS_PER_WARNING: u64 = 10;

/// Handles a failed attempt to decode, counted from 0, and returns whether to try again. A running continuous query
/// waits at the record, so that it neither skips nor repeats a row.
pub(crate) fn wait_for_retry(execution: &Execution, attempt: u64) -> Result<bool> {
    let Some(error) = execution.engine.decoder.registry_error() else { return Ok(false) };
    let is_permanent = matches!(error, RegistryError::Denied { .. } | RegistryError::Client(_));
    let Some(warn) = execution.warning_sink.get().filter(|_| !is_permanent) else {
        return report(execution, error).map(|()| false);
    };
    if attempt.is_multiple_of(ATTEMPTS_PER_WARNING) {
        warn(&Warning::retry(format!("waiting for the Schema Registry: {error}")));
    }
    execution.engine.decoder.retry_registry();
    execution.wait(async { tokio::time::sleep(RETRY_INTERVAL).await }).map(|()| true)
}

/// Marks the result as partial, or fails if that is not allowed.
pub(crate) fn report(execution: &Execution, error: RegistryError) -> Result<()> {
    if execution.engine.allow_partial {
        return execution.report_missing(Part::Schemas, "the fields of records with schemas", &error.to_string());
    }
    Err(failure(execution, error))
}

/// Returns the error of a statement that cannot do without the registry.
pub(crate) fn failure(execution: &Execution, mut error: RegistryError) -> SqlError {
    // The decoder's warning would only repeat the error.
    execution.engine.decoder.retry_registry();
    if let RegistryError::Refused { message, .. } = &mut error {
        message.insert_str(0, "cannot fetch a schema from the Schema Registry: ");
    }
    error.into()
}
