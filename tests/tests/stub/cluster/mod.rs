//! Clusters of real coordinators with a stub instead of Spark. All nodes behave like a single coordinator, even
//! when one node is dead.
//!
//! **Invariant:** the stub's ledger counts what ran. No test looks inside Libra.

mod anywhere;
mod backups;
mod budgets;
mod clients;
mod console;
mod formation;
mod history;
mod limits;
mod membership;
mod operators;
mod plug_in;
mod polls;
mod profile;
mod quorum;
mod statement_log;
mod usage;
mod waiting;

use libra_tests::scene::{
    TIME_LIMIT, nothing_ran_twice, session_owned_by, sql, stub, three_nodes, until_running,
};

use crate::assert_succeeded;
