//! Checks that Spark never ran more statements at once than there are slots, and that all slots are
//! still usable at the end of the run. All clients are one user, so only statements whose directive
//! makes them look small can use the express slots.

use super::{Class, Violation};
use crate::evidence::{Evidence, Executions};

/// Default of `libra.scheduler.express-slots`.
const EXPRESS_SLOTS: usize = 4;

pub(super) fn check(evidence: &Evidence) -> Vec<Violation> {
    let mut violations = Vec::new();
    let slots = evidence.slots;
    let mut check = |what: &str, express_slots: usize, is_counted: fn(&str) -> bool| {
        let all = evidence.executions.0.iter();
        let counted = all.filter(|it| is_counted(&it.text)).cloned();
        let most = Executions(counted.collect()).most_at_once();
        if most > slots + express_slots {
            let text =
                format!("{most} ran at once on {slots} slots and {express_slots} for {what}");
            violations.push(Violation::new(Class::Slots, None, text));
        }
    };
    let of_long_ones = EXPRESS_SLOTS / 2;
    check("ordinary statements", 0, |text| !looks_small(text));
    check("those that gave up", of_long_ones, |text| {
        !looks_small(text) || text.contains("gives_up")
    });
    // A small statement that a fault has delayed counts as long, and others take its place.
    check("small ones", EXPRESS_SLOTS + of_long_ones, |_| true);
    if let Some(Err(why)) = &evidence.slots_whole {
        violations.push(Violation::new(Class::Slots, None, why.clone()));
    }
    violations
}

fn looks_small(text: &str) -> bool {
    text.contains("probe=small")
}
