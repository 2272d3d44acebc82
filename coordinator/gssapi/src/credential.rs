//! Logins: of clients at this process, and of this process at a service.

use std::ffi::{CStr, CString, c_int};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::context::Context;
use crate::error::{Cause, Error};
use crate::library::{
    CONTINUE_NEEDED, Input, Library, Oid, Oids, Output, Owned, Store, delete_context, library,
};
use crate::replay::{EmptyCache, time_and_allowed_skew};

/// The uses of a credential.
const INITIATE: c_int = 1;
const ACCEPT: c_int = 2;
/// The flags of a context.
const MUTUAL: u32 = 2;
const ANONYMOUS: u32 = 64;
const NO_TIME_LIMIT: u32 = u32::MAX;

/// The keys in a keytab, for one login.
#[derive(Debug)]
pub struct ServiceKeys {
    credential: Credential,
    replay_cache: EmptyCache,
}

/// The ticket of a client.
#[derive(Debug)]
pub struct Credential {
    owned: Owned,
    _cache: Option<MemoryCache>,
}

/// A client that has proved who it is.
#[derive(Debug)]
pub struct Accepted {
    /// The client's principal, such as `alice@EXAMPLE.COM`.
    pub client: String,
    /// The principal whose key has opened the ticket.
    pub service: String,
    /// Proves the service to the client. Empty if the client has not asked for that.
    pub reply: Vec<u8>,
    pub context: Context,
    /// The same for a token and its replays, and different for all others.
    pub tag: Vec<u8>,
    /// The time of the login, since the Unix epoch. The client's clock differs from it by at most `allowed_skew`.
    pub time: Duration,
    pub allowed_skew: Duration,
}

/// The name of a service.
#[derive(Debug, Clone, Copy)]
pub enum Service<'a> {
    /// Such as `HTTP@libra.example.com`. `krb5.conf` says how this becomes a principal.
    AtHost(&'a str),
    Principal(&'a str),
}

impl ServiceKeys {
    /// All keys in a keytab, as the file is now. `directory` is for a temporary file.
    ///
    /// # Errors
    /// If the library or the keytab is missing.
    pub fn open(keytab: &Path, directory: &Path) -> Result<Self, Error> {
        let replay_cache = EmptyCache::new(directory)?;
        Ok(Self {
            credential: Self::acquire(keytab, &replay_cache.path())?,
            replay_cache,
        })
    }

    /// Checks what [`Self::open`] needs, but for the directory.
    ///
    /// # Errors
    /// If the library is missing or too old, or the keytab is missing.
    pub fn check(keytab: &Path) -> Result<(), Error> {
        // Only a login opens the replay cache.
        Self::acquire(keytab, Path::new("/dev/null")).map(drop)
    }

    fn acquire(keytab: &Path, replay_cache: &Path) -> Result<Credential, Error> {
        let (keytab, cache) = (place("FILE", keytab)?, place("file2", replay_cache)?);
        let store = [(c"keytab", &*keytab), (c"rcache", &*cache)];
        let credential = Credential::acquire(None, ACCEPT, &[Oid::KERBEROS, Oid::SPNEGO], &store)?;
        let (library, handle) = (library()?, credential.owned.handle);
        // Otherwise SPNEGO would offer each mechanism that is installed, such as NTLM.
        // SAFETY: the credential is live, and the library copies the set.
        library.call(|minor| unsafe {
            (library.gss_set_neg_mechs)(minor, handle, &Oids::new(&[Oid::KERBEROS]))
        })?;
        Ok(credential)
    }

    /// Checks a client's token: plain Kerberos, or Kerberos in the first token of SPNEGO. It needs no KDC. A ticket that
    /// the client forwards is dropped. **The caller must refuse a replay,** by [`Accepted::tag`].
    ///
    /// # Errors
    /// If the token is not valid.
    pub fn accept(self, token: &[u8]) -> Result<Accepted, Error> {
        let library = library()?;
        let mut context = Owned::new(delete_context);
        let mut client = Owned::new(library.gss_release_name);
        let mut service = Owned::new(library.gss_release_name);
        let (token, mut reply, mut mechanism, mut flags) =
            (Input::new(token), Output::new(), null(), 0);
        // SAFETY: the credential is live, and the other pointers are to live values. Those that are null are optional.
        library.call(|minor| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                &mut context.handle,
                self.credential.owned.handle,
                &token,
                null_mut(),
                &mut client.handle,
                &mut mechanism,
                &mut reply,
                &mut flags,
                null_mut(),
                null_mut(),
            )
        })?;
        // SAFETY: the pointer is null, or to an OID that the library keeps at least as long as the context.
        let mechanism = unsafe { mechanism.as_ref() }.map(Oid::bytes);
        let is_kerberos = [Oid::KERBEROS, Oid::KERBEROS_OF_WINDOWS]
            .iter()
            .any(|it| Some(it.bytes()) == mechanism);
        if !is_kerberos || flags & ANONYMOUS != 0 {
            return Err(Error::new(
                Cause::NotKerberos,
                "another mechanism, or an anonymous ticket",
            ));
        }
        // SAFETY: the context is established. Those pointers that are null are optional.
        library.call(|minor| unsafe {
            (library.gss_inquire_context)(
                minor,
                context.handle,
                null_mut(),
                &mut service.handle,
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        let (time, allowed_skew) = time_and_allowed_skew()?;
        Ok(Accepted {
            client: display(library, &client)?,
            service: display(library, &service)?,
            reply: reply.bytes().to_vec(),
            context: Context(context),
            tag: self.replay_cache.into_tag()?,
            time,
            allowed_skew,
        })
    }
}

impl Credential {
    /// The ticket of the user who runs this process, from `kinit`.
    ///
    /// # Errors
    /// If the library or the ticket is missing.
    pub fn of_user() -> Result<Self, Error> {
        Self::acquire(None, INITIATE, &[Oid::KERBEROS], &[])
    }

    /// A new ticket from the KDC, for a principal in a keytab. It exists only in memory, as long as this value.
    ///
    /// # Errors
    /// If the KDC does not answer, or refuses the principal or its key.
    pub fn from_keytab(keytab: &Path, principal: &str) -> Result<Self, Error> {
        let (keytab, cache) = (place("FILE", keytab)?, MemoryCache::new()?);
        let store = [(c"client_keytab", &*keytab), (c"ccache", &*cache.0)];
        let name = import(Service::Principal(principal))?;
        let owned = Self::acquire(Some(&name), INITIATE, &[Oid::KERBEROS], &store)?.owned;
        Ok(Self {
            owned,
            _cache: Some(cache),
        })
    }

    fn acquire(
        name: Option<&Owned>,
        usage: c_int,
        mechanisms: &[Oid],
        store: &[(&CStr, &CStr)],
    ) -> Result<Self, Error> {
        let library = library()?;
        let pairs: Vec<_> = store
            .iter()
            .map(|(key, value)| [key.as_ptr(), value.as_ptr()])
            .collect();
        let (mechanisms, store) = (Oids::new(mechanisms), Store::new(&pairs));
        let name = name.map_or(null_mut(), |it| it.handle);
        let mut owned = Owned::new(library.gss_release_cred);
        // SAFETY: the name is live or null. The sets and their strings outlive the call. The last two are optional.
        library.call(|minor| unsafe {
            (library.gss_acquire_cred_from)(
                minor,
                name,
                NO_TIME_LIMIT,
                &mechanisms,
                usage,
                &store,
                &mut owned.handle,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(Self {
            owned,
            _cache: None,
        })
    }

    /// Begins a login at a service. It may ask the KDC for a ticket.
    ///
    /// # Errors
    /// If the KDC does not answer or does not know the service, or the client's ticket has expired.
    pub fn request(&self, service: Service<'_>) -> Result<Request<'_>, Error> {
        let mut request = Request {
            token: Vec::new(),
            credential: self,
            service: import(service)?,
            context: Owned::new(delete_context),
        };
        request.token = request.step(&[], CONTINUE_NEEDED)?;
        Ok(request)
    }
}

/// A login that this process has begun.
pub struct Request<'a> {
    /// For the service.
    pub token: Vec<u8>,
    credential: &'a Credential,
    service: Owned,
    context: Owned,
}

impl Request<'_> {
    /// Checks that the reply comes from the service.
    ///
    /// # Errors
    /// If it does not.
    pub fn verify(mut self, reply: &[u8]) -> Result<(), Error> {
        self.step(reply, 0).map(drop)
    }

    fn step(&mut self, input: &[u8], expected: u32) -> Result<Vec<u8>, Error> {
        let (library, input, mut output) = (library()?, Input::new(input), Output::new());
        library.call(|minor| {
            // SAFETY: credential and name are live, and the context is null or that of the first step. The other
            // pointers are to live values. Those that are null are optional.
            let major = unsafe {
                (library.gss_init_sec_context)(
                    minor,
                    self.credential.owned.handle,
                    &mut self.context.handle,
                    self.service.handle,
                    &Oid::KERBEROS,
                    MUTUAL,
                    0,
                    null_mut(),
                    &input,
                    null_mut(),
                    &mut output,
                    null_mut(),
                    null_mut(),
                )
            };
            if major == expected { 0 } else { major }
        })?;
        Ok(output.bytes().to_vec())
    }
}

/// The name of a ticket cache in memory. The library keeps such a cache until somebody destroys it.
#[derive(Debug)]
struct MemoryCache(CString);

impl MemoryCache {
    fn new() -> Result<Self, Error> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let name = format!("libra-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        place("MEMORY", Path::new(&name)).map(Self)
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        let Ok(library) = library() else { return };
        let (mut context, mut cache) = (null_mut(), null_mut());
        // SAFETY: each object is used only after the call that creates it has succeeded, and is freed once.
        unsafe {
            if (library.krb5_init_context)(&mut context) == 0 {
                if (library.krb5_cc_resolve)(context, self.0.as_ptr(), &mut cache) == 0 {
                    (library.krb5_cc_destroy)(context, cache);
                }
                (library.krb5_free_context)(context);
            }
        }
    }
}

/// A keytab or a cache as the library names it: `KIND:path`.
fn place(kind: &str, path: &Path) -> Result<CString, Error> {
    let text = [kind.as_bytes(), b":", path.as_os_str().as_bytes()].concat();
    CString::new(text).map_err(|error| Error::new(Cause::Other, error))
}

fn import(service: Service<'_>) -> Result<Owned, Error> {
    let (text, kind) = match service {
        Service::AtHost(text) => (text, Oid::SERVICE_AT_HOST),
        Service::Principal(text) => (text, Oid::PRINCIPAL),
    };
    let (library, text) = (library()?, Input::new(text.as_bytes()));
    let mut name = Owned::new(library.gss_release_name);
    // SAFETY: the pointers are to live values, which the library copies.
    library.call(|minor| unsafe {
        (library.gss_import_name)(minor, &text, &kind, &mut name.handle)
    })?;
    Ok(name)
}

fn display(library: &Library, name: &Owned) -> Result<String, Error> {
    let mut text = Output::new();
    // SAFETY: the name is live, or null, which the library refuses. The last argument is optional.
    library.call(|minor| unsafe {
        (library.gss_display_name)(minor, name.handle, &mut text, null_mut())
    })?;
    String::from_utf8(text.bytes().to_vec()).map_err(|error| Error::new(Cause::NotKerberos, error))
}
