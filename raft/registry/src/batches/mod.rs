//! Batch jobs and their uploaded files.
//!
//! Commands: [`submit`], [`lifecycle`], [`restarts`] and [`files`]. [`records`] reads and changes the records.

mod files;
mod lifecycle;
pub(crate) mod records;
mod restarts;
mod submit;
