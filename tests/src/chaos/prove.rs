//! Proves that the checkers work: with one safety check turned off, a run must be found to break a
//! promise.
//!
//! Needs a build with the feature `safety-switches`, which `failpoints` includes.
//!
//! **Invariant:** "not found out" and "not run" are reported as such. Neither is a proof.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};

use super::options::Options;
use super::place::Place;
use super::report::Row;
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
    /// Number of slots, if the default would hide the missing check.
    slots: Option<u64>,
}

/// Few slots: the clients need sometimes more, sometimes fewer.
const SCARCE_SLOTS: u64 = 4;

/// Name of the case without fsync. All other names are safety checks of the coordinator.
const FSYNC: &str = "fsync";

const CASES: &[Case] = &[
    Case {
        off: FSYNC,
        fault: Fault::PowerCutAll,
        injections: 2,
        runs: 2,
        slots: None,
    },
    Case {
        off: "sync-before-ack",
        fault: Fault::PowerCutAll,
        injections: 4,
        runs: 3,
        slots: None,
    },
    Case {
        off: "copies-before-end",
        fault: Fault::DiskLoss,
        injections: 4,
        runs: 3,
        slots: None,
    },
    Case {
        off: "read-index",
        fault: Fault::LeaderKill,
        injections: 2,
        runs: 2,
        slots: None,
    },
    Case {
        off: "operation-id-first",
        fault: Fault::OwnerKill,
        injections: 5,
        runs: 3,
        slots: None,
    },
    Case {
        off: "monotonic-lease",
        fault: Fault::ClockCut,
        injections: 4,
        runs: 3,
        slots: None,
    },
    Case {
        off: "quorum-renewal",
        fault: Fault::RaftCut,
        injections: 5,
        runs: 3,
        slots: None,
    },
    Case {
        off: "epoch-check",
        fault: Fault::SessionMoves,
        injections: 3,
        runs: 3,
        slots: None,
    },
    Case {
        off: "slot-referee",
        fault: Fault::OwnerKill,
        injections: 2,
        runs: 2,
        slots: Some(SCARCE_SLOTS),
    },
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
            if let Some(why) = missing(case, &self.place) {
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
        options.slots = case.slots.or(options.slots);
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
                    let checks = seen_by(&row).join(", ");
                    return Ok(format!("found out in run {run} of {runs}, by {checks}"));
                }
                Ok(row) => row.verdict.to_string(),
                Err(error) => format!("{error:#}"),
            };
        }
        Err(format!("NOT found out in {runs} runs; the last: {last}"))
    }
}

fn seen_by(row: &Row) -> Vec<String> {
    let broken = row.findings.iter();
    let broken = broken.filter(|finding| finding.verdict == Verdict::Violated);
    broken.map(|finding| finding.check.to_string()).collect()
}

fn missing(case: &Case, place: &Place) -> Option<String> {
    let here = super::draw::hindrance(case.fault, place, false);
    let tool = || {
        let gone = case.off == FSYNC && !super::place::tool::exists("eatmydata");
        gone.then(|| "eatmydata is not installed".to_owned())
    };
    here.or_else(tool)
}

#[cfg(test)]
mod tests {
    use libra_proto::safety::Safety;

    use super::*;

    #[test]
    fn every_safety_has_a_case_that_finds_it_out() {
        for safety in Safety::ALL {
            let name = safety.name();
            assert!(CASES.iter().any(|case| case.off == name), "{name}");
        }
    }
}
