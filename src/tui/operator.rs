//! What `top` needs from the program that runs it, apart from the polls.

use std::future::Future;

use super::operations::{DemoStep, Operation, OperationResult, Preview};
use super::trends::{RecordCounts, TrafficRequest};
use logbus_findings::Finding;
use logbus_watch::details::Setting;

/// Runs the operations that the user requests. `top` calls the methods that are not async for each frame.
pub trait Operator: Send + Sync + 'static {
    /// Previews an operation without changing anything.
    fn preview(&self, operation: Operation) -> impl Future<Output = OperationResult<Preview>> + Send;

    /// Executes a previewed operation. Returns lines that describe the outcome, the most important first.
    fn execute(&self, preview: Preview) -> impl Future<Output = OperationResult<Vec<String>>> + Send;

    /// Returns the incidents that the user can cause. Only the demo has any.
    fn incidents(&self) -> Vec<DemoStep> {
        Vec::new()
    }

    /// Returns the lines to show below every screen. The user may have opened one of the problems.
    fn banner(&self, _problems: &[Finding], _opened: Option<&Finding>) -> Vec<String> {
        Vec::new()
    }

    /// Returns the name of the cluster's profile.
    fn profile(&self) -> Option<String> {
        None
    }

    /// Returns the color of that profile.
    fn color(&self) -> Option<logbus_settings::Color> {
        None
    }

    /// Returns whether every operation is refused.
    fn is_read_only(&self) -> bool {
        false
    }

    /// Adds the options that select this cluster to a suggested command.
    fn with_connection_options(&self, command: &str) -> String {
        command.to_owned()
    }

    /// Reads a whole record, and returns it as one line of JSON.
    fn record_as_json(
        &self,
        _topic: &str,
        _partition: i32,
        _offset: i64,
    ) -> impl Future<Output = Result<String, String>> + Send {
        async { Err("whole records cannot be read here".to_owned()) }
    }

    /// Reads all configs of a topic, with the defaults.
    fn topic_configs(&self, _topic: &str) -> impl Future<Output = Result<Vec<Setting>, String>> + Send {
        async { Err("all configs cannot be read here".to_owned()) }
    }

    /// Counts the records of the last minutes by their timestamps.
    fn count_records(&self, _request: TrafficRequest) -> impl Future<Output = RecordCounts> + Send {
        async { RecordCounts::new() }
    }

    /// Arranges for `top` to start again on the next profile after it has quit, or returns why it cannot.
    fn select_next_profile(&self) -> Result<(), String> {
        Err("there is no other profile".to_owned())
    }
}
