//! The states of the statement machine, and their transitions.
//!
//! PURE: no runtime, no clock, no network.

use super::terms::End;

/// How far the operation has come.
///
/// ```text
/// NotSent ⇄ FirstSend → Sent ⇄ Poisoning
/// ```
///
/// A recovered statement begins at `Sent`. No transition leads back from there, and none clears `seen`.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum State {
    /// Spark has certainly not received the operation.
    NotSent,
    /// The only request with the operation is in flight. If Spark refuses it, the operation has not run.
    FirstSend,
    /// Spark may have received the operation. `seen`: a response proves that it has.
    Sent { seen: bool },
    /// Spark does not know the operation. Once its id is poisoned, the statement ends with `end`.
    Poisoning { seen: bool, end: End },
}

impl State {
    pub(super) fn is_seen(&self) -> bool {
        match self {
            Self::NotSent | Self::FirstSend => false,
            Self::Sent { seen } | Self::Poisoning { seen, .. } => *seen,
        }
    }

    pub(super) fn on_response(&mut self) {
        match self {
            Self::NotSent | Self::FirstSend => *self = Self::Sent { seen: true },
            Self::Sent { seen } | Self::Poisoning { seen, .. } => *seen = true,
        }
    }

    /// Records the end of a request. Returns whether it was the first send.
    pub(super) fn end_request(&mut self) -> bool {
        let was_first_send = *self == Self::FirstSend;
        if was_first_send {
            *self = Self::Sent { seen: false };
        }
        was_first_send
    }
}

/// A question that must be answered before the next attempt. It leaves the [`State`] as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    /// Does this node still own the session?
    Owner,
    /// Has a Java error ended the operation, or only a call?
    JavaError,
}

/// A time in which all attempts fail. Times are [`super::Now::monotonic_ms`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    pub(super) since_ms: u64,
    /// Since when Spark has refused every connection. `None` if the last attempt failed in another way.
    pub(super) refused_since_ms: Option<u64>,
}
