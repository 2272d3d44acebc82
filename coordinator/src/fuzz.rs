//! Entry points for fuzzing: parsers that are private otherwise. Each accepts any bytes.
//!
//! **Invariant:** only fuzz targets call these functions, which never panic.

pub use libra_rest::fuzz::{accept, bodies, query};
pub use libra_storage::fuzz::{arrow, result_file, result_file_seed, variant};
