//! Generates the past of a large installation: users, grants and ended statements.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{
    Grant, GrantRecord, ObjectKind, Privilege, StatementRecord, StatementState, TokenRecord, Usage,
    UserRecord,
};
use libra_service::clock::now_ms;
use libra_service::new_token;
use libra_storage::history::{History, Search};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const USERS: usize = 12_000;
const GROUPS: usize = 500;
const GRANTS: usize = 10_000;
/// Three days less than the history keeps.
const PERIOD_MS: u64 = 27 * 24 * 3_600_000;

/// The token of each user, and the records of users and grants.
pub(super) fn registry() -> (Vec<String>, Vec<Entity>) {
    let (mut tokens, mut records) = (Vec::new(), Vec::from_iter((0..GRANTS).map(grant)));
    for number in 0..USERS {
        let user = format!("user-{number}");
        let (token, record) = new_token(TokenRecord {
            user: user.clone(),
            ..TokenRecord::default()
        });
        let user = UserRecord {
            user,
            own_groups: vec![format!("team-{}", number % GROUPS)],
            ..UserRecord::default()
        };
        tokens.push(token);
        records.extend([Entity::Token(record), Entity::User(user)]);
    }
    (tokens, records)
}

/// Writes a history's file directly, because a restore would write each statement twice. Continues the file of an
/// interrupted run.
pub(crate) async fn write_history(file: &Path, statements: u64) -> Result<()> {
    let unfinished = file.with_extension("unfinished");
    let history = History::open(unfinished.clone()).await?;
    let newest = Search {
        limit: 1,
        ..Search::default()
    };
    let written = history.search(newest).await?.records;
    let first = written.first().map_or(1, |it| it.job + 1);
    let (end_ms, mut random) = (now_ms() - 60_000, StdRng::seed_from_u64(first));
    let at_ms = |job| end_ms - PERIOD_MS * (statements - job) / statements;
    let all = (first..=statements).map(|job| Arc::new(statement(job, at_ms(job), &mut random)));
    let mut all = all.peekable();
    while all.peek().is_some() {
        history.write(all.by_ref().take(50_000).collect()).await?;
    }
    // SQLite then moves its log into the file.
    drop(history);
    Ok(std::fs::rename(unfinished, file)?)
}

fn statement(job: u64, at_ms: u64, random: &mut StdRng) -> StatementRecord {
    const TABLES: [&str; 5] = ["orders", "customers", "events", "sales", "stock"];
    const PARTS: [&str; 6] = ["2023", "2024", "2025", "raw", "daily", "eu"];
    const COLUMNS: [&str; 6] = ["id", "user_id", "amount", "country", "status", "created_at"];
    let mut any = |words: &[&'static str]| words[random.random_range(0..words.len())];
    let tables = [any(&TABLES), any(&TABLES)];
    let (part, columns) = (any(&PARTS), [any(&COLUMNS), any(&COLUMNS), any(&COLUMNS)]);
    let [from, with] = tables;
    let [a, b, c] = columns;
    let code = match job % 10 {
        0..=2 => {
            format!("SELECT {a}, {b} FROM {from}_{part} WHERE {c} = {job} ORDER BY {a} LIMIT 100")
        }
        3..=7 => format!(
            "SELECT {a}, sum({b}) AS total, count(*) FROM {from}_{part} JOIN {with}_{part} USING ({c}) WHERE {b} BETWEEN \
             {job} AND {} GROUP BY {a} HAVING total > 10",
            job * 3
        ),
        8 => format!(
            "INSERT INTO {from}_{part} SELECT * FROM {with}_{part} WHERE {c} >= '2026-03-0{}'",
            job % 9
        ),
        _ => "SELECT 1".to_owned(),
    };
    // A few users run most statements.
    let user = (random.random_range(0.0..1.0_f64).powi(3) * USERS as f64) as u32;
    let ran_ms = (random.random_range(0.0..1.0_f64).powi(8) * 60_000.0) as u64;
    let state = match random.random_range(0..10_000) {
        0 => StatementState::Cancelled,
        1..400 => StatementState::Failed,
        _ => StatementState::Succeeded,
    };
    let table = |name| vec![format!("spark_catalog.shop.{name}_{part}")];
    StatementRecord {
        reads: table(from),
        writes: if job % 10 == 8 {
            table(with)
        } else {
            Vec::new()
        },
        tags: if job.is_multiple_of(5) {
            vec!["dbt".to_owned(), format!("dbt:{from}")]
        } else {
            Vec::new()
        },
        usage: Some(Usage {
            core_ms: 3 * ran_ms,
            tasks: 3,
            ..Usage::default()
        }),
        usage_at_ms: at_ms,
        job,
        session_id: format!("past-{}", job / 1_000 + job % 20),
        user: format!("user-{user}"),
        pool: if job.is_multiple_of(4) {
            "interactive"
        } else {
            "default"
        }
        .to_owned(),
        state: state.into(),
        code,
        operation_id: format!("00000000-0000-4000-8000-{job:012}"),
        submitted_at_ms: at_ms - ran_ms,
        started_at_ms: at_ms - ran_ms,
        completed_at_ms: at_ms,
        kind: "sql".to_owned(),
        server: "stub".to_owned(),
        ..StatementRecord::default()
    }
}

/// Each group may read the table whose page is measured. The other grants are for single users.
fn grant(number: usize) -> Entity {
    let (table, to) = if number < GROUPS {
        ("orders_eu".to_owned(), format!("group team-{number}"))
    } else {
        (
            format!("table_{}", number / 5),
            format!("user-{}", number % USERS),
        )
    };
    let name = vec!["spark_catalog".to_owned(), "shop".to_owned(), table];
    let grant = Grant {
        privilege: Privilege::Select.into(),
        kind: ObjectKind::Table.into(),
        name,
        to,
    };
    Entity::Grant(GrantRecord {
        grant: Some(grant),
        ..GrantRecord::default()
    })
}
