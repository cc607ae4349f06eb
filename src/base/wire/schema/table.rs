//! Encodes, decodes and inspects any struct of a message from its table of fields. This code is compiled once.

use std::any::Any;

use serde_json::{Map, Value};

use super::view::{Array, Optional, Struct, View, ViewMut};
use super::{Ctx, Field, names_error, not_null, put_tagged, read_tagged};
use crate::codec::{DecodeError, Put as _, Reader, Writer};

/// Appends a struct.
pub(crate) fn encode(message: &dyn Struct, out: &mut Writer, ctx: Ctx) {
    let Ctx { version, flexible, .. } = ctx;
    let mut tagged = Vec::new();
    for_each_field(message, &mut |index, _, field, value| {
        if field.inline(version) {
            encode_value(value, out, field.ctx(version, flexible));
        } else if let Some(tag) = tag_in(field, version)
            && !is_default(message, index, value)
        {
            let mut body = Writer::new();
            encode_value(value, &mut body, field.ctx(version, flexible));
            tagged.push((tag, body));
        }
    });
    if flexible {
        put_tagged(out, tagged);
    }
}

fn encode_value(value: View<'_>, out: &mut Writer, ctx: Ctx) {
    match value {
        View::Scalar(scalar) => scalar.encode(out, ctx),
        View::Struct(inner) => {
            if ctx.nullable {
                out.put(&[1]);
            }
            encode(inner, out, ctx);
        }
        View::Array(array) => {
            out.put_array_len(Some(array.len()), ctx.flexible);
            for index in 0..array.len() {
                encode_value(array.get(index), out, Ctx { nullable: false, ..ctx });
            }
        }
        View::Optional(optional) => match optional.get() {
            Some(inner) => encode_value(inner, out, ctx),
            None => optional.with_default(&mut |default| match default {
                _ if !ctx.nullable => encode_value(default, out, ctx),
                View::Array(_) => out.put_array_len(None, ctx.flexible),
                _ => out.put(if ctx.tagged { &[0] } else { &[0xff] }),
            }),
        },
    }
}

/// Reads a struct of the given type.
#[inline(never)]
pub(crate) fn decode_new<T: Struct + Default>(input: &mut Reader, ctx: Ctx) -> Result<T, DecodeError> {
    let mut message = T::default();
    decode(&mut message, input, ctx)?;
    Ok(message)
}

/// Reads the fields of a struct that has its defaults.
fn decode(message: &mut dyn Struct, input: &mut Reader, ctx: Ctx) -> Result<(), DecodeError> {
    let Ctx { version, flexible, .. } = ctx;
    let fields = message.fields();
    message.with_values_mut(&mut |values| {
        for ((_, field), value) in fields.iter().zip(values.iter_mut()) {
            if field.inline(version) {
                decode_value(value, input, field.ctx(version, flexible))?;
            }
        }
        if !flexible {
            return Ok(());
        }
        read_tagged(input, &mut |tag, body| {
            match fields.iter().position(|(_, field)| tag_in(field, version) == Some(tag)) {
                Some(index) => decode_value(&mut values[index], body, fields[index].1.ctx(version, flexible)),
                // A newer release may send tags that this one does not know.
                None => Ok(()),
            }
        })
    })
}

fn decode_value(value: &mut ViewMut<'_>, input: &mut Reader, ctx: Ctx) -> Result<(), DecodeError> {
    if decode_unless_null(value, input, ctx)? { Ok(()) } else { Err(not_null(input.position())) }
}

/// Reads a value. Returns `false` if an array or a struct is null in the input.
fn decode_unless_null(value: &mut ViewMut<'_>, input: &mut Reader, ctx: Ctx) -> Result<bool, DecodeError> {
    match value {
        ViewMut::Scalar(scalar) => scalar.decode(input, ctx)?,
        ViewMut::Struct(inner) => {
            if ctx.nullable && input.i8()? < i8::from(ctx.tagged) {
                return Ok(false);
            }
            decode(*inner, input, ctx)?;
        }
        ViewMut::Array(array) => {
            let Some(len) = input.array_len(ctx.flexible)? else { return Ok(false) };
            decode_items(*array, len, input, Ctx { nullable: false, ..ctx })?;
        }
        ViewMut::Optional(optional) => return decode_optional(*optional, input, ctx),
    }
    Ok(true)
}

fn decode_items(array: &mut dyn Array, len: usize, input: &mut Reader, ctx: Ctx) -> Result<(), DecodeError> {
    array.reset(len.min(1024));
    let item_size = array.item_size();
    for _ in 0..len {
        input.charge(item_size)?;
        decode_value(&mut array.push_default(), input, ctx)?;
    }
    Ok(())
}

/// Returns `false` if the value is null in a version that does not allow that.
fn decode_optional(optional: &mut dyn Optional, input: &mut Reader, ctx: Ctx) -> Result<bool, DecodeError> {
    if decode_unless_null(&mut optional.insert_default(), input, ctx)? {
        return Ok(true);
    }
    optional.set_null();
    Ok(ctx.nullable)
}

/// Returns a struct as Kafka's JSON converters print it.
pub(crate) fn json(message: &dyn Struct, ctx: Ctx) -> Value {
    let Ctx { version, flexible, .. } = ctx;
    let mut map = Map::new();
    for_each_field(message, &mut |index, name, field, value| {
        if field.inline(version) || (field.tagged(version) && !is_default(message, index, value)) {
            map.insert(camel_case(name), value_json(value, field.ctx(version, flexible)));
        }
    });
    Value::Object(map)
}

fn value_json(value: View<'_>, ctx: Ctx) -> Value {
    match value {
        View::Scalar(scalar) => scalar.json(ctx),
        View::Struct(inner) => json(inner, ctx),
        View::Array(array) => (0..array.len()).map(|index| value_json(array.get(index), ctx)).collect(),
        View::Optional(optional) => optional.get().map_or(Value::Null, |inner| value_json(inner, ctx)),
    }
}

/// Converts a field name to its JSON form: `throttle_time_ms` becomes `throttleTimeMs`.
fn camel_case(name: &str) -> String {
    let mut text = String::with_capacity(name.len());
    let mut upper = false;
    for c in name.trim_end_matches('_').chars() {
        if c == '_' {
            upper = true;
        } else if upper {
            text.extend(c.to_uppercase());
            upper = false;
        } else {
            text.push(c);
        }
    }
    text
}

/// Calls `visit` with every non-zero error code in a struct.
pub(crate) fn error_codes(message: &dyn Struct, visit: &mut dyn FnMut(i16)) {
    for_each_field(message, &mut |_, name, _, value| match value {
        View::Scalar(scalar) => {
            if names_error(name)
                && let Some(&code) = (scalar as &dyn Any).downcast_ref::<i16>()
                && code != 0
            {
                visit(code);
            }
        }
        _ => for_each_struct(value, &mut |inner| error_codes(inner, visit)),
    });
}

/// Calls `visit` with the name and first version of every field that is set, but is too new for `version`.
pub(crate) fn newer_fields(message: &dyn Struct, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {
    for_each_field(message, &mut |index, name, field, value| {
        let since = field.versions.from;
        if since == 0 || version >= since {
            for_each_struct(value, &mut |inner| newer_fields(inner, version, visit));
        } else if !value.is_null() && !is_default(message, index, value) {
            visit(name, since);
        }
    });
}

/// Calls `visit` with the index, name, schema and value of each field.
fn for_each_field(message: &dyn Struct, visit: &mut impl FnMut(usize, &'static str, &Field, View<'_>)) {
    message.with_values(&mut |values| {
        for (index, ((name, field), value)) in message.fields().iter().zip(values).enumerate() {
            visit(index, name, field, *value);
        }
    });
}

/// Calls `visit` with the value if it is a struct, or with the structs that it directly contains.
fn for_each_struct(value: View<'_>, visit: &mut dyn FnMut(&dyn Struct)) {
    match value {
        View::Scalar(_) => {}
        View::Struct(inner) => visit(inner),
        View::Array(array) => (0..array.len()).for_each(|index| for_each_struct(array.get(index), visit)),
        View::Optional(optional) => optional.get().into_iter().for_each(|inner| for_each_struct(inner, visit)),
    }
}

fn tag_in(field: &Field, version: i16) -> Option<u32> {
    field.tag.filter(|(_, versions)| versions.has(version)).map(|(tag, _)| tag)
}

/// Returns whether `value` is the default of the field at `index`.
fn is_default(message: &dyn Struct, index: usize, value: View<'_>) -> bool {
    let mut equal = false;
    message.defaults().with_values(&mut |defaults| equal = value.equals(defaults[index]));
    equal
}
