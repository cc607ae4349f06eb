//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

impl crate::copy::Filter {
    #[deprecated(note = "use `matches`")]
    pub fn takes(&self, record: &logbus_wire::batch::Record<'_>) -> bool {
        self.matches(record)
    }
}
