//! Whether a statement has changed data, and how error messages say that.

use crate::registry::{SqlEffects, StatementRecord, StatementState, Written};
use crate::sql::unclassified;

impl Written {
    /// The value as the APIs write it. Empty if it is unspecified.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "",
            Self::Yes => "yes",
            Self::No => "no",
            Self::Unknown => "unknown",
        }
    }

    /// The sentence for an error message. Programs look for the words in its parentheses.
    pub fn sentence(self) -> Option<&'static str> {
        match self {
            Self::Unspecified => None,
            Self::Yes => {
                Some("The statement ran to completion, so do not run it again (written: yes).")
            }
            Self::No => Some("The statement has changed no data (written: no)."),
            Self::Unknown => Some(
                "The statement may have changed data, so check before you run it again (written: unknown).",
            ),
        }
    }

    /// The message, with [`Self::sentence`] as its last line. For protocols that have no field for the value.
    pub fn appended_to(self, message: &str) -> String {
        match self.sentence() {
            Some(sentence) => format!("{}\n{sentence}", message.trim_end()),
            None => message.to_owned(),
        }
    }
}

impl StatementRecord {
    /// What the statement's text can do. The answer is the same in all builds, so `apply` can use it.
    pub fn sql_effects(&self) -> SqlEffects {
        self.effects
            .unwrap_or_else(|| unclassified::effects(&self.code))
    }

    /// Whether the statement can change tables, files or the catalog. True in doubt.
    pub fn can_write(&self) -> bool {
        !self.is_query()
            && (self.has_unknown_kind || self.has_plan_around_sql() || self.sql_effects().can_write)
    }

    /// Whether a client has sent a plan that does more than its SQL text, for example write the selected rows.
    pub fn has_plan_around_sql(&self) -> bool {
        self.forwarded.is_some() && self.description.is_some()
    }

    /// The value of `written`: `known` if the statement can write, and otherwise unspecified.
    pub fn written_if_it_can(&self, known: Written) -> Written {
        if self.can_write() {
            known
        } else {
            Written::Unspecified
        }
    }

    /// Whether the statement has failed or was cancelled, and has certainly changed no data.
    pub fn has_written_nothing(&self) -> bool {
        matches!(
            self.state(),
            StatementState::Failed | StatementState::Cancelled
        ) && matches!(self.written(), Written::No | Written::Unspecified)
    }
}
