//! Proves that the checkers work: with one safety check turned off, a run must be found to break a
//! guarantee.
//!
//! Needs a build with the feature `safety-switches`, which `failpoints` includes.
//!
//! **Invariant:** "not found out" and "not run" are reported as such. Neither is a proof.

use std::collections::BTreeSet;
use std::io::{self, Write as _};

use anyhow::{Result, ensure};

use super::fault::Need;
use super::options::Options;
use super::{Fault, Session};
use crate::checkers::Verdict;
use crate::report::Report;

/// One safety check to turn off, a fault that needs it, and the number of runs and injections
/// within which the checkers must detect that.
struct Case {
    off: &'static str,
    fault: Fault,
    injections: usize,
    runs: usize,
}

const fn case(off: &'static str, fault: Fault, injections: usize, runs: usize) -> Case {
    Case {
        off,
        fault,
        injections,
        runs,
    }
}

/// With one slot, any two concurrent statements exceed the limit. A slow machine rarely runs many at once.
const SCARCE_SLOTS: u64 = 1;

/// Name of the case without fsync. All other names are safety checks of the coordinator.
const FSYNC: &str = "fsync";

const CASES: &[Case] = &[
    case(FSYNC, Fault::PowerCutAll, 2, 2),
    case("sync-before-ack", Fault::PowerCutAll, 4, 3),
    case("replicas-before-end", Fault::DiskLoss, 4, 3),
    case("read-index", Fault::LeaderKill, 2, 2),
    case("operation-id-first", Fault::OwnerKill, 5, 3),
    case("monotonic-lease", Fault::ClockCut, 4, 3),
    case("quorum-renewal", Fault::RaftCut, 5, 3),
    case("epoch-check", Fault::SessionMoves, 3, 3),
    case("slot-check", Fault::OwnerKill, 2, 2),
];

impl Session {
    /// Turns off the safety checks in `only`, or all, one after another. The checkers must detect
    /// each within `runs` runs; `None` stands for the number in its case.
    ///
    /// # Errors
    /// If a name is unknown, or the output cannot be written.
    pub async fn prove(
        &self,
        options: &Options,
        only: &[String],
        runs: Option<usize>,
        report: &mut Report,
    ) -> Result<()> {
        let known: Vec<&str> = CASES.iter().map(|case| case.off).collect();
        for name in only {
            ensure!(
                known.contains(&name.as_str()),
                "--only {name}: it must be one of {known:?}"
            );
        }
        let wanted = |case: &&Case| only.is_empty() || only.iter().any(|name| name == case.off);
        for case in CASES.iter().filter(wanted) {
            let name = format!("{} off, {}", case.off, case.fault);
            let mut missing = super::draw::hindrance(case.fault, &self.place, false);
            if case.off == FSYNC {
                missing = missing.or(self.place.lacks(Need::Program("eatmydata"), false));
            }
            if let Some(why) = missing {
                report.inconclusive(format!("{name}: not run: {why}"));
                continue;
            }
            match self.detect(options, case, runs.unwrap_or(case.runs)).await {
                Ok(how) => {
                    writeln!(io::stdout(), "{name}: {how}")?;
                    report.add(format!("detected: {name}"), 1);
                }
                Err(why) => report.broken(format!("{name}: {why}")),
            }
        }
        Ok(())
    }

    /// Runs a case until the checkers detect it. Says how they did, or how the last run ended.
    async fn detect(&self, options: &Options, case: &Case, runs: usize) -> Result<String, String> {
        let mut options = options.clone();
        options.injections = case.injections;
        if case.off == "slot-check" {
            options.slots = Some(SCARCE_SLOTS);
        }
        options.report = options.report.join(format!("without-{}", case.off));
        if case.off == FSYNC {
            options.no_fsync = true;
        } else {
            options.safety_off = Some(case.off.to_owned());
        }
        let mut last = String::new();
        for run in 1..=runs {
            let seed = options.seed.wrapping_add(run as u64 - 1);
            last = match self.row(case.fault, &options, seed).await {
                Ok(row) if row.verdict == Verdict::Violated => {
                    let classes: BTreeSet<_> = row.violations.iter().map(|it| it.class).collect();
                    return Ok(format!("found out in run {run} of {runs}, as {classes:?}"));
                }
                Ok(row) => row.verdict.to_string(),
                Err(error) => format!("{error:#}"),
            };
        }
        Err(format!("NOT found out in {runs} runs; the last: {last}"))
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::safety::Safety;

    use super::*;

    #[test]
    fn every_safety_check_has_a_case_that_detects_its_absence() {
        // The stub of `cluster` has no guarded writes, and always comes back. The simulation notices these, and it alone
        // can make the leader's checks late.
        let of_simulation = [
            Safety::WriteGate,
            Safety::CommitBarrier,
            Safety::UnopenedMove,
            Safety::OneExcuse,
        ];
        // `libra-chaos coordinator-cache --without-rules` notices these.
        let of_cache = [
            Safety::RevisionAtEnd,
            Safety::BatchIsWriter,
            Safety::ReassignOwnedIsWriter,
            Safety::SessionReport,
            Safety::ReplicatedRevision,
        ];
        let is_elsewhere = |it: &Safety| of_simulation.contains(it) || of_cache.contains(it);
        for safety in Safety::ALL.into_iter().filter(|it| !is_elsewhere(it)) {
            let name = safety.name();
            assert!(CASES.iter().any(|case| case.off == name), "{name}");
        }
    }
}
