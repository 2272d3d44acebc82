//! The program `libra`. Its code is in `libra-coordinator`.
//!
//! Only this package contains the plug-in's sources. So a change of Java recompiles no Rust library.

use std::process::ExitCode;

use libra_spark_plugin::Sources;
use mimalloc::MiMalloc;

/// Replaces glibc's allocator, which took a quarter of a node's CPU time under load.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const PLUGIN_SOURCES: Sources = &include!(concat!(env!("OUT_DIR"), "/sources.rs"));

fn main() -> ExitCode {
    libra_spark_plugin::register_sources(PLUGIN_SOURCES);
    libra_coordinator::cli::main(std::env::args_os())
}
