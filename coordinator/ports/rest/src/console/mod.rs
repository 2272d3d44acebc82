//! The web console: HTML pages at `/` of the REST address. `console.js` refreshes the pages, and the modules in
//! `editor/` run the SQL editor. Everything else works without JavaScript.
//!
//! **Invariant:** pages use only [`libra_service`], which checks the user's privileges, and load no files from other
//! servers. For clients that do not accept HTML, the pages do not exist (404).

mod assets;
mod banner;
mod batches;
mod chart;
mod downloads;
mod edited;
mod editor;
mod faults;
mod groups;
mod guarantees;
mod listing;
mod live;
mod load;
mod locks;
mod login;
mod outage;
mod overview;
mod page;
mod parts;
mod pool_form;
mod pools;
mod privileges;
mod problems;
mod profile;
mod query;
mod servers;
mod sessions;
mod settings;
mod statement;
mod statement_log;
mod statements;
mod streams;
mod table;
#[cfg(test)]
mod tests;
mod tokens;
mod usage;
mod user;
mod users;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};

pub(crate) use login::pages_to_login;
pub(crate) use outage::explain_outage;
pub(crate) use parts::waiting;
pub(crate) use problems::as_pages;

use crate::Api;

/// Maximum size of a script that the editor can split into statements.
const MAX_SCRIPT_BYTES: usize = 8 << 20;

/// The pages, which need a valid credential.
pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/", get(overview::show))
        .route("/statements", get(statements::show))
        .route("/statements/{jobId}", get(statement::show))
        .route("/statements/{jobId}/cancel", post(statement::cancel))
        .route("/statements/{jobId}/profile", get(profile::show))
        .route("/statements/{jobId}/log", get(statement_log::show))
        .route("/statements/{jobId}/result.csv", get(downloads::csv))
        .route("/statements/{jobId}/result.xlsx", get(downloads::xlsx))
        .route("/statements/{jobId}/result.arrow", get(downloads::arrow))
        .route("/statements/{jobId}/result.json", get(downloads::json))
        .route("/sessions", get(sessions::list))
        .route("/sessions/{sessionId}", get(sessions::show))
        .route("/sessions/{sessionId}/close", post(sessions::close))
        .route("/batches", get(batches::list))
        .route("/batches/{batchId}", get(batches::show))
        .route("/batches/{batchId}/cancel", post(batches::cancel))
        .route("/sql", get(editor::show))
        .route(
            "/sql/split",
            post(editor::split).layer(DefaultBodyLimit::max(MAX_SCRIPT_BYTES)),
        )
        .route(
            "/sql/redact",
            post(editor::redact).layer(DefaultBodyLimit::max(MAX_SCRIPT_BYTES)),
        )
        .route("/sql/names", get(editor::names))
        .route("/pools", get(pools::show).post(pool_form::make))
        .route("/pools/{name}", post(pool_form::change))
        .route("/pools/{name}/remove", post(pool_form::remove))
        .route("/privileges", get(privileges::show).post(privileges::grant))
        .route("/privileges/revoke", post(privileges::revoke))
        .route("/privileges/reasons", get(privileges::show_user))
        .route("/table", get(table::show))
        .route("/servers", get(servers::show))
        .route("/locks/release", post(locks::release))
        .route("/usage", get(usage::show))
        .route("/usage.csv", get(usage::csv))
        .route("/settings", get(settings::show).post(settings::change))
        .route("/users", get(users::list))
        .route("/users/{user}", get(user::show).post(user::change))
        .route("/groups", get(groups::show).post(groups::change))
        .route("/tokens", get(tokens::show).post(tokens::make))
        .route("/tokens/{id}/revoke", post(tokens::revoke))
        .route("/console/live", get(live::follow))
}

/// The routes that need no credential.
pub(crate) fn open_routes() -> Router<Api> {
    login::routes()
        .route("/console/{file}", get(assets::get))
        .route("/console/ready", get(live::ready))
}
