//! The loop of the scenarios: clients repeat their step while faults are injected. Then the scenario runs its checkers.
//!
//! **Invariant:** after each burst of faults, each client begins and completes a step. So a run on a busy machine takes
//! longer, but does not see less.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::future::{try_join, try_join_all};
use tokio::time::timeout;

use crate::harness::until;
use crate::report::Report;
use crate::rng::Rng;

/// Long, because a step can wait for several JVMs to start.
const STEP_WITHIN: Duration = Duration::from_secs(600);

/// A user who works during the faults.
pub(crate) trait Client {
    /// Does one piece of work, such as a write, and records the outcome. An error ends the run.
    async fn step(&mut self, report: &mut Report) -> Result<()>;
}

/// The size of a run.
pub(crate) struct FaultLoop {
    /// The faults use stream 0 of this seed.
    pub(crate) seed: u64,
    /// Number of faults.
    pub(crate) faults: usize,
    /// So many faults follow each other without a wait for the clients. Above 1, faults also hit the recovery.
    pub(crate) burst: usize,
}

impl FaultLoop {
    /// Runs the clients and the faults. `fault` gets its number from 0, injects and heals one fault, and returns its name.
    /// The report counts it as `faults: NAME`.
    ///
    /// # Errors
    /// If a step or a fault fails. The report keeps what the clients have recorded.
    pub(crate) async fn run(
        &self,
        clients: &mut [impl Client],
        mut fault: impl AsyncFnMut(usize, &mut Rng) -> Result<String>,
        report: &mut Report,
    ) -> Result<()> {
        let steps = vec![Cell::new(0); clients.len()];
        let mut records: Vec<_> = clients.iter().map(|_| Report::default()).collect();
        let has_ended = Cell::new(false);
        let working = clients.iter_mut().zip(&mut records).zip(&steps);
        let working =
            working.map(|((client, record), steps)| work(client, record, steps, &has_ended));
        let injecting = async {
            let mut rng = Rng::new(self.seed, 0);
            until_more_steps(&steps, 1).await?;
            for turn in 0..self.faults {
                let name = Box::pin(fault(turn, &mut rng)).await;
                let name = name.with_context(|| format!("fault {turn}"))?;
                report.add(format!("faults: {name}"), 1);
                if (turn + 1).is_multiple_of(self.burst) || turn + 1 == self.faults {
                    // The first of the two may have begun before the fault.
                    until_more_steps(&steps, 2).await?;
                }
            }
            has_ended.set(true);
            anyhow::Ok(())
        };
        let outcome = try_join(try_join_all(working), injecting).await;
        for record in records {
            report.merge(record);
        }
        outcome.map(drop)
    }
}

async fn work(
    client: &mut impl Client,
    record: &mut Report,
    steps: &Cell<usize>,
    has_ended: &Cell<bool>,
) -> Result<()> {
    while !has_ended.get() {
        let step = timeout(STEP_WITHIN, Box::pin(client.step(record))).await;
        step.context("the step of a client has not ended")??;
        steps.set(steps.get() + 1);
    }
    Ok(())
}

async fn until_more_steps(steps: &[Cell<usize>], more: usize) -> Result<()> {
    let wanted: Vec<_> = steps.iter().map(|it| it.get() + more).collect();
    until("each client to go on", 2 * STEP_WITHIN, || async {
        Ok(steps
            .iter()
            .zip(&wanted)
            .all(|(it, wanted)| it.get() >= *wanted))
    })
    .await
}
