//! Tests of one coordinator in the process of the test.

mod rest;
mod types;
