//! The switches for safety mechanisms, in builds with the feature `safety-switches`.

use std::env;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use thiserror::Error;

use super::Safety;

/// The environment variable that lists the safety mechanisms to turn off, separated by commas.
pub const VARIABLE: &str = "SAFETY_OFF";

/// The safety mechanisms that are off, one bit for each.
static OFF: AtomicU32 = AtomicU32::new(0);

/// Milliseconds by which a test has set back the wall clock.
static SET_BACK_MS: AtomicU64 = AtomicU64::new(0);

/// Milliseconds by which a test delays each check of the failure detector.
static TICK_DELAY_MS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{VARIABLE} names `{name}`, which is none of {}", allowed())]
pub struct UnknownSafety {
    pub name: String,
}

/// Whether the safety mechanism is off.
pub fn is_off(safety: Safety) -> bool {
    // Relaxed is enough: the flag publishes no other data.
    OFF.load(Ordering::Relaxed) & bit(safety) != 0
}

/// Turns off these safety mechanisms for the whole process, until it ends.
pub fn turn_off(set: &[Safety]) {
    let bits = set.iter().fold(0, |bits, safety| bits | bit(*safety));
    OFF.fetch_or(bits, Ordering::Relaxed);
}

/// Pretends that the wall clock was set back by this duration. Has an effect only while [`Safety::MonotonicLease`] is
/// off: the lease is then measured by the wall clock.
pub fn set_wall_clock_back(by: Duration) {
    let ms = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
    SET_BACK_MS.store(ms, Ordering::Relaxed);
}

/// The duration by which a test has set back the wall clock.
pub fn wall_clock_is_back_by() -> Duration {
    Duration::from_millis(SET_BACK_MS.load(Ordering::Relaxed))
}

/// Delays each further check of the failure detector, as a busy machine does.
pub fn set_tick_delay(delay: Duration) {
    let ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
    TICK_DELAY_MS.store(ms, Ordering::Relaxed);
}

/// By how much the failure detector's next check is late; `None` if it is on time.
pub fn tick_delay() -> Option<Duration> {
    let ms = TICK_DELAY_MS.load(Ordering::Relaxed);
    (ms != 0).then(|| Duration::from_millis(ms))
}

/// Turns off the safety mechanisms that the environment variable [`VARIABLE`] lists, and returns them. Returns an
/// empty list if the variable is not set.
///
/// # Errors
/// If a name is unknown. Then no mechanism is turned off.
pub fn from_environment() -> Result<Vec<Safety>, UnknownSafety> {
    let value = env::var_os(VARIABLE).unwrap_or_default();
    let set = parse(&value.to_string_lossy())?;
    turn_off(&set);
    Ok(set)
}

/// Parses names of safety mechanisms, separated by commas. Spaces around a name are ignored.
pub fn parse(names: &str) -> Result<Vec<Safety>, UnknownSafety> {
    let names = names.split(',').map(str::trim);
    let named = names.filter(|name| !name.is_empty()).map(|name| {
        let unknown = || UnknownSafety {
            name: name.to_owned(),
        };
        Safety::from_name(name).ok_or_else(unknown)
    });
    named.collect()
}

fn bit(safety: Safety) -> u32 {
    1 << safety as u8
}

fn allowed() -> String {
    Safety::ALL.map(Safety::name).join(", ")
}
