//! Leases. Every change of a plan is conditional, so a lease that is taken away too early only makes its holder stop.
//! Clocks therefore decide how soon another process may take over, and nothing else.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::store::local_dir;
use logbus_model::{TimestampMs, Uuid};

/// The time after which a lease expires. It outlasts the election of a new leader for the plan's topic.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
const FILE_PREFIX: &str = "logbus-lease-";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    id: String,
    /// The user or the daemon, and the process.
    pub holder: String,
    renewed_ms: i64,
}

impl Lease {
    /// Returns the lease of a process that is known to be running, and that stores none itself.
    pub(crate) fn on_behalf_of(holder: &str) -> Lease {
        Lease { id: String::new(), holder: holder.to_owned(), renewed_ms: TimestampMs::now().0 }
    }

    /// A process that was killed on this machine has left its file unlocked, so there is no need to wait for it.
    pub(crate) fn is_live(&self) -> bool {
        let is_plain = self.id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let has_died = is_plain && File::open(path(&self.id)).is_ok_and(|file| file.try_lock_shared().is_ok());
        !has_died && !self.is_older_than(TIMEOUT, TimestampMs::now())
    }

    fn is_older_than(&self, age: Duration, now: TimestampMs) -> bool {
        now.0.saturating_sub(self.renewed_ms) >= age.as_millis() as i64
    }
}

/// A process that takes leases.
#[derive(Debug)]
pub(crate) struct Holder {
    id: String,
    name: String,
    /// Without this file, other processes on this machine wait for the lease to expire.
    _locked_file: Option<File>,
}

impl Holder {
    pub(crate) fn new(name: &str) -> Holder {
        let id = Uuid::random().to_string();
        let file = fs::create_dir_all(local_dir()).and_then(|()| File::create_new(path(&id))).ok();
        let name = format!("{name} (process {})", std::process::id());
        Holder { id, name, _locked_file: file.filter(|file| file.lock().is_ok()) }
    }

    pub(crate) fn holds(&self, lease: Option<&Lease>) -> bool {
        lease.is_some_and(|lease| lease.id == self.id)
    }

    /// Takes a lease unless another process has it. Returns that process otherwise.
    pub(crate) fn take(&self, lease: &mut Option<Lease>) -> Result<(), String> {
        match lease {
            Some(held) if held.id == self.id => {}
            Some(held) if held.is_live() => return Err(held.holder.clone()),
            _ => *lease = Some(Lease { id: self.id.clone(), ..Lease::on_behalf_of(&self.name) }),
        }
        Ok(())
    }

    /// Renews a lease of this holder, if that was due at the given time.
    pub(crate) fn renew(&self, lease: &mut Option<Lease>, at: TimestampMs) {
        if let Some(lease) =
            lease.as_mut().filter(|lease| lease.id == self.id && lease.is_older_than(RENEWAL_INTERVAL, at))
        {
            lease.renewed_ms = TimestampMs::now().0;
        }
    }

    pub(crate) fn release(&self, lease: &mut Option<Lease>) {
        lease.take_if(|lease| lease.id == self.id);
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let _ = fs::remove_file(path(&self.id));
    }
}

fn path(id: &str) -> PathBuf {
    local_dir().join(format!("{FILE_PREFIX}{id}"))
}

/// Removes the files of processes that were killed.
pub(crate) fn remove_stale_files() {
    let files = fs::read_dir(local_dir()).into_iter().flatten().flatten();
    for path in files.filter(|file| file.file_name().to_string_lossy().starts_with(FILE_PREFIX)).map(|file| file.path())
    {
        if File::open(&path).is_ok_and(|file| file.try_lock_shared().is_ok()) {
            let _ = fs::remove_file(path);
        }
    }
}

/// Returns the name of this machine.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().replace(char::is_control, "")
}

/// Returns `user@host`.
pub fn user_name() -> String {
    let named =
        ["USER", "LOGNAME"].into_iter().find_map(|name| std::env::var(name).ok().filter(|user| !user.is_empty()));
    let user = named.unwrap_or_else(|| rustix::process::getuid().as_raw().to_string());
    format!("{}@{}", user.replace(char::is_control, ""), host_name())
}
