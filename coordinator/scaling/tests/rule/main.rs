//! Tests the rule in a model of a server group, second by second.
//!
//! `DAYS=1000` plays so many days of random load and faults. `LIBRA_TEST_SEED=7` is the seed of the first day.
#![cfg(test)]

mod attacks;
mod checks;
mod office_day;
mod random_days;
mod world;
