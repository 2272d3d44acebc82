//! Checks whether the runs for OpenLineage reach their receiver.

use super::{Check, Facts, Findings, Severity};

pub(super) fn judge(facts: &Facts, findings: &mut Findings) {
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
            "start the receiver, and check libra.lineage on all nodes. The runs are then sent",
        );
    }
    if lineage.has_recent_loss {
        findings.add(
            Check::Lineage,
            Severity::Warning,
            None,
            format!(
                "the lineage of some runs was lost in the last 24 hours. In total, {} were dropped and {} rejected",
                lineage.dropped, lineage.rejected
            ),
            "the leader's log names the rejected runs. Raise libra.history.statements to keep more pending runs",
        );
    }
}
