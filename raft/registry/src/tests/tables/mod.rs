//! Tests of locks and commit grants.

pub(super) mod incomplete;
pub(super) mod locks;
mod writes;
