//! Messages to the scheduler.

use crate::ports::Feed;
use crate::pump::Handled;

#[derive(Debug)]
pub(crate) enum Message {
    /// The registry has changed.
    Feed(Feed, Handled),
    /// Start this endpoint's arbiter: its restart delay is over.
    Start(String),
    /// Crash an actor, for tests.
    Crash {
        endpoint: String,
        /// Crash the actor of this pool. `None` = crash the arbiter of the endpoint.
        pool: Option<String>,
    },
}
