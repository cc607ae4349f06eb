//! Text for people: tables, CSV, numbers, sizes and times, and escaping for a terminal.

pub mod csv;
pub mod display;
pub mod style;
pub mod table;
pub mod terminal;
pub mod times;
pub mod units;
