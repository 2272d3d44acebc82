//! `/pools`.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::{ChangePoolRequest, Pool, PoolList, PutPoolRequest, Timestamp};
use libra_service::PoolSnapshot;

use super::{NoQuery, with_warnings};
use crate::Api;
use crate::extract::{JsonBody, NoBody, PoolPath};
use crate::problem::Problem;

/// Lists the pools, by name.
#[utoipa::path(get, path = "/api/v1/pools", operation_id = "listPools", tag = "pools",
    responses((status = 200, description = "The pools", body = PoolList)))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let pools = api.services().pools.pools(&caller).await?;
    let pools = pools.iter().map(view).collect();
    Ok(Json(PoolList { pools }).into_response())
}

/// Creates or replaces a pool.
#[utoipa::path(put, path = "/api/v1/pools/{name}", operation_id = "putPool", tag = "pools",
    request_body = PutPoolRequest,
    responses(
        (status = 200, description = "The pool was replaced", body = Pool,
            headers(("Libra-Warning" = String, description = "Sent if no Spark server could check `config`"))),
        (status = 201, description = "Created", body = Pool,
            headers(("Location" = String, description = "Its URL"),
                ("Libra-Warning" = String, description = "Sent if no Spark server could check `config`"))),
    ))]
pub(crate) async fn put(
    State(api): State<Api>,
    PoolPath(name): PoolPath,
    NoQuery(caller): NoQuery,
    body: JsonBody<PutPoolRequest>,
) -> Result<Response, Problem> {
    let change = body.value.0;
    let (pool, made) = api
        .services()
        .pools
        .put_pool(&caller, &name, &change)
        .await?;
    let view = with_warnings(Json(view(&pool)), pool.warning.as_slice());
    if made {
        let encoded = percent_encoding::utf8_percent_encode(
            name.as_str(),
            percent_encoding::NON_ALPHANUMERIC,
        );
        let location = [(header::LOCATION, format!("/api/v1/pools/{encoded}"))];
        Ok((StatusCode::CREATED, location, view).into_response())
    } else {
        Ok(view)
    }
}

/// Changes the given settings of a pool. The others stay as they are.
#[utoipa::path(patch, path = "/api/v1/pools/{name}", operation_id = "changePool", tag = "pools",
    request_body = ChangePoolRequest,
    responses(
        (status = 200, description = "The pool as it is now", body = Pool,
            headers(("Libra-Warning" = String, description = "Sent if no Spark server could check `config`"))),
        (status = 404, description = "No such pool"),
    ))]
pub(crate) async fn patch(
    State(api): State<Api>,
    PoolPath(name): PoolPath,
    NoQuery(caller): NoQuery,
    body: JsonBody<ChangePoolRequest>,
) -> Result<Response, Problem> {
    let change = body.value.0;
    let pool = api
        .services()
        .pools
        .change_pool(&caller, &name, &change)
        .await?;
    Ok(with_warnings(Json(view(&pool)), pool.warning.as_slice()))
}

/// Deletes a pool that holds no statements.
#[utoipa::path(delete, path = "/api/v1/pools/{name}", operation_id = "deletePool", tag = "pools",
    responses(
        (status = 204, description = "Deleted"),
        (status = 404, description = "No such pool"),
        (status = 409, description = "The pool holds statements, or is `default`"),
    ))]
pub(crate) async fn delete(
    State(api): State<Api>,
    PoolPath(name): PoolPath,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    api.services().pools.delete_pool(&caller, &name).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(crate) fn view(pool: &PoolSnapshot) -> Pool {
    Pool {
        running_since: Timestamp::if_set(pool.running_since_ms),
        waiting_for_core: Some(pool.waiting_for_core).filter(|it| *it > 0),
        user_cores: pool.user_cores.clone(),
        core_seconds_today: pool.core_seconds_today(),
        ..Pool::of(&pool.record, pool.load.queued, pool.load.running)
    }
}
