//! Registers and deletes the schemas of a Schema Registry.

mod delete;
mod register;

pub use self::delete::DeleteSchemas;
pub use self::register::{RegisterSchema, incompatible};

use crate::{ActionError, Context, Result};
use logbus_registry::{RegistryClient, URL_CONFIG};

fn client(context: &Context) -> Result<&RegistryClient> {
    let missing = || ActionError::usage("no Schema Registry is configured for this cluster");
    context.registry.as_ref().ok_or_else(|| missing().with_hint(format!("set {URL_CONFIG} in the client properties")))
}
