//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::copy::Filter {
    renamed!(fn takes(self: &Self, record: &logbus_wire::batch::Record<'_>) -> bool = Self::matches);
}
