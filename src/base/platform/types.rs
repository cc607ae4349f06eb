//! The values that both versions take and return.

use std::path::PathBuf;

/// A process that has not exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessState {
    /// Whether it is stopped by SIGSTOP.
    pub is_paused: bool,
    /// Its start time on the clock that `process::start_clock` names. A later process with the same ID has another.
    pub start: u64,
}

/// The resources that a process uses.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    /// User and system CPU time.
    pub cpu_seconds: f64,
    /// Virtual memory.
    pub virtual_bytes: u64,
    /// Resident memory.
    pub resident_bytes: u64,
    /// Peak resident memory, if the system reports it.
    pub peak_resident_bytes: Option<u64>,
}

/// The disk traffic of a process since its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskBytes {
    /// Bytes read.
    pub read: u64,
    /// Bytes written.
    pub written: u64,
}

/// A running program of the current user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The process ID.
    pub pid: i32,
    /// The command line, starting with the name that it was called by.
    pub args: Vec<String>,
    /// Its working directory, if the system reports it.
    pub directory: Option<PathBuf>,
}

/// The CAs that the system trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SystemRoots {
    /// The path of a PEM file.
    Bundle(PathBuf),
    /// DER certificates.
    Certificates(Vec<Vec<u8>>),
}

/// A TLS 1.3 cipher that a kernel may support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsCipher {
    /// `TLS_AES_128_GCM_SHA256`.
    Aes128Gcm,
    /// `TLS_AES_256_GCM_SHA384`.
    Aes256Gcm,
    /// `TLS_CHACHA20_POLY1305_SHA256`.
    Chacha20Poly1305,
}
