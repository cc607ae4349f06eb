//! Reads the findings of one cluster from every frontend.

mod levels;

use std::collections::BTreeSet;
use std::process::{Child, Command, Stdio};

use logbus_findings::Kind;
use serde_json::Value;
use tempfile::NamedTempFile;

use super::incidents::frontends_of;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{CommandResult, command_result, logbus, wait_until};
use crate::support::mock_connect::MockConnect;

/// Findings as `LEVEL ID`.
type Verdict = BTreeSet<String>;

/// The result of an incident, or `None` if it was skipped.
pub type Outcome = Option<Compared>;

/// The kinds that the test machine may cause. They are compared only in their own incidents.
const OF_THE_MACHINE: [Kind; 4] = [Kind::SlowRequests, Kind::SlowBroker, Kind::DiskFull, Kind::DiskFilling];

/// The runbook for each kind of finding that has one.
const RUNBOOKS: [(&str, &str); 3] = [
    ("group-", "consumer-lag --max 0"),
    ("hanging-", "hanging-transaction"),
    ("broker-down", "under-replicated-partitions"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frontend {
    Console,
    Metrics,
    RestPicture,
    Top,
    Health,
    RestHealth,
    Lag,
    Alerts,
}

impl Frontend {
    pub const POLLING: [Frontend; 4] = [Frontend::Console, Frontend::Metrics, Frontend::RestPicture, Frontend::Top];
    pub const SAMPLING: [Frontend; 3] = [Frontend::Health, Frontend::RestHealth, Frontend::Lag];
}

/// The kinds on which the frontends have agreed. Only [`Frontends::agree_on`] creates it.
pub struct Compared(Vec<Kind>);

impl Compared {
    pub fn includes(&self, kind: Kind) -> bool {
        self.0.contains(&kind)
    }
}

/// An admin daemon and a recording `top`, which watch a cluster and a mock of Connect.
pub struct Frontends {
    pub connect: MockConnect,
    pub daemon: AdminDaemon,
    bootstrap: String,
    client_file: NamedTempFile,
    health_command: String,
    top: Child,
}

impl Frontends {
    pub fn start(bootstrap: &str) -> Frontends {
        Frontends::with(bootstrap, "")
    }

    /// Like [`Frontends::start`], with these client properties.
    pub fn with(bootstrap: &str, properties: &str) -> Frontends {
        Frontends::with_daemon_options(bootstrap, properties, &[])
    }

    /// Like [`Frontends::with`], with more options for the daemon.
    pub fn with_daemon_options(bootstrap: &str, properties: &str, options: &[&str]) -> Frontends {
        let (connect, client_file) = (MockConnect::start(), NamedTempFile::new().unwrap());
        std::fs::write(client_file.path(), properties).unwrap();
        let (url, file) = (connect.url(), client_file.path().to_str().unwrap());
        let connection = ["-b", bootstrap, "--connect-url", &url, "--command-config", file];
        let daemon = AdminDaemon::start(&[&connection[..], &["--name", "c"], options].concat());
        let mut top = logbus(["top"].into_iter().chain(connection).chain(["--record"]));
        top.arg(daemon.directory().join("top")).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Frontends {
            connect,
            daemon,
            bootstrap: bootstrap.to_owned(),
            client_file,
            health_command: "health -o json".to_owned(),
            top: top.spawn().unwrap(),
        }
    }

    /// Adds options to the runs of `health`.
    pub fn with_health_options(mut self, options: &str) -> Frontends {
        self.health_command += &format!(" {options}");
        self
    }

    pub fn run(&self, words: &str) -> CommandResult {
        command_result(self.command(words).output().unwrap())
    }

    fn command(&self, words: &str) -> Command {
        let mut command = logbus(words.split(' '));
        command.arg("--command-config").arg(self.client_file.path());
        command.env("LOGBUS_BOOTSTRAP_SERVER", &self.bootstrap).env("LOGBUS_CONNECT_URL", self.connect.url());
        command
    }

    /// Runs a command, and asserts that it succeeds.
    pub fn tool(&self, words: &str) {
        let result = self.run(words);
        assert_eq!(result.code, 0, "{words}: {result:?}");
    }

    /// Returns a frontend's findings without those of the test machine, or `None` if it has no result.
    pub fn read(&self, frontend: Frontend) -> Option<Verdict> {
        self.read_without(frontend, &OF_THE_MACHINE)
    }

    fn read_without(&self, frontend: Frontend, ignored: &[Kind]) -> Option<Verdict> {
        let list = |text: String, at: &str| serde_json::from_str::<Value>(&text).ok()?.pointer(at)?.as_array().cloned();
        let found: Vec<Value> = match frontend {
            Frontend::Console => list(self.daemon.get("/api/clusters/c/status").body, "/problems")?,
            Frontend::RestPicture => list(self.daemon.get("/v3/clusters/c/picture").body, "/findings")?,
            Frontend::RestHealth => list(self.daemon.get("/v3/clusters/c/health").body, "/findings")?,
            Frontend::Metrics => self.daemon.get("/metrics").body.lines().filter_map(finding_in_metric).collect(),
            Frontend::Top => list(self.replay(), "/data/findings")?,
            Frontend::Health => {
                let checks = list(self.run(&self.health_command).out, "/data")?;
                checks.iter().flat_map(|check| check["findings"].as_array().unwrap().clone()).collect()
            }
            Frontend::Lag => {
                let rows = list(self.run("lag -o json").out, "/data")?;
                let findings = rows.iter().flat_map(|row| row["findings"].as_array().unwrap());
                let forecasts = rows.iter().map(|row| &row["forecast"]).filter(|forecast| !forecast.is_null());
                findings.chain(forecasts).cloned().collect()
            }
            Frontend::Alerts => list(self.daemon.get("/api/clusters/c/alerts").body, "/report/alerts")?,
        };
        let lines = found.iter().map(|f| format!("{} {}", f["level"].as_str().unwrap(), f["id"].as_str().unwrap()));
        Some(lines.filter(|line| !ignored.contains(&kind_of(line))).collect())
    }

    /// Returns the last frame that `top` has recorded.
    fn replay(&self) -> String {
        let mut replay = logbus(["top", "--once", "-o", "json", "--replay"]);
        command_result(replay.arg(self.daemon.directory().join("top")).output().unwrap()).out
    }

    /// Waits until each frontend reports exactly those of the findings that the table of incidents assigns to it,
    /// and all that report them give the same overall level.
    pub fn agree_on(&self, findings: &[&str]) -> Compared {
        let kinds = Vec::from_iter(findings.iter().map(|finding| kind_of(finding)));
        let ignored = Vec::from_iter(OF_THE_MACHINE.into_iter().filter(|kind| !kinds.contains(kind)));
        let share_of = |frontend: Frontend| -> Verdict {
            let own = findings.iter().filter(|finding| frontends_of(kind_of(finding)).contains(&frontend));
            own.map(|finding| (*finding).to_owned()).collect()
        };
        // Alerts have their own delays and exceptions, so they are read only for a kind that needs them.
        let alerts = (!share_of(Frontend::Alerts).is_empty()).then_some(Frontend::Alerts);
        let all = Vec::from_iter(alerts.into_iter().chain(Frontend::POLLING).chain(Frontend::SAMPLING));

        // A sample of an unreachable cluster is an error, and so is every route below `/v3/clusters/{id}`.
        let has_result = |frontend: Frontend| {
            let needs_cluster = Frontend::SAMPLING.contains(&frontend) || frontend == Frontend::RestPicture;
            !(needs_cluster && kinds.contains(&Kind::ClusterUnreachable))
        };

        for &frontend in &all {
            let expected = has_result(frontend).then(|| share_of(frontend));
            let mut last = None;
            let agrees = wait_until(|| {
                std::thread::sleep(std::time::Duration::from_millis(500));
                last = self.read_without(frontend, &ignored);
                last == expected
            });
            let describe = |other: &Frontend| format!("\n{other:?}: {:?}", self.read_without(*other, &ignored));
            assert!(
                agrees,
                "{frontend:?} reports {last:?} instead of {expected:?}{}",
                String::from_iter(all.iter().map(describe))
            );
        }

        let reports_all = |frontend: Frontend| {
            has_result(frontend) && kinds.iter().all(|kind| frontends_of(*kind).contains(&frontend))
        };
        self.agree_on_level(findings, reports_all);

        for finding in share_of(Frontend::Health) {
            self.check_runbook(id_of(&finding));
        }
        Compared(kinds)
    }

    fn check_runbook(&self, id: &str) {
        let Some((_, runbook)) = RUNBOOKS.iter().find(|(prefix, _)| id.starts_with(prefix)) else { return };
        let ran = self.run(&format!("runbook {runbook} -o json"));
        assert!(ran.code == 5 && ran.out.contains(&format!("\"{id}\"")), "{runbook} lacks {id}: {ran:?}");
    }
}

impl Drop for Frontends {
    fn drop(&mut self) {
        let _ = self.top.kill();
        let _ = self.top.wait();
    }
}

fn id_of(finding: &str) -> &str {
    finding.split_once(' ').unwrap().1
}

fn kind_of(finding: &str) -> Kind {
    let name = id_of(finding).split(':').next().unwrap();
    *Kind::ALL.iter().find(|kind| kind.name() == name).unwrap_or_else(|| panic!("{finding} has an unknown kind"))
}

fn finding_in_metric(line: &str) -> Option<Value> {
    let labels = line.strip_prefix("logbus_finding{")?.split_once('}')?.0;
    Some(labels.split(',').filter_map(|label| label.split_once('=')).map(|(k, v)| (k, v.trim_matches('"'))).collect())
}
