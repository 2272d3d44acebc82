//! Row filters, column masks and hidden columns, in the words of the SQL statement `CREATE POLICY`.

use super::grants::EVERYONE;
use crate::registry::{Grant, ObjectKind, Policy, PolicyAction, PolicyKind, Privilege, Usage};

/// The start of each message that says that Ranger is used instead of Libra's own grants.
pub const RANGER_DECIDES: &str = "Ranger decides who may use tables, schemas and catalogs";

impl PolicyKind {
    /// The name of the kind in REST, and in the messages to Libra's plug-in in Spark.
    pub fn label(self) -> &'static str {
        self.as_str_name().trim_start_matches("POLICY_KIND_")
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::from_str_name(&format!("POLICY_KIND_{text}"))
    }
}

impl PolicyAction {
    /// Parses the action of a request of the plug-in.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_str_name(&format!("POLICY_ACTION_{text}"))
    }

    pub fn is_drop(self) -> bool {
        matches!(self, Self::Drop | Self::DropIfExists)
    }
}

impl Privilege {
    /// Whether Ranger, if it is on, decides about this privilege in place of Libra's grants.
    pub fn is_left_to_ranger(self) -> bool {
        !matches!(self, Self::Python | Self::Code | Self::Path)
    }
}

impl Policy {
    /// The bindings of a policy that Spark has not resolved yet. They match no table, so every version of the plug-in
    /// refuses the users to whom the policy applies.
    pub const UNRESOLVED: &str =
        r#"{"columns":[{"table":"","path":[],"type":"unresolved"}],"tables":[],"columnIds":{}}"#;

    /// See [`Self::UNRESOLVED`].
    pub fn is_unresolved(&self) -> bool {
        self.bindings == Self::UNRESOLVED
    }

    /// The privilege to read the table, for a user, a group or everyone.
    pub fn select_for(&self, to: &str) -> Grant {
        Grant {
            privilege: Privilege::Select.into(),
            kind: ObjectKind::Table.into(),
            name: self.table.clone(),
            to: to.to_owned(),
        }
    }

    /// Whether the policy's table is this object, or inside it. Names are compared case-insensitively.
    pub fn is_within(&self, object: &Grant) -> bool {
        object
            .folded()
            .applies_to_name(ObjectKind::Table, &self.table)
    }

    /// The table's name as in SQL, with its catalog.
    pub fn table_name(&self) -> String {
        self.select_for(EVERYONE).object()
    }

    /// Such as `by_region on spark_catalog.hr.pay`.
    pub fn label(&self) -> String {
        format!("{} on {}", self.name, self.table_name())
    }

    /// The policy as it is written in SQL, without the leading `CREATE POLICY`.
    pub fn text(&self) -> String {
        let (columns, expression) = (self.columns.join(", "), &self.expression);
        let rule = match self.kind() {
            PolicyKind::RowFilter => format!("ROW FILTER ({expression})"),
            PolicyKind::ColumnMask => format!("COLUMN MASK {columns} USING ({expression})"),
            PolicyKind::HideColumns | PolicyKind::Unspecified => {
                format!("HIDE COLUMNS ({columns})")
            }
        };
        let except = match self.except.join(", ") {
            names if names.is_empty() => names,
            names => format!(" EXCEPT {names}"),
        };
        let (name, table, to) = (&self.name, self.table_name(), self.to.join(", "));
        format!("{name} ON TABLE {table} {rule} TO {to}{except}")
    }

    /// Whether the policy's `to` includes this user, and its `except` does not. Owners and administrators are exempt
    /// even if this is true.
    pub fn names(&self, user: &str, groups: &[String]) -> bool {
        let includes = |to: &String| self.select_for(to).applies_to_user(user, groups);
        self.to.iter().any(includes) && !self.except.iter().any(includes)
    }
}

impl Usage {
    /// Moves the byte and task counts to the hidden fields. Under a policy, they could reveal hidden rows (I23).
    #[must_use]
    pub fn with_counts_hidden(mut self) -> Self {
        for (shown, hidden) in self.counts() {
            *hidden = hidden.saturating_add(std::mem::take(shown));
        }
        self
    }

    /// Removes the hidden counts, and returns them in the ordinary fields.
    #[must_use]
    pub fn take_hidden_counts(&mut self) -> Self {
        let mut taken = Self::default();
        for ((shown, _), (_, hidden)) in taken.counts().into_iter().zip(self.counts()) {
            *shown = std::mem::take(hidden);
        }
        taken
    }

    /// Each count, with the field that hides it.
    fn counts(&mut self) -> [(&mut u64, &mut u64); 8] {
        [
            (&mut self.read_bytes, &mut self.hidden_read_bytes),
            (&mut self.written_bytes, &mut self.hidden_written_bytes),
            (&mut self.written_files, &mut self.hidden_written_files),
            (&mut self.shuffle_bytes, &mut self.hidden_shuffle_bytes),
            (&mut self.spill_bytes, &mut self.hidden_spill_bytes),
            (&mut self.tasks, &mut self.hidden_tasks),
            (&mut self.failed_tasks, &mut self.hidden_failed_tasks),
            (&mut self.preempted_tasks, &mut self.hidden_preempted_tasks),
        ]
    }
}
