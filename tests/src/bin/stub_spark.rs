//! `stub-spark`: the stub Spark Connect server as a process.
//!
//! Prints one JSON line with its ports when it is ready. Exits when its standard input closes, so
//! it never outlives the test that started it.

use std::io::{self, Read, Write};
use std::net::SocketAddr;

use anyhow::Context;
use clap::Parser;
use libra_tests::stub::control;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use tokio::net::TcpListener;

/// A test server that speaks Spark Connect but runs no Spark.
#[derive(Debug, Parser)]
#[command(name = "stub-spark")]
struct Arguments {
    /// Address of Spark Connect.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Settings as a JSON object; the others have Spark's defaults.
    #[arg(long, default_value = "{}")]
    settings: String,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    let settings: Settings =
        serde_json::from_str(&arguments.settings).context("--settings is not valid")?;
    let listener = TcpListener::bind(arguments.listen)
        .await
        .with_context(|| format!("cannot listen on {}", arguments.listen))?;
    let control = TcpListener::bind("127.0.0.1:0").await?;
    let stub = StubSpark::start_on(listener, settings)?;
    let ports = serde_json::json!({
        "spark": stub.connection_string(),
        "control": format!("http://{}", control.local_addr()?),
    });
    let mut stdout = io::stdout();
    writeln!(stdout, "{ports}")?;
    stdout.flush()?;
    tokio::select! {
        served = control::serve(&stub, control) => served?,
        closed = tokio::task::spawn_blocking(wait_for_end_of_input) => closed??,
    }
    Ok(())
}

fn wait_for_end_of_input() -> io::Result<()> {
    io::copy(&mut io::stdin().lock().by_ref(), &mut io::sink()).map(|_| ())
}
