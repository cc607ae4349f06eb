//! Finds the user at the other end of a TCP connection within this machine, with `sock_diag(7)`.

use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The size of `nlmsghdr` with `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;

// Offsets in the response, which is a `nlmsghdr` with either `inet_diag_msg` or `nlmsgerr`.
const TYPE: usize = 4;
const ERROR: usize = 16;
const REMOTE_PORT: usize = 22;
const UID: usize = 80;
const INODE: usize = 84;

/// Returns whether this process's user opened the connection from `peer` to `local`, and still has it open.
pub fn is_same_user(peer: SocketAddr, local: SocketAddr) -> io::Result<bool> {
    let family = AddressFamily::NETLINK;
    let socket = rustix::net::socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG))?;
    rustix::net::send(&socket, &request(peer, local), SendFlags::empty())?;
    let mut response = [0; 1024];
    rustix::net::recv(&socket, &mut response[..], RecvFlags::empty())?;

    let short = |at: usize| [response[at], response[at + 1]];
    let word = |at: usize| [response[at], response[at + 1], response[at + 2], response[at + 3]];
    if u16::from_ne_bytes(short(TYPE)) != SOCK_DIAG_BY_FAMILY {
        let error = io::Error::from_raw_os_error(-i32::from_ne_bytes(word(ERROR)));
        return if Errno::from_io_error(&error) == Some(Errno::NOENT) { Ok(false) } else { Err(error) };
    }

    // If the connection is gone, the kernel returns a listener on the peer's port. A closed socket appears as root's.
    let is_connection = u16::from_be_bytes(short(REMOTE_PORT)) == local.port();
    let is_open = u32::from_ne_bytes(word(INODE)) != 0;
    Ok(is_connection && is_open && u32::from_ne_bytes(word(UID)) == rustix::process::geteuid().as_raw())
}

/// Encodes the request for the one socket that connects `source` to `destination`.
fn request(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let family = if source.ip().to_canonical().is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let padded = |address: SocketAddr| match address.ip().to_canonical() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let sequence_and_port_id = [0; 8];
    let all_states = [0xff; 4];
    let any_interface = [0; 4];
    let no_cookie = [0xff; 8];

    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_port_id,
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &all_states,
        &source.port().to_be_bytes(),
        &destination.port().to_be_bytes(),
        &padded(source),
        &padded(destination),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}
