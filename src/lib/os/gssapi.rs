//! The client's side of the system's GSSAPI library (RFC 2744), with Kerberos as its mechanism.
//!
//! The library is loaded on first use, so klog builds and runs without it. Any call may block on
//! files, DNS or the KDC.
#![allow(unsafe_code)]

use std::error::Error as _;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::marker::PhantomData;
use std::ops::Range;
use std::ptr::{null, null_mut};
use std::sync::LazyLock;
use std::time::Duration;

use libloading::Library;

/// MIT's library.
#[cfg(target_os = "linux")]
const LIBRARY: &str = "libgssapi_krb5.so.2";
/// Apple's version of Heimdal.
#[cfg(target_os = "macos")]
const LIBRARY: &str = "/System/Library/Frameworks/GSS.framework/GSS";

/// 1.2.840.113554.1.2.2 (RFC 1964).
static KERBEROS: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
/// The type of names such as `alice@EXAMPLE.COM`.
static PRINCIPAL_NAME: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
/// The type of names such as `kafka@broker.example.com`.
static HOST_BASED_SERVICE: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

/// `GSS_C_INITIATE`.
const INITIATE: c_int = 1;
/// Mutual authentication, sequencing and integrity (RFC 4752, section 3.1). The credentials are
/// never delegated to the server.
const CONTEXT_FLAGS: u32 = 2 | 8 | 32;
/// `GSS_C_GSS_CODE` and `GSS_C_MECH_CODE`: the kinds of status.
const MAJOR_STATUS: c_int = 1;
const MINOR_STATUS: c_int = 2;
/// The bits of a major status that report an error.
const ERROR_BITS: u32 = 0xffff_0000;
const CONTINUE_NEEDED: u32 = 1;
/// MIT's library reports one of these in place of 0, and describes it as "Success".
const SUBSTITUTE_MINOR_STATUSES: Range<u32> = 100_000..200_000;

static API: LazyLock<Result<Api, GssError>> = LazyLock::new(Api::load);

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum GssError {
    #[error("this klog is linked statically, so it cannot load the system's Kerberos library")]
    StaticBinary,
    #[error("cannot load the system's Kerberos library: {0}")]
    NoLibrary(String),
    #[error("the system's Kerberos library takes neither a keytab nor the name of a ticket cache")]
    NoCredentialStore,
    /// `major` is a status of GSSAPI, and `minor` an error code of Kerberos.
    #[error("{text}")]
    Status { major: u32, minor: i32, text: String },
}

/// Where [`Credential::acquire`] finds tickets and keys, in place of the user's defaults.
#[derive(Clone, Copy, Debug)]
pub struct CredentialStore<'a> {
    pub cache: &'a CStr,
    /// The library gets tickets with this keytab, and writes them to `cache`.
    pub keytab: Option<&'a CStr>,
}

/// A client's identity, with access to its tickets.
pub struct Credential {
    handle: Handle,
    /// The remaining lifetime of the ticket-granting ticket when it was acquired.
    pub lifetime: Duration,
}

/// One authentication to one service.
pub struct SecurityContext {
    handle: Handle,
    service: Handle,
    is_established: bool,
}

impl Credential {
    /// Acquires the credential of `principal`, or else of the cache's or the keytab's first one.
    pub fn acquire(
        principal: Option<&str>,
        store: Option<CredentialStore<'_>>,
    ) -> Result<Credential, GssError> {
        let api = Api::get()?;
        let name = principal.map(|name| api.name(name, &PRINCIPAL_NAME)).transpose()?;
        let name = name.as_ref().map_or(null_mut(), |name| name.raw);
        let mechanisms = OidSet { count: 1, elements: &KERBEROS };
        let mut handle = Handle::new(api, HandleKind::Credential);
        let mut lifetime_s = 0;

        if let Some(store) = store {
            let acquire_from = api.acquire_cred_from.ok_or(GssError::NoCredentialStore)?;
            let mut entries = vec![KeyValue::new(c"ccache", store.cache)];
            entries.extend(store.keytab.map(|keytab| KeyValue::new(c"client_keytab", keytab)));
            let store = KeyValueSet { count: entries.len() as u32, elements: entries.as_ptr() };
            // SAFETY: all pointers are to locals that outlive the call, or null where that is valid.
            api.call(|minor| unsafe {
                acquire_from(
                    minor,
                    name,
                    0,
                    &mechanisms,
                    INITIATE,
                    &store,
                    &mut handle.raw,
                    null_mut(),
                    &mut lifetime_s,
                )
            })?;
        } else {
            // SAFETY: as above.
            api.call(|minor| unsafe {
                (api.acquire_cred)(
                    minor,
                    name,
                    0,
                    &mechanisms,
                    INITIATE,
                    &mut handle.raw,
                    null_mut(),
                    &mut lifetime_s,
                )
            })?;
        }
        Ok(Credential { handle, lifetime: Duration::from_secs(lifetime_s.into()) })
    }
}

impl SecurityContext {
    /// Prepares an authentication to `service` on `host`. `krb5.conf` decides how the host name is
    /// canonicalized, and which realm it is in.
    pub fn new(service: &str, host: &str) -> Result<SecurityContext, GssError> {
        let api = Api::get()?;
        Ok(SecurityContext {
            handle: Handle::new(api, HandleKind::Context),
            service: api.name(&format!("{service}@{host}"), &HOST_BASED_SERVICE)?,
            is_established: false,
        })
    }

    /// Returns whether both sides have proved their identity.
    pub fn is_established(&self) -> bool {
        self.is_established
    }

    /// Takes the server's last token, which is empty at first, and returns the token to send.
    pub fn step(&mut self, credential: &Credential, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let api = self.handle.api;
        let mut output = Output::new(api);
        // SAFETY: the handles are live, and the other pointers are to locals that outlive the call,
        // or null where that is valid.
        let major = api.call(|minor| unsafe {
            (api.init_sec_context)(
                minor,
                credential.handle.raw,
                &mut self.handle.raw,
                self.service.raw,
                &KERBEROS,
                CONTEXT_FLAGS,
                0,
                null(),
                &Buffer::of(token),
                null_mut(),
                &mut output.buffer,
                null_mut(),
                null_mut(),
            )
        })?;
        self.is_established = major & CONTINUE_NEEDED == 0;
        Ok(output.to_vec())
    }

    /// Verifies a token of the server, and returns the message in it.
    pub fn unwrap_token(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let api = self.handle.api;
        let input = Buffer::of(token);
        let mut output = Output::new(api);
        // SAFETY: as in `step`.
        api.call(|minor| unsafe {
            (api.unwrap)(minor, self.handle.raw, &input, &mut output.buffer, null_mut(), null_mut())
        })?;
        Ok(output.to_vec())
    }

    /// Returns a token with `message`, signed but not encrypted.
    pub fn wrap_message(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        let api = self.handle.api;
        let input = Buffer::of(message);
        let mut output = Output::new(api);
        // SAFETY: as in `step`.
        api.call(|minor| unsafe {
            (api.wrap)(minor, self.handle.raw, 0, 0, &input, null_mut(), &mut output.buffer)
        })?;
        Ok(output.to_vec())
    }
}

/// A name, credential or context of the library.
type Raw = *mut c_void;

type AcquireCred = unsafe extern "C" fn(
    minor: *mut u32,
    name: Raw,
    wanted_lifetime_s: u32,
    mechanisms: *const OidSet,
    usage: c_int,
    credential: *mut Raw,
    actual_mechanisms: *mut *mut OidSet,
    lifetime_s: *mut u32,
) -> u32;
type AcquireCredFrom = unsafe extern "C" fn(
    minor: *mut u32,
    name: Raw,
    wanted_lifetime_s: u32,
    mechanisms: *const OidSet,
    usage: c_int,
    store: *const KeyValueSet,
    credential: *mut Raw,
    actual_mechanisms: *mut *mut OidSet,
    lifetime_s: *mut u32,
) -> u32;
type InitSecContext = unsafe extern "C" fn(
    minor: *mut u32,
    credential: Raw,
    context: *mut Raw,
    service: Raw,
    mechanism: *const Oid,
    wanted_flags: u32,
    wanted_lifetime_s: u32,
    channel_bindings: *const c_void,
    input: *const Buffer<'_>,
    actual_mechanism: *mut *const Oid,
    output: *mut Buffer<'_>,
    flags: *mut u32,
    lifetime_s: *mut u32,
) -> u32;
type Wrap = unsafe extern "C" fn(
    minor: *mut u32,
    context: Raw,
    wants_encryption: c_int,
    protection: u32,
    input: *const Buffer<'_>,
    is_encrypted: *mut c_int,
    output: *mut Buffer<'_>,
) -> u32;
type Unwrap = unsafe extern "C" fn(
    minor: *mut u32,
    context: Raw,
    input: *const Buffer<'_>,
    output: *mut Buffer<'_>,
    is_encrypted: *mut c_int,
    protection: *mut u32,
) -> u32;
type DisplayStatus = unsafe extern "C" fn(
    minor: *mut u32,
    status: u32,
    kind: c_int,
    mechanism: *const Oid,
    position: *mut u32,
    text: *mut Buffer<'_>,
) -> u32;

/// The library's functions, without their prefix `gss_`.
struct Api {
    acquire_cred: AcquireCred,
    /// An extension of MIT's, which macOS lacks.
    acquire_cred_from: Option<AcquireCredFrom>,
    init_sec_context: InitSecContext,
    wrap: Wrap,
    unwrap: Unwrap,
    display_status: DisplayStatus,
    import_name: unsafe extern "C" fn(*mut u32, *const Buffer<'_>, *const Oid, *mut Raw) -> u32,
    release_name: unsafe extern "C" fn(*mut u32, *mut Raw) -> u32,
    release_cred: unsafe extern "C" fn(*mut u32, *mut Raw) -> u32,
    delete_sec_context: unsafe extern "C" fn(*mut u32, *mut Raw, *mut Buffer<'_>) -> u32,
    release_buffer: unsafe extern "C" fn(*mut u32, *mut Buffer<'_>) -> u32,
    /// Keeps the functions mapped.
    _library: Library,
}

impl Api {
    fn get() -> Result<&'static Api, GssError> {
        API.as_ref().map_err(GssError::clone)
    }

    fn load() -> Result<Api, GssError> {
        if cfg!(target_feature = "crt-static") {
            return Err(GssError::StaticBinary);
        }
        Api::open()
            .map_err(|error| GssError::NoLibrary(error.source().unwrap_or(&error).to_string()))
    }

    fn open() -> Result<Api, libloading::Error> {
        // SAFETY: the library's initializers have no preconditions. Each field has the signature
        // that RFC 2744 or MIT's `gssapi_ext.h` declares, and `_library` outlives them all.
        unsafe {
            let library = Library::new(LIBRARY)?;
            Ok(Api {
                acquire_cred: *library.get("gss_acquire_cred")?,
                acquire_cred_from: library.get("gss_acquire_cred_from").ok().map(|found| *found),
                init_sec_context: *library.get("gss_init_sec_context")?,
                wrap: *library.get("gss_wrap")?,
                unwrap: *library.get("gss_unwrap")?,
                display_status: *library.get("gss_display_status")?,
                import_name: *library.get("gss_import_name")?,
                release_name: *library.get("gss_release_name")?,
                release_cred: *library.get("gss_release_cred")?,
                delete_sec_context: *library.get("gss_delete_sec_context")?,
                release_buffer: *library.get("gss_release_buffer")?,
                _library: library,
            })
        }
    }

    fn name(&'static self, text: &str, kind: &'static Oid) -> Result<Handle, GssError> {
        let input = Buffer::of(text.as_bytes());
        let mut name = Handle::new(self, HandleKind::Name);
        // SAFETY: all pointers are to values that outlive the call.
        self.call(|minor| unsafe { (self.import_name)(minor, &input, kind, &mut name.raw) })?;
        Ok(name)
    }

    /// Calls a function with a place for its minor status, and returns its major status.
    fn call(&'static self, function: impl FnOnce(*mut u32) -> u32) -> Result<u32, GssError> {
        let mut minor = 0;
        let major = function(&raw mut minor);
        if major & ERROR_BITS == 0 {
            return Ok(major);
        }
        // The details of a minor status are kept for each thread, and only until its next error.
        let text = if minor == 0 || SUBSTITUTE_MINOR_STATUSES.contains(&minor) {
            self.status_text(major, MAJOR_STATUS)
        } else {
            self.status_text(minor, MINOR_STATUS)
        };
        Err(GssError::Status { major, minor: minor.cast_signed(), text })
    }

    fn status_text(&'static self, status: u32, kind: c_int) -> String {
        let mut text = Output::new(self);
        // SAFETY: all pointers are to values that outlive the call. A failure leaves `text` empty.
        unsafe { (self.display_status)(&mut 0, status, kind, &KERBEROS, &mut 0, &mut text.buffer) };
        String::from_utf8_lossy(&text.to_vec()).trim_end_matches('\0').to_owned()
    }
}

/// Owns an object of the library, or is null.
struct Handle {
    api: &'static Api,
    kind: HandleKind,
    raw: Raw,
}

enum HandleKind {
    Name,
    Credential,
    Context,
}

// SAFETY: the library's objects are not tied to a thread.
unsafe impl Send for Handle {}
// SAFETY: only a credential is used through a shared reference, and the library locks those.
unsafe impl Sync for Handle {}

impl Handle {
    fn new(api: &'static Api, kind: HandleKind) -> Handle {
        Handle { api, kind, raw: null_mut() }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if self.raw.is_null() {
            return;
        }
        let raw = &raw mut self.raw;
        // SAFETY: the library created an object of this kind, and only this handle releases it.
        unsafe {
            match self.kind {
                HandleKind::Name => (self.api.release_name)(&mut 0, raw),
                HandleKind::Credential => (self.api.release_cred)(&mut 0, raw),
                HandleKind::Context => (self.api.delete_sec_context)(&mut 0, raw, null_mut()),
            }
        };
    }
}

/// Owns a buffer that the library allocates.
struct Output {
    api: &'static Api,
    buffer: Buffer<'static>,
}

impl Output {
    fn new(api: &'static Api) -> Output {
        Output { api, buffer: Buffer { length: 0, value: null(), bytes: PhantomData } }
    }

    fn to_vec(&self) -> Vec<u8> {
        let Buffer { length, value, .. } = self.buffer;
        if value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library wrote `length` bytes there, and they are released only on drop.
        unsafe { std::slice::from_raw_parts(value, length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty, or the library allocated it.
        unsafe { (self.api.release_buffer)(&mut 0, &mut self.buffer) };
    }
}

#[repr(C)]
struct Buffer<'a> {
    length: usize,
    value: *const u8,
    bytes: PhantomData<&'a [u8]>,
}

impl Buffer<'_> {
    fn of(bytes: &[u8]) -> Buffer<'_> {
        Buffer { length: bytes.len(), value: bytes.as_ptr(), bytes: PhantomData }
    }
}

/// On Intel, Apple's header packs its structs. This is the only one whose fields that moves.
#[repr(C)]
#[cfg_attr(all(target_os = "macos", target_arch = "x86_64"), repr(packed(2)))]
struct Oid {
    length: u32,
    elements: *const u8,
}

// SAFETY: it points to constant bytes.
unsafe impl Sync for Oid {}

impl Oid {
    const fn new(encoded: &'static [u8]) -> Oid {
        Oid { length: encoded.len() as u32, elements: encoded.as_ptr() }
    }
}

#[repr(C)]
struct OidSet {
    count: usize,
    elements: *const Oid,
}

#[repr(C)]
struct KeyValue {
    key: *const c_char,
    value: *const c_char,
}

impl KeyValue {
    fn new(key: &CStr, value: &CStr) -> KeyValue {
        KeyValue { key: key.as_ptr(), value: value.as_ptr() }
    }
}

#[repr(C)]
struct KeyValueSet {
    count: u32,
    elements: *const KeyValue,
}
