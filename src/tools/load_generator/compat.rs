//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

impl crate::Growth {
    #[deprecated(note = "use `bytes_per_item`")]
    pub fn each(&self, count: u64) -> f64 {
        self.bytes_per_item(count)
    }
}
