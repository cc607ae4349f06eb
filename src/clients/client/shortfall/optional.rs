//! Reads that may fail without failing their caller.

use std::fmt::Display;

use crate::shortfall::{Part, Partial, Shortfall};
use crate::{ClientError, ErrorKind};

/// The errors of an API that the cluster does not offer, or not to this principal. A retry does not help.
pub const NOT_OFFERED: &[ErrorKind] = &[ErrorKind::Unsupported, ErrorKind::Denied];

/// The error of a request to a cluster.
pub trait RequestError: Display {
    /// Classifies the error.
    fn kind(&self) -> ErrorKind;

    /// Returns advice for the operator.
    fn hint(&self) -> Option<String>;
}

impl RequestError for ClientError {
    fn kind(&self) -> ErrorKind {
        ClientError::kind(self)
    }

    fn hint(&self) -> Option<String> {
        ClientError::hint(self)
    }
}

/// The result of a read that its caller can do without.
pub trait OptionalRead<T, E> {
    /// Returns `None` in place of an error of one of these kinds.
    ///
    /// # Errors
    /// Any error of another kind.
    fn ignoring(self, kinds: &[ErrorKind]) -> Result<Option<T>, E>;

    /// Returns the default value in place of an error. Unless the error is of one of the `ignored` kinds, the result has
    /// a shortfall, which states the `consequence` and then the error.
    fn or_partial(self, ignored: &[ErrorKind], part: Part, consequence: &str) -> Partial<T>
    where
        T: Default;
}

impl<T, E: RequestError> OptionalRead<T, E> for Result<T, E> {
    fn ignoring(self, kinds: &[ErrorKind]) -> Result<Option<T>, E> {
        match self {
            Ok(value) => Ok(Some(value)),
            Err(error) if kinds.contains(&error.kind()) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn or_partial(self, ignored: &[ErrorKind], part: Part, consequence: &str) -> Partial<T>
    where
        T: Default,
    {
        match self.ignoring(ignored) {
            Ok(value) => Partial::new(value.unwrap_or_default(), Vec::new()),
            Err(error) => {
                let fact = format!("{consequence}: {error}");
                let hint = error.hint().unwrap_or_default();
                Partial::new(T::default(), vec![Shortfall::new(part, fact, hint)])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;

    fn denied() -> Result<u32, ClientError> {
        Err(ClientError::refused("cannot list", ErrorCode::ClusterAuthorizationFailed, None))
    }

    fn without_controller() -> Result<u32, ClientError> {
        Err(ClientError::NoController { broker: "h:1".to_owned(), what: "the request" })
    }

    #[test]
    fn only_the_named_kinds_are_ignored() {
        assert_eq!(Ok::<_, ClientError>(7).ignoring(NOT_OFFERED).unwrap(), Some(7));
        assert_eq!(denied().ignoring(NOT_OFFERED).unwrap(), None);
        assert!(denied().ignoring(&[ErrorKind::Unsupported]).is_err());
        assert!(without_controller().ignoring(NOT_OFFERED).is_err());
    }

    #[test]
    fn any_other_error_becomes_a_shortfall_with_its_hint() {
        assert!(denied().or_partial(NOT_OFFERED, Part::Nodes, "the count is unknown").is_complete());

        let mut shortfalls = Vec::new();
        let count = without_controller().or_partial(NOT_OFFERED, Part::Nodes, "the count is unknown");
        assert_eq!(count.report_to(&mut shortfalls), 0);

        let fact = "the count is unknown: h:1 cannot forward the request: there is no active controller";
        let hint = without_controller().unwrap_err().hint().unwrap();
        assert_eq!(shortfalls, [Shortfall::new(Part::Nodes, fact, hint)]);
    }
}
