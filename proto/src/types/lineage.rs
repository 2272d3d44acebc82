//! The runs for OpenLineage, and the tag by which a client names their parent.

use std::sync::Arc;

use crate::registry::{BatchRecord, LifecycleChange, LineageProgress, StatementRecord};

/// A tag with this prefix names the parent run. The rest has the form of Airflow's macro `lineage_parent_id`.
pub const PARENT_TAG: &str = "openlineage-parent:";
const MAX_PARENT_CHARS: usize = 512;

/// An ended statement or batch that has read or written tables.
#[derive(Debug, Clone, PartialEq)]
pub enum LineageRun {
    Statement(Arc<StatementRecord>),
    Batch(Arc<BatchRecord>),
}

impl LineageRun {
    /// The run's position in the order in which runs are sent, from 1.
    pub fn number(&self) -> u64 {
        match self {
            Self::Statement(it) => it.lineage_number,
            Self::Batch(it) => it.lineage_number,
        }
    }
}

impl LifecycleChange {
    /// Whether OpenLineage knows this kind of change. The check is needed because a batch can report any text.
    pub fn has_known_kind(&self) -> bool {
        ["ALTER", "CREATE", "DROP", "OVERWRITE", "RENAME", "TRUNCATE"].contains(&self.kind.as_str())
    }
}

impl LineageProgress {
    /// Number of runs that are neither delivered nor lost.
    pub fn unsent(&self) -> u64 {
        self.last_number.saturating_sub(self.position)
    }
}

/// The run of another tool, such as a task of Airflow, that has submitted a statement or a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParentRun<'a> {
    pub namespace: &'a str,
    pub job: &'a str,
    /// A UUID with hyphens.
    pub run_id: &'a str,
}

impl<'a> ParentRun<'a> {
    /// The form of the tag, for error messages.
    pub const FORM: &'static str =
        "`openlineage-parent:NAMESPACE/JOB/UUID`, with at most 512 characters";

    /// Reads a tag. `None` if it does not have the [form](Self::FORM). Only the namespace may contain slashes.
    pub fn of_tag(tag: &'a str) -> Option<Self> {
        let (rest, run_id) = tag.strip_prefix(PARENT_TAG)?.rsplit_once('/')?;
        let (namespace, job) = rest.rsplit_once('/')?;
        let is_valid = run_id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && run_id.chars().all(|it| it == '-' || it.is_ascii_hexdigit())
            && !namespace.is_empty()
            && !job.is_empty()
            && !tag.contains(char::is_control)
            && tag.chars().count() <= MAX_PARENT_CHARS;
        is_valid.then_some(Self {
            namespace,
            job,
            run_id,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parent_run_tag_parses_only_if_well_formed() {
        let id = "01936f5e-1111-7000-8000-000000000001";
        let parse = |rest: String| {
            let tag = format!("{PARENT_TAG}{rest}");
            ParentRun::of_tag(&tag).map(|it| format!("{} {} {}", it.namespace, it.job, it.run_id))
        };
        assert_eq!(
            parse(format!("airflow://prod/dag.task/{id}")),
            Some(format!("airflow://prod dag.task {id}"))
        );
        for bad in [
            "a/b/17".to_owned(),
            format!("b/{id}"),
            format!("/b/{id}"),
            format!("a//{id}"),
            format!("a/b\0/{id}"),
            format!("a/{}/{id}", "b".repeat(MAX_PARENT_CHARS)),
        ] {
            assert_eq!(parse(bad), None);
        }
    }
}
