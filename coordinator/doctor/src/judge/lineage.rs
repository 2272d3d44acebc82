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
                "lineage is not sent: {}. Runs that wait: {}",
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
                "lineage has lost runs in the last 24 hours. In all, {} were dropped and {} rejected",
                lineage.dropped, lineage.rejected
            ),
            "the leader's log names the rejected ones. A higher libra.history.statements lets more runs wait",
        );
    }
}
