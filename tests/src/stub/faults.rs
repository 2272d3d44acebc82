//! Scripted faults of single calls: delays, lost requests, lost responses, broken streams.

use std::sync::{Mutex, PoisonError};

/// A call of Spark Connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lose {
    /// Nothing.
    Nothing,
    /// The request. It has no effect, and the client gets UNAVAILABLE.
    Request,
    /// The response. The call takes effect, but the client gets UNAVAILABLE.
    Answer,
    /// The request. It has no effect, and the client gets this gRPC code, as from a proxy.
    Refused(i32),
}

/// A fault of the next calls of one method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub method: Method,
    /// Delay of the requests, in ms. They arrive even if the client has disconnected.
    pub delay_ms: u64,
    /// What is lost of each call.
    pub lose: Lose,
    /// The stream breaks with UNAVAILABLE after this many responses. `None` = never.
    pub cut_after: Option<u64>,
    /// Number of affected calls.
    pub times: u32,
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

    /// Whether calls have taken all faults.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lock().is_empty()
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
