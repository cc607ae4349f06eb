//! A connection's two tasks: one writes requests, and the other delivers responses to their callers.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use super::{Frame, ReaderTask, Shared};
use crate::security::is_tls_record;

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
    tokio::spawn(write_frames(write, outgoing));
    ReaderTask(tokio::spawn(read_frames(read, Arc::clone(shared), max_frame)).abort_handle())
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
    loop {
        match read_frame(&mut socket, max_frame).await {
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

async fn read_frame(socket: &mut (impl AsyncRead + Unpin), max_frame: usize) -> std::io::Result<Bytes> {
    let mut start = [0; 4];
    socket.read_exact(&mut start).await?;
    let len = u32::from_be_bytes(start) as usize;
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
    // A typical Fetch response fits at once. Beyond that, allocate as bytes arrive instead of trusting the length.
    let mut frame = BytesMut::with_capacity(len.min(8 << 20));
    while frame.len() < len {
        let missing = len - frame.len();
        if frame.capacity() == frame.len() {
            frame.reserve(missing.min(frame.len().max(1 << 16)));
        }
        if (&mut *socket).take(missing as u64).read_buf(&mut frame).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(frame.freeze())
}
