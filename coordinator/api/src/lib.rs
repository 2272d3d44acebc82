//! Request and response bodies of the REST API. The server, `libra sql`, `libra top` and the tests share these types.
//! For users, groups, server groups, grants and settings, REST answers with the messages of [`libra_proto::admin`].
//! [`http_client`] is here because both the server and the command line need it.
//!
//! **Invariant:** nothing in this crate reads a clock, the registry or a file. Equal records of the registry give
//! equal JSON.

mod batch;
mod batch_driver;
mod change;
mod cluster;
mod diagnostics;
mod driver;
mod http;
mod me;
mod moment;
mod policy;
mod pool;
mod privileges;
mod problem;
mod profile;
mod request;
mod result;
mod session;
mod setting;
mod size;
mod statement;
mod statement_list;
mod stream;
mod time;
mod usage;
mod whole;

pub use batch::{Batch, BatchList, BatchLog, BatchState, Restart, StoredFile, SubmitBatchRequest};
pub use batch_driver::{
    BatchCommand, BatchDriverReport, BatchDriverResponse, BatchFile, LogLength, LogNode,
};
pub use change::{ChangePoolRequest, FieldChanges, PutPoolRequest, PutServerGroupRequest};
pub use cluster::{Cluster, Node};
pub use diagnostics::{Cause, LogLine, StatementLog};
pub use driver::{
    DriverPhase, HadoopTokens, ServerDriverReport, ServerDriverResponse, TokensRequest,
};
pub use http::http_client;
pub use me::{LoginToken, Me};
pub use moment::{ALLOWED_DURATIONS, ALLOWED_TIMES, parse_duration, parse_time};
pub use policy::{Policy, PolicyList};
pub use pool::{Pool, PoolList, UserCores, running_summary};
pub use privileges::{Granted, PrivilegeRequest, PrivilegesOfUser, Reason, ReasonKind};
pub use problem::{Allowed, FieldError, Problem};
pub use profile::{Insight, PlanOperator, PlanStep, Profile, QueryPath, SparkStage, StageTask};
pub use request::{CancelRequest, CreateSessionRequest, ReassignOwnedRequest, SubmitRequest};
pub use result::{Column, ResultPage, Rows, StatementResult};
pub use session::{
    ActiveStatement, Move, MoveBlocker, Owner, Reset, Session, SessionList, StatementCounts,
};
pub use setting::ChangeSettingsRequest;
pub use size::{readable_bytes, readable_count, readable_duration};
pub use statement::{
    CacheLevel, CacheStatus, Error, Progress, QueryContext, Statement, WaitingFor, Written,
};
pub use statement_list::StatementList;
pub use stream::Stream;
pub use time::Timestamp;
pub use usage::{Usage, UsageList, UsageSum};
