//! The excerpts of the table in `deploy/docs/security.md`.

use anyhow::{Context as _, Result, ensure};

use super::Row;
use super::callers::Caller::{Admin, Alice, Bob, Nobody, Viewer};
use super::callers::World;

const DOCUMENT: &str = include_str!("../../../../../deploy/docs/security.md");
/// A test that has a line `("Method", "command"),` for each method, and checks that the command calls it.
const CALLS: &str = include_str!("../../../../../coordinator/cli/src/admin/every_call_tests.rs");

/// Cells of each row in the table whose header starts with `head`.
fn table(head: &str) -> Result<Vec<Vec<&'static str>>> {
    let lines = DOCUMENT.lines().skip_while(|line| !line.starts_with(head));
    let rows = lines.skip(2).take_while(|line| line.starts_with('|'));
    let cells = |row: &'static str| {
        row.split('|')
            .skip(1)
            .map(|it| it.trim_matches([' ', '`']))
            .collect()
    };
    let rows: Vec<_> = rows.map(cells).collect();
    ensure!(rows.len() > 20, "{head} has too few rows");
    Ok(rows)
}

/// Sends each request as each caller, and compares the exact status.
pub(super) async fn check_requests(world: &World) -> Result<()> {
    world
        .client(Alice)
        .json(r#"POST sessions/alice/statements?wait=30 {"code": "SELECT 1"}"#)
        .await?;
    for row in table("| Request |")? {
        for (caller, expected) in [Nobody, Bob, Viewer, Alice, Admin]
            .into_iter()
            .zip(&row[1..])
        {
            let status = world.client(caller).status(row[0]).await?;
            ensure!(
                status.to_string() == *expected,
                "{row:?} as {caller:?}: {status}"
            );
        }
    }
    Ok(())
}

/// Compares each command with the row of the method that it calls.
pub(super) fn check_commands(rows: &[Row]) -> Result<()> {
    for cells in table("| Command |")? {
        let method = method_of(cells[0]).with_context(|| format!("no call: {cells:?}"))?;
        let operation = format!("Admin/{method}");
        let row = rows
            .iter()
            .find(|it| it.operation == operation)
            .context("no row")?;
        let allowed = [Nobody, Viewer, Alice, Admin].map(|caller| {
            match row.permissions.as_bytes()[caller as usize] {
                b'?' | b'-' => "no",
                _ => "yes",
            }
        });
        ensure!(cells[1..5] == allowed, "{cells:?}: {allowed:?}");
    }
    Ok(())
}

fn method_of(command: &str) -> Option<&'static str> {
    // `nodes list` shows a part of the status.
    let command = command.replace("nodes list", "status");
    let words = command.split(' ').take(2).filter(|it| !it.contains('.'));
    let name = format!(", \"{}", Vec::from_iter(words).join(" "));
    CALLS
        .lines()
        .find(|it| it.contains(&name))?
        .split('"')
        .nth(1)
}
