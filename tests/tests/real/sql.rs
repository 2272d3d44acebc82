//! `libra sql` splits a script into statements at the same places as Spark: each case must run, and return the
//! values that Spark reads in it.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK` and the built binary `libra`.

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use libra_tests::harness::{Submit, libra};
use libra_tests::scene::TIME_LIMIT;
use serde_json::{Value, json};

use crate::common::coordinator;

/// Cases that run at once.
const CONCURRENCY: usize = 4;

/// Scripts, each with the last cell of every statement's result.
fn cases() -> Vec<(&'static str, Value)> {
    vec![
        // Strings.
        (
            r"SELECT r'C:\in\' AS path; SELECT 2 AS two;",
            json!([r"C:\in\", 2]),
        ),
        (r#"SELECT R"C:\;in\"; SELECT 2;"#, json!([r"C:\;in\", 2])),
        (r"SELECT 'it\'s; \\'; SELECT 2;", json!([r"it's; \", 2])),
        (r#"SELECT "a\";b"; SELECT 2;"#, json!([r#"a";b"#, 2])),
        ("SELECT 'a'';b'; SELECT 2;", json!(["a';b", 2])),
        ("SELECT 1 AS `a``;b`; SELECT 2;", json!([1, 2])),
        // Comments.
        (
            "-- no; \\\n SELECT 0;\nSELECT 1; SELECT 2 -- end",
            json!([1, 2]),
        ),
        ("SELECT 1 -- ;\\\r\n+ 1; SELECT 2;", json!([2, 2])),
        ("SELECT 1 -- ;\r+ 1; SELECT 2;", json!([2, 2])),
        ("SELECT /* ; /* '; */ ; */ 1; SELECT 2;", json!([1, 2])),
        ("SELECT /* /*+ ; */ 1; SELECT 2;", json!([1, 2])),
        ("SELECT /*+ REPARTITION(1) */ 1; SELECT 2;", json!([1, 2])),
        (
            "SET my.test.path=abfss://a--b; SELECT 2;",
            json!(["abfss://a--b", 2]),
        ),
        ("SET my.test.note=it's; SELECT 3;", json!(["it's", 3])),
        // Spaces.
        (
            "\u{feff}SELECT 1;\r\n\u{feff}SELECT\u{a0}2;\u{3000}\r\n",
            json!([1, 2]),
        ),
        (";; SELECT 1;;;", json!([1])),
        // Scripts.
        ("SELECT CASE WHEN true THEN 1 END; SELECT 2;", json!([1, 2])),
        ("BEGIN SELECT 1; SELECT 3; END; SELECT 2;", json!([3, 2])),
        (
            "BEGIN SELECT t.end FROM VALUES (4) AS t(end); END; SELECT 2;",
            json!([4, 2]),
        ),
        (
            "BEGIN NOT ATOMIC DECLARE x INT DEFAULT 0; l: WHILE x < 3 DO SET x = x + 1; \
             IF x = CASE WHEN true THEN 2 END THEN LEAVE l; END IF; END WHILE l; SELECT x; END; SELECT 2;",
            json!([2, 2]),
        ),
        (
            "BEGIN DECLARE x INT DEFAULT 0; REPEAT SET x = x + 1; \
             UNTIL CASE x WHEN 3 THEN true ELSE false END END REPEAT; \
             CASE x WHEN 3 THEN BEGIN SELECT substring('abc' FROM CASE x WHEN 3 THEN 2 END FOR 1); END; \
             ELSE SELECT 0; END CASE; END; SELECT 2;",
            json!(["b", 2]),
        ),
        (
            "BEGIN DECLARE EXIT HANDLER FOR DIVIDE_BY_ZERO BEGIN SELECT 'caught;'; END; \
             SELECT 1 / 0; END; SELECT 2;",
            json!(["caught;", 2]),
        ),
    ]
}

async fn check(url: &str, script: &str, expected: &Value) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("script.sql");
    std::fs::write(&file, script)?;
    let file = file.display().to_string();
    let ended = libra(&["sql", "--url", url, "--format", "json", "--file", &file]).await?;
    let ended = ended.expect(0)?;
    let results = serde_json::Deserializer::from_str(&ended.out).into_iter::<Value>();
    let mut cells = Vec::new();
    for result in results {
        cells.push(
            result?["rows"][0]
                .as_array()
                .and_then(|row| row.last().cloned()),
        );
    }
    ensure!(json!(cells) == *expected, "{cells:?}, not {expected}");
    Ok(())
}

#[tokio::test]
async fn real_a_script_is_split_at_the_same_statement_boundaries_as_in_spark() -> Result<()> {
    let (_, node) = coordinator().await?;
    let url = node.api.base();
    let checks = cases().into_iter().map(|(script, expected)| async move {
        let checked = check(url, script, &expected).await;
        checked.with_context(|| script.to_owned())
    });
    stream::iter(checks)
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_statement_parameters_reach_spark_with_their_types() -> Result<()> {
    let (_, node) = coordinator().await?;
    let typed = |kind: &str, value: &str| json!({ "type": kind, "value": value });
    // Spark keeps the scale of a decimal, and makes its precision as small as the value allows.
    for (sql, parameters, row) in [
        (
            "SELECT ?, typeof(?)",
            json!(["it's; --", 7]),
            json!(["it's; --", "int"]),
        ),
        ("SELECT id FROM range(9) LIMIT ?", json!([1]), json!([0])),
        (
            "SELECT :day + INTERVAL 1 DAY, typeof(:much), :much, :none IS NULL",
            json!({ "day": typed("DATE", "2026-02-28"), "much": typed("DECIMAL(10,2)", "1.5"), "none": null }),
            json!(["2026-03-01", "decimal(3,2)", "1.50", true]),
        ),
        (
            "SELECT ?, ?",
            json!([
                typed("TIMESTAMP", "2026-01-01T01:00:00+01:00"),
                typed("BINARY", "AAE=")
            ]),
            json!(["2026-01-01T00:00:00Z", "AAE="]),
        ),
    ] {
        let submit = Submit {
            parameters: Some(parameters),
            ..Submit::sql(sql)
        };
        let ended = node.api.run("default", &submit, TIME_LIMIT).await?;
        ensure!(
            ended.rows() == [row.as_array().cloned().unwrap_or_default()],
            "{sql}: {ended:?}"
        );
    }
    let url = node.api.base();
    let arguments = [
        "--url",
        url,
        "--format",
        "csv",
        "--parameters",
        r#"{"a": 21}"#,
    ];
    let ended = libra(&[&["sql", "-e", "SELECT :a * 2 AS b"], &arguments[..]].concat()).await?;
    ensure!(ended.expect(0)?.out == "b\n42\n");
    Ok(())
}

#[tokio::test]
async fn real_the_sql_cli_prints_no_result_for_ddl() -> Result<()> {
    let (_, node) = coordinator().await?;
    let url = node.api.base();
    // These two formats show rows while the statement still runs.
    for format in ["table", "csv"] {
        let ddl = "CREATE TEMP VIEW v AS SELECT 1; CACHE TABLE c AS SELECT reflect('java.lang.Thread', 'sleep', 1200L)";
        let ended = libra(&["sql", "--url", url, "--format", format, ddl]).await?;
        assert_eq!(ended.expect(0)?.out, "", "{format}");
    }
    Ok(())
}

#[tokio::test]
async fn real_only_the_table_of_the_sql_cli_has_the_session_time_zone() -> Result<()> {
    let (_, node) = coordinator().await?;
    let url = node.api.base();
    let query = "SELECT date_trunc('month', DATE'2026-10-15') AS month";
    // The rows of the slow query are streamed, and those of the quick one come as a page.
    let script = format!(
        "SET TIME ZONE 'Europe/Berlin'; {query}, reflect('java.lang.Thread', 'sleep', 1200L); {query}"
    );
    for (format, expected) in [
        ("table", "2026-10-01T00:00:00+02:00"),
        ("json", "2026-09-30T22:00:00Z"),
    ] {
        let ended = libra(&["sql", "--url", url, "--format", format, &script]).await?;
        let ended = ended.expect(0)?;
        assert_eq!(ended.out.matches(expected).count(), 2, "{}", ended.out);
    }
    Ok(())
}
