//! `libra sql` with a stub instead of Spark: exit codes for scripts, and the interactive prompt.

use std::process::Stdio;

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, State, Terminal, libra, libra_binary, until_some};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

const MANY_ROWS: &str = "/* stub: rows=400000 row_bytes=20 batch_rows=5000 */ SELECT 1;";

async fn start() -> Result<(StubSpark, Libra)> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string()).start().await?;
    Ok((spark, libra))
}

#[tokio::test]
async fn a_result_that_was_cut_is_no_success() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let coordinator = Libra::on(&spark.connection_string())
        .set("libra.results.max-rows", 10)
        .start()
        .await?;
    let url = coordinator.api.base();
    let code = "/* stub: rows=100 batch_rows=5 */ SELECT 1; SELECT 'later'";
    for format in ["csv", "json", "arrow", "table"] {
        let ended = libra(&["sql", "--url", url, "--format", format, "-e", code]).await?;
        let ended = ended.expect(5).context(format)?;
        assert!(ended.err.contains("cut after 10 rows"), "{}", ended.err);
        assert!(
            ended.err.contains("the remaining ones were not run"),
            "{}",
            ended.err
        );
        assert!(!ended.out.contains("later"), "{}", ended.out);
        let whole = [
            "sql",
            "--url",
            url,
            "--format",
            format,
            "-e",
            "SELECT 'all'",
        ];
        libra(&whole).await?.expect(0)?;
    }
    Ok(())
}

#[tokio::test]
async fn rows_are_printed_before_the_statement_ends() -> Result<()> {
    let (_spark, coordinator) = start().await?;
    let url = coordinator.api.base();
    // The second batch comes only after the end of the test.
    let slow = "/* stub: rows=2 batch_rows=1 batch_delay_ms=600000 */ SELECT 1";
    let csv = vec!["id,payload", "0,xxxxxxxx"];
    let line = "+----+----------+";
    let table = vec![line, "| id | payload  |", line, "|  0 | xxxxxxxx |"];
    for (format, first_lines) in [("csv", csv), ("table", table)] {
        let mut command = Command::new(libra_binary()?);
        command.args(["sql", "--url", url, "--format", format, "-e", slow]);
        let mut running = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let printed = running.stdout.take().context("no output")?;
        let mut lines = BufReader::new(printed).lines();
        for expected in first_lines {
            let line = timeout(TIME_LIMIT, lines.next_line()).await??;
            assert_eq!(line.as_deref(), Some(expected));
        }
    }
    Ok(())
}

#[tokio::test]
async fn statements_and_addresses_are_taken_as_people_type_them() -> Result<()> {
    let (_spark, coordinator) = start().await?;
    let url = coordinator.api.base();
    let bare = url.strip_prefix("http://").context("no http")?;
    let with_comment = "-- all rows\nSELECT 'a'";
    for (url, statements) in [
        (bare.to_owned(), &["SELECT 'a'"][..]),
        (format!("{url}/"), &["-e", with_comment]),
        (format!("{url}/api/v1"), &[with_comment]),
    ] {
        let arguments = [&["sql", "--url", &url, "-x"], statements].concat();
        let ended = libra(&arguments).await?.expect(0).context(url)?;
        assert!(ended.out.contains("| a\n"), "{}", ended.out);
    }
    let unquoted = libra(&["sql", "--url", bare, "SELECT", "1"]).await?;
    assert!(unquoted.expect(2)?.err.contains("in quotes"));
    Ok(())
}

#[tokio::test]
async fn output_that_is_not_written_is_no_success() -> Result<()> {
    let (_spark, coordinator) = start().await?;
    let binary = libra_binary()?;
    for format in ["csv", "json", "arrow", "table"] {
        for (code, reader) in [("SELECT 1", "> /dev/full"), (MANY_ROWS, "| head -c 10")] {
            let line = format!(
                "set -o pipefail; \"$0\" sql --url {} --format {format} -e \"$1\" {reader}",
                coordinator.api.base()
            );
            let mut shell = Command::new("bash");
            shell.args(["-c", &line]).arg(&binary).arg(code);
            let ended = shell.stdin(Stdio::null()).output().await?;
            let said = String::from_utf8_lossy(&ended.stderr);
            assert_eq!(ended.status.code(), Some(1), "{format} {reader}: {said}");
            assert!(said.contains("cannot write the result"), "{format}: {said}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_prompt_helps_and_continues_and_ctrl_c_returns_to_it() -> Result<()> {
    let (_spark, coordinator) = start().await?;
    let url = ["sql", "--url", coordinator.api.base()];
    let home = tempfile::tempdir()?;
    let cache = home.path().display().to_string();
    let variables = [("PAGER", ""), ("XDG_CACHE_HOME", cache.as_str())];
    let mut terminal = Terminal::libra(&url, &variables)?;
    terminal.shows("libra> ").await?;

    terminal.press("help\r").await?;
    terminal.shows("A statement ends with a semicolon").await?;
    terminal.shows("libra> ").await?;

    terminal.press("SELECT\r").await?;
    terminal.shows("    -> ").await?;
    terminal.press("'two lines';\r").await?;
    terminal.shows("| two lines ").await?;
    terminal.shows("libra> ").await?;

    terminal.press("\\x\r").await?;
    terminal.shows("one column a line").await?;
    terminal.shows("libra> ").await?;
    terminal.press("SELECT 'wide';\r").await?;
    terminal.shows("-[ row 1 ]").await?;
    terminal.shows("| wide").await?;
    terminal.shows("libra> ").await?;
    terminal.press("\\x\r").await?;
    terminal.shows("shown as tables").await?;
    terminal.shows("libra> ").await?;

    terminal.press("SELECT 'dropped\r").await?;
    terminal.shows("    -> ").await?;
    terminal.press("\u{3}").await?;
    terminal.shows("libra> ").await?;

    // Ctrl-C while the statement runs.
    terminal.press("/* stub: hang */ SELECT 1;\r").await?;
    let statements = || coordinator.api.statements("state=running");
    let running = until_some("it to run", TIME_LIMIT, || async {
        Ok(statements().await?.statements.pop())
    })
    .await?;
    terminal.press("\u{3}").await?;
    terminal.shows("is being cancelled").await?;
    terminal.shows("libra> ").await?;
    let ended = coordinator.api.ended(&running.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Cancelled);

    // Ctrl-C after the end of the statement, while its rows are printed.
    terminal.press(&format!("{MANY_ROWS}\r")).await?;
    terminal.shows("-+\r\n|").await?;
    let unread = terminal.stop_reading().await;
    let newest = coordinator.api.statements("").await?.statements.remove(0);
    let ended = coordinator.api.ended(&newest.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Succeeded);
    terminal.press("\u{3}").await?;
    drop(unread);
    let rows = terminal.shows("was not written completely").await?;
    assert!(rows.lines().count() < 300_000, "all rows were written");
    terminal.shows("libra> ").await?;

    terminal.press("exit\r").await?;
    assert_eq!(terminal.ends().await?, Some(0));
    Ok(())
}

#[tokio::test]
async fn a_long_table_opens_in_the_pager_and_a_short_one_does_not() -> Result<()> {
    let (_spark, coordinator) = start().await?;
    let url = coordinator.api.base();
    let folder = tempfile::tempdir()?;
    let pager = folder.path().join("pager");
    // This pager ends before it has read everything, like a pager that a user quits.
    std::fs::write(
        &pager,
        "#!/bin/sh\nhead -n 5 >/dev/null; echo seen in the pager\n",
    )?;
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&pager, executable)?;
    let pager = pager.display().to_string();
    for (code, paged) in [(MANY_ROWS, true), ("SELECT 1", false)] {
        let arguments = ["sql", "--url", url, "-e", code];
        let mut terminal = Terminal::libra(&arguments, &[("PAGER", &pager)])?;
        let shown = terminal.shows(" s)").await?;
        assert_eq!(shown.contains("seen in the pager"), paged, "{shown}");
        assert_eq!(terminal.ends().await?, Some(0), "{code}");
    }
    Ok(())
}
