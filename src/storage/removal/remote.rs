//! Deletes the objects of remote segments. A [`SetAsideCause`](crate::SetAsideCause) leaves them where they are.

use tracing::debug;

use crate::reason::DeleteCause;

/// Proves that a deletion has passed this module, because no other code can create one.
#[derive(Debug)]
pub struct Permit(());

/// A bucket with remote segments.
pub trait ObjectStore {
    /// The error of a request.
    type Error;

    /// Deletes an object and its unfinished uploads. A missing object is not an error.
    fn remove(&self, key: &str, permit: Permit) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Deletes everything in a directory.
    fn remove_all(&self, directory: &str, permit: Permit) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

/// Deletes an object, if it exists.
pub async fn delete_object<S: ObjectStore>(store: &S, key: &str, order: DeleteCause) -> Result<(), S::Error> {
    debug!(key, ?order, "deleting an object");
    store.remove(key, Permit(())).await
}

/// Deletes all objects in a directory.
pub async fn delete_objects<S: ObjectStore>(store: &S, directory: &str, order: DeleteCause) -> Result<(), S::Error> {
    debug!(directory, ?order, "deleting all objects");
    store.remove_all(directory, Permit(())).await
}
