//! Streaming queries, in lists and on the pages of statements and batches.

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

/// The running streaming queries that the caller may see.
pub(super) async fn furthest_behind_first(
    visit: &Visit,
) -> Result<Vec<ListedStream>, ServiceError> {
    let mut streams = visit
        .api
        .services()
        .statements
        .running_streams(&visit.caller)
        .await?;
    let now_ms = now_ms();
    streams.sort_by_key(|it| {
        Reverse(
            it.progress
                .lag_ms
                .unwrap_or(0)
                .max(it.progress.stalled_ms(now_ms)),
        )
    });
    Ok(streams)
}

pub(super) fn table(streams: &[ListedStream]) -> Markup {
    html! {
        @if streams.is_empty() { p.empty { "No streaming query is running." } } @else {
            @if streams.len() > PAGE_ROWS { p.muted { "The " (PAGE_ROWS) " of " (streams.len()) " that are furthest behind." } }
            table.stacked {
                (head(&[&COLUMNS[..], &[("Runs in", ""), ("User", ""), ("Pool", "")]].concat()))
                tbody { @for stream in streams.iter().take(PAGE_ROWS) { tr {
                    (cells(&Stream::from(&stream.progress), Some(stream.progress.stalled_ms(now_ms()))))
                    td data-label="Runs in" { (statement_or_batch(stream)) }
                    td data-label="User" { (stream.user) }
                    td data-label="Pool" { (stream.pool) }
                } } }
            }
        }
    }
}

/// One line for the overview.
pub(super) fn brief_row(stream: &ListedStream) -> Markup {
    let stalled_ms = stream.progress.stalled_ms(now_ms());
    html! {
        tr {
            td.text { (stream.progress.name) }
            td { (statement_or_batch(stream)) }
            td.number {
                @if stalled_ms >= SHOWN_STALL_MS { span.error { "stalled for " (duration(stalled_ms)) } }
                @else if let Some(lag_ms) = stream.progress.lag_ms { "lag " (duration(lag_ms)) }
            }
        }
    }
}

fn statement_or_batch(stream: &ListedStream) -> Markup {
    let is_batch = stream.part_of.parse::<BatchId>().is_ok();
    let list = if is_batch {
        "/batches/"
    } else {
        "/statements/"
    };
    html! { a href={ (list) (stream.part_of) } { (stream.part_of) } }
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
