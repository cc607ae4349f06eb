//! Encoding of forwarded client requests and their responses in an Envelope (KIP-590).

use std::net::IpAddr;

use bytes::Bytes;

use crate::runtime::security::origin::{Origin, Requester};
use logbus_model::Principal;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::{DecodeError, Put as _, Reader, Writer};
use logbus_wire::header::{HeaderView, RequestHeader, read_response_header, write_response_header};
use logbus_wire::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use logbus_wire::schema::{Message, Request};

/// The reason that an envelope cannot be processed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EnvelopeError {
    /// The embedded request or response is malformed.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The API cannot be forwarded.
    #[error("API key {0} version {1} cannot be forwarded in an envelope")]
    Api(i16, i16),
    /// The principal is missing or invalid (`DefaultKafkaPrincipalBuilder.deserialize`).
    #[error("invalid principal in the envelope: {0}")]
    Principal(&'static str),
    /// The client address is invalid.
    #[error("invalid client address in the envelope: length {0}, expected 4 or 16 bytes")]
    Address(usize),
    /// The envelope contains no response.
    #[error("the envelope is empty")]
    Empty,
}

/// Wraps a request in an envelope, with the client's principal (`DefaultKafkaPrincipalBuilder.serialize`) and address.
pub(super) fn wrap<R: Request>(origin: &Origin, request: &R, version: i16) -> EnvelopeRequest {
    let mut data = begin_request(origin, R::KEY, version);
    request.write(&mut data, version);
    enclose(&origin.principal, origin.peer.ip(), data.into())
}

/// Returns a buffer that contains the request header.
fn begin_request(origin: &Origin, key: ApiKey, version: i16) -> Writer {
    let mut data = Writer::new();
    let client_id = origin.client_id.clone();
    RequestHeader { api_key: key.code(), api_version: version, correlation_id: 0, client_id }.write(&mut data);
    data
}

/// Wraps an encoded request, including its header, in an envelope with the client's principal and address.
pub fn enclose(client_principal: &Principal, client_address: IpAddr, request_data: Bytes) -> EnvelopeRequest {
    let mut principal = Writer::new();
    principal.put(&0i16.to_be_bytes());
    principal.put_text(Some(&client_principal.kind), true);
    principal.put_text(Some(&client_principal.name), true);
    principal.put(&[0]);
    principal.put_uvarint(0);
    EnvelopeRequest {
        request_data,
        request_principal: Some(principal.into()),
        client_host_address: match client_address {
            IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
            IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
        },
    }
}

/// Decodes the response to a request of `version` from its envelope.
pub(super) fn unwrap<R: Request>(response: EnvelopeResponse, version: i16) -> Result<R::Response, EnvelopeError> {
    Ok(R::Response::read(&mut response_body(response, R::KEY, version)?, version)?)
}

/// Returns the response in an envelope, without its header.
fn response_body(response: EnvelopeResponse, key: ApiKey, version: i16) -> Result<Reader, EnvelopeError> {
    let mut input = Reader::new(response.response_data.ok_or(EnvelopeError::Empty)?);
    read_response_header(&mut input, key, version)?;
    Ok(input)
}

/// Returns the principal and address of the original client.
///
/// # Errors
/// [`EnvelopeError`] if either is missing or invalid.
pub(crate) fn sender(envelope: &EnvelopeRequest) -> Result<(Principal, IpAddr), EnvelopeError> {
    Ok((principal(envelope)?, client(&envelope.client_host_address)?))
}

/// Decodes the client's principal.
fn principal(envelope: &EnvelopeRequest) -> Result<Principal, EnvelopeError> {
    let mut input = Reader::new(envelope.request_principal.clone().ok_or(EnvelopeError::Principal("it is missing"))?);
    if input.i16()? != 0 {
        return Err(EnvelopeError::Principal("unknown serialization version"));
    }
    let mut text = || -> Result<String, EnvelopeError> {
        let len = input.text_len(true, false)?.ok_or(EnvelopeError::Principal("its type or name is null"))?;
        Ok(input.text(len)?)
    };
    // The `tokenAuthenticated` flag that follows is ignored. The forwarding broker has already rejected the requests
    // that such a client may not send.
    Ok(Principal { kind: text()?, name: text()? })
}

/// Decodes the client's address.
fn client(address: &[u8]) -> Result<IpAddr, EnvelopeError> {
    let ipv4 = <[u8; 4]>::try_from(address).map(IpAddr::from);
    ipv4.or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from)).map_err(|_| EnvelopeError::Address(address.len()))
}

/// A request taken from an envelope, with its body not yet decoded.
#[derive(Debug)]
pub struct Enveloped {
    /// The client's principal.
    pub principal: Principal,
    /// The client's address.
    pub client: IpAddr,
    /// The client id.
    pub client_id: String,
    /// The API.
    pub key: ApiKey,
    /// The request version.
    pub version: i16,
    /// The correlation id to return in the response.
    pub correlation_id: i32,
    /// The request body.
    pub body: Reader,
}

impl Enveloped {
    /// Opens an envelope.
    ///
    /// # Errors
    /// [`EnvelopeError`] if it does not contain a supported request.
    pub(crate) fn open(envelope: &EnvelopeRequest) -> Result<Enveloped, EnvelopeError> {
        let mut body = Reader::new(envelope.request_data.clone());
        let header = HeaderView::read(&mut body)?;
        let key = ApiKey::from_code(header.api_key)
            .filter(|key| key.versions().contains(&header.api_version))
            .ok_or(EnvelopeError::Api(header.api_key, header.api_version))?;
        let (principal, client) = sender(envelope)?;
        Ok(Enveloped {
            principal,
            client,
            client_id: String::from_utf8_lossy(&header.client_id.unwrap_or_default()).into_owned(),
            key,
            version: header.api_version,
            correlation_id: header.correlation_id,
            body,
        })
    }

    /// Returns the client on whose behalf the request is handled.
    pub(crate) fn requester(&self) -> Requester {
        let client = Some((self.client_id.clone(), self.version));
        Requester { principal: self.principal.clone(), client }
    }

    /// Wraps a response in an envelope.
    pub(crate) fn answer<M: Message>(&self, response: &M) -> EnvelopeResponse {
        let mut data = Writer::new();
        write_response_header(&mut data, self.key, self.version, self.correlation_id);
        response.write(&mut data, self.version);
        EnvelopeResponse { response_data: Some(data.into()), error_code: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};

    #[test]
    fn request_and_response_round_trip_through_an_envelope() {
        let request = DeleteTopicsRequest { timeout_ms: 77, ..DeleteTopicsRequest::default() };
        let alice = Principal { kind: "User".into(), name: "alice".into() };
        let origin = Origin { principal: alice.clone(), client_id: Some("app".into()), ..Origin::anonymous() };
        let mut opened = Enveloped::open(&wrap(&origin, &request, 6)).unwrap();
        assert_eq!((opened.key, opened.version), (ApiKey::DeleteTopics, 6));
        assert_eq!((&opened.principal, opened.client), (&alice, origin.peer.ip()));
        assert_eq!(opened.requester().client, Some(("app".to_owned(), 6)));
        assert_eq!(DeleteTopicsRequest::read(&mut opened.body, 6).unwrap(), request);
        let result = DeletableTopicResult { error_code: 3, ..DeletableTopicResult::default() };
        let response = DeleteTopicsResponse { responses: vec![result], ..DeleteTopicsResponse::default() };
        assert_eq!(unwrap::<DeleteTopicsRequest>(opened.answer(&response), 6).unwrap(), response);
    }

    #[test]
    fn rejects_an_envelope_with_an_unknown_or_malformed_request() {
        let mut envelope = wrap(&Origin::anonymous(), &DeleteTopicsRequest::default(), 6);
        envelope.request_data = Bytes::from_static(&[0x7f, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]);
        assert!(matches!(Enveloped::open(&envelope), Err(EnvelopeError::Api(0x7f00, 0))));
        envelope.request_data = Bytes::from_static(&[0]);
        assert!(matches!(Enveloped::open(&envelope), Err(EnvelopeError::Malformed(_))));
    }

    #[test]
    fn rejects_an_envelope_with_an_invalid_principal_or_address() {
        let good = wrap(&Origin::anonymous(), &DeleteTopicsRequest::default(), 6);
        let of =
            |who: Option<&'static [u8]>| EnvelopeRequest { request_principal: who.map(Bytes::from), ..good.clone() };
        for who in [None, Some(&[0, 1, 2, b'U', 2, b'a', 0, 0][..]), Some(&[0, 0, 0, 2, b'a', 0, 0][..])] {
            assert!(matches!(Enveloped::open(&of(who)), Err(EnvelopeError::Principal(_))), "{who:?}");
        }
        assert!(matches!(Enveloped::open(&of(Some(&[0, 0, 9, b'U'][..]))), Err(EnvelopeError::Malformed(_))));
        let nowhere = EnvelopeRequest { client_host_address: Bytes::from_static(&[1, 2]), ..good.clone() };
        assert!(matches!(Enveloped::open(&nowhere), Err(EnvelopeError::Address(2))));
    }
}
