//! One test suite for the stub and for real Spark, which keeps the stub's behaviour equal to
//! Spark's.
//!
//! A [`Scenario`] tests one fact about Spark Connect, over the raw protocol, against a [`Target`].
//! [`run`] runs all scenarios that the target supports and reports all failures together. If stub
//! and Spark differ, Spark is right.
//!
//! Scenarios with [`Needs::ShortTimeouts`] need a server with the settings [`SHORT_CONFS`].
//!
//! **Invariant:** scenarios use the network protocol only, never the internals of a server.

/// A table of scenarios. Each row has the function, what it needs if that is more than nothing, and the fact.
macro_rules! scenarios {
    ($($play:ident $(needs $needs:ident)?: $name:literal,)*) => {
        &[$(Scenario {
            name: $name,
            needs: scenarios!(@needs $($needs)?),
            play: |target| Box::pin($play(target)),
        }),*]
    };
    (@needs) => { super::Needs::Nothing };
    (@needs $needs:ident) => { super::Needs::$needs };
}

mod commands;
mod errors;
mod failover;
pub mod probe;
pub mod reading;
mod replay;
mod sessions;
mod statements;
mod target;
mod timeouts;

use std::time::Duration;

use anyhow::{Result, bail};
use futures::StreamExt;
use futures::future::BoxFuture;

pub use target::{SHORT_CONFS, Target, short_settings};

/// Time limit of a scenario.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(120);

/// Number of scenarios that run in parallel.
const PARALLEL_SCENARIOS: usize = 4;

/// Duration of statements that must still be running during a few other calls, in ms.
const RUNS_ON: u64 = 5_000;

/// Duration of statements that a scenario stops before their end, in ms.
const UNTIL_STOPPED: u64 = 20_000;

/// Requirement of a scenario on the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Spark Connect with Spark's defaults.
    Nothing,
    /// The settings [`SHORT_CONFS`].
    ShortTimeouts,
    /// A driver that can be killed and restarted.
    Restart,
}

type Play = for<'a> fn(&'a Target) -> BoxFuture<'a, Result<()>>;

/// A test of one fact about Spark Connect.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// The fact.
    pub name: &'static str,
    /// Requirement on the server.
    pub needs: Needs,
    play: Play,
}

/// All scenarios.
fn scenarios() -> Vec<Scenario> {
    [
        sessions::SCENARIOS,
        statements::SCENARIOS,
        commands::SCENARIOS,
        errors::SCENARIOS,
        replay::SCENARIOS,
        failover::SCENARIOS,
        timeouts::SCENARIOS,
    ]
    .concat()
}

/// Runs all scenarios whose requirements are in `offered`. Scenarios that restart the server run
/// one by one, the others in parallel.
///
/// # Errors
/// If scenarios fail. The error lists them with the reasons.
///
/// # Cancel safety
/// Dropping the future leaves sessions on the server, nothing else.
pub async fn run(target: &Target, offered: &[Needs]) -> Result<()> {
    let (sequential, parallel): (Vec<_>, Vec<_>) = scenarios()
        .into_iter()
        .filter(|scenario| offered.contains(&scenario.needs))
        .partition(|scenario| scenario.needs == Needs::Restart);
    let played = sequential.len() + parallel.len();
    let mut failures: Vec<String> = futures::stream::iter(parallel)
        .map(|scenario| play(target, scenario))
        .buffer_unordered(PARALLEL_SCENARIOS)
        .filter_map(std::future::ready)
        .collect()
        .await;
    for scenario in sequential {
        failures.extend(play(target, scenario).await);
    }
    if !failures.is_empty() {
        let failed = failures.len();
        bail!(
            "{failed} of {played} scenarios failed:{}",
            failures.concat()
        );
    }
    Ok(())
}

/// Runs a scenario. Returns the error text if it fails.
async fn play(target: &Target, scenario: Scenario) -> Option<String> {
    let reason = match tokio::time::timeout(SCENARIO_TIMEOUT, (scenario.play)(target)).await {
        Ok(Ok(())) => return None,
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => format!("not done within {SCENARIO_TIMEOUT:?}"),
    };
    Some(format!("\n- {}: {reason}", scenario.name))
}
