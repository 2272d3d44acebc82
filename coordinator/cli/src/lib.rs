//! The commands of `libra` that call a coordinator: `sql`, `load`, `submit`, `batches`, `top`, `profile`, `usage` and `health`
//! over REST, `admin` over gRPC.
//!
//! **Invariant:** the server uses none of these commands. They are a crate of their own, compiled for a small binary.

mod admin;
mod arguments;
mod batches;
mod calls;
mod coordinators;
mod credential;
mod health;
mod output;
mod profile;
mod report;
mod rest;
pub mod shutdown;
mod sql;
mod ticket;
mod time;
mod token;
mod top;
mod url;
mod usage;

use std::io::{self, Write as _};

pub use admin::BackUpDirectory;
pub use arguments::{ClientCommand, escape_sql_comments};
pub use report::Failure;

/// The exit code of a command that failed while it was running.
pub const EXIT_FAILED: u8 = 1;
/// The exit code for wrong arguments or configuration.
pub const EXIT_USAGE: u8 = 2;

/// Runs a command until it has ended.
///
/// # Errors
/// When the command fails. The error contains a message and an exit code.
pub async fn run(command: ClientCommand, back_up: BackUpDirectory) -> Result<(), Failure> {
    match command {
        ClientCommand::Sql(arguments) => Box::pin(sql::sql(*arguments)).await,
        ClientCommand::Load(arguments) => Box::pin(sql::load(*arguments)).await,
        ClientCommand::Submit(arguments) => Box::pin(batches::submit(*arguments)).await,
        ClientCommand::Batches(arguments) => Box::pin(batches::batches(*arguments)).await,
        ClientCommand::Top(arguments) => Box::pin(top::top(arguments)).await,
        ClientCommand::Profile(arguments) => Box::pin(profile::profile(arguments)).await,
        ClientCommand::Usage(arguments) => Box::pin(usage::usage(arguments)).await,
        ClientCommand::Admin(arguments) => Box::pin(admin::admin(*arguments, back_up)).await,
        ClientCommand::Health(arguments) => Box::pin(health::health(arguments)).await,
        ClientCommand::Login(arguments) => Box::pin(token::login(arguments)).await,
    }
}

/// Writes a line to standard error.
pub fn tell(line: &str) {
    // Errors are ignored: standard error may be closed.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Milliseconds since the Unix epoch; 0 if the clock is set to an earlier time.
fn now_ms() -> u64 {
    chrono::Utc::now()
        .timestamp_millis()
        .try_into()
        .unwrap_or(0)
}
