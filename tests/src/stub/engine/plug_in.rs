//! Libra's plug-in in Spark, as far as Libra calls it: it reports operations, and takes a state on which statements rely.

use std::collections::BTreeMap;

use libra_proto::spark::KeyValue;
use libra_proto::spark::config_request::{GetWithDefault, operation::OpType};
use serde_json::{Value, json};

use super::{Engine, Millis, Outcome};

const CALL_KEY: &str = "libra.call";
const RESULT_KEY: &str = "libra.result";

/// The call to the plug-in that a request carries.
pub(in crate::stub) fn plug_in_call(request: &OpType) -> Option<Value> {
    let OpType::GetWithDefault(GetWithDefault { pairs }) = request else {
        return None;
    };
    let call = pairs.iter().find(|it| it.key == CALL_KEY)?;
    serde_json::from_str(call.value.as_deref()?).ok()
}

/// The response that carries the result of a call.
pub(in crate::stub) fn plug_in_result(result: &Value) -> Vec<KeyValue> {
    vec![KeyValue {
        key: RESULT_KEY.to_owned(),
        value: Some(result.to_string()),
    }]
}

/// The result that a response carries.
pub(in crate::stub) fn result_in(pairs: &[KeyValue]) -> Option<Value> {
    let result = pairs.iter().find(|it| it.key == RESULT_KEY)?;
    serde_json::from_str(result.value.as_deref()?).ok()
}

impl Engine {
    /// Answers a call of Libra to its plug-in. Without a result, it returns the default value of the key, as a Spark without
    /// the plug-in does.
    pub fn call_plug_in(&mut self, now: Millis, request: &OpType) -> Vec<KeyValue> {
        self.advance(now);
        let OpType::GetWithDefault(GetWithDefault { pairs }) = request else {
            return Vec::new();
        };
        let call = plug_in_call(request).filter(|_| self.settings.plug_in);
        match call.and_then(|call| self.result_of(now, &call)) {
            Some(result) => plug_in_result(&result),
            None => pairs.clone(),
        }
    }

    /// `None` for the calls that the stub does not imitate with its settings.
    fn result_of(&mut self, now: Millis, call: &Value) -> Option<Value> {
        let argument = &call["argument"];
        match call["call"].as_str()? {
            "spark-version" => Some(json!("stub")),
            "catalog-id" if !self.settings.catalog_id.is_empty() => {
                Some(json!(self.settings.catalog_id))
            }
            "push-settings" => Some(json!({})),
            "running-tasks" => Some(json!(self.running_tasks())),
            "allow-long-work" => Some(self.allow_long_work(now, argument)),
            "operations" => self.settings.operations.clone(),
            "profile" => Some(self.plans_of(argument.as_str()?)),
            "statement-log" if self.has_run(argument["operation"].as_str()?) => {
                Some(self.settings.log.clone())
            }
            "statement-end" => Some(self.end_report(argument)),
            "open-session" if self.settings.keeps_state => Some(self.open_state(argument)),
            "open-session" => {
                Some(json!({"isTracked": false, "notRestored": [], "environment": ""}))
            }
            "stopped-write" => Some(Value::Null),
            "session-changes" => self.state_changes(argument),
            "is-analyzed" => {
                let operation = argument.as_str()?.split('/').nth(1)?;
                Some(json!(self.has_run(operation)))
            }
            "push-state" => {
                self.pushes_with_grants +=
                    u64::from(argument["privileges"]["grants"][0].is_object());
                if self.is_behind(argument["revision"].as_str()?) {
                    self.pushed_state = argument.clone();
                }
                // A result tells Libra that the stub checks privileges. Logins need that by default.
                let is_needed = argument["privileges"]["mode"] == "ON";
                let revision = self
                    .pushed_state
                    .get("revision")
                    .unwrap_or(&argument["revision"]);
                (self.settings.has_authorization || is_needed).then(|| revision.clone())
            }
            "next-grant-request" if self.settings.has_authorization => {
                Some(json!(self.settings.grant_request))
            }
            "answer-grant" => {
                (self.settings.grant_request, self.grant_answer) = (None, argument.clone());
                Some(Value::Null)
            }
            _ => None,
        }
    }

    /// The stub has no result cache and reads no files, so these parts are missing.
    fn end_report(&self, request: &Value) -> Value {
        let operation = request["operation"].as_str().unwrap_or_default();
        let parts = request["parts"].as_array();
        let wants_usage = parts.is_some_and(|it| it.contains(&json!("usage")));
        let operations = self.settings.operations.as_ref().filter(|_| wants_usage);
        json!({
            "changes": request.get("changes").and_then(|it| self.state_changes(it)),
            "causes": self.settings.causes.clone().unwrap_or(json!([])),
            "hasTasks": self.running_tasks().contains_key(operation),
            "usage": operations.map(|it| &it["operations"][operation]),
        })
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

    fn has_run(&self, operation_id: &str) -> bool {
        let mut known = self.ledger.executions().iter();
        known.any(|it| it.incarnation == self.incarnation && it.operation_id == operation_id)
    }

    /// Like Spark, the stub forgets all plans when its driver restarts.
    fn plans_of(&self, operation_id: &str) -> Value {
        if self.has_run(operation_id) {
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

    /// Libra's answer to the last request for a grant; null if there is none, or if it was taken before.
    pub fn take_grant_answer(&mut self) -> Value {
        self.grant_answer.take()
    }

    /// The state that Libra has pushed; null if there is none.
    #[must_use]
    pub fn pushed_state(&self) -> &Value {
        &self.pushed_state
    }

    /// How often Libra has pushed a state that has any grant.
    #[must_use]
    pub fn pushes_with_grants(&self) -> u64 {
        self.pushes_with_grants
    }
}

/// The two numbers of a revision such as `1767225600042-17`.
fn numbers(revision: &str) -> Option<(u64, u64)> {
    let (clock, index) = revision.split_once('-')?;
    Some((clock.parse().ok()?, index.parse().ok()?))
}
