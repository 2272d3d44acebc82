//! Scripted faults of single calls: delays, lost requests, lost responses, broken streams.

use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// A call of Spark Connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// `ExecutePlan`.
    ExecutePlan,
    /// `ReattachExecute`.
    ReattachExecute,
    /// `ReleaseExecute`.
    ReleaseExecute,
    /// `Interrupt`.
    Interrupt,
    /// `Config`.
    Config,
    /// `AnalyzePlan`.
    AnalyzePlan,
    /// `GetStatus`.
    GetStatus,
    /// `FetchErrorDetails`.
    FetchErrorDetails,
    /// `ReleaseSession`.
    ReleaseSession,
}

/// What is lost of a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lose {
    /// Nothing.
    #[default]
    Nothing,
    /// The request. It has no effect, and the client gets UNAVAILABLE.
    Request,
    /// The response. The call takes effect, but the client gets UNAVAILABLE.
    Answer,
    /// The request. It has no effect, and the client gets this gRPC code, as from a proxy.
    Refused(i32),
}

/// A fault of the next calls of one method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    pub method: Method,
    /// Delay of the requests, in ms. They arrive even if the client has disconnected.
    #[serde(default)]
    pub delay_ms: u64,
    /// What is lost of each call.
    #[serde(default)]
    pub lose: Lose,
    /// The stream breaks with UNAVAILABLE after this many responses. `None` = never.
    #[serde(default)]
    pub cut_after: Option<u64>,
    /// Number of affected calls.
    #[serde(default = "once")]
    pub times: u32,
}

fn once() -> u32 {
    1
}

impl Fault {
    /// The next `times` calls of a method suffer this loss.
    #[must_use]
    pub fn losing(method: Method, lose: Lose, times: u32) -> Self {
        Self {
            method,
            delay_ms: 0,
            lose,
            cut_after: None,
            times,
        }
    }
}

/// The pending faults.
#[derive(Debug, Default)]
pub struct Faults {
    pending: Mutex<Vec<Fault>>,
}

impl Faults {
    /// Adds a fault.
    pub fn add(&self, fault: Fault) {
        self.lock().push(fault);
    }

    /// Removes all faults.
    pub fn clear(&self) {
        self.lock().clear();
    }

    /// Takes the next fault for a call.
    pub(super) fn take(&self, method: Method) -> Option<Fault> {
        let mut pending = self.lock();
        let at = pending.iter().position(|fault| fault.method == method)?;
        let fault = pending.get_mut(at)?;
        let taken = fault.clone();
        fault.times = fault.times.saturating_sub(1);
        if fault.times == 0 {
            pending.remove(at);
        }
        Some(taken)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<Fault>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
