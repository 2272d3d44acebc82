//! Runs `libra admin apply` on nodes with logins, and kills it or the leader meanwhile.

use std::time::Instant;

use anyhow::{Result, ensure};
use tokio::time::timeout;

use crate::harness::{ADMIN_TOKEN, Cluster, CommandOutput, libra, sleep_for, until_some};
use crate::scene::TIME_LIMIT;

/// Runs `libra admin` at the node with this gRPC port. The word `FILE` in `line` names a file with `text`.
///
/// # Errors
/// If the command does not end.
pub async fn admin(port: u16, line: &str, text: &str) -> Result<CommandOutput> {
    let directory = tempfile::tempdir()?;
    let [token, file] =
        ["token", "setup.yml"].map(|it| directory.path().join(it).display().to_string());
    std::fs::write(&token, ADMIN_TOKEN)?;
    std::fs::write(&file, text)?;
    let endpoint = format!("127.0.0.1:{port}");
    let mut words = vec!["admin", "--endpoint", &endpoint, "--token-file", &token];
    words.extend(
        line.split(' ')
            .map(|it| if it == "FILE" { &file } else { it }),
    );
    libra(&words).await
}

/// Applies a file with `--prune`.
///
/// # Errors
/// If the command fails.
pub async fn apply(port: u16, text: &str) -> Result<CommandOutput> {
    admin(port, "apply --prune -f FILE", text).await?.expect(0)
}

/// Items of the section `grants`, each on another table of this schema.
#[must_use]
pub fn many_grants(schema: &str, count: usize) -> String {
    let item = |n| {
        format!(
            "- {{object: spark_catalog.{schema}.t{n}, privileges: [SELECT], to: ['group:g{}']}}\n",
            n % 10
        )
    };
    (0..count).map(item).collect()
}

/// Two setups. Bob sees the row `one` of `hr.pay` and `hr.vault` in the first, and only the row `two` of `hr.pay` in the
/// second. His groups or grants of one setup, with the policies of the other, would show him all rows.
#[must_use]
pub fn opposite_setups(other_grants: usize) -> [String; 2] {
    [("one", &["pay", "vault"][..]), ("two", &["pay"])].map(|(group, tables)| {
        let grant = |table| format!("- {{object: spark_catalog.hr.{table}, privileges: [SELECT], to: [everyone]}}\n");
        let policy = |table| {
            format!("- {{table: spark_catalog.hr.{table}, name: f, kind: ROW_FILTER, expression: word = '{group}', to: ['group:{group}']}}\n")
        };
        format!(
            "groups: {{{group}: [bob]}}\ngrants:\n{}{}policies:\n{}",
            String::from_iter(tables.iter().map(grant)),
            many_grants(group, other_grants),
            String::from_iter(tables.iter().map(policy))
        )
    })
}

/// Switches between two setups. It kills the command `rounds` times, and as often the leader with the command, at points
/// that are spread over the time of an apply. Returns how many kills have left the old setup, and how many the new one.
///
/// # Errors
/// If the cluster has neither setup after a kill, or a second apply does not complete the change.
pub async fn kill_during_applies(
    cluster: &mut Cluster,
    setups: &[String; 2],
    rounds: u32,
) -> Result<[u32; 2]> {
    let port = cluster.node(1)?.grpc();
    apply(port, &setups[0]).await?;
    let (first, start) = (export(port).await?, Instant::now());
    apply(port, &setups[1]).await?;
    let (time, exports) = (start.elapsed(), [first, export(port).await?]);
    ensure!(exports[0] != exports[1], "the setups are equal");
    let mut counts = [0, 0];
    for round in 0..rounds {
        for (next, kills_leader) in [(0, round % 2 == 0), (1, round % 2 != 0)] {
            let leader = leader(cluster).await?;
            let port = cluster.node(cluster.others(leader)[0])?.grpc();
            let delay = time * (rounds + 2 * round + 1) / (3 * rounds);
            // The end of the future kills the command.
            let command = timeout(delay, apply(port, &setups[next]));
            let (_, killed) = tokio::join!(command, async {
                sleep_for(delay).await;
                kills_leader.then(|| cluster.kill9(leader)).transpose()
            });
            killed?;
            let found = export(port).await?;
            ensure!(exports.contains(&found), "a mix of both setups:\n{found}");
            counts[usize::from(found == exports[next])] += 1;
            apply(port, &setups[next]).await?;
            ensure!(
                export(port).await? == exports[next],
                "the second apply is incomplete"
            );
            if kills_leader {
                cluster.restart(leader).await?;
            }
        }
    }
    Ok(counts)
}

async fn export(port: u16) -> Result<String> {
    until_some("an export", TIME_LIMIT, || async {
        let ended = admin(port, "export", "").await?;
        Ok((ended.code == 0).then_some(ended.out))
    })
    .await
}

async fn leader(cluster: &Cluster) -> Result<u64> {
    let api = cluster.any()?.with_token(ADMIN_TOKEN)?;
    until_some("a leader", TIME_LIMIT, || async {
        Ok(api.cluster().await.ok().and_then(|it| it.leader))
    })
    .await
}
