//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use serde::Serialize;

use crate::style::Style;
use crate::table::Table;
use crate::{CliError, Output};

#[deprecated(note = "use `logbus::model::format` and `logbus::ops::times`")]
pub mod human {
    use std::cell::Cell;
    use std::time::Duration;

    pub use crate::display::{EMPTY, parse_duration, parse_size, parse_time, rfc3339};
    use crate::style::Style;

    thread_local! {
        static STYLE: Cell<Style> = const { Cell::new(Style::Human) };
    }

    fn style() -> Style {
        STYLE.get()
    }

    pub fn exactly<T>(make: impl FnOnce() -> T) -> T {
        let outer = STYLE.replace(Style::Exact);
        let made = make();
        STYLE.set(outer);
        made
    }

    pub fn is_exact() -> bool {
        style().is_exact()
    }

    pub fn count(n: i64) -> String {
        style().count(n)
    }

    pub fn grouped(n: i64) -> String {
        style().grouped(n)
    }

    pub fn rate(per_second: f64) -> String {
        style().rate(per_second)
    }

    pub fn size(bytes: i64) -> String {
        style().size(bytes)
    }

    pub fn duration(time: Duration) -> String {
        style().duration(time)
    }

    pub fn millis(ms: i64) -> String {
        style().millis(ms)
    }

    pub fn time(ms: i64) -> String {
        style().time(ms)
    }

    pub fn time_millis(ms: i64) -> String {
        style().time_millis(ms)
    }

    pub fn ago(ms: i64, now: i64) -> String {
        style().ago(ms, now)
    }

    pub fn since(ms: i64, now: i64) -> String {
        style().since(ms, now)
    }

    pub fn or_empty<T>(value: Option<T>, show: impl FnOnce(T) -> String) -> String {
        value.map_or_else(|| if is_exact() { String::new() } else { EMPTY.into() }, show)
    }

    pub fn ids(ids: &[i32]) -> String {
        or_empty(Some(ids).filter(|ids| !ids.is_empty()), crate::display::ids)
    }
}

/// Adapts a table builder that takes its style from [`human`].
fn styled(table: impl Fn(bool) -> Table) -> impl Fn(bool, Style) -> Table {
    move |wide, style| if style.is_exact() { human::exactly(|| table(wide)) } else { table(wide) }
}

impl Output {
    #[deprecated(note = "renamed to `validate`")]
    pub fn check<T: Serialize + ?Sized>(&self, data: &T, table: impl Fn(bool) -> Table) -> Result<(), CliError> {
        self.validate(data, styled(table))
    }

    #[deprecated(note = "renamed to `show`")]
    pub fn print<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool) -> Table,
    ) -> Result<(), CliError> {
        self.show(kind, data, names, styled(table))
    }

    #[deprecated(note = "renamed to `render`")]
    pub fn text<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool) -> Table,
    ) -> Result<String, CliError> {
        self.render(kind, data, names, styled(table))
    }

    #[deprecated(note = "renamed to `show_pages`")]
    pub fn pages<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        page: impl FnOnce(bool) -> String,
        table: impl Fn(bool) -> Table,
    ) -> Result<(), CliError> {
        self.show_pages(kind, data, names, page, styled(table))
    }
}
