//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod text {
    #[deprecated(note = "use `TextEncoding`")]
    pub use crate::text::TextEncoding as Letters;
}
