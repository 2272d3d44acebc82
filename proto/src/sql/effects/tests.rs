use super::*;

#[track_caller]
fn all(texts: &[&str], check: impl Fn(Effects) -> bool) {
    for sql in texts {
        assert!(check(classify(sql)), "{sql}: {:?}", classify(sql));
    }
}

#[test]
fn a_query_may_have_the_keywords_of_writes_as_names_and_in_strings() {
    let queries = [
        "SELECT 1",
        "  -- INSERT\n /* DROP */ ( select 1 )",
        " \n(( select a FROM t) UNION SELECT b FROM u)",
        "VALUES (1), (2)",
        "TABLE t",
        "FROM t SELECT a, insert",
        "FROM t |> WHERE a = 1e+5 OR a = 1e-5d",
        "WITH c AS (SELECT * FROM log WHERE op = 'delete') SELECT update, c.merge FROM c",
        "WITH RECURSIVE a(n) MAX RECURSION LEVEL 5 AS (SELECT 1) SELECT * FROM a",
        "WITH insert (SELECT 1), update (a) (SELECT 2) TABLE update",
        "WITH a AS (SELECT 1) (TABLE a) UNION (TABLE a)",
        "WITH a AS (SELECT 1) (TABLE a)",
        "/* {\"app\": \"dbt\"} */ -- b\nSELECT /*+ BROADCAST(t) */ r'\\' FROM t -- INSERT",
        "SELECT :begin, :end",
        "SELECT ${column} FROM t",
        "WITH a AS (SELECT 1) SELECT * FROM ${table}",
        "SELECT a, b…",
    ];
    all(&queries, |it| it.is_query() && it.only_reads());
    let listings = [
        "SHOW TABLES",
        "desc ${table}",
        "LIST JAR",
        "EXPLAIN USE sa",
        "EXPLAIN (SELECT 1)",
        "EXPLAIN FORMATTED INSERT INTO t SELECT 1",
    ];
    all(&listings, |it| it.only_reads() && !it.is_query());
}

#[test]
fn a_write_is_classified_by_what_it_leaves_when_it_is_stopped() {
    let rows = [
        "insert into t values (1)",
        "INSERT INTO t VALUES ('${a}')",
        "UPDATE t SET a = 1",
        "MERGE INTO t USING s ON a = b",
        "CREATE TABLE t AS SELECT 1",
        "FROM s INSERT INTO t SELECT *",
        "FROM select INSERT INTO t SELECT *",
        "FROM s ınſert INTO t SELECT *",
        "WITH a AS (SELECT 1)/**/INSERT/**/INTO t SELECT * FROM a",
        r"WITH a AS (SELECT r'\') INSERT INTO t SELECT * FROM a",
        "WITH select AS (SELECT 1) INSERT INTO t TABLE select",
        "WITH a AS (SELECT 1) FROM a INSERT INTO t SELECT *",
        "WITH a AS (SELECT 1) UPDATE t SET b = 1",
        "with a as (select 1) merge into t using a on b = c when matched then delete",
    ];
    all(&rows, |it| it == write(Writes::Rows));
    let deletions = ["DELETE FROM t", "WITH a AS (SELECT 1) DELETE FROM t"];
    all(&deletions, |it| it == write(Writes::Deletion));
    let others = [
        "INSERT OVERWRITE t SELECT 1",
        "FROM s INSERT INTO t SELECT a INSERT INTO u SELECT b",
        "CREATE TABLE t USING parquet PARTITIONED BY (a) AS SELECT 1 AS a",
        "CREATE TABLE t STORED AS orc AS SELECT 1",
        "CREATE TABLE t ${options} AS SELECT 1",
        "CREATE OR REPLACE TABLE t AS SELECT 1",
        "CREATE TABLE t (id INT)",
        "CREATE OR REPLACE VIEW v AS SELECT 1",
        "CREATE DATABASE temp",
    ];
    all(&others, |it| it == ANY_WRITE);
    let evolving = [
        "MERGE WITH SCHEMA EVOLUTION INTO t USING s ON a = b",
        "FROM s INSERT INTO t SELECT a INSERT WITH SCHEMA EVOLUTION INTO u SELECT b",
        "INSERT ${how} t TABLE s",
    ];
    all(&evolving, |it| it == EVOLVING_WRITE);
}

#[test]
fn a_text_that_can_hide_a_write_can_do_anything_to_tables() {
    let texts = [
        "FROM t ${rest}",
        "FROM t INSERT INTO u SELECT a ${more}",
        "WITH a AS (SELECT '${text}') SELECT 1",
        "WITH a AS (SELECT 1) SELECT${a}",
        "WITH a AS (SELECT 1, 2…",
        "WITH a AS (SELECT 1) COPY a TO t",
        "FROM a JOIN b ON c = 1e+5INSERT INTO t SELECT *",
        "FROM a JOIN b ON c = 1e+5dINSERT INTO t SELECT *",
        r"FROM a JOIN b ON c LIKE 1e+5r'\' INSERT INTO t SELECT '",
        "EXPLAIN INSERT WITH SCHEMA EVOLUTION INTO t TABLE s",
    ];
    all(&texts, |it| {
        it.writes == Writes::Anything && !it.may_change_session()
    });
}

#[test]
fn scripts_variables_and_unknown_statements_can_do_anything() {
    let texts = [
        "BEGIN SELECT 1; END",
        "select: BEGIN DROP TABLE t; END",
        "EXECUTE IMMEDIATE 'SELECT 1'",
        "EXPLAIN EXTENDED EXECUTE IMMEDIATE 'DROP TABLE t'",
        "EXPLAIN ${statement}",
        "CALL system.p()",
        "${select} 1",
        "SELECT${a}",
        "/* ${a} */ SELECT 1",
        "/* ${a} */ SHOW TABLES",
        "CREATE ${temp} VIEW v AS SELECT 1",
        "CREATE TEMP${a} VIEW v AS SELECT 1",
        "/* /*+ */ DROP1 TABLE t /* */ SELECT 1",
        "-- \\\nSELECT\nDROP1 TABLE t",
        "/*+ a */ SELECT 1",
        "/* SELECT 1",
        "`SELECT`",
        "SELECTED",
        "(",
        "",
    ];
    all(&texts, |it| {
        it.writes == Writes::Anything && it.session == SessionEffect::Unknown
    });
}

#[test]
fn changes_of_the_session_write_nothing_and_are_no_reads() {
    let changes = [
        "/* in */ use schema sa",
        "SET spark.sql.shuffle.partitions=8",
        "SET TIME ZONE 'UTC'",
        "SET VAR x = 1",
        "SET ${v}",
        "SET v",
        "RESET",
        "CREATE OR REPLACE GLOBAL TEMPORARY VIEW v AS SELECT 1",
        "create temp function f AS 'x'",
        "drop temporary variable x",
        "DECLARE x INT",
        "ADD JAR s3://a/b.jar",
        "CACHE TABLE v AS SELECT 1",
    ];
    all(&changes, |it| {
        it.session == SessionEffect::Changes && !it.can_write() && !it.only_reads()
    });
    all(&["SET", "SET -v;", "REFRESH TABLE t"], |it| {
        !it.may_change_session() && !it.can_write() && !it.only_reads()
    });
    all(&["DROP VIEW v", "ALTER VIEW v AS SELECT 2"], |it| {
        it.may_change_session() && !it.may_add_to_session() && it.can_write()
    });
}

#[test]
fn a_command_may_return_rows_unless_it_is_known_to_have_none() {
    let with_rows = [
        "SET",
        "SET spark.sql.ansi.enabled",
        "SET catalog.mine",
        "CALL system.ancestors_of('t')",
        "VACUUM t DRY RUN",
        "OPTIMIZE t",
        "RESTORE t TO VERSION AS OF 1",
        "CREATE OR REPLACE TABLE t SHALLOW CLONE s",
        "EXECUTE IMMEDIATE 'SELECT 41'",
        "BEGIN SELECT 1; END",
        "/* ${a} */ SHOW TABLES",
        "something new",
    ];
    all(&with_rows, |it| it.output == Output::Unknown);
    let without = ["SET a=b", "SET CATALOG c", "USE s", "DROP TABLE t"];
    all(&without, |it| it.output == Output::Count);
    all(&["FROM ${table}"], |it| it.output == Output::Query);
}
