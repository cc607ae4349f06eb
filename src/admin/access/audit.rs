//! The audit log of changes.

/// A handler's description of its request, attached to the response. Without one, the route describes the change.
#[derive(Clone, Debug)]
pub(crate) enum AuditNote {
    /// The request only previewed a change, so it is not audited.
    Preview,
    /// The request made or attempted this change. The text holds no secret and no record content.
    Change(String),
}
