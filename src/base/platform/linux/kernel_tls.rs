//! Encryption of a socket's outgoing TLS 1.3 records by the kernel (kTLS).

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{MsgHdr, SockRef};

use crate::TlsCipher;

/// Prepares a connected socket for [`set_tx_keys`].
///
/// # Errors
/// If the kernel has no kTLS. The socket is then unchanged.
pub fn enable(socket: BorrowedFd<'_>) -> io::Result<()> {
    Ok(setsockopt(&socket, sockopt::TcpUlp::default(), b"tls")?)
}

/// Installs the transmit keys, starting at record number `seq`.
pub fn set_tx_keys(socket: BorrowedFd<'_>, cipher: TlsCipher, key: &[u8], iv: &[u8], seq: u64) -> io::Result<()> {
    let wrong_size = || io::Error::other("the TLS key does not have the size that its cipher needs");
    let info = |cipher_type| libc::tls_crypto_info { version: libc::TLS_1_3_VERSION, cipher_type };
    let rec_seq = seq.to_be_bytes();
    let info = match cipher {
        TlsCipher::Aes128Gcm => {
            let (salt, iv) = iv.split_first_chunk().ok_or_else(wrong_size)?;
            sockopt::TlsCryptoInfo::Aes128Gcm(libc::tls12_crypto_info_aes_gcm_128 {
                info: info(libc::TLS_CIPHER_AES_GCM_128),
                iv: iv.try_into().map_err(|_| wrong_size())?,
                key: key.try_into().map_err(|_| wrong_size())?,
                salt: *salt,
                rec_seq,
            })
        }
        TlsCipher::Aes256Gcm => {
            let (salt, iv) = iv.split_first_chunk().ok_or_else(wrong_size)?;
            sockopt::TlsCryptoInfo::Aes256Gcm(libc::tls12_crypto_info_aes_gcm_256 {
                info: info(libc::TLS_CIPHER_AES_GCM_256),
                iv: iv.try_into().map_err(|_| wrong_size())?,
                key: key.try_into().map_err(|_| wrong_size())?,
                salt: *salt,
                rec_seq,
            })
        }
        TlsCipher::Chacha20Poly1305 => {
            sockopt::TlsCryptoInfo::Chacha20Poly1305(libc::tls12_crypto_info_chacha20_poly1305 {
                info: info(libc::TLS_CIPHER_CHACHA20_POLY1305),
                iv: iv.try_into().map_err(|_| wrong_size())?,
                key: key.try_into().map_err(|_| wrong_size())?,
                salt: [],
                rec_seq,
            })
        }
    };
    Ok(setsockopt(&socket, sockopt::TcpTlsTx, &info)?)
}

/// Sends a record of another type than application data, without blocking.
pub fn send_record(socket: BorrowedFd<'_>, kind: u8, message: &[u8]) -> io::Result<()> {
    // A `cmsghdr` with one byte: its length, SOL_TLS, TLS_SET_RECORD_TYPE, the type.
    let mut control = [0; 24];
    control[..8].copy_from_slice(&17_u64.to_ne_bytes());
    control[8..12].copy_from_slice(&libc::SOL_TLS.to_ne_bytes());
    control[12..16].copy_from_slice(&libc::TLS_SET_RECORD_TYPE.to_ne_bytes());
    control[16] = kind;
    let message = [IoSlice::new(message)];
    let message = MsgHdr::new().with_buffers(&message).with_control(&control);
    SockRef::from(&socket).sendmsg(&message, libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT).map(drop)
}
