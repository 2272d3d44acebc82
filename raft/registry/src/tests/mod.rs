//! Tests of the registry: first for each kind of command, then with random sequences.

mod access;
mod apply;
mod batches;
mod bench;
mod cluster;
mod nodes;
mod nodes_bench;
mod pools;
mod random;
mod servers;
mod sessions;
mod statements;
mod tables;
