//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::Growth {
    renamed!(fn each(self: &Self, count: u64) -> f64 = Self::bytes_per_item);
}
