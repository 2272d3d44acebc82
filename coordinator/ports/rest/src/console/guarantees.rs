//! Which of Libra's guarantees hold on each Spark server, on the page `/servers`.

use std::time::Duration;

use libra_proto::admin::{Guarantee, GuaranteeState};
use libra_service::ServiceError;
use maud::{Markup, html};
use tokio::time::timeout;

use super::page::Visit;
use super::parts::{head, state};

/// An operator needs the servers and locks most while a server hangs, so the page does not wait longer for Spark.
const SPARK_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn section(visit: &Visit) -> Result<Markup, ServiceError> {
    let request = visit.api.services().servers.guarantees(&visit.caller);
    let guarantees = timeout(SPARK_TIMEOUT, request).await.ok().transpose()?;
    Ok(html! {
        section #guarantees {
            h2 { "Guarantees" }
            p.muted { "Libra's guarantees on each server. They depend on the server's committer, file systems and \
                table formats." }
            @match guarantees.as_deref() {
                None => p.waiting { "A Spark server did not answer in time. " code { "libra admin doctor" } " checks each server." },
                Some([]) => p.empty { "No server is running." },
                Some(guarantees) => (table(guarantees)),
            }
        }
    })
}

/// Servers with the same answer share a row.
fn table(guarantees: &[Guarantee]) -> Markup {
    let server_count = guarantees.chunk_by(|a, b| a.server == b.server).count();
    let mut rows: Vec<(Guarantee, Vec<&str>)> = Vec::new();
    for guarantee in guarantees {
        let answer = Guarantee {
            server: String::new(),
            ..guarantee.clone()
        };
        match rows.iter_mut().find(|(it, _)| *it == answer) {
            Some((_, servers)) => servers.push(&guarantee.server),
            None => rows.push((answer, vec![guarantee.server.as_str()])),
        }
    }
    html! {
        table.stacked {
            (head(&[("Guarantee", ""), ("State", ""), ("Servers", ""), ("Why", ""), ("What to do", "")]))
            tbody { @for (guarantee, servers) in &rows { tr {
                td { (guarantee.guarantee) }
                td { (state(label(guarantee.state()))) }
                td data-label="Servers" { @if servers.len() == server_count { "all" } @else { (servers.join(", ")) } }
                td.long { (guarantee.reason) }
                td.long { (guarantee.cure) }
            } } }
        }
    }
}

fn label(state: GuaranteeState) -> &'static str {
    match state {
        GuaranteeState::Holds => "holds",
        GuaranteeState::Limited => "limited",
        GuaranteeState::Off => "off",
        GuaranteeState::Unspecified => "unknown",
    }
}
