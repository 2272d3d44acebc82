//! Reads Spark's own record of what it ran.
//!
//! **Invariant:** the record never comes from Libra. The marker in the code identifies an
//! execution.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;

use crate::evidence::{Dialect, Execution, Executions};
use crate::harness::{SparkRest, until_some};
use crate::stub::process::StubProcess;
use crate::stub::speakers::Turn;

/// Time limit for a real Spark to list its executions.
const LISTED_WITHIN: Duration = Duration::from_secs(20);

/// The source of the record.
#[derive(Debug)]
pub(super) enum SparkHistory {
    /// The stub's ledger.
    Stub(Arc<StubProcess>),
    /// A real Spark's REST API. It forgets old executions, so `known` keeps those that were read
    /// after each fault.
    Spark {
        rest: SparkRest,
        known: BTreeMap<u64, String>,
    },
}

impl SparkHistory {
    /// SQL dialect of the server.
    pub(super) fn dialect(&self) -> Dialect {
        match self {
            Self::Stub(_) => Dialect::Stub,
            Self::Spark { .. } => Dialect::Spark,
        }
    }

    /// Reads and keeps the executions so far.
    ///
    /// # Errors
    /// If Spark does not respond.
    pub(super) async fn look(&mut self) -> Result<()> {
        match self {
            Self::Stub(_) => Ok(()),
            Self::Spark { rest, known } => {
                // Spark returns 404 if it drops an old execution while it creates the list.
                let all = until_some("Spark's list of executions", LISTED_WITHIN, || async {
                    Ok(rest.all_executions().await.ok())
                })
                .await?;
                known.extend(all.into_iter().map(|e| (e.id, e.plan_description)));
                Ok(())
            }
        }
    }

    /// All executions.
    ///
    /// # Errors
    /// If Spark does not respond.
    pub(super) async fn executions(&mut self) -> Result<Executions> {
        self.look().await?;
        match self {
            Self::Stub(stub) => {
                let ran = stub.executions().await?.into_iter();
                let ran = ran.map(|execution| Execution {
                    text: execution.code,
                    operation: Some(execution.operation_id),
                    span: Some((execution.started_ms, execution.ended_ms)),
                    written: execution.written.map(|written| written.rows),
                });
                Ok(Executions(ran.collect()))
            }
            Self::Spark { known, .. } => {
                let ran = known.values().map(|text| Execution {
                    text: text.clone(),
                    ..Execution::default()
                });
                Ok(Executions(ran.collect()))
            }
        }
    }

    /// The nodes that called Spark for each session. Empty for a real Spark, which does not record
    /// them.
    ///
    /// # Errors
    /// If the stub does not answer.
    pub(super) async fn turns(&self) -> Result<Vec<Turn>> {
        match self {
            Self::Stub(stub) => stub.speakers().await,
            Self::Spark { .. } => Ok(Vec::new()),
        }
    }
}
