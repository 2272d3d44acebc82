//! Tests for the escaping and the formatting of texts in pages.

use std::sync::Arc;

use libra_proto::registry::{StatementError, StatementRecord, StatementState};
use libra_proto::types::NodeId;
use libra_service::StatementSnapshot;
use libra_storage::live::LiveStatus;

use super::parts::{duration, error_line, excerpt, statements, times};

const HOSTILE: &str = "</code><script>alert(1)</script>\"'><img src=x onerror=alert(1)>";

fn failed(code: &str) -> StatementSnapshot {
    let record = StatementRecord {
        job: 7,
        user: HOSTILE.to_owned(),
        pool: HOSTILE.to_owned(),
        code: code.to_owned(),
        description: Some(HOSTILE.to_owned()),
        state: StatementState::Failed.into(),
        submitted_at_ms: 1_000,
        started_at_ms: 3_000,
        completed_at_ms: 7_500,
        error: Some(StatementError {
            error_class: HOSTILE.to_owned(),
            message: HOSTILE.to_owned(),
            ..StatementError::default()
        }),
        ..StatementRecord::default()
    };
    StatementSnapshot {
        record: Arc::new(record),
        owner: NodeId(1),
        reset_ms: 0,
        live: LiveStatus::default(),
        waiting_for: None,
        is_spark_busy: false,
        usage: None,
        policies: Vec::new(),
        is_small_query: false,
        is_past: false,
        cached_result: None,
    }
}

#[test]
fn statement_text_is_html_escaped() {
    let page = statements(&[failed(HOSTILE)]).into_string();
    let escaped = "&lt;script&gt;alert(1)&lt;/script&gt;";
    assert_eq!(page.matches(escaped).count(), 6, "{page}");
    assert!(
        !page.contains("<script") && !page.contains("<img"),
        "{page}"
    );
}

#[test]
fn a_list_truncates_long_texts_to_one_line() {
    assert_eq!(excerpt(" SELECT\n\t 1 "), "SELECT 1");
    let cut = excerpt(&"ä".repeat(1_000_000));
    assert_eq!(cut.chars().count(), 201);
    assert!(
        statements(&[failed(&"x ".repeat(1 << 20))])
            .into_string()
            .len()
            < 4_000
    );
}

#[test]
fn an_error_summary_shows_the_class_and_first_line() {
    let error = StatementError {
        error_class: "DIVIDE_BY_ZERO".to_owned(),
        message: "[DIVIDE_BY_ZERO] Division by zero.\n== SQL ==".to_owned(),
        ..StatementError::default()
    };
    let line = error_line(&error).into_string();
    assert!(
        line.contains("<b>DIVIDE_BY_ZERO</b> Division by zero.</span>"),
        "{line}"
    );
}

#[test]
fn statement_durations_are_formatted_with_units() {
    assert_eq!(times(&failed("").record), (2_000, 4_500));
    let words = [0, 999, 4_560, 61_000, 7_380_000].map(duration);
    assert_eq!(words, ["0 ms", "999 ms", "4.5 s", "1 min 1 s", "2 h 3 min"]);
}
