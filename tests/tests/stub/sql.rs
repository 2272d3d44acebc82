//! `libra sql` with a stub instead of Spark: exit codes for scripts, and the interactive prompt.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, State, Terminal, libra, libra_binary, until, until_some};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::{Admin, one_node};

const MANY_ROWS: &str = "/* stub: rows=400000 row_bytes=20 batch_rows=5000 */ SELECT 1;";

/// `libra sql` for one statement.
fn sql_command(url: &str, format: &str, code: &str) -> Result<Command> {
    let mut command = Command::new(libra_binary()?);
    command.args(["sql", "--url", url, "--format", format, "-e", code]);
    Ok(command)
}

#[tokio::test]
async fn the_exit_code_says_whether_a_statement_may_be_repeated() -> Result<()> {
    let (spark, coordinator) = one_node(&[]).await?;
    let url = coordinator.api.base();
    let run = async |options: &[&str], code: &str| {
        libra(&[&["sql", "--url", url, "-e", code], options].concat()).await
    };
    let insert = |directive: &str| format!("/* stub: {directive} */ INSERT INTO t VALUES (1)");
    run(&[], &insert("writes=1")).await?.expect(0)?;
    run(&[], "/* stub: error=DIVIDE_BY_ZERO */ SELECT 1")
        .await?
        .expect(1)?;
    run(&["--pool", "none"], &insert("writes=1"))
        .await?
        .expect(1)?;

    Admin::of(&coordinator)
        .script("$ pools pause low-priority")
        .await?;
    let never_started = run(
        &["--pool", "low-priority", "--timeout", "1"],
        &insert("writes=1"),
    )
    .await?
    .expect(1)?;
    assert!(
        never_started.err.contains("(written: no)"),
        "{never_started:?}"
    );

    let hangs = insert("writes=1 hang");
    let lose_spark = async {
        until("Spark to have the statement", TIME_LIMIT, || async {
            Ok(spark.executions().iter().any(|it| it.code == hangs))
        })
        .await?;
        spark.restart_driver();
        anyhow::Ok(())
    };
    let (lost, ()) = tokio::try_join!(run(&[], &hangs), lose_spark)?;
    assert!(lost.expect(4)?.err.contains("(written: unknown)"));
    Ok(())
}

#[tokio::test]
async fn a_write_that_succeeded_has_exit_code_0_even_if_its_output_is_lost() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
    for (directive, warning) in [("writes=1", "has no rows"), ("rows=1", "is incomplete")] {
        let code = format!("/* stub: {directive} */ MERGE INTO t");
        let mut command = sql_command(coordinator.api.base(), "json", &code)?;
        command
            .stdout(std::fs::File::create("/dev/full")?)
            .stderr(Stdio::piped());
        let ended = command.spawn()?.wait_with_output().await?;
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(
            ended.status.code() == Some(0)
                && said.contains("has succeeded")
                && said.contains(warning),
            "{ended:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn rows_are_printed_before_the_statement_ends() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
    let url = coordinator.api.base();
    // The second batch comes only after the end of the test.
    let slow = "/* stub: rows=2 batch_rows=1 batch_delay_ms=600000 */ SELECT 1";
    let csv = vec!["id,payload", "0,xxxxxxxx"];
    let line = "+----+----------+";
    let table = vec![line, "| id | payload  |", line, "|  0 | xxxxxxxx |"];
    for (format, first_lines) in [("csv", csv), ("table", table)] {
        let mut command = sql_command(url, format, slow)?;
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

/// Starts a proxy that closes a connection when a response has been silent for 1.5 s. Returns its URL, and how often it has.
async fn impatient_proxy(coordinator: &Libra) -> Result<(String, Arc<AtomicUsize>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let address = coordinator.api.base().replace("http://", "");
    let cuts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&cuts);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let (address, counter) = (address.clone(), Arc::clone(&counter));
            tokio::spawn(async move {
                let mut server = TcpStream::connect(address).await?;
                let ((mut requests, mut to_client), (mut responses, mut to_server)) =
                    (client.split(), server.split());
                let respond = async {
                    let mut buffer = [0; 4096];
                    while let Ok(read) =
                        timeout(Duration::from_millis(1_500), responses.read(&mut buffer)).await
                    {
                        match read? {
                            0 => return Ok(()),
                            length => to_client.write_all(&buffer[..length]).await?,
                        }
                    }
                    counter.fetch_add(1, Ordering::Relaxed);
                    anyhow::Ok(())
                };
                tokio::select! {
                    _ = tokio::io::copy(&mut requests, &mut to_server) => Ok(()),
                    ended = respond => ended,
                }
            });
        }
    });
    Ok((url, cuts))
}

#[tokio::test]
async fn a_download_resumes_without_a_gap_after_a_proxy_idle_timeout() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
    let output = async |url: &str, format: &str, delay_ms: u32| {
        let code = format!("/* stub: rows=3 batch_rows=1 batch_delay_ms={delay_ms} */ SELECT 1");
        let mut command = sql_command(url, format, &code)?;
        let ended = timeout(TIME_LIMIT, command.kill_on_drop(true).output()).await??;
        assert!(
            ended.status.success(),
            "{format}: {}",
            String::from_utf8_lossy(&ended.stderr)
        );
        anyhow::Ok(ended.stdout)
    };
    let check = async |format| {
        let (proxy, cuts) = impatient_proxy(&coordinator).await?;
        let wanted = output(coordinator.api.base(), format, 0).await?;
        assert_eq!(output(&proxy, format, 2_500).await?, wanted, "{format}");
        assert!(cuts.load(Ordering::Relaxed) > 0, "{format}");
        anyhow::Ok(())
    };
    tokio::try_join!(check("csv"), check("table"), check("arrow")).map(drop)
}

#[tokio::test]
async fn common_forms_of_urls_and_statement_arguments_are_accepted() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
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
async fn a_query_exits_with_1_if_its_output_cannot_be_written() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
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
async fn the_interactive_prompt_handles_terminal_input() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
    let url = ["sql", "--url", coordinator.api.base()];
    let home = tempfile::tempdir()?;
    let cache = home.path().display().to_string();
    let variables = [("PAGER", ""), ("XDG_CACHE_HOME", cache.as_str())];
    let mut terminal = Terminal::libra(&url, &variables)?;
    terminal.shows("libra> ").await?;
    for (keys, shown) in [
        (
            "help\r",
            &["A statement ends with a semicolon", "libra> "][..],
        ),
        ("SELECT\r", &["    -> "]),
        ("'two lines';\r", &["| two lines ", "libra> "]),
        ("\\x\r", &["one column a line", "libra> "]),
        ("SELECT 'wide';\r", &["-[ row 1 ]", "| wide", "libra> "]),
        ("\\x\r", &["shown as tables", "libra> "]),
        ("SELECT 'dropped\r", &["    -> "]),
        ("\u{3}", &["libra> "]),
    ] {
        terminal.press(keys).await?;
        for part in shown {
            terminal.shows(part).await?;
        }
    }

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
async fn a_result_opens_in_the_pager_only_if_it_is_long() -> Result<()> {
    let (_spark, coordinator) = one_node(&[]).await?;
    let url = coordinator.api.base();
    let directory = tempfile::tempdir()?;
    let pager = directory.path().join("pager");
    // This pager ends before it has read everything, like a pager that a user quits.
    std::fs::write(
        &pager,
        "#!/bin/sh\nhead -n 5 >/dev/null; echo seen in the pager\n",
    )?;
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&pager, executable)?;
    let pager = pager.display().to_string();
    let slow = "/* stub: rows=3 batch_rows=1 batch_delay_ms=800 */ SELECT 1";
    for (code, paged) in [(MANY_ROWS, true), ("SELECT 1", false), (slow, false)] {
        let arguments = ["sql", "--url", url, "-e", code];
        let mut terminal = Terminal::libra(&arguments, &[("PAGER", &pager)])?;
        // Quitting the pager cancels a statement that still runs, which then has no footer.
        let last_line = if paged { "seen in the pager" } else { " s)" };
        let before = terminal.shows(last_line).await?;
        assert!(!before.contains("seen in the pager"), "{before}");
        assert_eq!(terminal.ends().await?, Some(0), "{code}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_go_on_with_the_next_address_and_a_write_runs_once() -> Result<()> {
    const INSERT: &str = "/* stub: writes=1 delay_ms=2000 */ INSERT INTO t VALUES (1)";
    let spark = stub().await?;
    let mut cluster = three_nodes(&spark).start().await?;
    let urls = [cluster.api(1)?.base(), cluster.api(2)?.base()].join(",");
    let runs = || async {
        let executions = spark.executions().await?;
        anyhow::Ok(executions.iter().filter(|it| it.code == INSERT).count())
    };
    let arguments = ["sql", "--url", &urls, "-e", INSERT];
    let (ended, killed) = tokio::join!(libra(&arguments), async {
        until("the write to start", TIME_LIMIT, || async {
            Ok(runs().await? == 1)
        })
        .await?;
        cluster.kill9(1)
    });
    killed?;
    ended?.expect(0)?;
    assert_eq!(runs().await?, 1);
    for command in [&["sql", "-e", "SELECT 1"][..], &["top"], &["health"]] {
        libra(&[command, &["--url", &urls]].concat())
            .await?
            .expect(0)?;
    }
    Ok(())
}
