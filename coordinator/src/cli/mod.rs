//! The command `libra`: arguments, signals, exit codes.
//!
//! | Exit code | Meaning |
//! |---|---|
//! | 0 | success, or stopped on request |
//! | 1 | failed while running; `libra health`: the coordinator is unhealthy |
//! | 2 | wrong arguments or configuration |
//! | 3 | `libra admin`: no node could be reached |
//! | 4 | the outcome is unknown: `libra admin` has timed out, or a statement of `libra sql` may have written |
//! | 5 | `libra sql`: a statement has succeeded, but its result is incomplete |
//! | 130 | `libra sql` was interrupted |
//! | 70 | the disk failed: the node stopped at once, before it could acknowledge data that is not stored |
//! | 75 | the disk had no space for a write; a watchdog waits for space, and starts the node again |
//!
//! **Invariant:** the command never panics. Each failure prints one message on standard error, and ends with one of
//! these exit codes.

mod arguments;
mod completions;
mod serve;

use std::env::ArgsOs;
use std::process::ExitCode;
use std::time::Duration;

use arguments::{Cli, Command};
use clap::{CommandFactory as _, Parser as _};
use libra_cli::{EXIT_FAILED, EXIT_USAGE, Failure};
use tokio::runtime::Builder;

use crate::{data_directory, watchdog};

/// An idle thread for blocking work ends after this time. Tokio wakes these threads in turn, so a node's regular work
/// keeps a few of them alive after a burst. The default of 10 s could keep ten times as many alive.
const THREAD_KEEP_ALIVE: Duration = Duration::from_secs(1);

/// The definitions of all commands and options. `deploy/docs/cli.md` is generated from them.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Runs the command with the process's arguments.
pub fn main(arguments: ArgsOs) -> ExitCode {
    let cli = match Cli::try_parse_from(libra_cli::escape_sql_comments(arguments)) {
        Ok(cli) => cli,
        Err(e) => {
            // clap reports `--help` and `--version` as errors too. They go to standard output.
            let _ = e.print();
            return ExitCode::from(if e.use_stderr() { EXIT_USAGE } else { 0 });
        }
    };
    if let Command::Dev { mut options } = cli.command {
        options.insert(0, "libra dev".into());
        return libra_dev::main(options, libra_identity::issuer::create_missing_key_files);
    }
    // Chooses the crypto provider for all TLS connections. An error means that a provider is installed already.
    #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    match execute(cli.command) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => failure.report(),
    }
}

fn execute(command: Command) -> Result<u8, Failure> {
    if let Command::Serve(arguments) = &command
        && let Some(config) = serve::watchdog_config(arguments)?
    {
        // The watchdog needs only one thread: it is idle nearly all the time.
        let runtime = Builder::new_current_thread().enable_all().build();
        return runtime
            .and_then(|runtime| runtime.block_on(watchdog::run(&config)))
            .map_err(|e| Failure::new(EXIT_FAILED, &e));
    }
    let runtime = runtime_builder().build();
    let runtime = runtime.map_err(|e| Failure::new(EXIT_FAILED, &e))?;
    runtime.block_on(run(command)).map(|()| 0)
}

fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_keep_alive(THREAD_KEEP_ALIVE);
    builder
}

async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Serve(arguments) => Box::pin(serve::serve(arguments)).await,
        // `main` runs this command itself, because the command needs no runtime.
        Command::Dev { .. } => Ok(()),
        Command::Client(command) => {
            Box::pin(libra_cli::run(command, data_directory::back_up)).await
        }
        Command::Completions(arguments) => completions::completions(arguments.shell),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier, mpsc};

    use super::*;

    #[test]
    fn the_threads_of_a_burst_end_although_periodic_work_goes_on() {
        const BURST: usize = 16;
        let (stop, stopped) = mpsc::channel();
        let mut builder = runtime_builder();
        builder.on_thread_stop(move || stop.send(()).unwrap());
        let runtime = builder.build().unwrap();
        let barrier = Arc::new(Barrier::new(BURST));
        for _ in 0..BURST {
            let barrier = Arc::clone(&barrier);
            runtime.spawn_blocking(move || barrier.wait());
        }

        let mut ended_threads = (0..120).filter_map(|_| {
            runtime.spawn_blocking(|| {});
            stopped.recv_timeout(Duration::from_millis(250)).ok()
        });
        assert!(ended_threads.nth(BURST / 2).is_some());
    }
}
