//! Cargo derives the features of each dependency from the selected packages, and compiles each combination anew.
//!
//! This package depends on everything that the tests use. So all commands that select it share one build: those with
//! `--workspace`, and those with `--package libra-features` beside another package. A release must not select it.

fn main() {}
