//! Libra's plug-in in Spark, as far as Libra calls it: it reports operations, and takes a state on which statements rely.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{ConfPair, ConfRequest, Engine, Millis, Outcome};

/// The key for the number of running tasks of each operation.
const TASKS_KEY: &str = "libra.tasks";
/// The key for the plans of an operation, whose id follows.
const PROFILE_KEY: &str = "libra.profile/";
/// The key for the state of a session.
const SESSION_KEY: &str = "libra.session";
/// The key for what operations have consumed. A number can follow.
const OPERATIONS_KEY: &str = "libra.operations";

impl Engine {
    /// Answers a call of Libra to its plug-in. Without the plug-in, the answer has no values.
    pub fn call_plug_in(&mut self, now: Millis, request: &ConfRequest) -> Vec<ConfPair> {
        self.advance(now);
        match request {
            _ if !self.settings.plug_in => Vec::new(),
            ConfRequest::GetOption(keys) => {
                let pair = |key: &String| ConfPair {
                    key: key.clone(),
                    value: self.report(key).map(|report| report.to_string()),
                };
                keys.iter().map(pair).collect()
            }
            ConfRequest::Set(pairs) => {
                if let Some(pair) = pairs.iter().find(|pair| pair.key == SESSION_KEY) {
                    let request = serde_json::from_str(pair.value.as_deref().unwrap_or_default());
                    let opened = self
                        .settings
                        .keeps_state
                        .then(|| self.open_state(&request.unwrap_or_default()));
                    let key = pair.key.clone();
                    return opened
                        .map(|value| ConfPair {
                            key,
                            value: Some(value.to_owned()),
                        })
                        .into_iter()
                        .collect();
                }
                for pushed in pairs.iter().filter(|pair| pair.key == "libra.state") {
                    let state = pushed.value.as_deref().unwrap_or_default();
                    let state: Value = serde_json::from_str(state).unwrap_or_default();
                    if self.is_behind(state["revision"].as_str().unwrap_or_default()) {
                        self.pushed_state = state;
                    }
                }
                Vec::new()
            }
            _ => Vec::new(),
        }
    }

    fn report(&self, key: &str) -> Option<Value> {
        if key == "libra.spark-version" {
            return Some(json!("stub"));
        }
        if key == "libra.catalog-id" && !self.settings.catalog_id.is_empty() {
            return Some(json!(self.settings.catalog_id));
        }
        if key == TASKS_KEY {
            return Some(json!(self.running_tasks()));
        }
        if let Some(operation_id) = key.strip_prefix(PROFILE_KEY) {
            return Some(self.plans_of(operation_id));
        }
        if let Some(request) = key.strip_prefix(SESSION_KEY) {
            let request = serde_json::from_str(request.trim_start_matches('/'));
            return self.state_changes(&request.unwrap_or_default());
        }
        let operations = self.settings.operations.clone();
        operations.filter(|_| key.starts_with(OPERATIONS_KEY))
    }

    /// The operations that have a task in Spark's scheduler: each has one.
    fn running_tasks(&self) -> BTreeMap<&str, u64> {
        let running = self.operations.values();
        let running = running.filter(|it| it.execution.is_some() && it.ended.is_none());
        let running = running.map(|it| &it.request.id);
        let runaways = self.settings.ignores_interrupts.then(|| {
            let executions = self.ledger.executions().iter();
            let cancelled = executions.filter(|it| {
                it.incarnation == self.incarnation && it.outcome == Some(Outcome::Cancelled)
            });
            cancelled.map(|it| &it.operation_id)
        });
        let all = running.chain(runaways.into_iter().flatten());
        all.map(|id| (id.as_str(), 1)).collect()
    }

    /// Like Spark, the stub forgets all plans when its driver restarts.
    fn plans_of(&self, operation_id: &str) -> Value {
        let mut known = self.ledger.executions().iter();
        if known.any(|it| it.incarnation == self.incarnation && it.operation_id == operation_id) {
            self.settings.plans.clone()
        } else {
            json!({"plans": [], "stages": [], "coreWaitMs": 0})
        }
    }

    /// Whether the plug-in has an older state than this revision.
    #[must_use]
    pub fn is_behind(&self, revision: &str) -> bool {
        let own = self.pushed_state["revision"].as_str().unwrap_or_default();
        self.settings.operations.is_some() && numbers(own) < numbers(revision)
    }

    /// The state that Libra has pushed; null if there is none.
    #[must_use]
    pub fn pushed_state(&self) -> &Value {
        &self.pushed_state
    }
}

/// The two numbers of a revision such as `1767225600042-17`.
fn numbers(revision: &str) -> Option<(u64, u64)> {
    let (clock, index) = revision.split_once('-')?;
    Some((clock.parse().ok()?, index.parse().ok()?))
}
