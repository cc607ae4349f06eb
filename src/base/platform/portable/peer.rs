//! Finds the user at the other end of a TCP connection within this machine.

use std::io;
use std::net::SocketAddr;
use std::process::Command;

/// Lists this user's sockets with `lsof`, which is part of macOS.
pub fn is_same_user(peer: SocketAddr, local: SocketAddr) -> io::Result<bool> {
    let user = format!("-u{}", rustix::process::geteuid().as_raw());
    let port = format!("-iTCP:{}", peer.port());
    // Its exit code is 1 both after a warning and when nothing matches.
    let output = Command::new("lsof").args(["-nP", "-Fn", "-a", &user, &port]).output()?;

    let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let wanted = format!("n{}->{}", canonical(peer), canonical(local));
    Ok(String::from_utf8_lossy(&output.stdout).lines().any(|line| line == wanted))
}
