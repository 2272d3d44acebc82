//! `/spark`: which promises hold on each Spark server, and the locks of tables.

use axum::response::Response;
use libra_proto::admin::{Promise, PromiseState};
use maud::{Markup, html};

use super::page::Visit;
use super::{locks, parts};
use crate::problem::Problem;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let services = visit.api.services();
    let locks = services.servers.locks(&visit.caller).await?;
    let promises = services.servers.promises(&visit.caller).await?;
    let content = html! {
        h1 { "Spark" }
        p.muted { "Which promises hold on each server, with its committer, file systems and table formats." }
        @for of_server in promises.chunk_by(|one, other| one.server == other.server) {
            section {
                h2 { (of_server[0].server) }
                table.stacked {
                    (parts::head(&[("Promise", ""), ("State", ""), ("Why", ""), ("What to do", "")]))
                    tbody { @for promise in of_server { (promise_row(promise)) } }
                }
            }
        }
        (locks::section(&visit, "Locks of tables", &locks))
    };
    Ok(visit.page("Spark", "/spark", &content))
}

fn promise_row(promise: &Promise) -> Markup {
    let state = match promise.state() {
        PromiseState::Holds => "holds",
        PromiseState::Limited => "limited",
        PromiseState::Off => "off",
        PromiseState::Unspecified => "unknown",
    };
    html! {
        tr { td { (promise.promise) } td { (parts::state(state)) } td { (promise.reason) } td { (promise.cure) } }
    }
}
