//! The options that limit the daemon's SQL queries.

use crate::display::{parse_duration, parse_size};
use crate::error::CliError;
use logbus_admin::QueryLimits;
use logbus_config_file::file::QuerySection;
use logbus_model::format;

/// With less memory, even small queries would fail.
const MIN_MEMORY_BYTES: u64 = 8 << 20;

#[derive(Debug, clap::Args)]
pub(super) struct QueryArgs {
    /// Refuse SQL queries in the console and the REST API
    #[arg(long, help_heading = "SQL queries")]
    no_queries: bool,
    /// Maximum running time of a query, up to 25s [default: 25s]
    #[arg(long, value_name = "DURATION", help_heading = "SQL queries")]
    query_timeout: Option<String>,
    /// Maximum size of the records that a query scans [default: 1GiB]
    #[arg(long, value_name = "SIZE", help_heading = "SQL queries")]
    query_max_scan: Option<String>,
    /// Memory that all queries share [default: 64MiB]
    #[arg(long, value_name = "SIZE", help_heading = "SQL queries")]
    query_max_memory: Option<String>,
    /// Space that all queries share for temporary files, or 0 to sort and join only in memory [default: 1GiB]
    #[arg(long, value_name = "SIZE", help_heading = "SQL queries")]
    query_max_disk: Option<String>,
    /// Maximum number of queries that run at a time [default: 4]
    #[arg(long, value_name = "N", help_heading = "SQL queries")]
    query_max_running: Option<u16>,
}

impl QueryArgs {
    /// Combines the options with the config file.
    pub(super) fn resolve(self, file: QuerySection) -> Result<QueryLimits, CliError> {
        let default = QueryLimits::default();
        let timeout = self.query_timeout.or(file.timeout).map_or(Ok(default.timeout), |text| parse_duration(&text));
        let timeout = timeout.map_err(|why| invalid("timeout", &why))?;
        if timeout.is_zero() || timeout > default.timeout {
            return Err(invalid(
                "timeout",
                &format!("must be above 0 and at most {}", format::duration(default.timeout)),
            ));
        }
        let max_running = self.query_max_running.or(file.max_running).unwrap_or(default.max_running);
        if max_running == 0 {
            return Err(invalid("max_running", "must be at least 1").with_hint("--no-queries turns queries off"));
        }
        let max_scan = size("max_scan", self.query_max_scan.or(file.max_scan), 1)?;
        let max_memory = size("max_memory", self.query_max_memory.or(file.max_memory), MIN_MEMORY_BYTES)?;
        let max_disk = size("max_disk", self.query_max_disk.or(file.max_disk), 0)?;
        Ok(QueryLimits {
            is_enabled: !self.no_queries && file.enabled.unwrap_or(default.is_enabled),
            timeout,
            max_scanned_bytes: max_scan.unwrap_or(default.max_scanned_bytes),
            max_memory_bytes: max_memory.unwrap_or(default.max_memory_bytes),
            max_disk_bytes: max_disk.unwrap_or(default.max_disk_bytes),
            max_running,
        })
    }
}

fn size(key: &str, text: Option<String>, min: u64) -> Result<Option<u64>, CliError> {
    match text.as_deref().map(parse_size).transpose().map_err(|why| invalid(key, &why))? {
        Some(bytes) if bytes < min => Err(invalid(key, &format!("must be at least {}", format::size(min)))),
        bytes => Ok(bytes),
    }
}

fn invalid(key: &str, why: &str) -> CliError {
    CliError::usage(format!("invalid --query-{} or queries.{key}: {why}", key.replace('_', "-")))
}
