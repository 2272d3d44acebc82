//! Tests of one coordinator in the process of the test.

mod reference;
mod rest;
mod types;
