//! Identifies an accepted token, so that the caller can refuse its replays.
//!
//! The library's replay cache is a file of one machine, but a cluster needs a common one. So each login gets an empty
//! file, and the tag that the library writes there identifies the token. A hash of the token is not enough, because
//! parts of a token are not signed.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::ptr::null_mut;
use std::time::Duration;

use crate::error::{Cause, Error};
use crate::library::library;

/// See "Replay cache file format" in MIT's documentation: a seed, then records of a tag and a time. Unused ones are zero.
const SEED_BYTES: usize = 16;
const RECORD_BYTES: usize = 16;
const TAG_BYTES: usize = 12;

/// A replay cache without a name in the file system.
#[derive(Debug)]
pub(crate) struct EmptyCache(File);

impl EmptyCache {
    pub(crate) fn new(directory: &Path) -> Result<Self, Error> {
        let failed = |error| Error::new(Cause::Other, format!("{}: {error}", directory.display()));
        tempfile::tempfile_in(directory).map(Self).map_err(failed)
    }

    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    /// Reads the tag of the accepted token. Fails unless the cache has exactly one record.
    pub(crate) fn into_tag(mut self) -> Result<Vec<u8>, Error> {
        let mut content = Vec::new();
        let read = self.0.read_to_end(&mut content);
        read.map_err(|error| Error::new(Cause::Other, error))?;
        let (records, _) = content.get(SEED_BYTES..).unwrap_or_default().as_chunks();
        let mut used = records.iter().filter(|it| **it != [0; RECORD_BYTES]);
        match (used.next(), used.next()) {
            (Some(record), None) => Ok(record[..TAG_BYTES].to_vec()),
            _ => Err(Error::new(
                Cause::Other,
                "the library's replay cache has an unknown format",
            )),
        }
    }
}

/// Returns the library's time since the Unix epoch, and `clockskew` of `krb5.conf`. The library has no getter for the
/// skew, so this searches for the oldest time that the library accepts.
pub(crate) fn time_and_allowed_skew() -> Result<(Duration, Duration), Error> {
    let (library, mut context, mut now) = (library()?, null_mut(), 0);
    // SAFETY: the pointer is to a live value.
    if unsafe { (library.krb5_init_context)(&mut context) } != 0 {
        return Err(Error::new(Cause::Other, "krb5.conf cannot be read"));
    }
    let mut seconds: i32 = 0;
    // SAFETY: the context is live until it is freed, once.
    unsafe {
        (library.krb5_timeofday)(context, &mut now);
        for step in (0..30).rev().map(|bit| 1 << bit) {
            if (library.krb5_check_clockskew)(context, now.wrapping_sub(seconds + step)) == 0 {
                seconds += step;
            }
        }
        (library.krb5_free_context)(context);
    }
    let duration = |seconds: i32| Duration::from_secs(seconds.cast_unsigned().into());
    Ok((duration(now), duration(seconds)))
}
