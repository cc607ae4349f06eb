//! Macros that generate a message's struct, defaults, encoding, decoding and JSON from one declaration.
//!
//! A field is `name: Type [versions; null versions; tag N versions] = default,` with versions in Kafka's notation, such
//! as `3+` or `0-8`. Without brackets, a field exists in every version, is never null and is not tagged.
//!
//! Most messages are encoded by `table`, which interprets their declarations. A message that is marked `hot` gets an
//! encoder and a decoder of its own, which are faster and take much longer to compile. Mark only what
//! clients send all the time, and what has an entry for each partition of a cluster.

/// Parses the specification in a field's brackets.
macro_rules! field {
    () => { $crate::schema::field!(0+) };
    ($from:literal $(+)? $(- $to:literal)?
        $(; null $nf:literal $(+)? $(- $nt:literal)?)?
        $(; tag $tag:literal $tf:literal $(+)? $(- $tt:literal)?)?
    ) => {
        $crate::schema::Field {
            versions: $crate::schema::Versions { from: $from, to: $crate::schema::field!(@to $($to)?) },
            nullable: $crate::schema::field!(@null $($nf, $($nt)?)?),
            tag: $crate::schema::field!(@tag $($tag, $tf, $($tt)?)?),
        }
    };
    (@to) => { i16::MAX };
    (@to $to:literal) => { $to };
    (@null) => { $crate::schema::Versions::NEVER };
    (@null $nf:literal, $($nt:literal)?) => {
        $crate::schema::Versions { from: $nf, to: $crate::schema::field!(@to $($nt)?) }
    };
    (@tag) => { None };
    (@tag $tag:literal, $tf:literal, $($tt:literal)?) => {
        Some(($tag, $crate::schema::Versions { from: $tf, to: $crate::schema::field!(@to $($tt)?) }))
    };
}

/// A field's default: the given value, or the type's `Default`.
macro_rules! default {
    ($ty:ty) => {
        <$ty as Default>::default()
    };
    ($ty:ty, $value:expr) => {
        $value
    };
}

/// Declares the structs of one message. See the module's documentation for the form of a field.
///
/// The attributes save build time: an `#[inline]` function is compiled only if it is used, which few of these are.
macro_rules! structs {
    ($codec:ident; $($name:ident {
        $($field:ident : $ty:ty $([ $($spec:tt)* ])? $(= $value:expr)?,)*
    })*) => {$(
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name { $(pub $field: $ty,)* }

        impl Default for $name {
            fn default() -> Self {
                $name { $($field: $crate::schema::default!($ty $(, $value)?),)* }
            }
        }

        impl $crate::schema::view::Struct for $name {
            fn fields(&self) -> &'static [(&'static str, $crate::schema::Field)] {
                &[$((stringify!($field), $crate::schema::field!($($($spec)*)?))),*]
            }

            fn with_values(&self, visit: &mut dyn FnMut(&[$crate::schema::view::View<'_>])) {
                visit(&[$($crate::schema::view::Viewable::view(&self.$field)),*]);
            }

            fn with_values_mut(
                &mut self,
                visit: $crate::schema::view::Decode<'_>,
            ) -> Result<(), $crate::codec::DecodeError> {
                visit(&mut [$($crate::schema::view::Viewable::view_mut(&mut self.$field)),*])
            }

            fn defaults(&self) -> Box<dyn $crate::schema::view::Struct> {
                Box::new(Self::default())
            }
        }

        #[allow(unused_variables, unused_mut, clippy::float_cmp)]
        impl $crate::schema::Wire for $name {
            $crate::schema::codec! { $codec; $($field: $ty $([ $($spec)* ])? $(= $value)?,)* }

            #[inline]
            fn json(&self, ctx: $crate::schema::Ctx) -> serde_json::Value {
                $crate::schema::table::json(self, ctx)
            }

            #[inline]
            fn newer_fields(&self, version: i16, visit: &mut dyn FnMut(&'static str, i16)) {
                $crate::schema::table::newer_fields(self, version, visit);
            }
        }

        impl $crate::schema::Nullable for $name {
            #[inline]
            fn encode_opt(value: Option<&Self>, out: &mut $crate::codec::Writer, ctx: $crate::schema::Ctx) {
                use $crate::codec::Put as _;
                match value {
                    Some(value) => {
                        out.put(&[1]);
                        $crate::schema::Wire::encode(value, out, ctx);
                    }
                    None => out.put(if ctx.tagged { &[0] } else { &[0xff] }),
                }
            }
            #[inline]
            fn decode_opt(
                input: &mut $crate::codec::Reader,
                ctx: $crate::schema::Ctx,
            ) -> Result<Option<Self>, $crate::codec::DecodeError> {
                if input.i8()? < i8::from(ctx.tagged) {
                    return Ok(None);
                }
                <Self as $crate::schema::Wire>::decode(input, ctx).map(Some)
            }
        }
    )*};
}

/// Generates the methods of `Wire` that differ between hot messages and the others.
///
/// `#[inline(never)]` keeps a nested struct from being compiled again in each struct around it.
macro_rules! codec {
    (table; $($fields:tt)*) => {
        #[inline]
        fn encode(&self, out: &mut $crate::codec::Writer, ctx: $crate::schema::Ctx) {
            $crate::schema::table::encode(self, out, ctx);
        }

        #[inline]
        fn decode(
            input: &mut $crate::codec::Reader,
            ctx: $crate::schema::Ctx,
        ) -> Result<Self, $crate::codec::DecodeError> {
            $crate::schema::table::decode_new(input, ctx)
        }

        #[inline]
        fn error_codes(&self, _: bool, visit: &mut dyn FnMut(i16)) {
            $crate::schema::table::error_codes(self, visit);
        }
    };
    (hot; $($field:ident : $ty:ty $([ $($spec:tt)* ])? $(= $value:expr)?,)*) => {
        #[inline(never)]
        fn encode(&self, out: &mut $crate::codec::Writer, ctx: $crate::schema::Ctx) {
            use $crate::codec::Put as _;
            let $crate::schema::Ctx { version, flexible, .. } = ctx;
            $({
                const FIELD: $crate::schema::Field = $crate::schema::field!($($($spec)*)?);
                if FIELD.inline(version) {
                    $crate::schema::Wire::encode(&self.$field, out, FIELD.ctx(version, flexible));
                }
            })*
            if const { true $(&& $crate::schema::field!($($($spec)*)?).tag.is_none())* } {
                if flexible {
                    out.put(&[0]);
                }
            } else if flexible {
                let mut tagged: Vec<(u32, $crate::codec::Writer)> = Vec::new();
                $({
                    const FIELD: $crate::schema::Field = $crate::schema::field!($($($spec)*)?);
                    if const { FIELD.tag.is_some() }
                        && let Some((tag, versions)) = FIELD.tag
                        && versions.has(version)
                        && self.$field != $crate::schema::default!($ty $(, $value)?)
                    {
                        let mut body = $crate::codec::Writer::new();
                        $crate::schema::Wire::encode(&self.$field, &mut body, FIELD.ctx(version, flexible));
                        tagged.push((tag, body));
                    }
                })*
                if tagged.is_empty() {
                    out.put(&[0]);
                } else {
                    $crate::schema::put_tagged(out, tagged);
                }
            }
        }

        #[inline(never)]
        fn decode(
            input: &mut $crate::codec::Reader,
            ctx: $crate::schema::Ctx,
        ) -> Result<Self, $crate::codec::DecodeError> {
            let $crate::schema::Ctx { version, flexible, .. } = ctx;
            let mut value = Self::default();
            $({
                const FIELD: $crate::schema::Field = $crate::schema::field!($($($spec)*)?);
                if FIELD.inline(version) {
                    value.$field = $crate::schema::Wire::decode(input, FIELD.ctx(version, flexible))?;
                }
            })*
            if const { true $(&& $crate::schema::field!($($($spec)*)?).tag.is_none())* } {
                if flexible {
                    input.skip_tags()?;
                }
            } else if flexible {
                $crate::schema::read_tagged(input, &mut |tag, body| {
                    $({
                        const FIELD: $crate::schema::Field = $crate::schema::field!($($($spec)*)?);
                        if let Some((own, versions)) = FIELD.tag
                            && own == tag
                            && versions.has(version)
                        {
                            value.$field = $crate::schema::Wire::decode(body, FIELD.ctx(version, flexible))?;
                        }
                    })*
                    Ok(())
                })?;
            }
            Ok(value)
        }

        fn error_codes(&self, _: bool, visit: &mut dyn FnMut(i16)) {
            $($crate::schema::Wire::error_codes(
                &self.$field,
                const { $crate::schema::names_error(stringify!($field)) },
                visit,
            );)*
        }
    };
}

/// Declares one top-level message: its name, versions, first flexible version, whether it is hot, and its structs.
macro_rules! message {
    ($name:ident versions $from:literal - $to:literal flexible $flexible:tt; $($structs:tt)*) => {
        $crate::schema::message! { $name versions $from - $to flexible $flexible table; $($structs)* }
    };
    ($name:ident versions $from:literal - $to:literal flexible $flexible:tt $codec:ident; $($structs:tt)*) => {
        $crate::schema::structs! { $codec; $($structs)* }

        impl $crate::schema::Message for $name {
            const NAME: &'static str = stringify!($name);
            const VERSIONS: std::ops::RangeInclusive<i16> = $from..=$to;
            const FLEXIBLE_FROM: i16 = $flexible;
        }
    };
}

/// Declares an API: key, request and response.
macro_rules! api {
    ($key:ident; $request:ident -> $response:ident) => {
        impl $crate::schema::Request for $request {
            const KEY: $crate::api::ApiKey = $crate::api::ApiKey::$key;
            type Response = $response;
        }
    };
}

pub(crate) use {api, codec, default, field, message, structs};
