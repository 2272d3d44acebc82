//! The locks of tables, on the page `/servers`.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::admin::{LockState, TableLock};
use libra_service::ServiceError;
use maud::{Markup, html};
use serde::Deserialize;

use super::page::{Visit, redirect_to};
use super::parts::{head, hidden, job_link, state, time};
use crate::problem::Problem;

pub(super) fn section(visit: &Visit, locks: &[TableLock]) -> Markup {
    html! {
        section #locks {
            h2 { "Table locks" }
            @if locks.is_empty() { p.muted { "No table is locked." } } @else {
                table.stacked {
                    (head(&[("Table or directory", ""), ("State", ""), ("Since", ""), ("Statement", ""), ("Owner", "")]))
                    tbody { @for lock in locks { (row(lock, visit.is_admin())) } }
                }
            }
        }
    }
}

fn row(lock: &TableLock, may_release: bool) -> Markup {
    let label = match lock.state() {
        _ if lock.is_stuck() => "stuck",
        LockState::Waiting | LockState::Unspecified => "waiting",
        LockState::Held => "held",
        LockState::Granted => "granted",
        LockState::Streaming => "streaming",
        LockState::Incomplete => "incomplete",
    };
    html! {
        tr {
            td.text {
                (lock.name)
                @if lock.state() == LockState::Incomplete {
                    div.muted { "Queries fail until the table is overwritten, or accepted with " code { "libra admin locks accept" } "." }
                }
            }
            td { (state(label)) }
            td { (time(lock.requested_at_ms)) }
            td { @if !lock.job_id.is_empty() { (job_link(&lock.job_id)) } }
            td {
                (lock.owner) @if lock.owner_is_silent { b { " does not answer" } }
                @if !lock.owner_location.is_empty() { div.muted { (lock.owner_location) } }
                @if may_release && (lock.is_stuck() || lock.is_abandoned_checkpoint()) { " " (release_button(&lock.owner)) }
            }
        }
    }
}

fn release_button(owner: &str) -> Markup {
    let question = format!(
        "Release all locks of {owner}? Make sure that its process has ended. A process that is only paused or \
         unreachable can resume and delete rows that later statements write."
    );
    html! {
        form.inline method="post" action="/locks/release" {
            (hidden("owner", owner))
            button.danger data-confirm=(question) { "Release" }
        }
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct ReleaseForm {
    owner: String,
}

pub(super) async fn release(
    visit: Visit,
    Form(form): Form<ReleaseForm>,
) -> Result<Response, Problem> {
    if visit
        .api
        .services()
        .servers
        .release_locks(&visit.caller, &form.owner)
        .await?
    {
        return Ok(redirect_to("/servers"));
    }
    let allowed = "a server or batch that holds locks. No locks were released";
    Err(ServiceError::invalid("owner", form.owner, allowed).into())
}
