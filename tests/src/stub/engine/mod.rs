//! Spark Connect's server side as a deterministic state machine.
//!
//! [`Engine`] holds sessions, operations, their responses and the [`Ledger`]. Every call has the
//! current time as an argument. The effects of a statement are a [`Script`] with fixed times, so
//! nothing runs in the background: each call first processes all events that were due before it.
//!
//! The behaviour was measured on Spark 4.3.0. The conformance suite keeps the engine equal to it.
//!
//! **Invariant:** no I/O, no clock, and no randomness except the seed: equal calls give equal
//! results.

mod caller;
mod conf;
mod error;
mod execute;
mod ledger;
mod lifecycle;
mod long_work;
mod maintenance;
mod operation;
mod plug_in;
mod probes;
mod response;
mod script;
mod session;
mod session_state;
mod settings;
mod sql;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use libra_proto::spark::get_status_response::operation_status::OperationState;
use serde_json::Value;

pub use caller::{Caller, SessionKey};
pub use error::{QueryContext, RpcError, SparkError};
pub use execute::{Attached, Execute};
pub use ledger::{Execution, Ledger, Outcome, Probe, Written};
pub(super) use plug_in::{plug_in_call, plug_in_result, result_in};
pub use response::{Kind, Outgoing, StreamId};
pub use script::{Ending, Script, Writes};
pub use settings::{Profile, Settings};
pub use sql::{ReadTable, Statement, compile};
pub use stream::Step;

use operation::Operation;
use session::Session;
use stream::Stream;

/// Milliseconds since a moment chosen by the caller.
pub type Millis = u64;

/// Number of an operation inside one [`Engine`]; never used twice.
type OperationNo = u64;

/// An action that the server around the engine must perform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The stream has new responses earlier than announced. Poll it now.
    Wake(StreamId),
    /// The driver process died and restarted. All connections must be reset.
    DriverDied,
}

/// A scheduled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ScheduledEvent {
    OperationStarts(OperationNo),
    CommandCommits(OperationNo),
    OperationEnds(OperationNo),
    StreamEnds(StreamId),
    Maintenance,
}

/// A Spark driver with its sessions, and a record of all executions.
#[derive(Debug)]
pub struct Engine {
    settings: Settings,
    incarnation: u64,
    next_no: u64,
    random: u64,
    sessions: BTreeMap<SessionKey, Session>,
    closed_sessions: BTreeSet<SessionKey>,
    operations: BTreeMap<OperationNo, Operation>,
    /// Ids of abandoned operations, the oldest first.
    tombstones: VecDeque<(SessionKey, String)>,
    streams: BTreeMap<StreamId, Stream>,
    /// Tables with their rows.
    tables: BTreeMap<String, u64>,
    agenda: BTreeSet<(Millis, ScheduledEvent)>,
    effects: Vec<Effect>,
    ledger: Ledger,
    /// What Libra has pushed to its plug-in; null = nothing.
    pushed_state: Value,
    /// The number of pushes that had any grant.
    pushes_with_grants: u64,
    /// The answer to the last request for a grant, until a test takes it.
    grant_answer: Value,
}

impl Engine {
    /// Creates a newly started driver. `seed` determines all generated ids.
    #[must_use]
    pub fn new(settings: Settings, seed: u64) -> Self {
        let tables = settings.tables();
        let mut engine = Self {
            settings,
            incarnation: 1,
            next_no: 1,
            random: seed,
            sessions: BTreeMap::new(),
            closed_sessions: BTreeSet::new(),
            operations: BTreeMap::new(),
            tombstones: VecDeque::new(),
            streams: BTreeMap::new(),
            tables,
            agenda: BTreeSet::new(),
            effects: Vec::new(),
            ledger: Ledger::default(),
            pushed_state: Value::Null,
            pushes_with_grants: 0,
            grant_answer: Value::Null,
        };
        engine.schedule_maintenance(0);
        engine
    }

    /// Current settings.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Changes the settings from `now` on.
    pub fn set_settings(&mut self, now: Millis, settings: Settings) {
        self.advance(now);
        for (name, rows) in settings.tables() {
            self.tables.entry(name).or_insert(rows);
        }
        self.settings = settings;
        self.schedule_maintenance(now);
    }

    /// The ledger, up to `now`.
    pub fn ledger(&mut self, now: Millis) -> &Ledger {
        self.advance(now);
        &self.ledger
    }

    /// Returns the effects since the last call.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    fn mint_no(&mut self) -> u64 {
        let no = self.next_no;
        self.next_no += 1;
        no
    }

    /// Next number of the seeded sequence (SplitMix64).
    fn mint_random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        mix(self.random)
    }

    fn mint_uuid(&mut self) -> String {
        let (high, low) = (self.mint_random(), self.mint_random());
        uuid_of(high, low)
    }
}

fn mix(seed: u64) -> u64 {
    let mut z = seed;
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

fn uuid_of(high: u64, low: u64) -> String {
    let bits = (u128::from(high) << 64) | u128::from(low);
    uuid::Builder::from_random_bytes(bits.to_be_bytes())
        .into_uuid()
        .to_string()
}
