//! All nodes are killed at once under load, and restarted.

use anyhow::Result;
use libra_tests::harness::{Marker, SharedSpark, Submit};
use libra_tests::kill::{Load, Referee, Setup, Verdict};

use super::{TIME_LIMIT, succeeded, three_nodes};

const SLOTS: usize = 6;
const CLIENTS: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_all_nodes_killed_at_once_lose_nothing_and_reattach_what_ran() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut cluster = three_nodes(&spark)
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let marker = Marker::new();
    let submit = Submit::sql(marker.sleeping(20_000));
    let job = cluster.any()?.submit("long", &submit).await?.job_id;
    spark.rest.until_running(marker, TIME_LIMIT).await?;
    let setup = Setup {
        seed: 29,
        clients: CLIENTS,
        slots: SLOTS,
        least: 15,
        own_sessions: true,
    };
    let mut load = Load::begin(&cluster.apis(), Referee::spark(&spark), setup);
    load.until_acknowledged(10, TIME_LIMIT).await?;
    load.record_fault("kill -9 of all three");
    for id in cluster.ids() {
        cluster.kill9(id)?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    load.until_acknowledged(5, TIME_LIMIT).await?;
    let report = load.finish().await;
    println!("{report}");
    assert_eq!(report.verdict, Verdict::Pass);
    succeeded(&cluster.any()?.ended(&job, TIME_LIMIT).await?)?;
    spark.rest.ran(marker, 1).await?;
    cluster.until_registries_equal().await
}
