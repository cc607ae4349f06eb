//! Measures the kernel's own cost per gigabyte: to receive, checksum and write data to a file, and to send data from a
//! file. This is the lower bound for a broker, and anything above it is overhead.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::net::{RecvFlags, recv};
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

use super::{Progress, filler};

/// Size of each read and write. This size has the lowest cost per gigabyte.
const READ_BYTES: usize = 256 * 1024;
/// Size of each `sendfile` call.
const SEND_BYTES: usize = 1024 * 1024;

/// Options for the kernel baseline benchmark.
#[derive(Clone, Debug)]
pub struct FloorBench {
    /// Bytes to transfer in each direction.
    pub bytes: u64,
    /// Directory for the temporary file. Use the disk that would hold the broker's log.
    pub dir: PathBuf,
}

/// Results for one direction.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct FloorDirection {
    /// Bytes transferred.
    pub bytes: u64,
    /// Elapsed time, in seconds.
    pub seconds: f64,
    /// Bytes per second.
    pub bytes_per_second: f64,
    /// User and system CPU time of the server thread, in seconds per 10^9 bytes.
    pub cpu_seconds_per_gb: f64,
}

/// Results of the kernel baseline benchmark.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct FloorReport {
    /// Inbound: receive, compute CRC-32C and write to the page cache.
    #[serde(rename = "in")]
    pub inward: FloorDirection,
    /// Outbound: `sendfile` from the page cache.
    pub out: FloorDirection,
}

/// A temporary file that is removed on drop.
struct TempFile {
    file: File,
    path: PathBuf,
}

impl Drop for TempFile {
    fn drop(&mut self) {
        // Ignore errors: the name of a leftover file shows where it came from.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Measures both directions, each over one loopback connection. `progress` counts bytes, up to twice `bytes`.
///
/// # Errors
/// Returns an error if file or socket I/O fails.
pub fn floor(bench: &FloorBench, progress: &Progress) -> io::Result<FloorReport> {
    let path = bench.dir.join(format!("logbus-bench-floor-{}.tmp", std::process::id()));
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
    let scratch = TempFile { file, path };
    let inward = over_loopback(
        bench.bytes,
        |stream| send_all(stream, bench.bytes),
        |stream| receive_and_write(&stream, &scratch.file, bench.bytes, progress),
    )?;
    let out = over_loopback(
        bench.bytes,
        |stream| drain(&stream),
        |stream| send_file(&stream, &scratch.file, bench.bytes, progress),
    )?;
    Ok(FloorReport { inward, out })
}

/// Runs a client and a server over a loopback connection and measures the CPU time of the server thread.
fn over_loopback(
    bytes: u64,
    client: impl FnOnce(TcpStream) -> io::Result<()> + Send,
    server: impl FnOnce(TcpStream) -> io::Result<()> + Send,
) -> io::Result<FloorDirection> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let started = Instant::now();
    let cpu = std::thread::scope(|scope| {
        let client = scope.spawn(move || client(TcpStream::connect(address)?));
        let (stream, _) = listener.accept()?;
        let measured = scope.spawn(move || {
            let before = thread_cpu();
            server(stream).map(|()| thread_cpu().saturating_sub(before))
        });
        let panicked = |_| io::Error::other("a benchmark thread panicked");
        let cpu = measured.join().map_err(panicked)?;
        client.join().map_err(panicked)??;
        cpu
    })?;
    let seconds = started.elapsed().as_secs_f64().max(1e-9);
    Ok(FloorDirection {
        bytes,
        seconds,
        bytes_per_second: bytes as f64 / seconds,
        cpu_seconds_per_gb: cpu.as_secs_f64() * 1e9 / bytes.max(1) as f64,
    })
}

fn thread_cpu() -> Duration {
    let at = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(u64::try_from(at.tv_sec).unwrap_or(0), u32::try_from(at.tv_nsec).unwrap_or(0))
}

fn send_all(mut stream: TcpStream, bytes: u64) -> io::Result<()> {
    let block = filler(SEND_BYTES);
    let mut left = bytes;
    while left > 0 {
        let n = left.min(SEND_BYTES as u64);
        stream.write_all(&block[..n as usize])?;
        left -= n;
    }
    Ok(())
}

fn receive_and_write(stream: &TcpStream, file: &File, bytes: u64, progress: &Progress) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(READ_BYTES);
    let mut position = 0;
    let mut sums = 0u32;
    while position < bytes {
        // Write whole blocks, as a broker writes whole batches. A write for each short read would measure the sender's
        // timing.
        while buffer.len() < READ_BYTES && position + (buffer.len() as u64) < bytes {
            if recv(stream, spare_capacity(&mut buffer), RecvFlags::empty())?.0 == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        sums ^= logbus_wire::batch::crc32c(&buffer);
        file.write_all_at(&buffer, position)?;
        position += buffer.len() as u64;
        progress.add(buffer.len() as u64);
        buffer.clear();
    }
    // Prevent the compiler from optimizing the checksums away.
    std::hint::black_box(sums);
    Ok(())
}

fn send_file(stream: &TcpStream, file: &File, bytes: u64, progress: &Progress) -> io::Result<()> {
    let mut position = 0;
    while position < bytes {
        let chunk_bytes = usize::try_from(bytes - position).unwrap_or(SEND_BYTES).min(SEND_BYTES);
        let n = logbus_platform::socket::send_file(stream.as_fd(), file, &mut position, chunk_bytes)?;
        if n == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        progress.add(n as u64);
    }
    Ok(())
}

fn drain(stream: &TcpStream) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(SEND_BYTES);
    while recv(stream, spare_capacity(&mut buffer), RecvFlags::empty())?.0 > 0 {
        buffer.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_every_byte_and_removes_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let bench = FloorBench { bytes: 3_000_001, dir: dir.path().to_owned() };
        let progress = Progress::default();
        let report = floor(&bench, &progress).unwrap();
        assert_eq!((report.inward.bytes, report.out.bytes, progress.done()), (3_000_001, 3_000_001, 6_000_002));
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
