//! `/usage`: what statements have consumed in Spark, as JSON or CSV.

use std::ops::Range;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use csv::{Terminator, WriterBuilder};
use http::header;
use libra_api::{UsageList, UsageSum};
use libra_service::{Grouping, ServiceError, StatementFilter};
use libra_storage::history::{NamedUsage, UsageBy};

use super::download::CSV_TYPE;
use super::{AnyHead, Head};
use crate::Api;
use crate::extract::Query;
use crate::extract::accept::{CSV, JSON, negotiate};
use crate::problem::Problem;

/// The query parameters that select the usage.
pub(crate) const PARAMETERS: [&str; 3] = ["by", "since", "until"];
/// The only grouping whose sums have two names.
pub(crate) const BY_POOL_AND_USER: Grouping = Grouping::Stored(UsageBy::PoolAndUser);
/// The values of the parameter `by`.
pub(crate) const BY: [(&str, Grouping); 5] = [
    ("user", Grouping::Stored(UsageBy::User)),
    ("group", Grouping::UserGroup),
    ("pool", Grouping::Stored(UsageBy::Pool)),
    ("pool,user", BY_POOL_AND_USER),
    ("tag", Grouping::Stored(UsageBy::Tag)),
];
/// The header line of the CSV, after the names of a sum. The names are those of the JSON fields.
const CSV_AMOUNTS: [&str; 14] = [
    "statements",
    "coreSeconds",
    "readBytes",
    "writtenBytes",
    "writtenFiles",
    "shuffleBytes",
    "spillBytes",
    "tasks",
    "failedTasks",
    "coreWaitSeconds",
    "preemptedTasks",
    "preemptedCoreSeconds",
    "cacheHits",
    "savedCoreSeconds",
];

/// Sums up what statements have consumed in Spark.
///
/// The numbers come from Libra's plug-in in Spark, some seconds after a statement has ended. They are kept for 13
/// months. Each statement counts on the day (UTC) of its end. Users see only their own usage.
#[utoipa::path(get, path = "/api/v1/usage", operation_id = "getUsage", tag = "statements",
    params(
        ("by" = Option<String>, Query, description =
            "One entry for each `user` (default), `group`, `pool`, `pool,user` or `tag`. A statement is counted \
             under each of its tags, and under each current group of its user"),
        ("since" = Option<String>, Query, description = "The first day, such as 2026-12-01"),
        ("until" = Option<String>, Query, description =
            "The end date, exclusive. If you add a time of day, that whole day is included"),
    ),
    responses((status = 200, description = "The usage", content(
        (UsageList = "application/json"),
        (String = "text/csv"),
    ))))]
pub(crate) async fn get(
    State(api): State<Api>,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    let format = negotiate(head.headers(), &[JSON, CSV])?;
    in_format(&api, &head, format).await
}

/// The usage in one of the formats that [`get`] supports.
pub(crate) async fn in_format(api: &Api, head: &Head, format: &str) -> Result<Response, Problem> {
    let mut query = head.query(&PARAMETERS);
    let (by, period_ms) = selection(&mut query);
    query.finish()?;
    let caller = head.caller(api);
    let usage = api
        .services()
        .statements
        .usage(&caller, by, period_ms)
        .await?;
    let usage: Vec<UsageSum> = usage.into_iter().map(|it| view(by, it)).collect();
    let response = if format == CSV {
        let body = csv(by, &usage).map_err(ServiceError::internal)?;
        ([(header::CONTENT_TYPE, CSV_TYPE)], body).into_response()
    } else {
        Json(UsageList { usage }).into_response()
    };
    Ok(response)
}

/// Reads [`PARAMETERS`]. The period is in milliseconds since the Unix epoch.
pub(crate) fn selection(query: &mut Query) -> (Grouping, Range<u64>) {
    let by = query
        .choice("by", &BY)
        .unwrap_or(Grouping::Stored(UsageBy::User));
    let StatementFilter {
        since_ms, until_ms, ..
    } = query.statement_filter();
    let until_ms = if until_ms == 0 { u64::MAX } else { until_ms };
    (by, since_ms..until_ms)
}

fn view(by: Grouping, sum: NamedUsage) -> UsageSum {
    let (pool, user) = sum
        .pool_and_user()
        .filter(|_| by == BY_POOL_AND_USER)
        .unzip();
    UsageSum {
        pool: pool.map(str::to_owned),
        user: user.map(str::to_owned),
        name: sum.name,
        statements: sum.statements,
        usage: sum.usage.into(),
        cache_hits: sum.usage.cache_hits,
        saved_core_seconds: sum.usage.saved_core_ms as f64 / 1_000.0,
    }
}

fn csv(by: Grouping, usage: &[UsageSum]) -> csv::Result<Vec<u8>> {
    let mut writer = WriterBuilder::new()
        .has_headers(false)
        .terminator(Terminator::CRLF)
        .from_writer(Vec::new());
    let titles: &[_] = if by == BY_POOL_AND_USER {
        &["pool", "user"]
    } else {
        &["name"]
    };
    writer.write_record(titles.iter().chain(&CSV_AMOUNTS))?;
    for sum in usage {
        let names = match (&sum.pool, &sum.user) {
            (Some(pool), Some(user)) => vec![pool, user],
            _ => vec![&sum.name],
        };
        writer.serialize((
            names,
            sum.statements,
            sum.usage,
            sum.cache_hits,
            sum.saved_core_seconds,
        ))?;
    }
    writer
        .into_inner()
        .map_err(|error| error.into_error().into())
}
