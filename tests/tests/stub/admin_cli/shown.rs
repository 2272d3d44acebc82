//! Output formats (table, JSON, YAML) and `--watch`.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{libra_binary, libra_on_terminal};
use libra_tests::scene::TIME_LIMIT;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::{Admin, assert_contains, one_node};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_admin_cli_supports_every_output_format() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let admin = Admin::of(&node);
    let grpc = admin.endpoint.clone();

    let plain = admin.run("pools list").await?.expect(0)?;
    let mut lines = plain.out.lines();
    let head = lines.next().context("no head")?;
    let words: Vec<&str> = head.split_whitespace().collect();
    let titles = "POOL STATE RUNNING QUEUED WEIGHT MINSHARE MAX ORDER SERVERGROUP \
                  MAXQUEUE MAXTIME MAXREAD BUDGET OPENTO DEFAULTFOR RESERVED PREEMPTS CONFIG LOCKED MAXSCAN";
    assert_eq!(words.join(" "), titles);
    ensure!(lines.count() == 4, "{}", plain.out);
    ensure!(
        !plain.out.contains('\u{1b}'),
        "colours on a pipe: {:?}",
        plain.out
    );

    let json = admin.json("pools list").await?;
    assert_eq!(json["pools"][0]["name"], "default");
    assert_eq!(json["pools"][0]["minShare"], 2);
    assert_eq!(json["pools"][0]["maxRunning"], serde_json::Value::Null);
    let yaml = admin.run("pools list --output yaml").await?.expect(0)?;
    ensure!(yaml.out.starts_with("pools:\n"), "{}", yaml.out);
    ensure!(yaml.out.contains("minShare: 2\n"), "{}", yaml.out);

    let terminal = ["admin", "--endpoint", &grpc, "status"];
    let seen = libra_on_terminal(&terminal, "").await?.expect(0)?;
    ensure!(
        seen.out.contains("\u{1b}[32mup") || seen.out.contains("\u{1b}[38;5;10mup"),
        "{:?}",
        seen.out
    );

    check_watch_on_pipe(&grpc).await?;
    let watched = [
        "admin",
        "--endpoint",
        &grpc,
        "pools",
        "list",
        "--watch",
        "1",
    ];
    let seen = libra_on_terminal(&watched, "q").await?.expect(0)?;
    assert_contains(&seen.out, &["q ends", "high-priority"]);
    ensure!(
        seen.out.ends_with("\u{1b}[?1049l"),
        "the terminal is left as it was: {:?}",
        seen.out
    );
    Ok(())
}

/// On a pipe, `--watch` prints one JSON document per line until Ctrl-C.
async fn check_watch_on_pipe(grpc: &str) -> Result<()> {
    let mut child = Command::new(libra_binary()?)
        .args([
            "admin",
            "--endpoint",
            grpc,
            "status",
            "-o",
            "json",
            "--watch",
            "1",
        ])
        .stdout(std::process::Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let out = child.stdout.take().context("no output")?;
    let mut lines = BufReader::new(out).lines();
    for _ in 0..2 {
        let line = timeout(TIME_LIMIT, lines.next_line())
            .await??
            .context("it ended")?;
        let cluster: serde_json::Value = serde_json::from_str(&line)?;
        assert_eq!(cluster["leader"], 1);
    }
    let pid = child
        .id()
        .and_then(|pid| Pid::from_raw(pid.try_into().ok()?));
    kill_process(pid.context("it is gone")?, Signal::INT)?;
    let status = timeout(TIME_LIMIT, child.wait()).await??;
    ensure!(status.success(), "{status}");
    Ok(())
}

#[tokio::test]
async fn shell_completions_cover_all_subcommands() -> Result<()> {
    for (shell, part) in [
        ("bash", "_libra()"),
        ("zsh", "#compdef libra"),
        ("fish", "-l running-longer-than"),
    ] {
        let ended = libra_tests::harness::libra(&["completions", shell])
            .await?
            .expect(0)?;
        ensure!(ended.out.contains(part), "{shell}");
        assert_contains(&ended.out, &["serve", "admin", "rebalance"]);
    }
    Ok(())
}
