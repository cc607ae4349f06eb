//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod history {
    #[deprecated(note = "use `ChangeFilter`")]
    pub type Wanted = crate::history::ChangeFilter;
}

impl crate::dump::Filter {
    #[deprecated(note = "use `filters_records`")]
    pub const fn asks_records(&self) -> bool {
        self.filters_records()
    }

    #[deprecated(note = "use `matches`")]
    pub fn takes(&self, batch: &crate::dump::Batch<'_>, record: &crate::dump::RecordView<'_>) -> bool {
        self.matches(batch, record)
    }
}

impl crate::history::ChangeFilter {
    #[deprecated(note = "use `matches`")]
    pub fn takes(&self, change: &crate::history::Change) -> bool {
        self.matches(change)
    }
}
