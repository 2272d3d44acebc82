//! Cases for policies, Ranger and the receiver of lineage.

use libra_proto::admin::{LineageStatus, RangerStatus};

use super::{Facts, Row};
use crate::judge::Check::{Lineage, Policies};
use crate::judge::Severity::{Note, Problem, Warning};

/// Switches Ranger on, with a copy of this age.
fn ranger(facts: &mut Facts, age_ms: Option<u64>) -> &mut RangerStatus {
    facts
        .policies
        .get_or_insert_default()
        .ranger
        .insert(RangerStatus {
            age_ms,
            ..RangerStatus::default()
        })
}

pub(super) const ROWS: &[Row] = &[
    (
        "ways around policies",
        |facts| {
            let status = facts.policies.get_or_insert_default();
            status.with_code = vec!["bob".to_owned(), "group etl".to_owned()];
            status.with_path = vec!["everyone".to_owned()];
        },
        &[
            (Policies, Warning, None, "PATH"),
            (Policies, Note, None, "bob and group etl"),
        ],
    ),
    (
        "a fresh copy",
        |facts| _ = ranger(facts, Some(360_000)),
        &[],
    ),
    (
        "no copy",
        |facts| _ = ranger(facts, None),
        &[(Policies, Problem, None, "allows nothing")],
    ),
    (
        "a failed poll",
        |facts| ranger(facts, Some(1_000)).error = "refused".to_owned(),
        &[(Policies, Warning, None, "has failed: refused")],
    ),
    (
        "an old copy",
        |facts| _ = ranger(facts, Some(901_000)),
        &[(Policies, Problem, None, "901 s ago")],
    ),
    (
        "a node without Ranger",
        |facts| ranger(facts, Some(0)).differing_nodes = vec![3],
        &[(Policies, Warning, None, "or none: 3")],
    ),
    (
        "Ranger only reports",
        |facts| ranger(facts, Some(0)).only_reports = true,
        &[(Policies, Warning, None, "refuse nothing")],
    ),
    (
        "lineage waits, and has lost runs",
        |facts| {
            facts.lineage = Some(LineageStatus {
                problem: "refused".to_owned(),
                has_recent_loss: true,
                ..LineageStatus::default()
            });
        },
        &[
            (Lineage, Warning, None, "not sent: refused"),
            (Lineage, Warning, None, "has lost runs"),
        ],
    ),
];
