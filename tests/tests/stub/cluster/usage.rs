//! Every node knows what statements have consumed, even if the leader dies before it has recorded that.

use anyhow::Result;
use libra_tests::harness::{Api, Submit, UsageList, libra, until};
use serde_json::json;

use super::{TIME_LIMIT, sql, stub, three_nodes, until_running};
use crate::support::{assert_contains, until_ready};

async fn core_seconds_by_tag(api: &Api) -> Result<Vec<(String, u64, f64)>> {
    let usage: UsageList = api.get("usage?by=tag").await?.json(&[200])?;
    let sums = usage.usage.into_iter();
    Ok(sums
        .map(|sum| (sum.name, sum.statements, sum.usage.core_seconds))
        .collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usage_is_recorded_once_although_the_leader_dies() -> Result<()> {
    let stub = stub().await?;
    let none = json!({"next": 1, "operations": {}});
    stub.configure(json!({"operations": none})).await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let submit = Submit {
        tags: vec!["nightly".to_owned()],
        ..sql("hang")
    };
    let statement = cluster.any()?.submit("default", &submit).await?;
    until_running(&stub, &statement).await?;
    for core_ms in [1_500, 2_000] {
        let operation = json!({
            "runningTasks": 0, "coreMs": core_ms, "readBytes": 0, "writtenBytes": 0, "shuffleBytes": 0,
            "spillBytes": 0, "tasks": 3, "failedTasks": 0,
        });
        let operations = json!({"next": 1, "operations": {&statement.operation_id: operation}});
        stub.configure(json!({"operations": operations})).await?;
        let expected = f64::from(core_ms) / 1_000.0;
        for api in cluster.apis() {
            until(
                "the numbers of the running statement",
                TIME_LIMIT,
                || async {
                    let usage = api.statement(&statement.job_id).await?.usage;
                    Ok(usage.is_some_and(|usage| (usage.core_seconds - expected).abs() < 0.001))
                },
            )
            .await?;
        }
    }
    let leader = cluster.leader().await?;
    let [first, second] = cluster.others(leader)[..] else {
        anyhow::bail!("not three nodes");
    };
    let (first, second) = (cluster.api(first)?.clone(), cluster.api(second)?.clone());
    first.cancel("default", &statement.job_id).await?;
    first.ended(&statement.job_id, TIME_LIMIT).await?;
    cluster.kill9(leader)?;
    let expected = vec![("nightly".to_owned(), 1, 2.0)];
    for api in [first, second] {
        until_ready(&api).await?;
        until("the recorded usage", TIME_LIMIT, || async {
            Ok(core_seconds_by_tag(&api).await? == expected)
        })
        .await?;
    }
    let report = libra(&["usage", "--by", "group", "--url", cluster.any()?.base()]).await?;
    assert_contains(&report.expect(0)?.out, &["GROUP", "(no group)"]);
    Ok(())
}
