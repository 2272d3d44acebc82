//! Tests of one node and of groups of nodes.

mod cluster;
mod node;
