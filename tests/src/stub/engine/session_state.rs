//! What Libra's plug-in records about a session: the statements that have set its settings and views. Restoring a
//! session means running them again.

use serde_json::{Value, json};

use super::sql::compile;
use super::{Engine, SessionKey, Statement};

/// A setting or view, as the statement that has created it.
#[derive(Debug, Clone)]
pub(super) struct Object {
    number: u64,
    kind: &'static str,
    name: String,
    code: String,
}

/// The tracked state of a session.
#[derive(Debug, Clone, Default)]
pub(super) struct TrackedState {
    last: u64,
    objects: Vec<Object>,
}

impl TrackedState {
    /// Records a statement, if it sets something.
    pub(super) fn add(&mut self, statement: &Statement, code: &str) {
        let (kind, name) = match statement {
            Statement::SetConf(name, _) => ("setting", name.as_str()),
            Statement::Use(_) => ("schema", ""),
            Statement::CreateView { name, .. } => ("view", name.as_str()),
            _ => return,
        };
        self.last += 1;
        self.objects.retain(|it| it.kind != kind || it.name != name);
        self.objects.push(Object {
            number: self.last,
            kind,
            name: name.to_owned(),
            code: code.to_owned(),
        });
    }
}

impl Engine {
    /// Restores a session, and begins to track its state. `request` comes from Libra, which may repeat it. The answer
    /// is null if there is no such session.
    pub(super) fn open_state(&mut self, request: &Value) -> Value {
        let opened = json!({"isTracked": true, "notRestored": [], "environment": "stub"});
        let key = key_of(request);
        match self.sessions.get(&key) {
            None => return Value::Null,
            Some(session) if session.tracked.is_some() => return opened,
            Some(_) => {}
        }
        let mut entries = request["entries"].as_array().cloned().unwrap_or_default();
        // The real plug-in would check no privilege here. The stub loses the objects instead, so that a test notices.
        if self.settings.has_authorization && self.pushed_state.is_null() {
            entries.clear();
        }
        let mut tracked = TrackedState::default();
        for entry in &entries {
            let code = entry["value"].as_str().unwrap_or_default();
            let statement = compile(code);
            self.resolve(&key, &statement);
            tracked.last = entry["number"].as_u64().unwrap_or_default() - 1;
            tracked.add(&statement, code);
        }
        tracked.last = request["last"].as_u64().unwrap_or_default();
        if let Some(session) = self.sessions.get_mut(&key) {
            session.tracked = Some(tracked);
        }
        opened
    }

    /// What has changed in a session. `None` if its state is not tracked.
    pub(super) fn state_changes(&self, request: &Value) -> Option<Value> {
        let tracked = self.sessions.get(&key_of(request))?.tracked.as_ref()?;
        let since = request["since"].as_u64().unwrap_or_default();
        let (old, new): (Vec<&Object>, Vec<_>) = tracked
            .objects
            .iter()
            .partition(|object| object.number <= since);
        let kept: Vec<u64> = old.iter().map(|object| object.number).collect();
        let entry = |object: &&Object| json!({"number": object.number, "kind": object.kind, "name": object.name, "value": object.code, "call": false});
        let entries: Vec<Value> = new.iter().map(entry).collect();
        Some(json!({"last": tracked.last, "kept": kept, "entries": entries}))
    }
}

fn key_of(request: &Value) -> SessionKey {
    let text = |name: &str| request[name].as_str().unwrap_or_default().to_owned();
    SessionKey {
        user_id: text("user"),
        session_id: text("session"),
    }
}
