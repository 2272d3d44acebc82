//! Measures the download rate of a 100 MB result, directly and through Libra.
//!
//! Libra's download reads the result while Spark sends it. On two cores, Spark needs all processor
//! time, so the work of Libra and the client delays the result. Therefore there are three results
//! with different costs for Spark: the guide's `large_table` sorted (1.2 s on two cores), unsorted
//! (0.34 to 0.56 s), and numbers from `range()` (0.22 to 0.35 s), the cheapest rows.
//!
//! Two clients that only count bytes show the cost of Libra itself. A second pair is what users
//! compare: Spark's own client, and a reader of Libra's Arrow stream, both in Python. Both pairs
//! have the same goal.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, ensure};
use uuid::Uuid;

use super::report::{Goal, Report};
use super::script;
use super::sides::{ARROW, Direct, Taken, Through, order};
use libra_tests::harness::pyspark;

/// Minimum rate compared with a direct connection to Spark.
const MIN_BANDWIDTH: Goal = Goal::AtLeast(0.9);

const FOLLOW: &str = include_str!("follow.py");

/// Columns of the guide's table, as `cargo dev` creates it: 46.5 bytes per row in Arrow.
const COLUMNS: &str = "id, concat('category-', id % 10) AS category, \
    CAST(id % 100000 / 100 AS decimal(12, 2)) AS amount, \
    timestamp_seconds(1735689600 + id * 30) AS at";
const TABLE_ROW_BYTES: f64 = 46.5;
const NUMBERS_ROW_BYTES: f64 = 32.0;

/// Number of warm-up runs on each side.
const WARM_UPS: usize = 3;

/// One kind of large result.
struct Kind {
    name: &'static str,
    sql: String,
    rows: u64,
}

/// The two sides, and the options of the measurement.
pub(super) struct Large<'a> {
    pub(super) direct: &'a Direct,
    pub(super) through: &'a Through,
    /// Address of the Spark Connect server.
    pub(super) remote: &'a str,
    pub(super) megabytes: u32,
    pub(super) turns: usize,
}

/// Number of rows of the longest result.
pub(super) fn max_rows(megabytes: u32) -> u64 {
    rows(megabytes, NUMBERS_ROW_BYTES)
}

fn rows(megabytes: u32, row: f64) -> u64 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive, and far less than 2^52"
    )]
    let rows = (f64::from(megabytes) * 1e6 / row) as u64;
    rows
}

impl Large<'_> {
    /// Measures all kinds.
    pub(super) async fn measure(&self, report: &mut Report) -> Result<()> {
        if self.turns == 0 || self.megabytes == 0 {
            return Ok(());
        }
        let (of_table, of_numbers) = (
            rows(self.megabytes, TABLE_ROW_BYTES),
            rows(self.megabytes, NUMBERS_ROW_BYTES),
        );
        // A new name for each run, because a killed run may leave files without a table.
        let table = format!("libra_bench_{}", Uuid::new_v4().simple());
        let made = format!("SELECT {COLUMNS} FROM range(0, {of_table})");
        self.direct
            .run(&format!("CREATE TABLE {table} USING parquet AS {made}"))
            .await?;
        let kinds = [
            Kind {
                name: "large_table, the newest first",
                sql: format!("SELECT * FROM {table} ORDER BY at DESC"),
                rows: of_table,
            },
            Kind {
                name: "large_table",
                sql: format!("SELECT * FROM {table}"),
                rows: of_table,
            },
            Kind {
                name: "bare numbers",
                sql: format!(
                    "SELECT id, id + 1 AS b, id + 2 AS c, id + 3 AS d \
                     FROM range(0, {of_numbers}, 1, 4)"
                ),
                rows: of_numbers,
            },
        ];
        let measured = async {
            for kind in &kinds {
                self.kind(kind, report).await?;
            }
            self.stock_clients(&kinds, report).await
        }
        .await;
        self.direct.run(&format!("DROP TABLE {table}")).await?;
        measured
    }

    async fn kind(&self, kind: &Kind, report: &mut Report) -> Result<()> {
        let measure = format!("{} MB of {}", self.megabytes, kind.name);
        let fetch = format!("{measure}, download alone");
        // Spark compiles each new kind of statement, no matter on which side it runs first.
        for _ in 0..WARM_UPS {
            self.direct.run(&kind.sql).await?;
            self.through.follow(&kind.sql, ARROW, |_| Ok(())).await?;
        }
        for turn in 0..self.turns {
            for side in order(turn) {
                let begun = Instant::now();
                let taken = if side == "direct" {
                    self.direct.run(&kind.sql).await?
                } else {
                    let (taken, alone) = self.run_through(&kind.sql).await?;
                    report.row(&fetch, turn, side, alone, "MB/s");
                    taken
                };
                ensure!(taken.rows == kind.rows, "{taken:?} of {} rows", kind.rows);
                let rate = megabytes_per_second(taken, begun);
                report.row(&measure, turn, side, rate, "MB/s");
            }
        }
        report.medians(&fetch, &["libra"], "MB/s");
        report.compare(&measure, "MB/s", Some(MIN_BANDWIDTH));
        Ok(())
    }

    /// Measures PySpark's `toArrow()`, and Arrow's Python library with Libra's download.
    async fn stock_clients(&self, kinds: &[Kind], report: &mut Report) -> Result<()> {
        let statements = kinds.iter().map(|kind| (kind.name, (&kind.sql, kind.rows)));
        let statements: BTreeMap<_, _> = statements.collect();
        let libra = self.through.api.base().trim_start_matches("http://");
        let arguments = [
            self.remote.to_owned(),
            libra.to_owned(),
            self.turns.to_string(),
            serde_json::to_string(&statements)?,
        ];
        let measure = |name: &str| format!("{} MB of {name}, in Python", self.megabytes);
        for line in script::run(pyspark()?, FOLLOW, arguments).await? {
            let rate = f64::from(self.megabytes) * 1e3 / line.ms;
            let measure = measure(&line.measure);
            report.next_row(&measure, line.reported_side(), rate, "MB/s");
        }
        for kind in kinds {
            report.compare(&measure(kind.name), "MB/s", Some(MIN_BANDWIDTH));
        }
        Ok(())
    }

    /// Runs a statement through Libra. Also returns the rate of the download alone, from its first
    /// byte, in MB/s.
    async fn run_through(&self, sql: &str) -> Result<(Taken, f64)> {
        let mut first = None;
        let note = |_| {
            first.get_or_insert_with(Instant::now);
            Ok(())
        };
        let taken = self.through.follow(sql, ARROW, note).await?;
        let alone = first.map_or(0.0, |begun| megabytes_per_second(taken, begun));
        Ok((taken, alone))
    }
}

fn megabytes_per_second(taken: Taken, begun: Instant) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "far less than 2^52 bytes")]
    let bytes = taken.bytes as f64;
    bytes / 1e6 / begun.elapsed().as_secs_f64()
}
