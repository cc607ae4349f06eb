//! Safe wrappers for the names, credentials and security contexts of GSS-API (RFC 2743), limited to Kerberos.
//!
//! Every call passes pointers to live locals, null where the argument is optional, and handles that the wrapper owns.
//! The library does not write through the pointers of an input buffer or an OID.

#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_int};
use std::ptr::null_mut;
use std::time::Duration;

use crate::error::{Error, Problem};
use crate::library::{Buffer, Handle, Library, Oid, OidSet, Store, StoreEntry, library};

/// 1.2.840.113554.1.2.2, the Kerberos V5 mechanism.
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// 1.2.840.113554.1.2.2.1, the type of a principal name. Unlike a host-based name, it is never looked up in DNS.
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";

const ERROR_BITS: u32 = 0xffff_0000;
const CONTINUE_NEEDED: u32 = 1;
const MUTUAL_FLAG: u32 = 2;
const SEQUENCE_FLAG: u32 = 8;
const INTEGRITY_FLAG: u32 = 32;
const MAJOR_STATUS: c_int = 1;
const MINOR_STATUS: c_int = 2;

fn oid(der: &'static [u8]) -> Oid {
    Oid { length: der.len() as u32, elements: der.as_ptr() }
}

fn input(bytes: &[u8]) -> Buffer {
    Buffer { length: bytes.len(), value: bytes.as_ptr().cast_mut().cast() }
}

/// A buffer that the library allocates.
struct Output(&'static Library, Buffer);

impl Output {
    fn new(library: &'static Library) -> Output {
        Output(library, Buffer { length: 0, value: null_mut() })
    }

    fn to_vec(&self) -> Vec<u8> {
        if self.1.value.is_null() {
            return Vec::new();
        }
        // SAFETY: The library has stored `length` bytes at `value`, and they are released only on drop.
        unsafe { std::slice::from_raw_parts(self.1.value.cast::<u8>(), self.1.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: The buffer is empty, or the library allocated it.
        unsafe { (self.0.gss_release_buffer)(&mut 0, &mut self.1) };
    }
}

/// Makes a call with a pointer to its minor status, and returns its major status. The details of an error are
/// thread-local in the library, so they are read at once.
fn call(library: &'static Library, function: impl FnOnce(*mut u32) -> u32) -> Result<u32, Error> {
    let mut minor = 0;
    let major = function(&raw mut minor);
    if major & ERROR_BITS == 0 {
        return Ok(major);
    }
    let describe = |status, kind| {
        let mut text = Output::new(library);
        // SAFETY: See the module's documentation.
        unsafe { (library.gss_display_status)(&mut 0, status, kind, &oid(KERBEROS), &mut 0, &mut text.1) };
        Some(String::from_utf8_lossy(&text.to_vec()).into_owned()).filter(|text| !text.is_empty())
    };
    let specific = if minor == 0 { None } else { describe(minor, MINOR_STATUS).filter(|text| text != "Success") };
    let text = specific.or_else(|| describe(major, MAJOR_STATUS));
    let text = text.unwrap_or_else(|| format!("GSS-API status {major:#x}, minor status {minor}"));
    Err(Error::new(Problem::of_status(major, minor), text))
}

pub(crate) fn c_string(text: &str) -> Result<CString, Error> {
    CString::new(text).map_err(|_| Error::new(Problem::Other, format!("{text:?} contains a NUL character")))
}

/// A principal name.
pub(crate) struct Name(&'static Library, Handle);

// SAFETY: GSS-API objects are not tied to the thread that created them.
unsafe impl Send for Name {}

impl Name {
    /// Imports `primary[/instance][@REALM]`.
    pub(crate) fn import(principal: &str) -> Result<Name, Error> {
        let library = library()?;
        let text = c_string(principal)?;
        let mut name = Name(library, null_mut());
        // SAFETY: See the module's documentation.
        call(library, |minor| unsafe {
            (library.gss_import_name)(minor, &input(text.as_bytes()), &oid(PRINCIPAL_NAME), &mut name.1)
        })?;
        Ok(name)
    }

    fn text(&self) -> Result<String, Error> {
        let mut text = Output::new(self.0);
        // SAFETY: See the module's documentation.
        call(self.0, |minor| unsafe { (self.0.gss_display_name)(minor, self.1, &mut text.1, null_mut()) })?;
        // A lossy conversion could give two principals the same name.
        String::from_utf8(text.to_vec()).map_err(|_| Error::new(Problem::Other, "the principal name is not UTF-8"))
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        // SAFETY: The handle is null or owned by this value.
        unsafe { (self.0.gss_release_name)(&mut 0, &mut self.1) };
    }
}

/// `gss_cred_usage_t`.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// A client's tickets, or a service's keytab.
pub(crate) struct Credential(&'static Library, Handle);

// SAFETY: GSS-API objects are not tied to the thread that created them.
unsafe impl Send for Credential {}
// SAFETY: The library locks a credential while it uses it.
unsafe impl Sync for Credential {}

impl Credential {
    /// Acquires the credential of a principal, or the default one. `store` overrides the default keytab and caches.
    pub(crate) fn acquire(principal: Option<&str>, usage: Usage, store: &[(&CStr, &str)]) -> Result<Credential, Error> {
        let library = library()?;
        // The handle is valid only while its owner lives.
        let owner = principal.map(Name::import).transpose()?;
        let name = owner.as_ref().map_or(null_mut(), |owner| owner.1);
        let mechanism = oid(KERBEROS);
        let mechanisms = OidSet { count: 1, elements: &mechanism };
        let mut credential = Credential(library, null_mut());
        let usage = usage as c_int;
        let handle = &raw mut credential.1;
        if store.is_empty() {
            // SAFETY: See the module's documentation.
            call(library, |minor| unsafe {
                (library.gss_acquire_cred)(minor, name, 0, &mechanisms, usage, handle, null_mut(), null_mut())
            })?;
            return Ok(credential);
        }
        let acquire_from = library.gss_acquire_cred_from.ok_or_else(|| {
            Error::new(Problem::Library, "it lacks gss_acquire_cred_from, which keyTab and ticketCache need")
        })?;
        let values = store.iter().map(|(_, value)| c_string(value)).collect::<Result<Vec<_>, _>>()?;
        let entry =
            |((key, _), value): (&(&CStr, &str), &CString)| StoreEntry { key: key.as_ptr(), value: value.as_ptr() };
        let entries: Vec<StoreEntry> = store.iter().zip(&values).map(entry).collect();
        let store = Store { count: entries.len() as u32, elements: entries.as_ptr() };
        // SAFETY: See the module's documentation.
        call(library, |minor| unsafe {
            acquire_from(minor, name, 0, &mechanisms, usage, &store, handle, null_mut(), null_mut())
        })?;
        Ok(credential)
    }

    /// Returns a client's principal and the time until its ticket-granting ticket expires, which is never zero.
    pub(crate) fn inquire(&self) -> Result<(String, Duration), Error> {
        let mut name = Name(self.0, null_mut());
        let mut seconds = 0;
        // SAFETY: See the module's documentation.
        call(self.0, |minor| unsafe {
            (self.0.gss_inquire_cred)(minor, self.1, &mut name.1, &mut seconds, null_mut(), null_mut())
        })?;
        if seconds == 0 {
            return Err(Error::new(Problem::TicketExpired, ""));
        }
        Ok((name.text()?, Duration::from_secs(seconds.into())))
    }
}

impl Drop for Credential {
    fn drop(&mut self) {
        // SAFETY: The handle is null or owned by this value.
        unsafe { (self.0.gss_release_cred)(&mut 0, &mut self.1) };
    }
}

/// The security context of one authentication.
pub(crate) struct Context(&'static Library, Handle);

// SAFETY: GSS-API objects are not tied to the thread that created them.
unsafe impl Send for Context {}

impl Context {
    pub(crate) fn new() -> Result<Context, Error> {
        Ok(Context(library()?, null_mut()))
    }

    /// Runs one step of the client. Returns the token to send, and whether the service has proved its identity.
    pub(crate) fn initiate(
        &mut self,
        own: &Credential,
        service: &Name,
        token: &[u8],
    ) -> Result<(Vec<u8>, bool), Error> {
        let library = self.0;
        let context = &raw mut self.1;
        let mut output = Output::new(library);
        let mut granted = 0;
        // SAFETY: See the module's documentation.
        let status = call(library, |minor| unsafe {
            (library.gss_init_sec_context)(
                minor,
                own.1,
                context,
                service.1,
                &oid(KERBEROS),
                MUTUAL_FLAG | SEQUENCE_FLAG | INTEGRITY_FLAG,
                0,
                null_mut(),
                &input(token),
                null_mut(),
                &mut output.1,
                &mut granted,
                null_mut(),
            )
        })?;
        Ok((output.to_vec(), status & CONTINUE_NEEDED == 0 && granted & MUTUAL_FLAG != 0))
    }

    /// Verifies a client's token, which Kerberos does in one step. Returns the client's principal, and the token to
    /// send, which is empty unless the client requested mutual authentication.
    pub(crate) fn accept(&mut self, own: &Credential, token: &[u8]) -> Result<(String, Vec<u8>), Error> {
        let library = self.0;
        let context = &raw mut self.1;
        let mut output = Output::new(library);
        let mut client = Name(library, null_mut());
        // SAFETY: See the module's documentation.
        let status = call(library, |minor| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                context,
                own.1,
                &input(token),
                null_mut(),
                &mut client.1,
                null_mut(),
                &mut output.1,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        if status & CONTINUE_NEEDED != 0 {
            return Err(Error::new(Problem::Other, "the token is not a complete Kerberos request"));
        }
        Ok((client.text()?, output.to_vec()))
    }

    /// Signs a message with the session key. Does no I/O.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let mut output = Output::new(self.0);
        // SAFETY: See the module's documentation.
        call(self.0, |minor| unsafe {
            (self.0.gss_wrap)(minor, self.1, 0, 0, &input(message), null_mut(), &mut output.1)
        })?;
        Ok(output.to_vec())
    }

    /// Verifies a signed message and returns its content. Does no I/O.
    pub(crate) fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        let mut output = Output::new(self.0);
        // SAFETY: See the module's documentation.
        call(self.0, |minor| unsafe {
            (self.0.gss_unwrap)(minor, self.1, &input(token), &mut output.1, null_mut(), null_mut())
        })?;
        Ok(output.to_vec())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if !self.1.is_null() {
            // SAFETY: The handle is owned by this value.
            unsafe { (self.0.gss_delete_sec_context)(&mut 0, &mut self.1, null_mut()) };
        }
    }
}
