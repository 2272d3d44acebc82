//! Kills a child process with `kill -9` again and again. All commands that it has reported as applied must
//! survive.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::{named, pool_name, pools, put_pool, read_pools, start};

const DIR: &str = "LIBRA_TEST_KILL_DIR";
const ROUNDS: usize = 5;
const WRITERS: u64 = 8;

/// The child process: proposes commands from several tasks without end, and prints the applied ones.
async fn child(dir: &Path) {
    let node = start(dir).await;
    let first = u64::try_from(pools(&node.handle()).len()).unwrap() * 1000;
    let writers = (0..WRITERS).map(|writer| {
        let handle = node.handle();
        tokio::spawn(async move {
            for number in (first + writer..).step_by(usize::try_from(WRITERS).unwrap()) {
                handle.propose(put_pool(number)).await.unwrap();
                writeln!(std::io::stdout().lock(), "applied {number}").unwrap();
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
}

/// Runs the child until it has printed `enough` numbers, kills it, and returns all that it printed.
fn run_and_kill(dir: &Path, enough: usize) -> Vec<u64> {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "node::kill::acknowledged_commands_survive_a_process_kill",
            "--nocapture",
            "--test-threads=1",
        ])
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut printed = Vec::new();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    for line in lines {
        // The kill may cut off the last line.
        let line = line.unwrap();
        printed.extend(
            line.strip_prefix("applied ")
                .and_then(|n| n.parse::<u64>().ok()),
        );
        if printed.len() == enough {
            child.kill().unwrap();
        }
    }
    child.wait().unwrap();
    assert!(
        printed.len() >= enough,
        "the child ended by itself after {}",
        printed.len()
    );
    // A number that was cut off could look like another one.
    printed.pop();
    printed
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_a_process_kill() {
    // The test starts itself as its child process.
    if let Ok(dir) = std::env::var(DIR) {
        return child(Path::new(&dir)).await;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = Vec::new();
    for round in 0..ROUNDS {
        let path = dir.path().to_owned();
        let enough = 50 + 37 * round;
        let printed = tokio::task::spawn_blocking(move || run_and_kill(&path, enough))
            .await
            .unwrap();
        acknowledged.extend(printed);
        let node = start(dir.path()).await;
        let kept = read_pools(&node.handle()).await;
        for number in &acknowledged {
            assert!(
                kept.contains(&pool_name(*number)),
                "round {round}: {number} is lost"
            );
        }
        node.shutdown().await.unwrap();
    }
    assert_eq!(
        named(acknowledged.iter().copied()).len(),
        acknowledged.len()
    );
}
