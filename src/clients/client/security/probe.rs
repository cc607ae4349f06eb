//! Probes a listener that closed the connection, to find out which protocol it uses.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use logbus_route::Route;

/// An ApiVersions version 0 request without a client id. Every broker serves it before authentication.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 42, 0xff, 0xff];

pub(crate) async fn speaks_plain_over(route: &Route, address: &str, timeout: Duration) -> bool {
    let probe = async {
        let mut socket = route.connect(address, timeout.into()).await.ok()?;
        socket.write_all(&API_VERSIONS).await.ok()?;
        let mut response = [0; 8];
        socket.read_exact(&mut response).await.ok()?;
        Some(response[4..] == [0, 0, 0, 42])
    };
    tokio::time::timeout(timeout, probe).await.ok().flatten().unwrap_or(false)
}

/// Returns whether the first bytes of a response are those of a TLS alert or handshake record.
pub(crate) fn is_tls_record(start: [u8; 4]) -> bool {
    matches!(start, [0x15 | 0x16, 3, 0..=4, 0])
}
