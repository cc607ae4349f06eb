//! Requests and responses as trait objects, so that the code that sends them is compiled once and not for every type.

use std::any::Any;
use std::ops::RangeInclusive;

use logbus_wire::api::ApiKey;
use logbus_wire::codec::{DecodeError, Reader};
use logbus_wire::schema::{Message, Request};

/// Any [`Request`].
pub(crate) trait AnyRequest: Any {
    /// Returns the request's API key.
    fn api_key(&self) -> ApiKey;

    /// Returns the versions that this client supports.
    fn client_versions(&self) -> RangeInclusive<i16>;

    /// Appends the body in `version`.
    fn write_body(&self, out: &mut Vec<u8>, version: i16);

    /// Calls `visit` with the name and first version of every field that is set, but is too new for `version`.
    fn visit_newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16));
}

impl<R: Request> AnyRequest for R {
    fn api_key(&self) -> ApiKey {
        R::KEY
    }

    fn client_versions(&self) -> RangeInclusive<i16> {
        R::VERSIONS
    }

    fn write_body(&self, out: &mut Vec<u8>, version: i16) {
        self.write(out, version);
    }

    fn visit_newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {
        self.newer_fields(version, visit);
    }
}

/// Any response.
pub(crate) trait AnyResponse: Any {
    /// Replaces the response with the body that `input` holds.
    fn read_body(&mut self, input: &mut Reader, version: i16) -> Result<(), DecodeError>;
}

impl<M: Message + 'static> AnyResponse for M {
    fn read_body(&mut self, input: &mut Reader, version: i16) -> Result<(), DecodeError> {
        *self = M::read(input, version)?;
        Ok(())
    }
}
