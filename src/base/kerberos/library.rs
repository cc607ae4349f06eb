//! Loads the system's Kerberos library, and declares the C types (RFC 2744) and functions that this crate uses.

#![allow(unsafe_code)]

use std::error::Error as _;
use std::ffi::{OsStr, c_char, c_int, c_void};
use std::sync::LazyLock;

use crate::error::{Error, Problem};

/// The environment variable that names the library, instead of [`FILES`].
const FILE_VARIABLE: &str = "LOGBUS_GSSAPI_LIBRARY";

/// MIT Kerberos from Homebrew or MacPorts comes first, because Apple's library cannot select a keytab.
#[cfg(target_os = "macos")]
const FILES: &[&str] = &[
    "/opt/homebrew/opt/krb5/lib/libgssapi_krb5.dylib",
    "/usr/local/opt/krb5/lib/libgssapi_krb5.dylib",
    "/opt/local/lib/libgssapi_krb5.dylib",
    "/System/Library/Frameworks/Kerberos.framework/Kerberos",
];
#[cfg(not(target_os = "macos"))]
const FILES: &[&str] = &["libgssapi_krb5.so.2"];

/// An opaque name, credential, context or cache.
pub(crate) type Handle = *mut c_void;

/// `gss_buffer_desc`.
#[repr(C)]
pub(crate) struct Buffer {
    pub(crate) length: usize,
    pub(crate) value: *mut c_void,
}

/// `gss_OID_desc`. The headers pack it on Intel Macs.
#[cfg_attr(all(target_os = "macos", target_arch = "x86_64"), repr(C, packed(2)))]
#[cfg_attr(not(all(target_os = "macos", target_arch = "x86_64")), repr(C))]
pub(crate) struct Oid {
    pub(crate) length: u32,
    pub(crate) elements: *const u8,
}

/// `gss_OID_set_desc`.
#[repr(C)]
pub(crate) struct OidSet {
    pub(crate) count: usize,
    pub(crate) elements: *const Oid,
}

/// `gss_key_value_element_desc`.
#[repr(C)]
pub(crate) struct StoreEntry {
    pub(crate) key: *const c_char,
    pub(crate) value: *const c_char,
}

/// `gss_key_value_set_desc`.
#[repr(C)]
pub(crate) struct Store {
    pub(crate) count: u32,
    pub(crate) elements: *const StoreEntry,
}

type AcquireCredFrom = unsafe extern "C" fn(
    *mut u32,
    Handle,
    u32,
    *const OidSet,
    c_int,
    *const Store,
    *mut Handle,
    *mut Handle,
    *mut u32,
) -> u32;

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        /// The functions of the loaded library.
        pub(crate) struct Library {
            $(pub(crate) $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            /// An extension that Apple's library lacks.
            pub(crate) gss_acquire_cred_from: Option<AcquireCredFrom>,
            _file: libloading::Library,
        }

        impl Library {
            fn open(path: &OsStr) -> Result<Library, libloading::Error> {
                // SAFETY: A Kerberos library's initializers have no preconditions. The types are those of its headers,
                // and the pointers are stored with the library that keeps them valid.
                unsafe {
                    let file = libloading::Library::new(path)?;
                    Ok(Library {
                        $($name: *file.get(stringify!($name))?,)*
                        gss_acquire_cred_from: file.get::<AcquireCredFrom>("gss_acquire_cred_from").ok().map(|f| *f),
                        _file: file,
                    })
                }
            }
        }
    };
}

functions! {
    gss_import_name(*mut u32, *const Buffer, *const Oid, *mut Handle) -> u32;
    gss_display_name(*mut u32, Handle, *mut Buffer, *mut Handle) -> u32;
    gss_release_name(*mut u32, *mut Handle) -> u32;
    gss_acquire_cred(*mut u32, Handle, u32, *const OidSet, c_int, *mut Handle, *mut Handle, *mut u32) -> u32;
    gss_inquire_cred(*mut u32, Handle, *mut Handle, *mut u32, *mut c_int, *mut Handle) -> u32;
    gss_release_cred(*mut u32, *mut Handle) -> u32;
    gss_init_sec_context(
        *mut u32, Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *const Buffer, *mut Handle, *mut Buffer,
        *mut u32, *mut u32
    ) -> u32;
    gss_accept_sec_context(
        *mut u32, *mut Handle, Handle, *const Buffer, Handle, *mut Handle, *mut Handle, *mut Buffer, *mut u32, *mut u32,
        *mut Handle
    ) -> u32;
    gss_delete_sec_context(*mut u32, *mut Handle, *mut Buffer) -> u32;
    gss_wrap(*mut u32, Handle, c_int, u32, *const Buffer, *mut c_int, *mut Buffer) -> u32;
    gss_unwrap(*mut u32, Handle, *const Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32;
    gss_display_status(*mut u32, u32, c_int, *const Oid, *mut u32, *mut Buffer) -> u32;
    gss_release_buffer(*mut u32, *mut Buffer) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_free_context(Handle);
    krb5_get_default_realm(Handle, *mut *mut c_char) -> i32;
    krb5_free_default_realm(Handle, *mut c_char);
    krb5_get_host_realm(Handle, *const c_char, *mut *mut *mut c_char) -> i32;
    krb5_free_host_realm(Handle, *const *mut c_char) -> i32;
    krb5_kt_default_name(Handle, *mut c_char, c_int) -> i32;
    krb5_cc_resolve(Handle, *const c_char, *mut Handle) -> i32;
    krb5_cc_destroy(Handle, Handle) -> i32;
}

/// Returns the library, which stays loaded until the process exits.
pub(crate) fn library() -> Result<&'static Library, Error> {
    static LOADED: LazyLock<Result<Library, Error>> =
        LazyLock::new(|| match std::env::var_os(FILE_VARIABLE).filter(|file| !file.is_empty()) {
            Some(file) => open_first([file.as_os_str()].into_iter()),
            None => open_first(FILES.iter().map(OsStr::new)),
        });
    LOADED.as_ref().map_err(Error::clone)
}

fn open_first<'a>(files: impl Iterator<Item = &'a OsStr>) -> Result<Library, Error> {
    let mut reasons = Vec::new();
    for file in files {
        match Library::open(file) {
            Ok(library) => return Ok(library),
            Err(error) => reasons.push(error.source().map_or_else(|| error.to_string(), ToString::to_string)),
        }
    }
    Err(Error::new(Problem::Library, reasons.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_library_is_an_error_that_names_the_file_and_the_package() {
        let error = open_first([OsStr::new("/nowhere/libgssapi.so")].into_iter()).err().unwrap();
        assert!(error.to_string().contains("/nowhere/libgssapi.so"), "{error}");
        assert!(error.problem.hint().contains("libgssapi-krb5-2") && error.problem.hint().contains(FILE_VARIABLE));
    }
}
