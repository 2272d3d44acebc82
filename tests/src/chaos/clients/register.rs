//! Uses the weights of unused pools as registers. Some order of the recorded writes must explain
//! every read.

use anyhow::Result;
use reqwest::Method;
use serde_json::json;

use super::{CREATED_WITHIN, pause};
use crate::checkers::FIRST;
use crate::evidence::{Outcome, RegisterRead, RegisterWrite};
use crate::harness::{PoolList, until};
use crate::load::calls::{Calls, outcome};
use crate::load::client::Stop;
use crate::rng::Rng;

/// Pools whose weights are the registers.
const KEYS: [&str; 2] = ["register-1", "register-2"];
const PAUSE_MS: u64 = 40;
/// Size of each client's range of values: no two clients write the same value.
const VALUES_PER_CLIENT: u64 = 100_000;

/// Creates the registers with their initial value.
///
/// # Errors
/// If a pool is not created in time.
pub(super) async fn make(calls: &Calls) -> Result<()> {
    for key in KEYS {
        until("a pool to be made", CREATED_WITHIN, || async {
            Ok(put(calls, key, FIRST).await.outcome == Outcome::Ok)
        })
        .await?;
    }
    Ok(())
}

pub(super) async fn run(calls: Calls, client: u64, mut rng: Rng, stop: Stop) {
    let mut value = client * VALUES_PER_CLIENT + FIRST;
    while !*stop.borrow() {
        if rng.once_in(3) {
            value += 1;
            let at = usize::from(rng.once_in(2));
            let wrote = put(&calls, KEYS[at], value).await;
            calls
                .recorder
                .record(|history| history.register_writes.push(wrote));
        } else {
            read(&calls).await;
        }
        pause(PAUSE_MS).await;
    }
}

async fn put(calls: &Calls, key: &str, value: u64) -> RegisterWrite {
    let body = json!({ "weight": value, "minShare": 0, "schedulingMode": "FIFO" });
    let (span, reply) = calls
        .send(Method::PUT, &format!("pools/{key}"), |it| it.json(&body))
        .await;
    RegisterWrite {
        key: key.to_owned(),
        value,
        span,
        outcome: outcome(&reply),
    }
}

async fn read(calls: &Calls) {
    let (span, reply) = calls.get("pools").await;
    let Ok(Ok(list)) = reply.map(|reply| reply.json::<PoolList>(&[200])) else {
        return;
    };
    let of_us = list
        .pools
        .iter()
        .filter(|p| KEYS.contains(&p.name.as_str()));
    let kept = of_us.map(|pool| RegisterRead {
        key: pool.name.clone(),
        value: pool.settings.weight.into(),
        span,
    });
    calls
        .recorder
        .record(|history| history.register_reads.extend(kept));
}
