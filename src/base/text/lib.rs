//! Text for people: tables, numbers, sizes and times, and escaping for a terminal.

pub mod display;
pub mod style;
pub mod table;
pub mod terminal;
