//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

pub(crate) mod history {
    #[deprecated(note = "use `ChangeFilter`")]
    pub type Wanted = crate::history::ChangeFilter;
}

impl crate::dump::Filter {
    renamed!(const fn asks_records(self: &Self) -> bool = Self::filters_records);

    renamed!(
        fn takes(self: &Self, batch: &crate::dump::Batch<'_>, record: &crate::dump::RecordView<'_>)
            -> bool = Self::matches
    );
}

impl crate::history::ChangeFilter {
    renamed!(fn takes(self: &Self, change: &crate::history::Change) -> bool = Self::matches);
}
