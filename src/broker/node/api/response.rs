//! An encoded response, as a sequence of in-memory bytes and segment file ranges.

use bytes::Bytes;
use smallvec::SmallVec;

use logbus_log::FileSlice;
use logbus_model::ErrorCode;
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Writer;
use logbus_wire::header::write_response_header;
use logbus_wire::schema::Message;

/// A part of a response.
#[derive(Clone, Debug)]
pub enum Chunk {
    /// Bytes in memory.
    Bytes(Bytes),
    /// A range of a segment file, sent with zero copy.
    File(FileSlice),
}

impl Chunk {
    /// Returns the length in bytes.
    #[inline]
    #[expect(clippy::len_without_is_empty, reason = "no caller asks")]
    pub fn len(&self) -> usize {
        match self {
            Chunk::Bytes(bytes) => bytes.len(),
            Chunk::File(slice) => slice.len,
        }
    }
}

/// A complete response, including its length prefix and header.
#[derive(Clone, Debug)]
pub struct Response {
    /// The chunks, in order.
    pub chunks: SmallVec<Chunk, 1>,
    /// The error codes that are still to be counted in the metrics. `None` if the response reports no error.
    pub errors: Option<Box<[ErrorCode]>>,
}

impl Response {
    /// Encodes a message as the response to request `correlation_id`.
    #[inline]
    pub(crate) fn encode<M: Message>(message: &M, key: ApiKey, version: i16, correlation_id: i32) -> Response {
        Self::encode_body(message, key, version, correlation_id)
    }

    /// Like [`Response::encode`], but compiled once for all messages.
    pub(super) fn encode_body(message: &dyn Body, key: ApiKey, version: i16, correlation_id: i32) -> Response {
        let mut out = Self::begin(key, version, correlation_id);
        message.write_body(&mut out, version);
        Response { errors: distinct_errors(message), ..Self::finish(out, std::iter::empty()) }
    }

    /// Creates a response from an encoded body, which may be shared with other responses.
    #[inline]
    pub(crate) fn of_body(body: Bytes, key: ApiKey, version: i16, correlation_id: i32) -> Response {
        Self::finish(Self::begin(key, version, correlation_id), std::iter::once(Chunk::Bytes(body)))
    }

    /// Starts a response with a zero length prefix and the response header.
    #[inline]
    pub(crate) fn begin(key: ApiKey, version: i16, correlation_id: i32) -> Writer {
        let mut out = Writer::with_capacity(128);
        out.extend_from_slice(&[0; 4]);
        write_response_header(&mut out, key, version, correlation_id);
        out
    }

    /// Sets the length prefix of `head` to cover it and everything after it.
    #[inline]
    pub(crate) fn finish(mut head: Writer, tail: impl Iterator<Item = Chunk>) -> Response {
        // A placeholder for the head, which is complete only once the total length is known.
        let mut chunks: SmallVec<Chunk, 1> = SmallVec::from([Chunk::Bytes(Bytes::new())]);
        chunks.extend(tail);
        let len = head.len() - 4 + chunks.iter().map(Chunk::len).sum::<usize>();
        // A frame cannot exceed 2 GiB, because `fetch.max.bytes` caps Fetch responses far below that.
        head[..4].copy_from_slice(&i32::try_from(len).unwrap_or(i32::MAX).to_be_bytes());
        chunks[0] = Chunk::Bytes(head.into());
        Response { chunks, errors: None }
    }

    /// Marks a response that reports an error, without adding to the error codes in the metrics.
    pub(super) fn mark_failed(&mut self) {
        self.errors.get_or_insert_default();
    }

    /// Returns the length in bytes, including the prefix.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(Chunk::len).sum()
    }
}

/// The methods of a [`Message`] that encoding a response needs, as a trait object.
pub(super) trait Body {
    fn write_body(&self, out: &mut Writer, version: i16);

    fn visit_errors(&self, visit: &mut dyn FnMut(i16));
}

impl<M: Message> Body for M {
    fn write_body(&self, out: &mut Writer, version: i16) {
        self.write(out, version);
    }

    fn visit_errors(&self, visit: &mut dyn FnMut(i16)) {
        self.error_codes(false, visit);
    }
}

/// Returns the distinct error codes in a message. Unlike `AbstractResponse.errorCounts`, it does not count them.
fn distinct_errors(message: &dyn Body) -> Option<Box<[ErrorCode]>> {
    let mut found: SmallVec<ErrorCode, 4> = SmallVec::new();
    message.visit_errors(&mut |code| {
        let code = ErrorCode::from_code(code);
        if !found.contains(&code) {
            found.push(code);
        }
    });
    (!found.is_empty()).then(|| found.into_boxed_slice())
}
