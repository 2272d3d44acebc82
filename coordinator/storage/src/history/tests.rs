use std::sync::Arc;
use std::time::Duration;

use libra_api::Profile;
use libra_proto::peer::ReadHistoryRequest;
use libra_proto::registry::{
    BatchProgram, BatchRecord, BatchState, RunningTotal, StatementRecord, StatementState, Usage,
};
use libra_proto::types::{BatchId, JobId};
use tempfile::TempDir;

use super::filter::StatementFilter;
use super::retention::Retention;
use super::store::decode;
use super::sums::{DAY_MS, Work};
use super::{
    BatchSearch, History, LoadReport, Search, SearchPage, UsageBy, UsageReport, profile_of,
};

const HOUR: u64 = 3_600_000;

/// A history in a temporary directory.
struct TestHistory {
    history: History,
    directory: TempDir,
}

impl TestHistory {
    async fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let history = History::open(directory.path().join("history.sqlite"))
            .await
            .unwrap();
        Self { history, directory }
    }

    async fn with(statements: impl IntoIterator<Item = StatementRecord>) -> Self {
        let kept = Self::new().await;
        kept.write(statements).await;
        kept
    }

    async fn write(&self, statements: impl IntoIterator<Item = StatementRecord>) {
        let statements = statements.into_iter().map(Arc::new).collect();
        self.history.write(statements).await.unwrap();
    }

    async fn search(
        &self,
        filter: StatementFilter,
        before: Option<u64>,
        limit: usize,
    ) -> SearchPage {
        let search = Search {
            filter,
            before: before.map(JobId),
            limit,
            now_ms: 100 * HOUR,
            ..Search::default()
        };
        self.history.search(search).await.unwrap()
    }

    async fn jobs(&self, change: impl Fn(&mut StatementFilter)) -> Vec<u64> {
        let mut filter = StatementFilter::default();
        change(&mut filter);
        jobs(&self.search(filter, None, 100).await)
    }
}

fn retention(since_ms: u64, max: u32) -> Retention {
    Retention {
        since_ms,
        max,
        kept_from_ms: u64::MAX >> 1,
        hits_kept_from_ms: u64::MAX >> 1,
        in_use: Arc::default(),
        lineage_kept_after: 0,
    }
}

fn jobs(found: &SearchPage) -> Vec<u64> {
    found.records.iter().map(|record| record.job).collect()
}

/// Statement `job` was accepted in hour `job`, and ran for `job` seconds.
fn statement(job: u64, user: &str, code: &str) -> StatementRecord {
    StatementRecord {
        job,
        session_id: "default".to_owned(),
        user: user.to_owned(),
        pool: "default".to_owned(),
        state: StatementState::Succeeded.into(),
        code: code.to_owned(),
        submitted_at_ms: job * HOUR,
        started_at_ms: job * HOUR,
        completed_at_ms: job * HOUR + job * 1_000,
        ..StatementRecord::default()
    }
}

#[tokio::test]
async fn a_search_applies_each_filter_field() {
    let mut failed = statement(3, "ann", "SELECT nothing");
    failed.state = StatementState::Failed.into();
    failed.description = Some("The nightly report".to_owned());
    let kept = TestHistory::with([
        statement(1, "ann", "SELECT * FROM Orders_2024"),
        statement(2, "bob", "INSERT INTO orders_2025 SELECT 1"),
        failed,
        statement(4, "ann", "SELECT 'a \"quoted\" text' AS größe"),
    ])
    .await;
    type Case = (fn(&mut StatementFilter), &'static [u64]);
    let cases: [Case; 14] = [
        (|_| {}, &[4, 3, 2, 1]),
        (|f| f.user = Some("ann".into()), &[4, 3, 1]),
        (|f| f.pool = Some("other".into()), &[]),
        (|f| f.session = "default".parse().ok(), &[4, 3, 2, 1]),
        (|f| f.states = vec![StatementState::Failed], &[3]),
        (|f| f.jobs = [JobId(1), JobId(4)].into(), &[4, 1]),
        (|f| (f.since_ms, f.until_ms) = (2 * HOUR, 4 * HOUR), &[3, 2]),
        (|f| f.longer_than_ms = 2_000, &[4, 3]),
        (|f| f.running_for_ms = 1, &[]),
        (|f| f.text = "ORDERS_20".into(), &[2, 1]),
        (|f| f.text = "nightly".into(), &[3]),
        (|f| f.text = "\"quoted\"".into(), &[4]),
        (|f| f.text = "GRÖSSE".into(), &[]),
        (|f| f.text = "1".into(), &[2]),
    ];
    for (n, (change, expected)) in cases.into_iter().enumerate() {
        assert_eq!(kept.jobs(change).await, expected, "{n}");
    }
}

#[tokio::test]
async fn a_search_for_one_or_two_characters_reads_only_matching_statements() {
    let all = (1..=4_200).map(|job| {
        let code = ["SELECT 'Qx\"'", "SELECT '5 µs', z"].get(job as usize - 1);
        let mut statement = statement(job, "ann", code.unwrap_or(&"SELECT 1"));
        statement.description = (job == 3).then(|| "Ü".to_owned());
        statement
    });
    let kept = TestHistory::with(all).await;
    // A search that reads all statements fails at this one.
    let damage = "UPDATE records SET record = x'ff' WHERE job = 4";
    let damaged = kept.history.change(|it| Ok(it.execute(damage, [])?));
    assert_eq!(damaged.await.unwrap(), 1);
    for (text, expected) in [
        ("q", &[1][..]),
        ("qX", &[1]),
        ("\"", &[1]),
        ("z", &[2]),
        ("µs", &[2]),
        ("ü", &[3]),
        ("xq", &[]),
        ("#", &[]),
    ] {
        assert_eq!(
            kept.jobs(|f| f.text = text.into()).await,
            expected,
            "{text}"
        );
    }
}

#[tokio::test]
async fn pagination_returns_every_match_exactly_once() {
    let all = (1..=5_000).map(|job| {
        let code = if job % 1_000 == 7 {
            "SELECT rare"
        } else {
            "SELECT 1"
        };
        statement(job, "ann", code)
    });
    let kept = TestHistory::with(all).await;
    for (text, expected) in [
        ("ra\0re", vec![]),
        ("rare", vec![4_007, 3_007, 2_007, 1_007, 7]),
        ("select", (1..=5_000).rev().collect()),
    ] {
        let filter = StatementFilter {
            text: text.to_owned(),
            ..StatementFilter::default()
        };
        let (mut found, mut before) = (Vec::new(), None);
        loop {
            let page = kept.search(filter.clone(), before, 2_001).await;
            found.extend(jobs(&page));
            before = page.next.map(|next| next.0);
            if before.is_none() {
                break;
            }
        }
        assert_eq!(found, expected, "{text}");
    }
}

#[tokio::test]
async fn trimming_removes_statements_beyond_the_retention_limits() {
    let kept = TestHistory::with((1..=9).map(|job| statement(job, "ann", "SELECT 1"))).await;
    let again = vec![Arc::new(statement(9, "eve", "SELECT 2"))];
    assert_eq!(kept.history.write(again).await.unwrap(), 0);
    assert!(kept.jobs(|f| f.user = Some("eve".into())).await.is_empty());
    kept.history.trim(retention(4 * HOUR, 100)).await.unwrap();
    assert_eq!(
        kept.jobs(|f| f.text = "select".into()).await,
        [9, 8, 7, 6, 5, 4]
    );
    kept.history.trim(retention(0, 2)).await.unwrap();
    assert_eq!(kept.jobs(|f| f.text = "select".into()).await, [9, 8]);
    assert!(kept.history.find(JobId(7)).await.unwrap().is_none());
}

#[tokio::test]
async fn trimming_keeps_an_old_statement_that_is_in_use() {
    let kept = TestHistory::with((1..=9).map(|job| statement(job, "ann", "SELECT 1"))).await;
    let retention = Retention {
        in_use: Arc::new([JobId(2)].into()),
        ..retention(4 * HOUR, 2)
    };
    kept.history.trim(retention).await.unwrap();
    assert_eq!(kept.jobs(|_| {}).await, [9, 8, 2]);
}

#[tokio::test]
async fn statement_durations_are_summed_per_user() {
    let mut failed = statement(2, "bob", "SELECT 1");
    failed.state = StatementState::Failed.into();
    let others = [3, 4].map(|job| statement(job, "ann", "SELECT 1"));
    let kept = TestHistory::with([failed].into_iter().chain(others)).await;
    let search = Search {
        limit: 10,
        now_ms: 100 * HOUR,
        ..Search::default()
    };
    let run_times = kept.history.run_times(search).await.unwrap().users;
    let of = |n: usize| {
        let it = &run_times[n];
        (it.user.as_str(), it.statements, it.failed, it.ran_ms)
    };
    assert_eq!([of(0), of(1)], [("ann", 2, 0, 7_000), ("bob", 1, 1, 2_000)]);
}

#[tokio::test]
async fn a_sync_sends_only_the_block_that_differs() {
    let all = |jobs: std::ops::Range<u64>| jobs.map(|job| statement(job, "ann", "SELECT 1"));
    let whole = TestHistory::with(all(4_000..8_300)).await;
    let gap = TestHistory::with(all(4_000..4_500).chain(all(4_501..8_300))).await;
    let request = ReadHistoryRequest {
        until_ms: u64::MAX >> 1,
        ..ReadHistoryRequest::default()
    };
    let summary = gap.history.summarize(request.clone()).await.unwrap();
    let mut missing = whole.history.missing(summary).await.unwrap();
    let mut sent = Vec::new();
    loop {
        let batch = missing.next().await.unwrap();
        if batch.is_empty() {
            break;
        }
        sent.extend(
            batch
                .iter()
                .filter(|it| it.usage_day.is_empty())
                .map(|it| Arc::new(decode(&it.statement).unwrap())),
        );
    }
    assert_eq!(sent.len(), 4_096, "only the block that differs");
    assert_eq!(gap.history.write(sent).await.unwrap(), 1);
    let summary = gap.history.summarize(request.clone()).await.unwrap();
    let mut missing = whole.history.missing(summary).await.unwrap();
    assert!(missing.next().await.unwrap().is_empty(), "equal now");
}

#[tokio::test]
async fn a_batch_is_stored_without_its_secrets() {
    let batch = |number: u64, user: &str| BatchRecord {
        batch: number,
        state: BatchState::Failed.into(),
        user: user.to_owned(),
        completed_at_ms: number * HOUR,
        program: Some(BatchProgram {
            args: vec!["--password".to_owned(), "hunter2".to_owned()],
            ..BatchProgram::default()
        }),
        ..BatchRecord::default()
    };
    let whole = TestHistory::new().await;
    let batches = [batch(1, "ann"), batch(2, "bob"), batch(3, "ann")].map(Arc::new);
    for _ in 0..2 {
        whole.history.write_batches(batches.to_vec()).await.unwrap();
    }
    let of_ann = BatchSearch {
        user: Some("ann".to_owned()),
        numbers: 0..u64::MAX,
        ..BatchSearch::default()
    };
    let found = whole.history.find_batches(of_ann, 9).await.unwrap();
    let numbers: Vec<_> = found.iter().map(|batch| batch.batch).collect();
    assert_eq!(numbers, [3, 1]);
    assert!(!format!("{found:?}").contains("hunter2"));

    let empty = TestHistory::new().await;
    empty.history.import(&whole.history).await.unwrap();
    let known = (1..5).map(BatchId).collect();
    let known = empty.history.known_batches(known).await.unwrap();
    assert_eq!(known, [1, 2, 3].map(BatchId));
    whole.history.trim(retention(2 * HOUR, 9)).await.unwrap();
    assert_eq!(whole.history.find_batch(BatchId(1)).await.unwrap(), None);
}

#[tokio::test]
async fn a_damaged_file_is_renamed_and_replaced() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("history.sqlite");
    std::fs::write(&path, [7_u8; 8_192]).unwrap();
    let history = History::open(path.clone()).await.unwrap();
    let statements = vec![Arc::new(statement(1, "ann", "SELECT 1"))];
    assert_eq!(history.write(statements).await.unwrap(), 1);
    assert!(path.with_extension("damaged").exists());
}

#[tokio::test]
async fn the_history_survives_a_restart() {
    let kept = TestHistory::with([statement(1, "ann", "SELECT 1")]).await;
    let TestHistory { history, directory } = kept;
    drop(history);
    let history = History::open(directory.path().join("history.sqlite"))
        .await
        .unwrap();
    assert_eq!(history.find(JobId(1)).await.unwrap().unwrap().user, "ann");
}

/// A statement that ended on a day, and has used `core_ms`.
fn consumed(job: u64, day: u64, core_ms: u64, tags: &[&str]) -> StatementRecord {
    StatementRecord {
        completed_at_ms: day * DAY_MS + job,
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        usage: Some(Usage {
            core_ms,
            tasks: 1,
            ..Usage::default()
        }),
        usage_at_ms: day * DAY_MS + job,
        ..statement(job, "ann", "SELECT 1")
    }
}

impl TestHistory {
    /// Name, number of statements and core time of each sum.
    async fn usage(&self, by: UsageBy, days: std::ops::Range<u64>) -> Vec<(String, u64, u64)> {
        let report = UsageReport {
            by,
            user: None,
            with_hidden_counts: false,
            period_ms: days.start * DAY_MS..days.end * DAY_MS,
        };
        let sums = self.history.usage(report).await.unwrap().into_iter();
        sums.map(|sum| (sum.name, sum.statements, sum.usage.core_ms))
            .collect()
    }
}

#[tokio::test]
async fn usage_is_counted_once_even_if_a_statement_is_written_twice() {
    let first = consumed(1, 100, 5, &["a", "b", "a"]);
    let at_its_end = StatementRecord {
        usage_at_ms: 0,
        ..first.clone()
    };
    let second = StatementRecord {
        user: "bob".to_owned(),
        ..consumed(2, 101, 7, &["b"])
    };
    let kept = TestHistory::with([at_its_end]).await;
    let sum = |name: &str, statements, core_ms| (name.to_owned(), statements, core_ms);
    assert_eq!(kept.usage(UsageBy::User, 0..200).await, [sum("ann", 1, 0)]);
    // The final usage comes later than the statement, and may come again after a restart.
    for _ in 0..2 {
        kept.write([first.clone(), second.clone()]).await;
    }
    let found = kept.history.find(JobId(1)).await.unwrap().unwrap();
    assert_eq!(found.usage, first.usage);
    let users = [sum("bob", 1, 7), sum("ann", 1, 5)];
    assert_eq!(kept.usage(UsageBy::User, 0..200).await, users);
    let pools = [sum("default", 2, 12)];
    assert_eq!(kept.usage(UsageBy::Pool, 0..200).await, pools);
    let tags = [sum("b", 2, 12), sum("a", 1, 5)];
    assert_eq!(kept.usage(UsageBy::Tag, 0..200).await, tags);
    assert_eq!(kept.usage(UsageBy::User, 100..101).await, users[1..]);
    assert_eq!(kept.usage(UsageBy::User, 102..200).await, []);
}

#[tokio::test]
async fn an_import_includes_the_usage_of_trimmed_statements() {
    let all = (1..=6).map(|day| consumed(day, day, day, &["a"]));
    let old = TestHistory::with(all).await;
    old.history.trim(retention(0, 2)).await.unwrap();
    let second_of_day = consumed(7, 4, 40, &[]);
    let new = TestHistory::with([second_of_day.clone()]).await;
    old.write([second_of_day]).await;
    for _ in 0..2 {
        new.history.import(&old.history).await.unwrap();
        for by in [
            UsageBy::User,
            UsageBy::Pool,
            UsageBy::Tag,
            UsageBy::PoolAndUser,
        ] {
            let sums = new.usage(by, 0..10).await;
            assert_eq!(sums, old.usage(by, 0..10).await, "{by:?}");
        }
        // The sums of this day contain the statement already.
        new.write([consumed(2, 2, 2, &["a"])]).await;
    }
}

#[tokio::test]
async fn usage_is_tracked_for_at_most_1000_tags_of_a_user() {
    let tagged = |job: u64| consumed(job, 1, 1, &[&format!("tag-{job}")]);
    let kept = TestHistory::with((1..=1_001).map(tagged)).await;
    assert_eq!(kept.usage(UsageBy::Tag, 0..10).await.len(), 1_000);
    let again = StatementRecord {
        job: 2_000,
        ..tagged(1)
    };
    kept.write([again]).await;
    let first = &kept.usage(UsageBy::Tag, 0..10).await[0];
    assert_eq!(*first, ("tag-1".to_owned(), 2, 2));
    let all = kept.usage(UsageBy::User, 0..10).await;
    assert_eq!(all, [("ann".to_owned(), 1_002, 1_002)]);
}

#[tokio::test]
async fn usage_totals_are_kept_for_13_months() {
    let kept = TestHistory::with([1, 2, 399].map(|day| consumed(day, day, 1, &[]))).await;
    kept.history.trim(retention(0, 100)).await.unwrap();
    let all = kept.usage(UsageBy::User, 0..1_000).await;
    assert_eq!(all, [("ann".to_owned(), 2, 2)]);
}

#[tokio::test]
async fn a_profile_is_stored_and_replicated_with_its_statement() {
    let kept = TestHistory::with([statement(1, "ann", "SELECT 1")]).await;
    let profile = Profile {
        job_id: "job-1".to_owned(),
        time_ms: 45_000,
        slowest_step: "Nothing stands out.".to_owned(),
        path: None,
        insights: Vec::new(),
        plan: Vec::new(),
        stages: Vec::new(),
    };
    for job in [1, 2] {
        kept.history
            .put_profile(JobId(job), &profile)
            .await
            .unwrap();
    }
    let other = TestHistory::new().await;
    other.history.import(&kept.history).await.unwrap();
    for history in [kept.history, other.history] {
        let found = history.find(JobId(1)).await.unwrap().unwrap();
        assert_eq!(profile_of(&found).as_ref(), Some(&profile));
        assert!(history.find(JobId(2)).await.unwrap().is_none());
    }
}

fn reading_salaries(job: u64, user: &str) -> StatementRecord {
    StatementRecord {
        tags: vec![format!("of-{user}")],
        reads: vec!["main.hr.salaries".to_owned()],
        usage_at_ms: 1,
        ..statement(job, user, "SELECT 1")
    }
}

async fn readers_of_salaries(history: &History) -> Vec<String> {
    let users = history.table_users("main.hr.Salaries").await.unwrap();
    users
        .iter()
        .map(|it| format!("{} {} {}", it.user, it.statements, it.last_job))
        .collect()
}

#[tokio::test]
async fn statements_are_indexed_by_tag_and_table_until_trimmed() {
    let kept = TestHistory::with(vec![
        reading_salaries(1, "eve"),
        reading_salaries(2, "ann"),
        reading_salaries(3, "ann"),
        // Tables arrive later than their statement, and more than once.
        statement(4, "bob", "SELECT 1"),
        reading_salaries(4, "bob"),
        reading_salaries(4, "bob"),
    ])
    .await;
    type Case = (fn(&mut StatementFilter), &'static [u64]);
    let cases: [Case; 5] = [
        (|f| f.table = Some("HR.salaries".into()), &[4, 3, 2, 1]),
        (|f| f.table = Some("it.salaries".into()), &[]),
        (|f| f.tag = Some("of-ann".into()), &[3, 2]),
        (
            |f| (f.tag, f.table) = (Some("of-eve".into()), Some("salaries".into())),
            &[1],
        ),
        (
            |f| (f.user, f.table) = (Some("bob".into()), Some("salaries".into())),
            &[4],
        ),
    ];
    for (change, expected) in cases {
        assert_eq!(kept.jobs(change).await, expected);
    }
    assert_eq!(
        readers_of_salaries(&kept.history).await,
        ["bob 1 job-4", "ann 2 job-3", "eve 1 job-1"]
    );
    kept.history.trim(retention(3 * HOUR, 100)).await.unwrap();
    assert_eq!(
        readers_of_salaries(&kept.history).await,
        ["bob 1 job-4", "ann 1 job-3"]
    );
}

#[tokio::test]
async fn pool_load_is_the_same_before_and_after_a_statement_is_stored() {
    let ended = StatementRecord {
        submitted_at_ms: HOUR - 10_000,
        started_at_ms: HOUR + 150_000,
        completed_at_ms: HOUR + 250_000,
        ..statement(1, "ann", "")
    };
    let waiting = StatementRecord {
        job: 2,
        submitted_at_ms: HOUR + 230_000,
        started_at_ms: 0,
        completed_at_ms: 0,
        ..ended.clone()
    };
    let report = LoadReport {
        period_ms: HOUR..HOUR + 300_000,
        step_ms: 120_000,
        recent: vec![Arc::new(ended.clone()), Arc::new(waiting)],
    };
    for kept in [TestHistory::new().await, TestHistory::with([ended]).await] {
        let loads = kept.history.loads(report.clone()).await.unwrap();
        let seconds = loads["default"]
            .values()
            .map(|it| [it.running_ms, it.waiting_ms, it.longest_wait_ms].map(|ms| ms / 1_000));
        assert_eq!(
            seconds.collect::<Vec<_>>(),
            [[0, 120, 130], [90, 40, 160], [10, 60, 70]]
        );
    }
}

#[tokio::test]
async fn a_file_of_another_format_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history.db");
    let file = rusqlite::Connection::open(&path).unwrap();
    file.pragma_update(None, "user_version", 1).unwrap();
    let error = History::open(path).await.unwrap_err();
    assert!(error.to_string().contains("has format 1"), "{error}");
}

#[tokio::test]
async fn daily_usage_of_a_stream_does_not_depend_on_when_it_is_sampled() {
    let usage = |core_ms| {
        Some(Usage {
            core_ms,
            ..Usage::default()
        })
    };
    let running = |totals: &[u64]| StatementRecord {
        job: 1,
        user: "ann".to_owned(),
        usage: usage(totals[totals.len() - 1]),
        running_totals: (1..)
            .zip(totals)
            .map(|(day, ms)| RunningTotal {
                day,
                usage: usage(*ms),
            })
            .collect(),
        ..StatementRecord::default()
    };
    let days = async |node: &TestHistory| {
        let report = UsageReport {
            by: UsageBy::User,
            user: None,
            with_hidden_counts: false,
            period_ms: 0..9 * DAY_MS,
        };
        let days = node
            .history
            .daily_core_times(report, vec![vec!["ann".to_owned()]])
            .await;
        Vec::from_iter(
            days.unwrap()
                .into_iter()
                .map(|(ms, it)| (ms / DAY_MS, it[0])),
        )
    };
    let (present, absent) = (TestHistory::new().await, TestHistory::new().await);
    let hostile = Arc::new(StatementRecord {
        user: "eve".to_owned(),
        ..running(&[u64::MAX])
    });
    for totals in [&[3][..], &[5, 6], &[5, 6]] {
        let both = vec![
            (Work::Batch(1), Arc::clone(&hostile)),
            (Work::Statement(1), Arc::new(running(totals))),
        ];
        present.history.count_running(both).await.unwrap();
    }
    assert_eq!(days(&present).await, [(1, 5), (2, 1)]);

    let ended = StatementRecord {
        completed_at_ms: 3 * DAY_MS,
        ..running(&[5, 12])
    };
    let settled = StatementRecord {
        usage: usage(14),
        usage_at_ms: 3 * DAY_MS,
        ..ended.clone()
    };
    present.write([ended]).await;
    for node in [present, absent] {
        node.write([settled.clone(), settled.clone()]).await;
        assert_eq!(days(&node).await, [(1, 5), (2, 7), (3, 2)]);
    }
}

#[tokio::test]
async fn cache_hits_do_not_evict_executed_statements_from_the_history() {
    let all = (1..=9).map(|job| {
        let mut record = statement(job, "ann", "TABLE t");
        record.cache.get_or_insert_default().entry_job = u64::from(job > 2);
        record
    });
    let (kept, other) = (
        TestHistory::with(all.clone()).await,
        TestHistory::with(all).await,
    );
    kept.history.trim(retention(0, 2)).await.unwrap();
    assert_eq!(kept.jobs(|_| {}).await, [9, 8, 2, 1]);

    let request = ReadHistoryRequest {
        first_hit: 8,
        until_ms: 100 * HOUR,
        ..ReadHistoryRequest::default()
    };
    let request = kept.history.summarize(request).await.unwrap();
    let mut missing = other.history.missing(request).await.unwrap();
    assert_eq!(missing.next().await.unwrap(), []);
}

#[tokio::test]
async fn trimming_keeps_a_cache_hit_while_its_lineage_is_pending() {
    let hit = |job| {
        let mut record = statement(job, "ann", "TABLE t");
        record.cache.get_or_insert_default().entry_job = 99;
        record
    };
    let kept = TestHistory::with((1..=9).map(hit)).await;
    let with_tables = |job| StatementRecord {
        usage_at_ms: 1,
        lineage_number: job,
        ..hit(job)
    };
    kept.write((1..=9).map(with_tables)).await;
    let batch = BatchRecord {
        batch: 1,
        lineage_number: 10,
        ..BatchRecord::default()
    };
    kept.history
        .write_batches(vec![Arc::new(batch)])
        .await
        .unwrap();
    // The history has room for 2 hits, and for 6 unsent runs.
    for (position, oldest) in [(0, 5), (5, 6), (10, 8)] {
        let progress = libra_proto::registry::LineageProgress {
            last_number: 10,
            position,
            ..Default::default()
        };
        let unsent_after = super::lineage::kept_after(&progress, 2);
        kept.history
            .trim(Retention {
                lineage_kept_after: unsent_after,
                ..retention(0, 2)
            })
            .await
            .unwrap();
        let runs = kept.history.lineage_runs(1).await.unwrap();
        let numbers: Vec<_> = runs.iter().map(|it| it.number()).collect();
        assert_eq!(numbers, Vec::from_iter(oldest..=10));
    }
}

#[tokio::test]
async fn a_table_search_is_case_insensitive() {
    let mut record = statement(1, "ann", "TABLE t");
    record.reads = vec!["lake.hr.`Bonus`".to_owned()];
    let kept = TestHistory::with([record]).await;
    for name in ["bonus", "HR.Bonus", "lake.hr.`Bonus`"] {
        assert_eq!(kept.jobs(|it| it.table = Some(name.to_owned())).await, [1]);
    }
    let users = kept.history.table_users("lake.hr.`Bonus`").await.unwrap();
    assert_eq!(users.len(), 1);
}

/// Statements in eight blocks, with gaps. Sessions, pools and states are rare or frequent, and run times are in no order.
fn scattered() -> Vec<StatementRecord> {
    let of = |job: u64| {
        let mut record = statement(
            job,
            ["ann", "bob"][job as usize % 2],
            &format!("SELECT {}", job % 5),
        );
        record.submitted_at_ms = job;
        record.completed_at_ms = record.started_at_ms + job * 7_919 % 10_007;
        record.session_id = format!("s{}", job / 5_000);
        record.tags = vec![format!("t{}", job % 3)];
        if job % 9_000 < 200 {
            (record.pool, record.state) = ("rare".to_owned(), StatementState::Failed.into());
        }
        record.cache.get_or_insert_default().entry_job = job % 4 / 3;
        record
    };
    (1..32_000).step_by(97).map(of).collect()
}

#[tokio::test]
async fn optimized_searches_return_the_same_statements_as_a_full_scan() {
    let all = scattered();
    let kept = TestHistory::with(all.clone()).await;
    let filters: [fn(&mut StatementFilter); 9] = [
        |_| {},
        |f| f.session = "s3".parse().ok(),
        |f| f.pool = Some("rare".into()),
        |f| f.states = vec![StatementState::Failed, StatementState::Queued],
        |f| (f.since_ms, f.until_ms) = (8_149, 20_468),
        |f| f.longer_than_ms = 9_900,
        |f| (f.user, f.tag) = (Some("ann".into()), Some("t1".into())),
        |f| (f.text, f.tag) = ("select 3".into(), Some("t2".into())),
        |f| f.text = "4".into(),
    ];
    let ran_ms = |it: &StatementRecord| it.completed_at_ms - it.started_at_ms;
    for (n, change) in filters.into_iter().enumerate() {
        let mut search = Search {
            limit: 7,
            now_ms: HOUR,
            ..Search::default()
        };
        change(&mut search.filter);
        let matching = all
            .iter()
            .rev()
            .filter(|it| search.filter.matches(it, HOUR));
        let mut matching: Vec<_> = matching.collect();
        let newest: Vec<_> = matching.iter().map(|it| it.job).collect();
        assert!(!newest.is_empty(), "{n}");
        for time_limit in [None, Some(Duration::ZERO)] {
            let (mut search, mut found) = (
                Search {
                    time_limit,
                    ..search.clone()
                },
                Vec::new(),
            );
            loop {
                let page = kept.history.search(search.clone()).await.unwrap();
                found.extend(jobs(&page));
                let Some(next) = page.next else { break };
                search.before = Some(next);
            }
            assert_eq!(found, newest, "{n}, {time_limit:?}");
        }
        matching.sort_by_key(|it| std::cmp::Reverse(ran_ms(it)));
        let longest: Vec<_> = matching.iter().take(7).map(|it| it.job).collect();
        assert_eq!(
            jobs(&kept.history.longest(search).await.unwrap()),
            longest,
            "{n}"
        );
    }
}

#[tokio::test]
async fn a_search_for_the_longest_statements_respects_its_bounds() {
    // The run time grows with the id, so the statements outside the bounds are the longest.
    let all = (1..=12).map(|n| statement(n * 2_048, "ann", "SELECT 1"));
    let kept = TestHistory::with(all).await;
    let end = JobId(9 * 2_048);
    let end_ms = statement(end.0, "ann", "").completed_at_ms;
    for (before, ended_before) in [(Some(end), None), (None, Some((end_ms, end)))] {
        for limit in 1..=8 {
            let search = Search {
                before,
                ended_before,
                limit,
                ..Search::default()
            };
            let expected = (1..=8).rev().take(limit).map(|n| n * 2_048);
            let found = kept.history.longest(search).await.unwrap();
            assert_eq!(jobs(&found), Vec::from_iter(expected));
        }
    }
}

#[tokio::test]
async fn a_text_search_finds_matches_in_adjacent_index_ranges() {
    let border = 64 * 4_096;
    let all = [
        border + 8_192,
        border + 4_096,
        border,
        border - 1,
        border - 4_097,
    ];
    let kept = TestHistory::with(all.map(|job| statement(job, "ann", "TABLE t"))).await;
    assert_eq!(kept.jobs(|f| f.text = "table".into()).await, all);
}

#[tokio::test]
async fn a_timed_out_search_returns_a_partial_result_and_a_cursor() {
    let kept = TestHistory::with(scattered()).await;
    let mut search = Search {
        limit: 1_000,
        time_limit: Some(Duration::ZERO),
        ..Search::default()
    };
    let sums = kept.history.run_times(search.clone()).await.unwrap();
    let counted: u64 = sums.users.iter().map(|it| it.statements).sum();
    assert_eq!((counted, sums.next), (34, Some(JobId(7 * 4_096))));
    search.filter.text = "no such text".to_owned();
    let page = kept.history.search(search).await.unwrap();
    assert!(page.is_partial && page.records.is_empty() && page.next == sums.next);
}

#[tokio::test]
async fn trimming_keeps_exactly_the_configured_number_of_statements() {
    let all = scattered();
    let kept = TestHistory::with(all.clone()).await;
    kept.history.trim(retention(0, 1_000)).await.unwrap();
    assert_eq!(kept.history.full(), None);
    let newest = |is_hit| {
        all.iter()
            .rev()
            .filter(move |it| it.is_coordinator_hit() == is_hit)
            .take(70)
    };
    let rest = TestHistory::with(newest(false).chain(newest(true)).cloned()).await;
    let [oldest, oldest_hit] = [false, true].map(|is_hit| newest(is_hit).last().unwrap());
    let request = ReadHistoryRequest {
        first_job: oldest.job,
        first_hit: oldest_hit.job,
        until_ms: 30_000 * HOUR,
        ..ReadHistoryRequest::default()
    };
    let blocks =
        async |it: &TestHistory| it.history.summarize(request.clone()).await.unwrap().blocks;
    let before = blocks(&kept).await;
    assert_eq!(before, blocks(&rest).await);
    let in_period = newest(false)
        .chain(newest(true))
        .filter(|it| it.job < 30_000);
    assert_eq!(
        before.iter().map(|it| it.statements).sum::<u64>(),
        in_period.count() as u64
    );

    kept.history.trim(retention(0, 70)).await.unwrap();
    let everything =
        async |it: &TestHistory| jobs(&it.search(StatementFilter::default(), None, 1_000).await);
    assert_eq!(everything(&kept).await, everything(&rest).await);
    assert_eq!(blocks(&kept).await, before);
    assert_eq!(
        kept.history.full().unwrap().oldest_ms,
        oldest.submitted_at_ms
    );
}

#[tokio::test]
async fn hidden_counts_are_reported_only_on_request_and_survive_a_copy() {
    let read = |read_bytes| Usage {
        read_bytes,
        written_files: 2 * read_bytes,
        ..Usage::default()
    };
    let usages = [
        read(1),
        read(20).with_counts_hidden(),
        read(300).with_counts_hidden(),
    ];
    let (first, second) = (TestHistory::new().await, TestHistory::new().await);
    for (job, usage) in (1..).zip(usages) {
        first
            .write([StatementRecord {
                usage: Some(usage),
                ..consumed(job, 1, 0, &["a"])
            }])
            .await;
        let day = first.history.read(|it| Ok(super::sums::day(it, 1)?)).await;
        second.history.copy_usage(day.unwrap()).await.unwrap();
    }
    for node in [first, second] {
        for by in [
            UsageBy::User,
            UsageBy::Pool,
            UsageBy::Tag,
            UsageBy::PoolAndUser,
        ] {
            for (user, with_hidden_counts, bytes) in
                [(None, true, 321), (None, false, 1), (Some("ann"), false, 1)]
            {
                let report = UsageReport {
                    by,
                    user: user.map(str::to_owned),
                    with_hidden_counts,
                    period_ms: 0..2 * DAY_MS,
                };
                let sums = node.history.usage(report).await.unwrap();
                assert_eq!((sums[0].statements, sums[0].usage), (3, read(bytes)));
            }
        }
    }
}

#[tokio::test]
async fn temporary_files_of_sqlite_are_beside_the_history() {
    let kept = TestHistory::new().await;
    let has_file_beside = |connection: &rusqlite::Connection| {
        // With this small cache, the table needs a file. That file has no name, but stays open.
        connection.execute_batch(
            "PRAGMA temp.cache_size = 1; CREATE TEMP TABLE large AS SELECT zeroblob(4000000)",
        )?;
        let directory = std::path::Path::new(connection.path().unwrap()).parent();
        let mut open = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
        Ok(open.any(|it| {
            let file = it.path().read_link().unwrap_or_default();
            file.parent() == directory && file.to_string_lossy().ends_with("(deleted)")
        }))
    };
    assert!(kept.history.read(has_file_beside).await.unwrap());
}
