//! The parts of the Kerberos library that GSS-API does not expose: the defaults in `krb5.conf`, and in-memory caches.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{Error, Problem};
use crate::gss::c_string;
use crate::library::{Handle, Library, library};

/// A `krb5_context`, which holds the content of `krb5.conf`.
struct Config(&'static Library, Handle);

impl Config {
    fn read() -> Result<Config, Error> {
        let library = library()?;
        let mut context = null_mut();
        // SAFETY: The pointer is valid for one handle.
        match unsafe { (library.krb5_init_context)(&mut context) } {
            0 => Ok(Config(library, context)),
            code => Err(Error::new(Problem::Config, format!("the library cannot read it (error {code})"))),
        }
    }
}

impl Drop for Config {
    fn drop(&mut self) {
        // SAFETY: The context is valid and owned by this value.
        unsafe { (self.0.krb5_free_context)(self.1) };
    }
}

/// Returns `default_realm` of `krb5.conf`, if it is set.
///
/// # Errors
/// Fails if the library or its config cannot be loaded.
pub fn default_realm() -> Result<Option<String>, Error> {
    let config = Config::read()?;
    let mut realm = null_mut();
    // SAFETY: On success, the library stores a C string, which is copied before it is freed.
    unsafe {
        if (config.0.krb5_get_default_realm)(config.1, &mut realm) != 0 {
            return Ok(None);
        }
        let text = CStr::from_ptr(realm).to_string_lossy().into_owned();
        (config.0.krb5_free_default_realm)(config.1, realm);
        Ok(Some(text))
    }
}

/// Returns the realm to which the `[domain_realm]` section maps a host, if any.
pub(crate) fn host_realm(host: &str) -> Result<Option<String>, Error> {
    let config = Config::read()?;
    let host = c_string(host)?;
    let mut realms = null_mut();
    // SAFETY: On success, the library stores a null-terminated list of C strings, which is read before it is freed.
    unsafe {
        if (config.0.krb5_get_host_realm)(config.1, host.as_ptr(), &mut realms) != 0 {
            return Ok(None);
        }
        let first = (!(*realms).is_null()).then(|| CStr::from_ptr(*realms).to_string_lossy().into_owned());
        (config.0.krb5_free_host_realm)(config.1, realms);
        Ok(first.filter(|realm| !realm.is_empty()))
    }
}

/// Returns the name of the default keytab: `KRB5_KTNAME`, or `default_keytab_name` of `krb5.conf`.
pub(crate) fn default_keytab() -> Result<String, Error> {
    const CAPACITY: u16 = 4096;
    let (config, mut buffer) = (Config::read()?, [0_u8; CAPACITY as usize]);
    // SAFETY: The library writes at most `CAPACITY` bytes.
    let code = unsafe { (config.0.krb5_kt_default_name)(config.1, buffer.as_mut_ptr().cast(), CAPACITY.into()) };
    let name = CStr::from_bytes_until_nul(&buffer).ok().filter(|_| code == 0);
    let name = name.ok_or_else(|| Error::new(Problem::Keytab, "there is no default keytab"))?;
    Ok(name.to_string_lossy().into_owned())
}

/// A credential cache in this process. Each login has its own, because clients that share one swap identities.
pub(crate) struct MemoryCache {
    pub(crate) name: String,
}

impl MemoryCache {
    pub(crate) fn new() -> MemoryCache {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        MemoryCache { name: format!("MEMORY:logbus-{}", NEXT_ID.fetch_add(1, Ordering::Relaxed)) }
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        let (Ok(config), Ok(name)) = (Config::read(), c_string(&self.name)) else { return };
        let mut cache = null_mut();
        // SAFETY: The handle is used only if the library has stored it. Destroying a cache also closes the handle.
        unsafe {
            if (config.0.krb5_cc_resolve)(config.1, name.as_ptr(), &mut cache) == 0 {
                (config.0.krb5_cc_destroy)(config.1, cache);
            }
        }
    }
}
