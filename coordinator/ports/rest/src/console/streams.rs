//! Streaming queries, on the overview and on the pages of statements and batches.

use std::cmp::Reverse;

use libra_api::Stream;
use libra_proto::types::BatchId;
use libra_service::clock::now_ms;
use libra_service::{ListedStream, ServiceError};
use maud::{Markup, html};

use super::listing::PAGE_ROWS;
use super::page::Visit;
use super::parts::{duration, head, time};

const COLUMNS: [(&str, &str); 5] = [
    ("Name", ""),
    ("Last progress", ""),
    ("Micro-batch", "number"),
    ("Input rows/s", "number"),
    ("Lag", "number"),
];
/// A shorter delay is normal: a micro-batch takes time, and so does its report.
const SHOWN_STALL_MS: u64 = 60_000;

/// The streaming queries of one statement or batch. Empty if it has none.
pub(super) async fn section(
    visit: &Visit,
    id: &str,
    streams: &[Stream],
) -> Result<Markup, ServiceError> {
    if streams.is_empty() {
        return Ok(html! {});
    }
    let running = visit
        .api
        .services()
        .statements
        .running_streams(&visit.caller)
        .await?;
    let stalled_ms = |stream: &Stream| {
        let found = running
            .iter()
            .find(|it| it.part_of == id && it.progress.name == stream.name);
        found.map(|it| it.progress.stalled_ms(now_ms()))
    };
    Ok(html! {
        section #streams {
            h2 { "Streaming queries" }
            table.stacked { (head(&COLUMNS)) tbody { @for stream in streams { tr { (cells(stream, stalled_ms(stream))) } } } }
        }
    })
}

/// Running streaming queries, those that are furthest behind first. Empty if there are none.
pub(super) fn running(mut streams: Vec<ListedStream>) -> Markup {
    let now_ms = now_ms();
    streams.sort_by_key(|it| {
        Reverse(
            it.progress
                .lag_ms
                .unwrap_or(0)
                .max(it.progress.stalled_ms(now_ms)),
        )
    });
    html! {
        @if !streams.is_empty() {
            section #streams {
                h2 { "Streaming queries" }
                @if streams.len() > PAGE_ROWS { p.muted { "The " (PAGE_ROWS) " of " (streams.len()) " that are furthest behind." } }
                table.stacked {
                    (head(&[&COLUMNS[..], &[("Runs in", ""), ("User", ""), ("Pool", "")]].concat()))
                    tbody { @for stream in streams.iter().take(PAGE_ROWS) { tr {
                        @let list = if stream.part_of.parse::<BatchId>().is_ok() { "/batches/" } else { "/statements/" };
                        (cells(&Stream::from(&stream.progress), Some(stream.progress.stalled_ms(now_ms))))
                        td data-label="Runs in" { a href={ (list) (stream.part_of) } { (stream.part_of) } }
                        td data-label="User" { (stream.user) }
                        td data-label="Pool" { (stream.pool) }
                    } } }
                }
            }
        }
    }
}

/// `stalled_ms` is `None` if the query has ended.
fn cells(stream: &Stream, stalled_ms: Option<u64>) -> Markup {
    html! {
        td.text {
            (stream.name) " "
            @match stalled_ms {
                None => { span.muted { "ended" } }
                Some(ms) if ms >= SHOWN_STALL_MS => { span.error { "stalled for " (duration(ms)) } }
                Some(_) => {}
            }
        }
        td data-label="Last progress" { (time(stream.last_progress_at.millis())) }
        td.number data-label="Micro-batch" { @if stream.batch_id >= 0 { (stream.batch_id) } }
        td.number data-label="Input rows/s" { (format!("{:.1}", stream.input_rows_per_second)) }
        td.number data-label="Lag" { @if let Some(seconds) = stream.lag_seconds { (duration((seconds * 1_000.0) as u64)) } @else { span.muted { "unknown" } } }
    }
}
