//! Tests of one node and of groups of nodes.

mod cluster;
mod node;
#[expect(clippy::unwrap_used, reason = "tests")]
mod support;
