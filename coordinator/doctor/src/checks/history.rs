//! Checks whether the query history reaches back as far as `libra.history.days` says.

use super::{Check, Facts, Findings, Severity};

const DAY_MS: f64 = 86_400_000.0;
/// The history may be this much shorter, because the number of statements varies from day to day.
const TOLERANCE: f64 = 0.95;

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    // All nodes keep the same statements.
    let mut diagnoses = facts.diagnosed().map(|(_, it)| it);
    let Some((history, now_ms)) =
        diagnoses.find_map(|it| Some((it.full_history?, it.wall_clock_ms)))
    else {
        return;
    };
    let [kept, wanted] = [history.oldest_ms, history.wanted_since_ms]
        .map(|since_ms| now_ms.saturating_sub(since_ms).max(1) as f64 / DAY_MS);
    if kept >= TOLERANCE * wanted {
        return;
    }
    let statements = history.statements;
    let needed = (f64::from(statements) * wanted / kept).min(1e9);
    findings.add(
        Check::Limits,
        Severity::Warning,
        None,
        format!(
            "the query history keeps only {kept:.1} of its {wanted:.0} days, because it is limited to {statements} statements"
        ),
        format!(
            "raise the limit, which needs about {:.1} GiB of disk on each node: libra admin settings set \
             history.statements {needed:.0}; or lower history.days",
            needed / f64::from(1 << 20)
        ),
    );
}
