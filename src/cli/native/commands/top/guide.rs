//! What `logbus demo` adds to `top`: a banner, and the steps that cause its incidents.

use logbus_client::BoxFuture;
use logbus_findings::Finding;
use logbus_tui::operations::DemoStep;

/// Leads the user through the demo. Only `run` may wait, because `top` calls the other methods for each frame.
pub(crate) trait Guide: Send + Sync {
    /// Returns the lines below the dashboard. `top` shows these `problems`, and the user has opened one or none.
    fn banner(&self, problems: &[Finding], opened: Option<&Finding>) -> Vec<String>;

    /// Returns the menu of incidents.
    fn incidents(&self) -> Vec<DemoStep>;

    /// Runs the step with this key, and returns one line about its outcome.
    fn run(&self, key: char) -> BoxFuture<'_, Result<String, String>>;
}
