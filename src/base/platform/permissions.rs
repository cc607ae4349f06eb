//! Keeps files closed to the other users of a machine. This module is the same on every system.
//!
//! The process's umask decides the mode of every new file and directory, so no caller has to. The functions here set
//! it, and cover what it cannot: child processes, and files that already exist.

mod directory;
#[cfg(test)]
mod tests;

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use rustix::fs::Mode;
use rustix::process::umask;

pub use directory::{StillOpen, close_directory};

/// The permissions of users who are neither the owner nor in the group.
const OTHERS: u32 = 0o007;

/// The umask that the process started with.
static USERS_UMASK: OnceLock<Mode> = OnceLock::new();

/// The users who may read new files. A stricter umask of the user still applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readers {
    /// Files are 0600 and directories 0700.
    Owner,
    /// With the usual umask, files are 0640 and directories 0750.
    Group,
    /// Only the user's umask applies.
    UsersChoice,
}

/// Sets who may read the files that any thread of this process creates from now on.
pub fn set_readers(readers: Readers) {
    let private = Mode::RWXG | Mode::RWXO;
    let users = *USERS_UMASK.get_or_init(|| umask(private));
    umask(match readers {
        Readers::Owner => users | private,
        Readers::Group => users | Mode::RWXO,
        Readers::UsersChoice => users,
    });
}

/// Returns a command that runs a program of the user's with the user's own umask.
pub fn user_command(program: &str) -> Command {
    let Some(users) = USERS_UMASK.get() else { return Command::new(program) };

    // The shell replaces itself, so the child's process ID is the program's.
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(format!(r#"umask {:03o} && exec "$0" "$@""#, users.bits())).arg(program);
    command
}

/// Creates a directory and its missing parents with the user's own umask, because they will hold more than our files.
///
/// # Errors
/// The operating system's error.
pub fn create_shared_dirs(dir: &Path) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    fs::create_dir_all(dir)?;

    let Some(users) = USERS_UMASK.get() else { return Ok(()) };
    let allowed = (Mode::RWXU | Mode::RWXG | Mode::RWXO).difference(*users);
    for dir in missing {
        let found = Mode::from_raw_mode(rustix::fs::stat(dir)?.st_mode);
        // Some file systems have fixed modes, which then already apply.
        let _ = rustix::fs::chmod(dir, found | allowed);
    }
    Ok(())
}

/// Opens a file to write it from the start, like [`File::create`]. It gets mode 0600, unless it exists and is already
/// closed to other users. A device or a pipe, such as `/dev/stdout`, is only opened.
///
/// # Errors
/// The operating system's error. A file that others can read and that cannot be closed or replaced is left unchanged.
pub fn create_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).mode(0o600);
    let file = options.clone().create(true).truncate(false).open(path)?;
    let found = file.metadata()?;
    if !found.is_file() {
        return Ok(file);
    }

    if found.mode() & OTHERS == 0 || file.set_permissions(Permissions::from_mode(0o600)).is_ok() {
        return file.set_len(0).map(|()| file);
    }

    // Only the owner can change the mode, but anyone who can write to the directory can replace the file.
    fs::remove_file(path).map_err(|error| {
        io::Error::new(error.kind(), "other users can read it, and only its owner can change that with `chmod o-rwx`")
    })?;
    options.create_new(true).open(path)
}

/// Writes a whole file, like [`fs::write`], with the mode of [`create_private`].
///
/// # Errors
/// See [`create_private`].
pub fn write_private(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    create_private(path)?.write_all(content.as_ref())
}

/// Removes the permissions of other users from an open file or directory. A device or a pipe is left unchanged.
///
/// # Errors
/// The operating system's error, usually because the file belongs to another user.
pub fn close_to_others(file: &File) -> io::Result<()> {
    let found = file.metadata()?;
    if found.mode() & OTHERS == 0 || !(found.is_file() || found.is_dir()) {
        return Ok(());
    }

    file.set_permissions(Permissions::from_mode(found.mode() & 0o7777 & !OTHERS))?;
    if file.metadata()?.mode() & OTHERS != 0 {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "the file system has fixed modes"));
    }
    Ok(())
}
