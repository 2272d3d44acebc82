//! The C functions, and the memory that they own. The declarations follow `gssapi.h`, `gssapi_ext.h`, `gssapi_krb5.h` and
//! `krb5.h`.

use std::ffi::{c_char, c_int, c_void};
use std::marker::PhantomData;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use crate::error::{Cause, Error};

const FILE: &str = "libgssapi_krb5.so.2";
/// The major status `GSS_S_CONTINUE_NEEDED`.
pub(crate) const CONTINUE_NEEDED: u32 = 1;

/// An opaque object of the library. Null means none, or the default.
pub(crate) type Handle = *mut c_void;
type Release = unsafe extern "C" fn(*mut u32, *mut Handle) -> u32;

/// A `gss_buffer_desc` that the library only reads.
#[repr(C)]
pub(crate) struct Input<'a>(usize, *const u8, PhantomData<&'a [u8]>);

impl<'a> Input<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes.len(), bytes.as_ptr(), PhantomData)
    }
}

/// A `gss_buffer_desc` that the library fills.
#[repr(C)]
pub(crate) struct Output(usize, *mut u8);

impl Output {
    pub(crate) fn new() -> Self {
        Self(0, null_mut())
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        if self.1.is_null() {
            return &[];
        }
        // SAFETY: only the library sets the fields, to an allocation and its length. It is freed in `drop`.
        unsafe { std::slice::from_raw_parts(self.1, self.0) }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Some(library) = LIBRARY.get() {
            // SAFETY: the buffer is empty, or the library has allocated it. Nothing borrows from it any more.
            unsafe { (library.gss_release_buffer)(&mut 0, self) };
        }
    }
}

/// A `gss_OID_desc`.
#[repr(C)]
pub(crate) struct Oid(u32, *const u8);

impl Oid {
    pub(crate) const KERBEROS: Self = Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
    /// The number under which Windows offers Kerberos in SPNEGO.
    pub(crate) const KERBEROS_OF_WINDOWS: Self = Self::new(b"\x2a\x86\x48\x82\xf7\x12\x01\x02\x02");
    pub(crate) const SPNEGO: Self = Self::new(b"\x2b\x06\x01\x05\x05\x02");
    pub(crate) const PRINCIPAL: Self = Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
    pub(crate) const SERVICE_AT_HOST: Self = Self::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

    const fn new(bytes: &'static [u8]) -> Self {
        Self(bytes.len() as u32, bytes.as_ptr())
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        // SAFETY: pointer and length are those of a static slice, or of an OID that the library keeps for ever.
        unsafe { std::slice::from_raw_parts(self.1, self.0 as usize) }
    }
}

/// A `gss_OID_set_desc` or a `gss_key_value_set_desc`. Their counts have different types.
#[repr(C)]
pub(crate) struct Set<'a, Count, T>(Count, *const T, PhantomData<&'a [T]>);
pub(crate) type Oids<'a> = Set<'a, usize, Oid>;
/// Keys and values that say where a credential is.
pub(crate) type Store<'a> = Set<'a, u32, [*const c_char; 2]>;

impl<'a, Count: TryFrom<usize> + Default, T> Set<'a, Count, T> {
    pub(crate) fn new(items: &'a [T]) -> Self {
        let count = items.len().try_into().unwrap_or_default();
        Self(count, items.as_ptr(), PhantomData)
    }
}

/// A name, a credential or a context, which is released when this value is dropped.
#[derive(Debug)]
pub(crate) struct Owned {
    pub(crate) handle: Handle,
    release: Release,
}

impl Owned {
    /// An empty place, into which only an object that `release` frees may be written.
    pub(crate) fn new(release: Release) -> Self {
        let handle = null_mut();
        Self { handle, release }
    }
}

// SAFETY: the library's objects belong to no thread. `Owned` is not `Sync`, so no two threads use one at the same time.
unsafe impl Send for Owned {}

impl Drop for Owned {
    fn drop(&mut self) {
        if !self.handle.is_null() {
            // SAFETY: the handle is of the kind that `release` frees, and has no other owner.
            unsafe { (self.release)(&mut 0, &mut self.handle) };
        }
    }
}

/// The [`Release`] of a context.
pub(crate) unsafe extern "C" fn delete_context(minor: *mut u32, context: *mut Handle) -> u32 {
    LIBRARY.get().map_or(0, |library| {
        // SAFETY: the caller passes what this function needs. The last argument is optional.
        unsafe { (library.gss_delete_sec_context)(minor, context, null_mut()) }
    })
}

/// The beginning of a `gss_krb5_lucid_context_v1_t`.
#[repr(C)]
pub(crate) struct LucidContext {
    _version: u32,
    _is_initiator: u32,
    pub(crate) end_seconds: u32,
}

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        pub(crate) struct Library {
            $(pub(crate) $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            _file: libloading::Library,
        }

        fn open() -> Result<Library, libloading::Error> {
            // SAFETY: the library's initializers have no preconditions.
            let file = unsafe { libloading::Library::new(FILE) }?;
            Ok(Library {
                // SAFETY: the type is that of the header. The pointer is used only while `_file` is loaded.
                $($name: *unsafe { file.get(stringify!($name).as_bytes()) }?,)*
                _file: file,
            })
        }
    };
}

functions! {
    gss_acquire_cred_from(*mut u32, Handle, u32, *const Oids<'_>, c_int, *const Store<'_>, *mut Handle, *mut Handle, *mut u32) -> u32;
    gss_set_neg_mechs(*mut u32, Handle, *const Oids<'_>) -> u32;
    gss_accept_sec_context(*mut u32, *mut Handle, Handle, *const Input<'_>, Handle, *mut Handle, *mut *const Oid, *mut Output, *mut u32, *mut u32, *mut Handle) -> u32;
    gss_init_sec_context(*mut u32, Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *const Input<'_>, *mut *const Oid, *mut Output, *mut u32, *mut u32) -> u32;
    gss_inquire_context(*mut u32, Handle, *mut Handle, *mut Handle, *mut u32, *mut *const Oid, *mut u32, *mut c_int, *mut c_int) -> u32;
    gss_wrap(*mut u32, Handle, c_int, u32, *const Input<'_>, *mut c_int, *mut Output) -> u32;
    gss_unwrap(*mut u32, Handle, *const Input<'_>, *mut Output, *mut c_int, *mut u32) -> u32;
    gss_wrap_size_limit(*mut u32, Handle, c_int, u32, u32, *mut u32) -> u32;
    gss_import_name(*mut u32, *const Input<'_>, *const Oid, *mut Handle) -> u32;
    gss_display_name(*mut u32, Handle, *mut Output, *mut *const Oid) -> u32;
    gss_display_status(*mut u32, u32, c_int, *const Oid, *mut u32, *mut Output) -> u32;
    gss_krb5_export_lucid_sec_context(*mut u32, *mut Handle, u32, *mut *mut LucidContext) -> u32;
    gss_krb5_free_lucid_sec_context(*mut u32, *mut LucidContext) -> u32;
    gss_delete_sec_context(*mut u32, *mut Handle, *mut Output) -> u32;
    gss_release_buffer(*mut u32, *mut Output) -> u32;
    gss_release_cred(*mut u32, *mut Handle) -> u32;
    gss_release_name(*mut u32, *mut Handle) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_check_clockskew(Handle, i32) -> i32;
    krb5_timeofday(Handle, *mut i32) -> i32;
    krb5_cc_resolve(Handle, *const c_char, *mut Handle) -> i32;
    krb5_cc_destroy(Handle, Handle) -> i32;
    krb5_free_context(Handle);
}

static LIBRARY: OnceLock<Library> = OnceLock::new();

/// The library. Once it is loaded, it stays.
pub(crate) fn library() -> Result<&'static Library, Error> {
    if let Some(library) = LIBRARY.get() {
        return Ok(library);
    }
    let opened = open().map_err(|error| {
        let reason = std::error::Error::source(&error).unwrap_or(&error);
        Error::new(Cause::NoLibrary, reason)
    })?;
    Ok(LIBRARY.get_or_init(|| opened))
}

impl Library {
    /// Runs a function that takes the place for its minor status, and returns its major one. Any status but 0 is an
    /// error, also one that only warns, such as that of a repeated message.
    pub(crate) fn call(&self, function: impl FnOnce(&mut u32) -> u32) -> Result<(), Error> {
        let mut minor = 0;
        match function(&mut minor) {
            0 => Ok(()),
            CONTINUE_NEEDED => Err(Error::new(
                Cause::NotKerberos,
                "the login needs a second round",
            )),
            major => {
                let texts = [(major, 1), (minor, 2)].into_iter().filter(|it| it.0 != 0);
                let texts = texts.map(|(status, kind)| self.describe(status, kind));
                let texts: Vec<_> = texts
                    .filter(|it| !it.starts_with("Unspecified GSS"))
                    .collect();
                Err(Error::of_library(texts.join(": ")))
            }
        }
    }

    /// Must run on the thread of the failed call, which keeps the message.
    fn describe(&self, status: u32, kind: c_int) -> String {
        let mut text = Output::new();
        // SAFETY: the pointers are to live values, and the mechanism is optional.
        unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &mut text) };
        String::from_utf8_lossy(text.bytes()).into_owned()
    }
}
