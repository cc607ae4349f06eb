//! `--status-socket`: reports the node's state to health checks, whatever its roles and however its listeners are secured.

use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixListener;
use tokio::sync::watch;

use crate::error::CliError;
use logbus_broker::server::{NodeHealth, NodeStatus};

/// Delay after a failed accept, which is usually caused by the limit on open files.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The state of a node.
#[derive(Debug)]
pub(super) enum Status {
    Starting,
    Running(Arc<NodeHealth>),
    Stopping,
}

impl Status {
    fn line(&self) -> &'static [u8] {
        match self {
            Status::Starting => b"starting\n",
            Status::Running(health) => match health.status() {
                Some(NodeStatus::Ready) => b"ready\n",
                Some(NodeStatus::CatchingUp { .. }) => b"starting\n",
                Some(NodeStatus::NoController | NodeStatus::Fenced | NodeStatus::Demoted | NodeStatus::Stalled) => {
                    b"degraded\n"
                }
                Some(NodeStatus::Unregistered) => b"failed\n",
                None => b"stopping\n",
            },
            Status::Stopping => b"stopping\n",
        }
    }
}

/// Writes the current status to every connection. This runs on the runtime that handles requests, so a node whose
/// workers are stuck does not respond.
pub(super) fn serve(path: &Path, status: watch::Receiver<Status>) -> Result<(), CliError> {
    let failed = |error| CliError::file("create the status socket", path, &error);
    // The previous process leaves its socket behind.
    if path.symlink_metadata().is_ok_and(|found| found.file_type().is_socket()) {
        std::fs::remove_file(path).map_err(failed)?;
    }
    let listener = UnixListener::bind(path).map_err(failed)?;
    logbus_tasks::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((mut stream, _)) => {
                    let line = status.borrow().line();
                    // The client may have timed out already.
                    let _ = stream.write_all(line).await;
                }
                Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            }
        }
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::UnixStream;

    use super::*;

    async fn read(path: &Path) -> String {
        let mut text = String::new();
        UnixStream::connect(path).await.unwrap().read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn reports_the_current_status_and_replaces_only_a_socket() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("status");
        drop(UnixListener::bind(&path).unwrap());
        let (status, receiver) = watch::channel(Status::Starting);
        serve(&path, receiver).unwrap();
        assert_eq!(read(&path).await, "starting\n");
        status.send_replace(Status::Stopping);
        assert_eq!(read(&path).await, "stopping\n");

        let file = directory.path().join("file");
        std::fs::write(&file, "data").unwrap();
        assert!(serve(&file, status.subscribe()).is_err());
        assert_eq!(std::fs::read(&file).unwrap(), b"data");
    }
}
