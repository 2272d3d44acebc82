//! Statements with `gives_up` in their directive. If Libra has sent one as small, it does not start before Libra allows
//! long work. So the ledger has only the work that needs a slot.

use serde_json::{Value, json};

use super::{Engine, Millis, ScheduledEvent};

/// The word of the directive.
pub(super) const GIVES_UP: &str = "gives_up";

impl Engine {
    /// Starts the operations that Libra names. Returns those that still wait.
    pub(super) fn allow_long_work(&mut self, now: Millis, allowed: &Value) -> Value {
        let allowed = allowed.as_array().map_or(&[][..], Vec::as_slice);
        let mut waiting = Vec::new();
        for (no, operation) in &mut self.operations {
            if !operation.request.needs_permit || operation.ended.is_some() {
                continue;
            }
            let (session, id) = (&operation.request.session.session_id, &operation.request.id);
            let name = json!({"session": session, "operation": id});
            if allowed.contains(&name) {
                (operation.request.needs_permit, operation.started) = (false, now);
                self.agenda
                    .insert((now, ScheduledEvent::OperationStarts(*no)));
            } else {
                waiting.push(name);
            }
        }
        self.advance(now);
        waiting.into()
    }
}
