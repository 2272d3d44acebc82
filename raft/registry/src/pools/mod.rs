//! Pools, their slots and their limits.
//!
//! Commands: [`lifecycle`] and [`express`]. The scheduler reads [`demand`] and [`express_reads`], and users read
//! [`waiting`] and [`start_order`]. The limits are in [`pool_limits`], [`statement_limits`], [`budgets`] and
//! [`reservations`].

pub(crate) mod budgets;
mod demand;
mod express;
pub(crate) mod express_reads;
pub(crate) mod lifecycle;
mod pool_limits;
mod reservations;
mod start_order;
mod statement_limits;
pub(crate) mod waiting;
