//! Tests of the selected version against the running system. `make test-portable` runs them on the portable one.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use rustix::io::Errno;
use rustix::process::{Resource, Signal, getrlimit};

use super::*;

/// A child process that is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[track_caller]
fn wait_until(mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_done() {
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

fn file_with(bytes: &[u8]) -> File {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes).unwrap();
    file
}

#[test]
fn a_file_range_arrives_intact_through_a_socket_that_fills_up() {
    let bytes: Vec<u8> = (0..24 << 20).map(|n: u32| (n % 251) as u8).collect();
    let (file, (sender, mut receiver)) = (file_with(&bytes), connection());
    assert_eq!(socket::send_more(sender.as_fd(), b"head").unwrap(), 4);
    sender.set_nonblocking(true).unwrap();
    let mut position = 7;
    let end = bytes.len() as u64 - 5;
    let mut send = || -> io::Result<()> {
        while position < end {
            let len = (end - position) as usize;
            assert_ne!(socket::send_file(sender.as_fd(), &file, &mut position, len)?, 0);
        }
        Ok(())
    };
    assert_eq!(send().unwrap_err().kind(), io::ErrorKind::WouldBlock);
    let reader = std::thread::spawn(move || {
        let mut received = Vec::new();
        receiver.read_to_end(&mut received).map(|_| received)
    });
    sender.set_nonblocking(false).unwrap();
    send().unwrap();
    assert_eq!(socket::send_file(sender.as_fd(), &file, &mut (end + 5), 9).unwrap(), 0, "the end of the file");
    drop(sender);
    assert!(reader.join().unwrap().unwrap() == [b"head".as_slice(), &bytes[7..end as usize]].concat());
}

#[test]
fn sending_to_a_closed_peer_is_an_error_and_not_a_signal() {
    let (file, (sender, _)) = (file_with(b"data"), connection());
    let is_broken = |sent: io::Result<usize>| sent.is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
    wait_until(|| is_broken(socket::send_file(sender.as_fd(), &file, &mut 0, 4)));
    assert!(is_broken(socket::send_more(sender.as_fd(), b"data")));
}

#[test]
fn a_cached_read_returns_the_data_or_reports_that_it_is_unsupported() {
    let mut out = [0; 3];
    match file::read_cached(&file_with(b"abcde"), &mut out, 1) {
        Ok(len) => assert_eq!(&out[..len], b"bcd"),
        Err(errno) => assert_eq!(errno, Errno::OPNOTSUPP),
    }
}

#[test]
fn allocation_takes_disk_space_and_preallocation_keeps_the_size() {
    let file = file_with(b"");
    file::allocate(&file, 1 << 20).unwrap();
    assert!(file.metadata().is_ok_and(|file| file.len() == 1 << 20 && file.blocks() * 512 >= 1 << 20));
    assert_eq!(file::preallocate(&file, 1 << 20, 1 << 20).is_err(), IS_PORTABLE);
    assert_eq!(file.metadata().unwrap().len(), 1 << 20);
}

#[test]
fn a_process_is_signalled_only_with_its_own_start_time() {
    let child = Running(Command::new("sleep").arg("600").spawn().unwrap());
    let pid = child.0.id();
    let ProcessState { is_paused, start } = process::state(pid).unwrap().unwrap();
    assert!(!is_paused && process::age(start).unwrap() < Duration::from_secs(600));
    process::signal(pid, start + 1, Signal::KILL).unwrap();
    process::signal(pid, start, Signal::STOP).unwrap();
    wait_until(|| process::state(pid).unwrap() == Some(ProcessState { is_paused: true, start }));
    process::signal(pid, start, Signal::KILL).unwrap();
    // Nothing has waited for it yet, so it stays a zombie.
    wait_until(|| process::state(pid).unwrap().is_none());
    assert!(process::usage(pid).is_err(), "a zombie's usage is unknown, not zero");
    drop(child);
    process::signal(pid, start, Signal::KILL).unwrap();
}

#[test]
fn a_program_that_was_started_by_a_link_is_found_with_its_arguments_and_directory() {
    let dir = tempfile::tempdir().unwrap();
    let shell = fs::canonicalize("/bin/sh").unwrap();
    let link = dir.path().join("sh");
    std::os::unix::fs::symlink(&shell, &link).unwrap();
    fs::write(dir.path().join("marker"), "").unwrap();
    let args = ["-c", "read line", "two words"];
    let child = Running(Command::new(link).args(args).current_dir(&dir).stdin(Stdio::piped()).spawn().unwrap());
    let name = shell.file_name().unwrap().to_str().unwrap();
    let pid = child.0.id().cast_signed();
    wait_until(|| {
        process::program(name, pid).is_some_and(|found| found.args.get(1..).is_some_and(|rest| rest == args))
    });
    let found = process::programs(name).unwrap().into_iter().find(|found| found.pid == pid).unwrap();
    assert!(found.directory.unwrap().join("marker").exists());
    assert_eq!(process::program("another", pid), None);
}

#[test]
fn figures_are_plausible_or_unknown() {
    wait_until(|| process::own_usage().unwrap().cpu_seconds > 0.0);
    let usage = process::own_usage().unwrap();
    assert!(1 << 20 < usage.resident_bytes && usage.resident_bytes < usage.virtual_bytes, "{usage:?}");
    assert!(usage.resident_bytes < system::total_memory().unwrap());
    assert_eq!(usage.peak_resident_bytes.map(|peak| peak >= usage.resident_bytes), (!IS_PORTABLE).then_some(true));
    let age = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() - process::own_start_time().unwrap();
    assert!((-2.0..3600.0).contains(&age), "{age}");
    assert!(process::open_files().unwrap() >= 3);
    assert!(process::usage(i32::MAX.cast_unsigned()).is_err());
}

#[test]
fn the_file_limit_is_raised_and_never_lowered() {
    let before = getrlimit(Resource::Nofile);
    process::raise_file_limit().unwrap();
    let [before, hard, after] =
        [before.current, before.maximum, getrlimit(Resource::Nofile).current].map(|limit| limit.unwrap_or(u64::MAX));
    assert!(after >= before.max(hard.min(10_240)), "{before}, then {after} of {hard}");
}

#[test]
fn the_system_trusts_some_cas() {
    match system::trusted_roots().unwrap() {
        SystemRoots::Bundle(path) => assert!(fs::read_to_string(path).unwrap().contains("BEGIN CERTIFICATE")),
        SystemRoots::Certificates(all) => assert!(!all.is_empty() && all.iter().all(|der| der.starts_with(&[0x30]))),
    }
}

#[test]
fn a_connection_is_of_the_same_user_only_while_that_user_has_it_open() {
    for address in ["127.0.0.1:0", "[::ffff:127.0.0.1]:0"] {
        // A machine may have no IPv6.
        let Ok(listener) = TcpListener::bind(address) else { continue };
        let local = listener.local_addr().unwrap();
        let client = TcpStream::connect(("127.0.0.1", local.port())).unwrap();
        let (_accepted, from) = listener.accept().unwrap();
        assert!(peer::is_same_user(from, local).unwrap(), "{address}");

        drop(client);
        assert!(!peer::is_same_user(from, local).unwrap(), "{address}");
    }

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    assert!(!peer::is_same_user(listener.local_addr().unwrap(), "127.0.0.1:1".parse().unwrap()).unwrap());
}
