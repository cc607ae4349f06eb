//! A connection's two tasks: one writes requests, and the other delivers responses to their callers.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::{Frame, ReaderTask, Shared};
use crate::security::is_tls_record;

/// Size from which a frame's buffer is reused. The allocator returns such blocks to the kernel, so a new one would cause
/// a page fault for every 4 KiB.
const MIN_REUSED_BYTES: usize = 128 << 10;
/// A typical Fetch response fits in this size. Beyond it, a buffer grows as bytes arrive instead of trusting the length.
const MAX_PREALLOCATED_BYTES: usize = 8 << 20;
/// Time after which a connection frees a buffer that it has not reused.
const REUSE_TIMEOUT: Duration = Duration::from_millis(200);

/// The latest large frame. Its buffer can be reused once the caller has dropped the response.
struct Spare {
    frame: Bytes,
    expires: Instant,
}

/// Starts the two tasks of a connection.
pub(super) fn spawn_tasks<R, W>(
    read: R,
    write: W,
    outgoing: mpsc::UnboundedReceiver<Frame>,
    shared: &Arc<Shared>,
    max_frame: usize,
) -> ReaderTask
where
    R: AsyncRead + Unpin + Send + 'static,
    W: AsyncWrite + Unpin + Send + 'static,
{
    let _ = shared.writer.set(logbus_task_group::spawn(write_frames(write, outgoing)).abort_handle());
    ReaderTask(logbus_task_group::spawn(read_frames(read, Arc::clone(shared), max_frame)).abort_handle())
}

async fn write_frames(mut socket: impl AsyncWrite + Unpin, mut frames: mpsc::UnboundedReceiver<Frame>) {
    while let Some(Frame { bytes, written }) = frames.recv().await {
        // The reader sees the same disconnect and fails the pending requests.
        if socket.write_all(&bytes).await.is_err() || socket.flush().await.is_err() {
            return;
        }
        if let Some(written) = written {
            // The caller may have dropped the receiver.
            let _ = written.send(());
        }
    }
    let _ = socket.shutdown().await;
}

async fn read_frames(mut socket: impl AsyncRead + Unpin, shared: Arc<Shared>, max_frame: usize) {
    let mut spare = None;
    loop {
        match read_frame(&mut socket, max_frame, &mut spare, &shared.partial_reads).await {
            Ok(frame) => {
                let Some(pending) = shared.queue.lock().pending.pop_front() else {
                    return shared.close("the broker sent an unexpected response");
                };
                let correlation_id = frame.get(..4).and_then(|raw| raw.try_into().ok()).map(i32::from_be_bytes);
                if correlation_id != Some(pending.correlation_id) {
                    return shared.close("the broker sent a response out of order");
                }
                // The caller may have given up. The other responses stay in order.
                let _ = pending.reply.send(frame);
            }
            Err(e) => return shared.close_with_error(&e),
        }
    }
}

/// The error for a response that starts like a TLS record.
#[derive(Debug, thiserror::Error)]
#[error("the listener responded with TLS")]
pub(super) struct UnexpectedTls;

/// Reads a length prefix, and frees the spare buffer if it expires first.
async fn read_prefix(socket: &mut (impl AsyncRead + Unpin), spare: &mut Option<Spare>) -> std::io::Result<u32> {
    let mut prefix = pin!(socket.read_u32());
    if let Some(Spare { expires, .. }) = spare
        && let Ok(read) = timeout_at(*expires, &mut prefix).await
    {
        return read;
    }
    *spare = None;
    prefix.await
}

async fn read_frame(
    socket: &mut (impl AsyncRead + Unpin),
    max_frame: usize,
    spare: &mut Option<Spare>,
    partial_reads: &AtomicUsize,
) -> std::io::Result<Bytes> {
    let prefix = read_prefix(socket, spare).await?;
    let start = prefix.to_be_bytes();
    let len = prefix as usize;
    if len > max_frame {
        if is_tls_record(start) {
            return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, UnexpectedTls));
        }
        let text = match &start {
            b"HTTP" => "the server responded with HTTP: not a Kafka listener?".to_owned(),
            _ => format!("a response of {len} bytes exceeds the limit of {max_frame}: not a Kafka listener?"),
        };
        return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, text));
    }
    let is_large = len >= MIN_REUSED_BYTES;
    let capacity = len.min(MAX_PREALLOCATED_BYTES);
    let reused = spare.take_if(|_| is_large).and_then(|spare| spare.frame.try_into_mut().ok());
    let mut frame =
        reused.filter(|buffer| buffer.capacity() >= capacity).unwrap_or_else(|| BytesMut::with_capacity(capacity));
    frame.clear();
    while frame.len() < len {
        let missing = len - frame.len();
        if frame.capacity() == frame.len() {
            frame.reserve(missing.min(frame.len().max(1 << 16)));
        }
        if (&mut *socket).take(missing as u64).read_buf(&mut frame).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        if frame.len() < len {
            partial_reads.fetch_add(1, Ordering::Relaxed);
        }
    }
    let frame = frame.freeze();
    if is_large {
        *spare = Some(Spare { frame: frame.clone(), expires: Instant::now() + REUSE_TIMEOUT });
    }
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn receive(byte: u8, len: usize, spare: &mut Option<Spare>) -> Bytes {
        let sent = [(len as u32).to_be_bytes().to_vec(), vec![byte; len]].concat();
        let frame = read_frame(&mut &sent[..], usize::MAX, spare, &AtomicUsize::new(0)).await.unwrap();
        assert!(frame == sent[4..]);
        frame
    }

    #[tokio::test]
    async fn a_large_buffer_is_reused_only_after_its_response_is_dropped() {
        let spare = &mut None;
        let address = receive(1, 2 * MIN_REUSED_BYTES, spare).await.as_ptr();
        assert_ne!(receive(2, 10, spare).await.as_ptr(), address);
        let held = receive(3, MIN_REUSED_BYTES, spare).await;
        assert_eq!(held.as_ptr(), address);
        assert_ne!(receive(4, MIN_REUSED_BYTES, spare).await.as_ptr(), address);
        assert!(held.iter().all(|byte| *byte == 3));
    }

    #[tokio::test]
    async fn an_idle_connection_frees_its_buffer_and_keeps_a_partial_prefix() {
        let spare = &mut None;
        let frame = receive(1, MIN_REUSED_BYTES, spare).await;
        let (mut broker, mut client) = tokio::io::duplex(8);
        let send = async {
            broker.write_all(&[0, 1]).await.unwrap();
            while !frame.is_unique() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            broker.write_all(&[0, 2]).await.unwrap();
        };
        assert_eq!(tokio::join!(read_prefix(&mut client, spare), send).0.unwrap(), 0x1_0002);
    }
}
