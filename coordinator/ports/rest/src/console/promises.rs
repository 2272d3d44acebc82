//! Which of Libra's promises hold on each Spark server, on the page `/servers`.

use std::time::Duration;

use libra_proto::admin::{Promise, PromiseState};
use libra_service::ServiceError;
use maud::{Markup, html};
use tokio::time::timeout;

use super::page::Visit;
use super::parts::{head, state};

/// An operator needs the servers and locks most while a server hangs, so the page does not wait longer for Spark.
const SPARK_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn section(visit: &Visit) -> Result<Markup, ServiceError> {
    let request = visit.api.services().servers.promises(&visit.caller);
    let promises = timeout(SPARK_TIMEOUT, request).await.ok().transpose()?;
    Ok(html! {
        section #promises {
            h2 { "Promises" }
            p.muted { "Libra's guarantees on each server. They depend on the server's committer, file systems and \
                table formats." }
            @match promises.as_deref() {
                None => p.waiting { "A Spark server did not answer in time. " code { "libra admin doctor" } " checks each server." },
                Some([]) => p.empty { "No server is running." },
                Some(promises) => (table(promises)),
            }
        }
    })
}

/// Servers with the same answer share a row.
fn table(promises: &[Promise]) -> Markup {
    let server_count = promises.chunk_by(|a, b| a.server == b.server).count();
    let mut rows: Vec<(Promise, Vec<&str>)> = Vec::new();
    for promise in promises {
        let answer = Promise {
            server: String::new(),
            ..promise.clone()
        };
        match rows.iter_mut().find(|(it, _)| *it == answer) {
            Some((_, servers)) => servers.push(&promise.server),
            None => rows.push((answer, vec![promise.server.as_str()])),
        }
    }
    html! {
        table.stacked {
            (head(&[("Promise", ""), ("State", ""), ("Servers", ""), ("Why", ""), ("What to do", "")]))
            tbody { @for (promise, servers) in &rows { tr {
                td { (promise.promise) }
                td { (state(label(promise.state()))) }
                td data-label="Servers" { @if servers.len() == server_count { "all" } @else { (servers.join(", ")) } }
                td.long { (promise.reason) }
                td.long { (promise.cure) }
            } } }
        }
    }
}

fn label(state: PromiseState) -> &'static str {
    match state {
        PromiseState::Holds => "holds",
        PromiseState::Limited => "limited",
        PromiseState::Off => "off",
        PromiseState::Unspecified => "unknown",
    }
}
