//! Access to the fields of any message without knowing its type.
//!
//! These traits are all that is compiled for each of the hundreds of structs, so their methods only point at values.

use std::any::Any;

use bytes::Bytes;
use logbus_model::Uuid;

use super::{Ctx, Field, Wire};
use crate::codec::{DecodeError, Reader, Writer};

/// A value of a message, by its shape.
#[derive(Clone, Copy)]
pub(crate) enum View<'a> {
    Scalar(&'a dyn Scalar),
    Struct(&'a dyn Struct),
    Array(&'a dyn Array),
    Optional(&'a dyn Optional),
}

/// Like [`View`], for decoding into the value.
pub(crate) enum ViewMut<'a> {
    Scalar(&'a mut dyn Scalar),
    Struct(&'a mut dyn Struct),
    Array(&'a mut dyn Array),
    Optional(&'a mut dyn Optional),
}

/// The type of a field.
pub(crate) trait Viewable {
    fn view(&self) -> View<'_>;
    fn view_mut(&mut self) -> ViewMut<'_>;
}

/// A value that encodes itself: a number, a string or bytes, which may be nullable.
pub(crate) trait Scalar: Any {
    fn encode(&self, out: &mut Writer, ctx: Ctx);
    fn decode(&mut self, input: &mut Reader, ctx: Ctx) -> Result<(), DecodeError>;
    fn json(&self, ctx: Ctx) -> serde_json::Value;
    fn is_null(&self) -> bool;
    fn equals(&self, other: &dyn Scalar) -> bool;
}

/// Fills the values of a struct.
pub(crate) type Decode<'a> = &'a mut dyn FnMut(&mut [ViewMut<'_>]) -> Result<(), DecodeError>;

/// A struct of a message. Its fields and its values are in the same order.
pub(crate) trait Struct {
    fn fields(&self) -> &'static [(&'static str, Field)];
    fn with_values(&self, visit: &mut dyn FnMut(&[View<'_>]));
    fn with_values_mut(&mut self, visit: Decode<'_>) -> Result<(), DecodeError>;
    /// Returns a struct of the same type in which every field has its default.
    fn defaults(&self) -> Box<dyn Struct>;
}

/// A `Vec` of values.
pub(crate) trait Array {
    fn len(&self) -> usize;
    fn get(&self, index: usize) -> View<'_>;
    /// Returns the memory that one item takes, without what it points to.
    fn item_size(&self) -> usize;
    /// Empties the array, and allocates for `capacity` items.
    fn reset(&mut self, capacity: usize);
    fn push_default(&mut self) -> ViewMut<'_>;
}

/// A nullable array or struct.
pub(crate) trait Optional {
    fn get(&self) -> Option<View<'_>>;
    /// Calls `visit` with an empty array, or with a struct of defaults.
    fn with_default(&self, visit: &mut dyn FnMut(View<'_>));
    fn insert_default(&mut self) -> ViewMut<'_>;
    fn set_null(&mut self);
}

/// Implements `Viewable` for each type, with the variant that it names.
macro_rules! viewable {
    ($($variant:ident $ty:ty $(where T: $bound:path)?;)*) => {$(
        impl$(<T: $bound + Default>)? Viewable for $ty {
            fn view(&self) -> View<'_> {
                View::$variant(self)
            }
            fn view_mut(&mut self) -> ViewMut<'_> {
                ViewMut::$variant(self)
            }
        }
    )*};
}

viewable! {
    Scalar bool;
    Scalar i8;
    Scalar i16;
    Scalar u16;
    Scalar i32;
    Scalar u32;
    Scalar i64;
    Scalar f64;
    Scalar Uuid;
    Scalar String;
    Scalar Bytes;
    Scalar Option<String>;
    Scalar Option<Bytes>;
    Struct T where T: Struct;
    Array Vec<T> where T: Viewable;
    Optional Option<T> where T: Struct;
    Optional Option<Vec<T>> where T: Viewable;
}

impl<T: Wire + PartialEq + 'static> Scalar for T {
    fn encode(&self, out: &mut Writer, ctx: Ctx) {
        Wire::encode(self, out, ctx);
    }
    fn decode(&mut self, input: &mut Reader, ctx: Ctx) -> Result<(), DecodeError> {
        *self = Wire::decode(input, ctx)?;
        Ok(())
    }
    fn json(&self, ctx: Ctx) -> serde_json::Value {
        Wire::json(self, ctx)
    }
    fn is_null(&self) -> bool {
        Wire::is_null(self)
    }
    fn equals(&self, other: &dyn Scalar) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }
}

impl<T: Viewable + Default> Array for Vec<T> {
    fn len(&self) -> usize {
        Vec::len(self)
    }
    fn get(&self, index: usize) -> View<'_> {
        self[index].view()
    }
    fn item_size(&self) -> usize {
        size_of::<T>()
    }
    fn reset(&mut self, capacity: usize) {
        *self = Vec::with_capacity(capacity);
    }
    fn push_default(&mut self) -> ViewMut<'_> {
        self.push_mut(T::default()).view_mut()
    }
}

impl<T: Viewable + Default> Optional for Option<T> {
    fn get(&self) -> Option<View<'_>> {
        self.as_ref().map(T::view)
    }
    fn with_default(&self, visit: &mut dyn FnMut(View<'_>)) {
        visit(T::default().view());
    }
    fn insert_default(&mut self) -> ViewMut<'_> {
        self.insert(T::default()).view_mut()
    }
    fn set_null(&mut self) {
        *self = None;
    }
}

impl View<'_> {
    /// Returns whether the value is null.
    pub(crate) fn is_null(self) -> bool {
        match self {
            View::Scalar(scalar) => scalar.is_null(),
            View::Optional(optional) => optional.get().is_none(),
            View::Struct(_) | View::Array(_) => false,
        }
    }

    /// Compares two values of one type, as `==` does.
    pub(crate) fn equals(self, other: View<'_>) -> bool {
        match (self, other) {
            (View::Scalar(left), View::Scalar(right)) => left.equals(right),
            (View::Struct(left), View::Struct(right)) => {
                let mut equal = true;
                left.with_values(&mut |left| {
                    right.with_values(&mut |right| equal = left.iter().zip(right).all(|(a, b)| a.equals(*b)));
                });
                equal
            }
            (View::Array(left), View::Array(right)) => {
                left.len() == right.len() && (0..left.len()).all(|index| left.get(index).equals(right.get(index)))
            }
            (View::Optional(left), View::Optional(right)) => match (left.get(), right.get()) {
                (Some(left), Some(right)) => left.equals(right),
                (left, right) => left.is_none() && right.is_none(),
            },
            _ => false,
        }
    }
}
