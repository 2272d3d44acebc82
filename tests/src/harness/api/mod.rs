//! A thin client of the REST API.
//!
//! **Invariant:** nothing is retried or hidden. A call that expects success fails with the whole
//! response in the error. [`Api::send`] returns any response unchecked.

mod client;

pub use client::{Api, Reply};
pub(super) use client::{http_client, http_client_builder};
pub use libra_api::{
    Cluster as ClusterStatus, Error, Node, Pool, PoolList, Problem, ResultPage, Session,
    SessionList, Statement, StatementList, SubmitRequest as Submit, UsageList,
};
pub use libra_proto::admin::{NodeState, SessionState, WaitReason};
pub use libra_proto::events::StatementState as State;
