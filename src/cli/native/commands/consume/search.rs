//! The search options of `consume`, and its progress bar.

use indicatif::{ProgressBar, ProgressStyle};

use crate::commands::configs::parse_pair;
use logbus_cli_common::terminal;
use logbus_records::{FieldCondition, Literal, Query};

/// The conditions of a search.
#[derive(Debug, clap::Args)]
pub(crate) struct Conditions {
    /// Only records with this key. A search starts at the earliest offset and stops at the end, unless
    /// --from latest, --idle or --group makes it wait for new records
    #[arg(long, value_name = "KEY", allow_hyphen_values = true, help_heading = "Search")]
    key: Option<String>,
    /// Only records with this header; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = parse_pair, help_heading = "Search")]
    headers: Vec<(String, String)>,
    /// Only records whose key, value or a header value contains a match; may be repeated
    #[arg(long, value_name = "REGEX", allow_hyphen_values = true, value_parser = Query::pattern, help_heading = "Search")]
    grep: Vec<regex::bytes::Regex>,
    /// Only records whose value has this field, such as items[0].sku=A1, 'amount>490' or 'status!=PAID'; may be repeated
    #[arg(long = "field", value_name = "PATH=VALUE", value_parser = Query::field, help_heading = "Search")]
    fields: Vec<FieldCondition>,
}

impl Conditions {
    pub fn query(&self) -> Query {
        Query {
            key: self.key.as_deref().map(Literal::new),
            headers: self.headers.clone(),
            patterns: self.grep.clone(),
            fields: self.fields.clone(),
        }
    }
}

/// Returns a progress bar for this many offsets, which is hidden unless stderr is a terminal.
pub(crate) fn progress_bar(offsets: u64) -> ProgressBar {
    if offsets == 0 || !terminal::supports_progress_bar() {
        return ProgressBar::hidden();
    }

    let style = ProgressStyle::with_template("searching {wide_bar} {percent}%  {msg}  {eta} left");
    ProgressBar::new(offsets).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
