//! The binary `libra`. All code is in the library.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Replaces glibc's allocator, which took a quarter of a node's CPU time under load.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    libra_coordinator::cli::main(std::env::args_os())
}
