//! The plug-in's answers to probes. A statement's directive gives the verdict: `/* stub: probe=small probe_ms=50 */`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use libra_proto::spark::Plan;
use prost::Message as _;
use serde_json::Value;

use super::{Engine, Millis, Probe, sql};

impl Engine {
    /// Records a probe. Returns its verdict, and the time that it takes. `None` without the plug-in.
    ///
    /// `code_of` returns the SQL text of a plan.
    pub fn probe(
        &mut self,
        now: Millis,
        (user, pool): (&str, &str),
        argument: &Value,
        code_of: fn(Plan) -> Option<String>,
    ) -> Option<(&'static str, Millis)> {
        self.advance(now);
        let plan = argument["plan"].as_str().filter(|_| self.settings.plug_in);
        let plan = Plan::decode(STANDARD.decode(plan?).ok()?.as_slice()).ok()?;
        let code = code_of(plan).unwrap_or_default();
        let answer = sql::probe(&code);
        self.ledger.add_probe(Probe {
            user: user.to_owned(),
            pool: pool.to_owned(),
            code,
            at_ms: now,
        });
        Some(answer)
    }
}
