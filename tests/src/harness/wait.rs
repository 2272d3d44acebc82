//! Waits for conditions, with a deadline.
//!
//! **Invariant:** the test suites sleep only here: between two checks of a condition, or for a
//! fixed time.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The pause between two checks of a condition is a tenth of the wait so far, within these limits. Most checks are
/// requests, which take processor time from the servers that the test waits for.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// Calls `check` repeatedly until it returns a value.
///
/// # Errors
/// If `check` fails, or it takes longer than `limit`. The error names `what` was expected.
pub async fn until_some<T, F, Fut>(what: &str, limit: Duration, mut check: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Option<T>>>,
{
    let began = Instant::now();
    loop {
        if let Some(found) = check().await? {
            return Ok(found);
        }
        if began.elapsed() >= limit {
            bail!("waited {limit:?} in vain: {what}");
        }
        tokio::time::sleep((began.elapsed() / 10).clamp(MIN_PAUSE, MAX_PAUSE)).await;
    }
}

/// Calls `check` repeatedly until it returns true.
///
/// # Errors
/// As [`until_some`].
pub async fn until<F, Fut>(what: &str, limit: Duration, mut check: F) -> Result<()>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<bool>>,
{
    until_some(what, limit, || {
        let seen = check();
        async { Ok(seen.await?.then_some(())) }
    })
    .await
}

/// Sleeps, for tests that depend on time itself.
pub async fn sleep_for(time: Duration) {
    tokio::time::sleep(time).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_that_times_out_reports_its_condition() {
        let mut looks = 0;
        until("third look", Duration::from_secs(1), || {
            looks += 1;
            let seen = looks == 3;
            async move { Ok(seen) }
        })
        .await
        .unwrap();
        assert_eq!(looks, 3);

        let error = until("the moon", Duration::from_secs(1), || async { Ok(false) })
            .await
            .unwrap_err();
        assert!(error.to_string().contains("the moon"), "{error}");
    }
}
