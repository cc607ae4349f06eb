//! Lists and cancels the jobs of a Flink cluster.

use std::fmt;
use std::str::FromStr;

use crate::{FlinkError, Result, Session};
use logbus_model::SortRows as _;
use logbus_sql::{ColumnType, ResultColumn, RowSink, Value};

/// The states that a job never leaves.
const FINAL_STATES: [&str; 3] = ["FINISHED", "CANCELED", "FAILED"];

/// The ID of a Flink job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobId(String);

impl FromStr for JobId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<JobId, &'static str> {
        let is_valid = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid.then(|| JobId(text.to_ascii_lowercase())).ok_or("a job ID has 32 hexadecimal digits")
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Session<'_> {
    /// Passes the jobs to `sink`, the oldest first. Flink also keeps jobs that have ended for a while.
    ///
    /// # Errors
    /// If the gateway or the Flink cluster is unreachable.
    pub fn list_jobs(&self, sink: &mut dyn RowSink) -> Result<()> {
        let mut jobs: Vec<[String; 4]> = self.execute("SHOW JOBS")?;
        jobs.sort_rows_by(|[.., a], [.., b]| a.cmp(b));
        // The name comes last, because that of a query is its whole text.
        let columns = ["job_id", "status", "start_time", "name"];
        if sink.start(&columns.map(|name| ResultColumn { name: name.to_owned(), kind: ColumnType::Text })).is_continue()
        {
            let _ = jobs.into_iter().try_for_each(|[id, name, status, start_time]| {
                sink.row(&[id, status, start_time, name].map(|text| Value::Text(text.into())))
            });
        }
        Ok(())
    }

    /// Cancels a job, without a savepoint.
    ///
    /// # Errors
    /// If the job does not exist or has already ended.
    pub fn cancel_job(&self, job: &JobId) -> Result<()> {
        let problem = match self.execute("SHOW JOBS")?.into_iter().find(|[id, _, _]| *id == job.0) {
            None => "does not exist".to_owned(),
            Some([_, _, status]) if FINAL_STATES.contains(&status.as_str()) => format!("has already ended as {status}"),
            Some(_) => return self.apply(&format!("STOP JOB '{job}'")),
        };
        Err(FlinkError::invalid(format!("job {job} {problem}"), "--flink-jobs lists the jobs"))
    }
}
