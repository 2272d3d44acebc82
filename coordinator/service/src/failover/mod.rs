//! Keeps sessions alive when their Spark server has ended, is drained, is full or cannot be reached.

pub(crate) mod released_uploads;
pub(crate) mod session_moves;
pub(crate) mod session_state;
pub(crate) mod shared_session;
pub(crate) mod unreachable_servers;
