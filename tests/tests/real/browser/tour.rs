//! All pages of a small company's console, while it works and after its Spark has died.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{StatementRecord, StatementState, Usage};
use libra_tests::harness::{
    ADMIN_TOKEN, Libra, SparkServer, create_token, libra_binary, restore_past,
};
use serde_json::json;

use super::browse_within;
use crate::privileges::with_local_drivers;

const PAST_STATEMENTS: u64 = 5_000;
/// Each with the pool and the cores of their statements. Erik uses most, but Bob and Carla together use more.
const USERS: [(&str, &str, u64); 5] = [
    ("ann", "default", 1),
    ("bob", "interactive", 4),
    ("carla", "interactive", 4),
    ("dana", "default", 3),
    ("erik", "low-priority", 6),
];

#[tokio::test]
async fn long_real_every_console_page_passes_the_accessibility_checks() -> Result<()> {
    let spark = SparkServer::builder()
        .cores(4)
        .with_plugin()
        .start()
        .await?;
    let node = with_local_drivers(Libra::on(&spark.address()).with_logins())?
        .set("libra.authorization", "on")
        .set("libra.scheduler.slots", 2)
        .set("libra.scheduler.express-slots", 0)
        .set("libra.batches.master", "local[1]")
        .start()
        .await?;
    let mut tokens = json!({ "admin": ADMIN_TOKEN });
    for (user, ..) in USERS {
        tokens[user] = create_token(&node, ADMIN_TOKEN, user, None).await?.into();
    }
    let now_ms = UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
    restore_past(
        &node,
        Some(ADMIN_TOKEN),
        PAST_STATEMENTS,
        last_two_weeks(now_ms),
    )
    .await?;
    let given = json!({
        "nodes": [node.api.base()], "tokens": tokens, "libra": libra_binary()?, "grpc": node.grpc(), "spark": spark.pid(),
    });
    browse_within(Duration::from_secs(1_000), "tour", "all_pages", given).await
}

fn last_two_weeks(now_ms: u64) -> impl Iterator<Item = Entity> {
    (1..=PAST_STATEMENTS).map(move |job| {
        let below =
            |limit: u64| BuildHasherDefault::<DefaultHasher>::new().hash_one((job, limit)) % limit;
        let (user, pool, cores) = USERS[below(USERS.len() as u64) as usize];
        let (waited_ms, ran_ms) = (below(40_000), below(480_000));
        let end_ms = now_ms - (PAST_STATEMENTS - job) * 240_000 - 60_000;
        Entity::Past(StatementRecord {
            job,
            session_id: "default".to_owned(),
            user: user.to_owned(),
            pool: pool.to_owned(),
            state: StatementState::Succeeded.into(),
            code: format!(
                "SELECT country, sum(amount) FROM shop.orders WHERE store = {job} GROUP BY country"
            ),
            submitted_at_ms: end_ms - ran_ms - waited_ms,
            started_at_ms: end_ms - ran_ms,
            completed_at_ms: end_ms,
            usage: Some(Usage {
                core_ms: cores * ran_ms,
                read_bytes: ran_ms * 9_000,
                tasks: cores,
                ..Usage::default()
            }),
            usage_at_ms: end_ms,
            ..StatementRecord::default()
        })
    })
}
