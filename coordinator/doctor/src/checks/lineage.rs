//! Checks whether the runs for OpenLineage reach their receiver.

use super::{Check, Facts, Findings, Severity};

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    let Some(lineage) = &facts.lineage else {
        return;
    };
    if !lineage.problem.is_empty() {
        findings.add(
            Check::Lineage,
            Severity::Warning,
            None,
            format!(
                "lineage is not sent: {}. Pending runs: {}",
                lineage.problem, lineage.unsent
            ),
            "start the OpenLineage receiver, and check libra.lineage on all nodes. Libra then sends the pending runs",
        );
    }
    if lineage.has_recent_loss {
        findings.add(
            Check::Lineage,
            Severity::Warning,
            None,
            format!(
                "the lineage of some runs was lost in the last 24 hours. Of all runs so far, {} were dropped and {} \
                 rejected by the receiver",
                lineage.dropped, lineage.rejected
            ),
            "the leader's log names the rejected runs. To drop fewer unsent runs, raise libra.history.statements",
        );
    }
}
