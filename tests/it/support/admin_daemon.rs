//! Starts `logbus admin`.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::harness::{KillOnDrop, logbus};
use super::http::{HttpResponse, send_to};

/// A running `logbus admin`. It is killed on drop.
pub struct AdminDaemon {
    child: KillOnDrop,
    url: String,
    directory: tempfile::TempDir,
}

impl AdminDaemon {
    /// Starts a daemon on a free port, with these options and a state directory of its own.
    pub fn start(args: &[&str]) -> AdminDaemon {
        AdminDaemon::spawn(logbus(["admin", "--listen", "127.0.0.1:0"]).args(args))
    }

    /// Runs a `logbus admin` command, and waits for its ready line.
    pub fn spawn(command: &mut Command) -> AdminDaemon {
        let directory = tempfile::tempdir().unwrap();
        command.env("XDG_STATE_HOME", directory.path()).stderr(File::create(directory.path().join("log")).unwrap());
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let url = line.trim().strip_prefix("logbus admin ready: ").unwrap_or_default().to_owned();
        let daemon = AdminDaemon { child: KillOnDrop(child), url, directory };
        assert!(!daemon.url.is_empty(), "no ready line: {line}{}", daemon.log());
        daemon
    }

    /// Returns the URL in the ready line.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns `HOST:PORT`.
    pub fn authority(&self) -> &str {
        self.url.split('/').nth(2).unwrap()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns a temporary directory that lives as long as the daemon.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns what the daemon has written to stderr.
    pub fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    /// Sends a request over plain HTTP, with header lines in addition to `Host`.
    pub fn request(&self, method: &str, path: &str, body: &str, headers: &str) -> HttpResponse {
        let headers = format!("Host: {}\r\n{headers}", self.authority());
        send_to(self.authority(), method, path, body, &headers).expect("the admin daemon responds")
    }

    pub fn get(&self, path: &str) -> HttpResponse {
        self.request("GET", path, "", "")
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub fn terminate(&mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success(), "{}", self.log());
    }
}
