//! `libra admin doctor`: checks all nodes, and describes each problem with advice.
//!
//! Exit codes: 0 no problems (notes are allowed), 1 warnings or problems, 2 the check failed.
//!
//! [`gather`] collects facts, [`libra_doctor`] derives findings from them, [`report`] shows the findings.
//!
//! **Invariant:** the command only reads.

mod gather;
mod report;

use std::time::Duration;

use crate::admin::client::Client;
use crate::admin::error::AdminError;
use crate::output::{Sink, watch};
use crate::report::Failure;
use crate::{EXIT_FAILED, EXIT_USAGE};

pub(super) use libra_doctor::Check;
use report::Report;

/// Runs all checks except `ignored`, and shows the findings. Repeats this at the interval `every`; `None` = once.
pub(super) async fn doctor(
    client: &mut Client,
    sink: &Sink,
    ignored: &[Check],
    every: Option<Duration>,
) -> Result<(), Failure> {
    let mut is_healthy = true;
    let shown: Result<(), AdminError> = watch(sink, every, "libra admin doctor", async || {
        let report = check_cluster(client, ignored).await?;
        is_healthy = report.is_healthy();
        Ok(report)
    })
    .await;
    match shown {
        Ok(()) if is_healthy => Ok(()),
        Ok(()) => Err(Failure::silent(EXIT_FAILED)),
        Err(error) if error.is_broken_pipe() => Ok(()),
        Err(error) => {
            let next = error.next_step();
            Err(Failure::with_advice(EXIT_USAGE, &error, next.as_deref()))
        }
    }
}

async fn check_cluster(client: &mut Client, ignored: &[Check]) -> Result<Report, AdminError> {
    let facts = gather::gather(client).await?;
    let findings = libra_doctor::evaluate(&facts);
    Ok(Report::new(&facts, findings, ignored))
}
