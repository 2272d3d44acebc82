//! Coordinates the work that changes tables.
//!
//! Commands: [`locks`], the commit grants of [`writes`], the marks of [`incomplete`] tables, and the [`writers`] that
//! invalidate cached results. Reads: [`lock_reads`] and [`writer_reads`].

mod incomplete;
mod lock_reads;
mod locks;
pub(crate) mod writer_reads;
mod writers;
mod writes;
