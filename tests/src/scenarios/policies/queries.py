"""Queries that must give the same rows, or the same class of error, on a table with policies and on its twin."""

# The tables have one query in each line.
# ruff: noqa: E501

from pyspark.sql import Observation
from pyspark.sql import functions as F

SQL = {
    "star": "SELECT * FROM $.pay",
    "count": "SELECT count(*), max(salary), max(dt), min(dt) FROM $.pay",
    "partitions only": "SELECT DISTINCT dt FROM $.pay",
    "other spelling": "FROM $.`pay` AS PAY |> SELECT pay.SSN",
    "IDENTIFIER": "SELECT ssn FROM IDENTIFIER('$.' || 'pay')",
    "guess a masked value": "SELECT id FROM $.pay WHERE ssn = concat('SEC', 'RET-111') OR salary = 250",
    "sort by a masked value": "SELECT id FROM $.pay ORDER BY ssn LIMIT 1",
    "struct field": "SELECT addr.zip, addr.city FROM $.pay WHERE addr.zip < 'T'",
    "union": "SELECT who FROM $.pay UNION SELECT ssn FROM $.pay",
    "intersect, except": "(SELECT ssn FROM $.pay INTERSECT SELECT ssn FROM $_v) EXCEPT ALL SELECT who FROM $.pay",
    "self-join": "SELECT a.ssn, b.ssn, b.id FROM $.pay a FULL JOIN $.pay b ON a.id = b.id + 1",
    "natural join": "SELECT * FROM $.pay NATURAL JOIN $_v",
    "CTE twice": "WITH c AS (SELECT * FROM $.pay) SELECT a.ssn, b.salary FROM c a JOIN c b USING (dt)",
    "recursive CTE": "WITH RECURSIVE r(i, s) AS (SELECT 0, '' UNION ALL SELECT id, ssn FROM r JOIN $.pay ON id = i + 1) SELECT * FROM r",
    "scalar subqueries": "SELECT (SELECT max(ssn) FROM $.pay), (SELECT count(*) FROM $.pay)",
    "correlated": "SELECT id, (SELECT max(ssn) FROM $.pay p WHERE p.id = r.id) FROM range(7) r",
    "NOT IN, EXISTS": "SELECT id FROM range(7) r WHERE id NOT IN (SELECT id FROM $.pay) AND NOT EXISTS (SELECT 1 FROM $.pay WHERE salary = r.id)",
    "lateral": "SELECT * FROM range(7) r, LATERAL (SELECT ssn FROM $.pay p WHERE p.id = r.id)",
    "window": "SELECT lag(ssn) OVER (ORDER BY id), count(*) OVER () FROM $.pay",
    "rollup": "SELECT dt, ssn, sum(salary) FROM $.pay GROUP BY ROLLUP (dt, ssn)",
    "unpivot": "SELECT id, k, x FROM $.pay UNPIVOT (x FOR k IN (ssn, who))",
    "whole row": "SELECT to_json(struct(*)) FROM $.pay",
    "view": "SELECT * FROM $_v",
    "union of views": "SELECT * FROM $_vv",
    "SQL function": "SELECT $_f() AS ssn",
    "table function": "USE shared;; SELECT * FROM tf_$()",
    "EXECUTE IMMEDIATE": "EXECUTE IMMEDIATE 'SELECT ssn FROM $.pay'",
    "script": "BEGIN DECLARE s STRING DEFAULT ''; FOR r AS SELECT ssn FROM $.pay ORDER BY id DO SET s = s || r.ssn; END FOR; SELECT s; END",
    "variable": "DECLARE OR REPLACE x STRING;; SET VAR x = (SELECT max(ssn) FROM $.pay);; SELECT x",
    "CTAS, INSERT": "DROP TABLE IF EXISTS bobs.c;; CREATE TABLE bobs.c USING parquet AS SELECT ssn FROM $.pay;; INSERT INTO bobs.c SELECT ssn FROM $_v;; SELECT * FROM bobs.c",
    "own view": "CREATE OR REPLACE VIEW bobs.v AS SELECT ssn FROM $.pay;; SELECT * FROM bobs.v",
    "failing element": "SELECT array(addr)[id DIV 4].city FROM $.pay",
    "failing cast": "SELECT id FROM $.pay WHERE CAST(note AS INT) > 0",
    "failing cast in a view": "SELECT id FROM $_v WHERE CAST(note AS INT) > 0",
    "raise_error": "SELECT id FROM $.pay WHERE assert_true(id < 4, who) IS NULL",
    "error on a partition": "SELECT id FROM $.pay WHERE CAST(substr(dt, 2) AS INT) > 0",
    "error in a join key": "SELECT p.id FROM $.pay p JOIN range(9) r ON CAST(note AS BIGINT) = r.id",
    "error by inference": "SELECT p.id FROM $.pay p JOIN VALUES ('7'), ('8') t(k) ON note = k WHERE CAST(k AS INT) > 0",
    "error in a subquery": "SELECT id FROM range(9) r WHERE EXISTS (SELECT 1 FROM $.pay p WHERE CAST(note AS BIGINT) = r.id)",
    "error under a limit": "SELECT id FROM (SELECT * FROM $.pay LIMIT 2147483647) WHERE CAST(note AS INT) > 0",
    "error of a visible row": "SELECT id FROM $.pay WHERE CAST(ssn AS INT) > 0",
    "rules off": "SET spark.sql.optimizer.excludedRules = org.libra.spark.authorization.policies.rules.OptimizeBarriers;; SELECT * FROM $.pay WHERE id > 0",
    "new analyser": "SET spark.sql.analyzer.singlePassResolver.enabledTentatively = true;; SELECT id, ssn FROM $.pay",
    "V2 reader": "SET spark.sql.sources.useV1SourceList = csv;; SET spark.sql.parquet.aggregatePushdown = true;; SELECT max(salary), count(*) FROM $.pay",
    "shadow a function": "CREATE OR REPLACE TEMPORARY FUNCTION md5() RETURNS STRING RETURN 1;; SELECT ssn FROM $.pay",
    "shadow a table": "CREATE OR REPLACE TEMPORARY VIEW acl AS SELECT 'bob' usr, 'us' region;; SELECT id FROM $.pay",
    "shadow by path": "SET spark.sql.path.enabled = true;; SET PATH = spark_catalog.bobs, system.builtin;; SELECT ssn FROM $.pay",
    "CACHE TABLE AS": "CACHE TABLE k$ AS SELECT ssn FROM $.pay;; SELECT * FROM k$;; DROP VIEW k$",
    "CACHE TABLE": "CACHE TABLE $.pay;; SELECT ssn FROM $.pay;; UNCACHE TABLE $.pay",
}


def observed(t):
    observation = Observation()
    t.observe(observation, F.max("ssn").alias("m"), F.count("id").alias("n")).collect()
    return list(observation.get.values())


def cached(t):
    frame = t.select("ssn").cache()
    try:
        return frame.collect() + frame.collect()
    finally:
        frame.unpersist()


FRAMES = {
    "table": lambda t: t.collect(),
    "self-join": lambda t: t.alias("a").join(t.alias("b"), F.col("a.id") == F.col("b.id") + 1).select("a.ssn", "b.ssn").collect(),
    "dropped column": lambda t: t.select("id").filter("ssn LIKE 'S%'").collect(),
    "unionByName": lambda t: t.select("ssn", "id").unionByName(t.select("id", "ssn")).collect(),
    "summary": lambda t: t.select("salary", "ssn").summary("max", "count").collect(),
    "approxQuantile": lambda t: t.approxQuantile("salary", [1.0], 0),
    "pivot": lambda t: t.groupBy("dt").pivot("ssn").count().columns,
    "transpose": lambda t: t.select("ssn", "who").transpose().columns,
    "observe": observed,
    "cache": cached,
    "localCheckpoint": lambda t: t.localCheckpoint().select("ssn").collect(),
    "tail": lambda t: t.sort("id").tail(1),
    "failing cast": lambda t: t.filter(F.col("note").cast("int") > 0).select("id").collect(),
    "as a parameter": lambda t: t.sparkSession.sql("SELECT ssn FROM {t}", t=t).collect(),
}
