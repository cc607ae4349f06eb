//! Compares the overall level that the frontends give one cluster.

use serde_json::{Value, json};

use super::{Frontend, Frontends, kind_of};
use crate::admin::access::mcp::tool_request;
use crate::support::harness::{run_with_stdin, wait_until};
use logbus_findings::Kind;

/// The level that each frontend gives, if it has a result.
type Levels = Vec<(&'static str, Option<String>)>;

impl Frontends {
    /// Waits until the frontends that report all the `findings` give the same level, which these findings count toward.
    pub(super) fn agree_on_level(&self, findings: &[&str], reports_all: impl Fn(Frontend) -> bool) {
        // A problem of the test machine may make the level worse, but does so in every frontend.
        let allowed: &[&str] = match findings {
            [] => return,
            _ if findings.iter().any(|finding| finding.starts_with("fail ")) => &["fail"],
            _ => &["warn", "unknown", "fail"],
        };

        let mut levels = Levels::new();
        let agree = wait_until(|| {
            levels = self.levels(&reports_all);
            let is_allowed = |level: &Option<String>| level.as_deref().is_some_and(|level| allowed.contains(&level));
            levels.iter().all(|(_, level)| is_allowed(level) && *level == levels[0].1)
        });
        assert!(agree, "the levels of {findings:?} are {levels:?}");

        if reports_all(Frontend::Health) {
            let is_guess = findings.iter().all(|finding| kind_of(finding) == Kind::GroupUndeclared);
            let strict = || self.run(&format!("{} --strict", self.health_command));
            let codes: &[i32] = if is_guess { &[4, 5] } else { &[5] };
            assert!(wait_until(|| codes.contains(&strict().code)), "{:?}", strict());
        }
    }

    fn levels(&self, reports_all: impl Fn(Frontend) -> bool) -> Levels {
        let of_route = |path: &str| level_in(&self.daemon.get(path).body, "/level");
        // These start without a history, and take none of the incident's options.
        let is_seen_at_once = reports_all(Frontend::Health) && reports_all(Frontend::Top);

        let readers: [(&str, bool, &dyn Fn() -> Option<String>); 8] = [
            ("console", reports_all(Frontend::Console), &|| of_route("/api/clusters/c/status")),
            ("REST picture", reports_all(Frontend::RestPicture), &|| of_route("/v3/clusters/c/picture")),
            ("REST health", reports_all(Frontend::RestHealth), &|| of_route("/v3/clusters/c/health")),
            ("metrics", reports_all(Frontend::Metrics), &|| self.level_in_metrics()),
            ("top --replay", reports_all(Frontend::Top), &|| level_in(&self.replay(), "/data/level")),
            ("health", reports_all(Frontend::Health), &|| self.level_of_health()),
            ("top --once", is_seen_at_once, &|| level_in(&self.run("top --once -o json").out, "/data/level")),
            ("MCP", is_seen_at_once, &|| self.level_of_mcp()),
        ];
        readers.into_iter().filter(|(_, applies, _)| *applies).map(|(name, _, read)| (name, read())).collect()
    }

    fn level_in_metrics(&self) -> Option<String> {
        let metrics = self.daemon.get("/metrics").body;
        let line = metrics.lines().find(|line| line.starts_with("logbus_health_level{") && line.ends_with(" 1"))?;
        Some(line.split_once("level=\"")?.1.split_once('"')?.0.to_owned())
    }

    fn level_of_health(&self) -> Option<String> {
        let health = self.run(&self.health_command);
        let report: Value = serde_json::from_str(&health.out).ok()?;
        let has_warning = report["data"].as_array()?.iter().any(|check| check["level"] == "warn");

        let level = match health.code {
            0 if has_warning => "warn",
            0 => "ok",
            4 => "unknown",
            5 => "fail",
            _ => return None,
        };
        Some(level.to_owned())
    }

    fn level_of_mcp(&self) -> Option<String> {
        let request = tool_request(1, "health", &json!({}));
        let mut mcp = self.command(&format!("mcp --connect-url {}", self.connect.url()));
        let response = run_with_stdin(&mut mcp, &request.to_string()).out;
        let response: Value = serde_json::from_str(&response).ok()?;
        level_in(response["result"]["content"][0]["text"].as_str()?, "/level")
    }
}

/// Reads a level from JSON. The console and `top` have their own word for unknown.
fn level_in(json: &str, pointer: &str) -> Option<String> {
    let document: Value = serde_json::from_str(json).ok()?;
    Some(document.pointer(pointer)?.as_str()?.replace("not_known", "unknown"))
}
