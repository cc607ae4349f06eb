//! The building blocks of a message: versioned fields, and the encoding of each value type. `macros` declares messages
//! from them, and `table` encodes any message through its `view`.

mod macros;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod view;

use bytes::Bytes;
use serde_json::Value;

pub(crate) use self::macros::{api, codec, default, field, message, structs};
pub use super::api::NEVER_FLEXIBLE;
use crate::codec::{DecodeError, Put, Reader, Writer};
use logbus_model::{Uuid, base64_encode};

/// A range of versions; the upper end is open when it is `i16::MAX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// First version.
    pub from: i16,
    /// Last version.
    pub to: i16,
}

impl Versions {
    /// No version.
    pub const NEVER: Versions = Versions { from: i16::MAX, to: i16::MIN };

    /// Returns whether the range contains `version`.
    pub const fn has(self, version: i16) -> bool {
        self.from <= version && version <= self.to
    }
}

/// The schema of one field.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Versions in which the field exists.
    pub versions: Versions,
    /// Versions in which it may be null.
    pub nullable: Versions,
    /// Its tag, and the versions in which it is a tagged field.
    pub tag: Option<(u32, Versions)>,
}

impl Field {
    /// Returns whether the field is present and not tagged in this version.
    pub const fn inline(&self, version: i16) -> bool {
        self.versions.has(version) && !self.tagged(version)
    }

    /// Returns whether the field is tagged in this version.
    const fn tagged(&self, version: i16) -> bool {
        match self.tag {
            Some((_, versions)) => versions.has(version),
            None => false,
        }
    }

    pub(crate) const fn ctx(&self, version: i16, flexible: bool) -> Ctx {
        Ctx { version, flexible, nullable: self.nullable.has(version), tagged: self.tagged(version) }
    }
}

/// The context for encoding or decoding a value.
#[derive(Clone, Copy, Debug)]
pub struct Ctx {
    /// The message's version.
    pub version: i16,
    /// Whether this version has compact lengths and tagged fields (KIP-482).
    pub flexible: bool,
    /// Whether the value may be null here.
    pub nullable: bool,
    /// Whether the value is a tagged field, where a null struct has a different marker byte.
    pub tagged: bool,
}

/// A value that can be part of a message.
pub trait Wire: Sized {
    /// Appends the value.
    fn encode(&self, out: &mut Writer, ctx: Ctx);
    /// Reads the value.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid value.
    fn decode(input: &mut Reader, ctx: Ctx) -> Result<Self, DecodeError>;
    /// Returns the value as Kafka's JSON converters print it.
    fn json(&self, ctx: Ctx) -> Value;
    /// Calls the callback with every non-zero error code in the value. `is_code` means that the value itself is an
    /// error code.
    #[allow(unused_variables)]
    fn error_codes(&self, is_code: bool, visit: &mut dyn FnMut(i16)) {}
    /// Calls the callback with the name and first version of every field that is set, but is too new for `version`.
    #[allow(unused_variables)]
    fn newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {}
    /// Returns whether the value is null.
    fn is_null(&self) -> bool {
        false
    }
}

/// A value that has a null form.
pub trait Nullable: Wire {
    /// Appends the value or its null.
    fn encode_opt(value: Option<&Self>, out: &mut Writer, ctx: Ctx);
    /// Reads the value or its null form.
    ///
    /// # Errors
    /// Fails if the bytes are neither.
    fn decode_opt(input: &mut Reader, ctx: Ctx) -> Result<Option<Self>, DecodeError>;
}

macro_rules! fixed {
    ($($ty:ty, $read:ident { $($more:tt)* })*) => {$(
        impl Wire for $ty {
            fn encode(&self, out: &mut Writer, _: Ctx) {
                out.put(&self.to_be_bytes());
            }
            fn decode(input: &mut Reader, _: Ctx) -> Result<Self, DecodeError> {
                input.$read()
            }
            fn json(&self, _: Ctx) -> Value {
                Value::from(*self)
            }
            $($more)*
        }
    )*};
}

fixed! {
    i8, i8 {}
    i16, i16 {
        fn error_codes(&self, is_code: bool, visit: &mut dyn FnMut(i16)) {
            if is_code && *self != 0 {
                visit(*self);
            }
        }
    }
    u16, u16 {}
    i32, i32 {}
    u32, u32 {}
    i64, i64 {}
    f64, f64 {}
}

impl Wire for bool {
    fn encode(&self, out: &mut Writer, _: Ctx) {
        out.put(&[u8::from(*self)]);
    }
    fn decode(input: &mut Reader, _: Ctx) -> Result<Self, DecodeError> {
        Ok(input.i8()? != 0)
    }
    fn json(&self, _: Ctx) -> Value {
        Value::Bool(*self)
    }
}

impl Wire for Uuid {
    fn encode(&self, out: &mut Writer, _: Ctx) {
        out.put(&self.0.to_be_bytes());
    }
    fn decode(input: &mut Reader, _: Ctx) -> Result<Self, DecodeError> {
        input.uuid()
    }
    fn json(&self, _: Ctx) -> Value {
        Value::String(self.to_string())
    }
}

fn not_null(at: usize) -> DecodeError {
    DecodeError::Length { len: -1, left: 0, at }
}

impl Wire for String {
    #[inline(never)]
    fn encode(&self, out: &mut Writer, ctx: Ctx) {
        out.put_text(Some(self), ctx.flexible);
    }
    #[inline(never)]
    fn decode(input: &mut Reader, ctx: Ctx) -> Result<Self, DecodeError> {
        Self::decode_opt(input, ctx)?.ok_or_else(|| not_null(input.position()))
    }
    fn json(&self, _: Ctx) -> Value {
        Value::String(self.clone())
    }
}

impl Nullable for String {
    fn encode_opt(value: Option<&Self>, out: &mut Writer, ctx: Ctx) {
        out.put_text(value.map(String::as_str), ctx.flexible);
    }
    #[inline(never)]
    fn decode_opt(input: &mut Reader, ctx: Ctx) -> Result<Option<Self>, DecodeError> {
        input.text_len(ctx.flexible, false)?.map(|len| input.text(len)).transpose()
    }
}

impl Wire for Bytes {
    fn encode(&self, out: &mut Writer, ctx: Ctx) {
        Self::encode_opt(Some(self), out, ctx);
    }
    fn decode(input: &mut Reader, ctx: Ctx) -> Result<Self, DecodeError> {
        Self::decode_opt(input, ctx)?.ok_or_else(|| not_null(input.position()))
    }
    fn json(&self, _: Ctx) -> Value {
        Value::String(base64_encode(self))
    }
}

impl Nullable for Bytes {
    fn encode_opt(value: Option<&Self>, out: &mut Writer, ctx: Ctx) {
        out.put_array_len(value.map(Bytes::len), ctx.flexible);
        out.put(value.map(AsRef::as_ref).unwrap_or_default());
    }
    #[inline(never)]
    fn decode_opt(input: &mut Reader, ctx: Ctx) -> Result<Option<Self>, DecodeError> {
        input.text_len(ctx.flexible, true)?.map(|len| input.bytes(len)).transpose()
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, out: &mut Writer, ctx: Ctx) {
        Self::encode_opt(Some(self), out, ctx);
    }
    fn decode(input: &mut Reader, ctx: Ctx) -> Result<Self, DecodeError> {
        Self::decode_opt(input, ctx)?.ok_or_else(|| not_null(input.position()))
    }
    fn json(&self, ctx: Ctx) -> Value {
        json_array(self.len(), &|at| self[at].json(ctx))
    }
    fn error_codes(&self, _: bool, visit: &mut dyn FnMut(i16)) {
        self.iter().for_each(|item| item.error_codes(false, visit));
    }
    fn newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {
        for item in self {
            item.newer_fields(version, visit);
        }
    }
}

impl<T: Wire> Nullable for Vec<T> {
    fn encode_opt(value: Option<&Self>, out: &mut Writer, ctx: Ctx) {
        out.put_array_len(value.map(Vec::len), ctx.flexible);
        let item_ctx = Ctx { nullable: false, ..ctx };
        for item in value.into_iter().flatten() {
            item.encode(out, item_ctx);
        }
    }
    fn decode_opt(input: &mut Reader, ctx: Ctx) -> Result<Option<Self>, DecodeError> {
        let Some(len) = input.array_len(ctx.flexible)? else { return Ok(None) };
        let mut items = Vec::with_capacity(len.min(1024));
        let item_ctx = Ctx { nullable: false, ..ctx };
        for _ in 0..len {
            input.charge(size_of::<T>())?;
            items.push(T::decode(input, item_ctx)?);
        }
        Ok(Some(items))
    }
}

impl<T: Nullable + Default> Wire for Option<T> {
    #[inline(never)]
    fn encode(&self, out: &mut Writer, ctx: Ctx) {
        match self {
            None if !ctx.nullable => T::default().encode(out, ctx),
            value => T::encode_opt(value.as_ref(), out, ctx),
        }
    }
    #[inline(never)]
    fn decode(input: &mut Reader, ctx: Ctx) -> Result<Self, DecodeError> {
        if ctx.nullable { T::decode_opt(input, ctx) } else { T::decode(input, ctx).map(Some) }
    }
    fn json(&self, ctx: Ctx) -> Value {
        self.as_ref().map_or(Value::Null, |value| value.json(ctx))
    }
    fn error_codes(&self, _: bool, visit: &mut dyn FnMut(i16)) {
        if let Some(value) = self {
            value.error_codes(false, visit);
        }
    }
    fn newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {
        if let Some(value) = self {
            value.newer_fields(version, visit);
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

/// Returns whether a field name denotes an error code, such as `error_code` or `partition_error_code`.
pub(crate) const fn names_error(field: &str) -> bool {
    const END: &[u8] = b"error_code";
    matches!(field.as_bytes().split_last_chunk::<{ END.len() }>(), Some((_, end)) if {
        let mut at = 0;
        while at < END.len() && end[at] == END[at] {
            at += 1;
        }
        at == END.len()
    })
}

// These helpers are outside the macro so that they are compiled once, not for each of hundreds of structs.

/// Appends tagged fields, in the order of their tags.
#[inline(never)]
pub(crate) fn put_tagged(out: &mut Writer, mut tagged: Vec<(u32, Writer)>) {
    tagged.sort_unstable_by_key(|(tag, _)| *tag);
    out.put_uvarint(tagged.len() as u32);
    for (tag, body) in tagged {
        out.put_uvarint(tag);
        out.put_uvarint(body.len() as u32);
        out.put(&body);
    }
}

/// Calls `visit` for each tagged field.
#[inline(never)]
pub(crate) fn read_tagged(
    input: &mut Reader,
    visit: &mut dyn FnMut(u32, &mut Reader) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    for _ in 0..input.uvarint()? {
        let tag = input.uvarint()?;
        let len = input.uvarint()? as usize;
        visit(tag, &mut input.sub(len)?)?;
    }
    Ok(())
}

#[inline(never)]
fn json_array(len: usize, item: &dyn Fn(usize) -> Value) -> Value {
    Value::Array((0..len).map(item).collect())
}

/// A top-level message: a request, a response, a header or a persisted record.
pub trait Message: Wire + Default {
    /// Its name in Kafka's schema.
    const NAME: &'static str;
    /// Versions this build reads and writes.
    const VERSIONS: std::ops::RangeInclusive<i16>;
    /// First version with compact lengths and tagged fields.
    const FLEXIBLE_FROM: i16;

    /// Appends the body in `version`.
    fn write(&self, out: &mut Writer, version: i16) {
        self.encode(out, Self::ctx(version));
    }

    /// Encodes the body in `version`.
    fn to_bytes(&self, version: i16) -> Bytes {
        let mut out = Writer::new();
        self.write(&mut out, version);
        out.into()
    }

    /// Reads a body in `version`.
    ///
    /// # Errors
    /// Fails if the version is unknown or the bytes are not a valid message.
    fn read(input: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError::Version { message: Self::NAME, version });
        }
        Self::decode(input, Self::ctx(version))
    }

    /// Returns the message as Kafka's JSON converter prints it in `version`.
    fn to_json(&self, version: i16) -> Value {
        self.json(Self::ctx(version))
    }

    /// Whether `version` is flexible.
    fn is_flexible(version: i16) -> bool {
        version >= Self::FLEXIBLE_FROM
    }

    fn ctx(version: i16) -> Ctx {
        Ctx { version, flexible: Self::is_flexible(version), nullable: false, tagged: false }
    }
}

/// A request type and its response type.
pub trait Request: Message + 'static {
    /// Its API key.
    const KEY: super::api::ApiKey;
    /// The response type.
    type Response: Message + 'static;
}
