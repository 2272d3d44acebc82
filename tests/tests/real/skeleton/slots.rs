//! One session runs many statements at once.

use anyhow::Result;
use futures::future::try_join_all;
use libra_tests::harness::{Libra, Marker, SharedSpark};

use crate::common::{admin, begin, finish};

const STATEMENTS: usize = 64;

#[tokio::test]
async fn real_64_statements_run_at_once_on_64_slots() -> Result<()> {
    let spark = SharedSpark::find()?;
    // One slot is reserved for `interactive`.
    let libra = Libra::on(&spark.address).set("libra.scheduler.slots", STATEMENTS + 1);
    let (libra, marker) = (libra.start().await?, Marker::new());
    let (api, sql) = (&libra.api, marker.sleeping(200));
    // All statements wait before the first one starts, however slowly they arrive.
    admin(&libra, "pools pause default").await?.expect(0)?;
    let jobs = try_join_all((0..STATEMENTS).map(|_| begin(api, &sql))).await?;
    admin(&libra, "pools resume default").await?.expect(0)?;
    let mut ended = Vec::new();
    for job in &jobs {
        ended.push(finish(api, job).await?);
    }
    let last_start = ended.iter().map(|it| it.started_at).max();
    let first_end = ended.iter().map(|it| it.completed_at).min();
    assert!(last_start < first_end, "{last_start:?}, {first_end:?}");
    spark.rest.ran(marker, STATEMENTS).await
}
