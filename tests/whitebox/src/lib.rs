//! Tests of the server's internals: parsers with random bytes, and the scheduler with a registry in
//! memory. Also benchmarks.
//!
//! **Invariant:** the product never depends on this crate.

pub mod bench;
pub mod fuzz;
pub mod sandbox;

#[cfg(test)]
mod tests {
    #[test]
    fn every_chaos_failpoint_exists_in_the_coordinator() {
        for (name, _) in libra_tests::chaos::FAIL_POINTS {
            assert!(
                libra_actors::failpoint::NAMES.contains(name),
                "{name} is no failpoint"
            );
        }
    }
}
