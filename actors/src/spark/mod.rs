//! The Spark Connect client: one [`Client`] per server, one [`SparkSession`] per incarnation of
//! a session, one [`ResponseStream`] per attached operation.
//!
//! - [`ServerAddress`]: the connection string `sc://host:port/;…`.
//! - [`CallObserver`]: is notified of every call.
//! - [`SparkError`]: errors of Spark itself, and of the connection.
//! - [`PushedState`], [`SparkOperation`]: what Libra and its plug-in in Spark tell each other.
//!
//! **Invariant:** every call carries the server-side session id, except [`Client::open`] and calls about the server
//! itself. This module never sends an operation twice: `execute`, `reattach` and `poison` are not retried. The only
//! exception is a call that Libra's plug-in has refused before anything ran.

use std::time::Duration;

mod address;
mod binding;
mod catalog;
mod client;
mod conf;
mod context;
mod details;
mod diagnostics;
mod end_request;
mod error;
mod execute;
mod files;
mod name_query;
mod observer;
mod open;
mod options;
mod plugin_calls;
mod plugin_protocol;
pub mod poison;
mod probe;
mod probe_request;
mod pushed_state;
mod sender;
mod session;
mod session_messages;
mod session_state;
mod statement_end;
mod stream;
mod streaming;
mod system_tables;
mod time_text;
mod ui;
mod warm_up;

pub use address::{AddressError, ServerAddress};
pub use binding::ClusterCredential;
pub use client::{Client, ClientError};
pub use context::Unusable;
pub use diagnostics::{DriverLog, DriverLogLine};
pub use end_request::EndPart;
pub use error::{SparkError, SparkErrorKind, classify};
pub(crate) use files::{FilePart, WantedPart};
pub use libra_proto::spark::get_status_response::operation_status::OperationState;
pub use name_query::{NameQuery, SHOW_METADATA};
pub use observer::CallObserver;
pub use open::{supports_operation_status, until_ui_answers};
pub use options::ClientOptions;
pub use plugin_calls::{
    CatalogObject, CoreWait, Cores, GrantRequest, GuaranteeReport, ObjectChanges, Operations,
    OwnedObjects, PolicyBinding, PolicyRequest, SparkOperation, StoppedWrite, TableWait,
    VisibleChanges,
};
pub use plugin_protocol::{GrantAnswer, OperationName};
pub use poison::Poisoned;
pub use probe::ProbedPlan;
pub(crate) use probe::Verdict;
pub use pushed_state::{
    AUTHORIZATION_ON, CatalogIdentity, GrantMessage, OwnershipMessage, PolicyMessage, PoolSettings,
    PushedPool, PushedPrivileges, PushedRanger, PushedState, PushedUser, Revision, Sender,
    StateSource, TicketScope,
};
pub use session::{
    NEEDS_STATEMENT_TRAILER, NO_JOBS_HEADER, OPERATION_HEADER, POOL_HEADER, SparkSession,
    USER_HEADER,
};
pub use session_state::{Restored, unknown_changes};
pub use statement_end::{EndQuestions, EndReport};
pub use stream::{Body, Response, ResponseStream};
pub use streaming::{StreamState, started};
pub use system_tables::{ColumnCondition, RowsAnswer, RowsRequest};
pub(crate) use ui::KnownUis;

/// Maximum time from sending an operation until Spark has started the operation's thread.
///
/// If a client attaches to an operation before its thread runs, Spark 4 drops the operation for good
/// (`EXECUTION_STATE_OPERATION_ORPHANED`). Clients cannot see whether the thread runs. The thread starts within a few
/// milliseconds, on a busy machine within 50. So a client that did not send the operation itself must wait for this
/// time before it attaches. No time is enough for a server that was paused. There, only the plug-in helps (`OperationStarts`).
pub const MAX_OPERATION_START_TIME: Duration = Duration::from_millis(500);
