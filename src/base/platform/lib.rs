//! The system calls and system files that differ between Linux and macOS.
//!
//! There are two versions with the same modules and functions. `linux` documents what each function does, and
//! `portable` how it differs. A figure that the portable version cannot get is `None` or an error, never zero.
//!
//! The feature `portable` selects that version on Linux too. It has no code of its own for macOS, so the tests on Linux
//! run all of it.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
pub mod malloc;
pub mod permissions;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;
pub mod procfs;
#[cfg(test)]
mod tests;
mod types;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub use linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub use portable::*;
pub use types::{DiskBytes, ProcessState, Program, SystemRoots, TlsCipher, Usage};
