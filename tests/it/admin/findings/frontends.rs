//! Reads the findings of one cluster from every frontend.

use std::collections::BTreeSet;
use std::process::{Child, Stdio};

use serde_json::Value;
use tempfile::NamedTempFile;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{CommandResult, command_result, logbus, wait_until};
use crate::support::mock_connect::MockConnect;

/// Findings as `LEVEL ID`.
type Verdict = BTreeSet<String>;

/// The findings that describe the test machine.
const OF_THE_MACHINE: [&str; 2] = [" slow-requests", " disk-"];

/// The runbook for each kind of finding that has one.
const RUNBOOKS: [(&str, &str); 3] = [
    ("group-", "consumer-lag --max 0"),
    ("hanging-", "hanging-transaction"),
    ("broker-down", "under-replicated-partitions"),
];

#[derive(Clone, Copy, Debug)]
pub enum Frontend {
    Console,
    Metrics,
    RestPicture,
    Top,
    Health,
    RestHealth,
    Lag,
}

impl Frontend {
    pub const POLLING: [Frontend; 4] = [Frontend::Console, Frontend::Metrics, Frontend::RestPicture, Frontend::Top];
    pub const SAMPLING: [Frontend; 3] = [Frontend::Health, Frontend::RestHealth, Frontend::Lag];

    fn covers(self, finding: &str) -> bool {
        match self {
            Frontend::Lag => finding.contains(" group-") || finding.contains(" high-lag"),
            _ => true,
        }
    }
}

/// An admin daemon and a recording `top`, which watch a cluster and a mock of Connect.
pub struct Frontends {
    pub connect: MockConnect,
    pub daemon: AdminDaemon,
    bootstrap: String,
    client_file: NamedTempFile,
    top: Child,
}

impl Frontends {
    pub fn start(bootstrap: &str) -> Frontends {
        Frontends::with(bootstrap, "")
    }

    /// Like [`Frontends::start`], with these client properties.
    pub fn with(bootstrap: &str, properties: &str) -> Frontends {
        let (connect, client_file) = (MockConnect::start(), NamedTempFile::new().unwrap());
        std::fs::write(client_file.path(), properties).unwrap();
        let (url, file) = (connect.url(), client_file.path().to_str().unwrap());
        let connection = ["-b", bootstrap, "--connect-url", &url, "--command-config", file];
        let daemon = AdminDaemon::start(&[&connection[..], &["--name", "c"]].concat());
        let mut top = logbus(["top"].into_iter().chain(connection).chain(["--record"]));
        top.arg(daemon.directory().join("top")).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Frontends { connect, daemon, bootstrap: bootstrap.to_owned(), client_file, top: top.spawn().unwrap() }
    }

    pub fn run(&self, words: &str) -> CommandResult {
        let mut command = logbus(words.split(' '));
        command.arg("--command-config").arg(self.client_file.path());
        command.env("LOGBUS_BOOTSTRAP_SERVER", &self.bootstrap).env("LOGBUS_CONNECT_URL", self.connect.url());
        command_result(command.output().unwrap())
    }

    /// Returns a frontend's findings, or `None` if it has no result.
    pub fn read(&self, frontend: Frontend) -> Option<Verdict> {
        let list = |text: String, at: &str| serde_json::from_str::<Value>(&text).ok()?.pointer(at)?.as_array().cloned();
        let found: Vec<Value> = match frontend {
            Frontend::Console => list(self.daemon.get("/api/clusters/c/status").body, "/problems")?,
            Frontend::RestPicture => list(self.daemon.get("/v3/clusters/c/picture").body, "/findings")?,
            Frontend::RestHealth => list(self.daemon.get("/v3/clusters/c/health").body, "/findings")?,
            Frontend::Metrics => self.daemon.get("/metrics").body.lines().filter_map(finding_in_metric).collect(),
            Frontend::Top => {
                let mut replay = logbus(["top", "--once", "-o", "json", "--replay"]);
                let output = replay.arg(self.daemon.directory().join("top")).output().unwrap();
                list(command_result(output).out, "/data/findings")?
            }
            Frontend::Health => {
                let checks = list(self.run("health -o json").out, "/data")?;
                checks.iter().flat_map(|check| check["findings"].as_array().unwrap().clone()).collect()
            }
            Frontend::Lag => {
                let rows = list(self.run("lag -o json").out, "/data")?;
                rows.iter().map(|row| row["finding"].clone()).filter(|finding| !finding.is_null()).collect()
            }
        };
        let lines = found.iter().map(|f| format!("{} {}", f["level"].as_str().unwrap(), f["id"].as_str().unwrap()));
        Some(lines.filter(|line| !OF_THE_MACHINE.iter().any(|kind| line.contains(kind))).collect())
    }

    /// Waits until each frontend reports exactly those of the findings that it covers.
    pub fn agree_on(&self, findings: &[&str]) {
        for frontend in Frontend::POLLING.into_iter().chain(Frontend::SAMPLING) {
            let expected: Verdict = findings.iter().filter(|f| frontend.covers(f)).map(|f| (*f).to_owned()).collect();
            let mut last = None;
            let agrees = wait_until(|| {
                std::thread::sleep(std::time::Duration::from_millis(500));
                last = self.read(frontend);
                last.as_ref() == Some(&expected)
            });
            assert!(agrees, "{frontend:?} reports {last:?} instead of {expected:?}");
        }
        for id in findings.iter().filter_map(|finding| Some(finding.split_once(' ')?.1)) {
            let Some((_, runbook)) = RUNBOOKS.iter().find(|(prefix, _)| id.starts_with(prefix)) else { continue };
            let ran = self.run(&format!("runbook {runbook} -o json"));
            assert!(ran.code == 5 && ran.out.contains(&format!("\"{id}\"")), "{runbook} lacks {id}: {ran:?}");
        }
    }
}

impl Drop for Frontends {
    fn drop(&mut self) {
        let _ = self.top.kill();
        let _ = self.top.wait();
    }
}

fn finding_in_metric(line: &str) -> Option<Value> {
    let labels = line.strip_prefix("logbus_finding{")?.split_once('}')?.0;
    Some(labels.split(',').filter_map(|label| label.split_once('=')).map(|(k, v)| (k, v.trim_matches('"'))).collect())
}
