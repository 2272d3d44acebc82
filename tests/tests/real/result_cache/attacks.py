"""Tries to get a stale or forbidden result. The plug-in's `ResultKeyTest` has the rules about single queries."""

import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import pyarrow
import pyarrow.parquet
from libra_kit import DENIED, has_ended, long_only, run_cases, wait_until
from libra_kit.users import api, call, flight_connection

current = api("admin").current


def submit(sql, user="admin", **options):
    return api(user).submit(sql, **options)


def ended(statement):
    wait_until(f"this ends: {statement}", lambda: has_ended(current(statement, wait=5)))
    return current(statement)


def run(sql, user="admin", **options):
    statement = api(user).run(sql, **options)
    assert statement["state"] == "succeeded", statement
    return statement


def rows(statement):
    return statement["result"]["rows"]


def is_new(sql, wanted, user="admin", **options):
    """The query runs, and then hits the cache."""
    first, second = run(sql, user, **options), run(sql, user, **options)
    assert not first["cache"]["hit"] and second["cache"].get("sourceJobId") == first["jobId"], (first, second)
    assert rows(first) == wanted and first["result"] == second["result"], (first, second)


def is_refused(sql, reason, **options):
    for statement in (run(sql, **options), run(sql, **options)):
        assert not statement["cache"]["hit"] and reason in statement["cache"].get("missReason", ""), statement


def waiting(reason, sql, user="admin", **options):
    statement = submit(sql, user, **options)
    wait_until(f"this waits for {reason}: {statement}", lambda: current(statement).get("waitingFor", {}).get("reason") == reason)
    return statement


def cancel(statement):
    api("admin").cancel(statement)
    assert ended(statement)["state"] == "cancelled"


class CoresTaken:
    """Inside the `with`, only the pool `interactive` gets a core."""

    def __enter__(self):
        self.sleeper = submit("SELECT reflect('java.lang.Thread', 'sleep', 600000L) FROM range(0, 2, 1, 2)")
        wait_until("the cores are taken", lambda: "usage" in current(self.sleeper))

    def __exit__(self, *_):
        cancel(self.sleeper)


def directory_of(table):
    return next(it[1] for it in rows(run(f"DESCRIBE EXTENDED {table}")) if it[0] == "Location").removeprefix("file:")


def writes_invalidate_results_that_read_through_subqueries_or_functions():
    run("CREATE TABLE parts (id BIGINT, p INT) USING parquet PARTITIONED BY (p)")
    run("CREATE TABLE spare USING parquet AS SELECT 7L AS id")
    run("CREATE FUNCTION total() RETURN (SELECT sum(id) FROM parts)")
    for changes, wanted in [
        (["INSERT INTO parts VALUES (1, 1), (2, 2)"], 3),
        (["ALTER TABLE parts DROP PARTITION (p = 1)"], 2),
        (["TRUNCATE TABLE parts"], None),
        (["DROP TABLE parts", "ALTER TABLE spare RENAME TO parts"], 7),
        (["DROP TABLE parts", "CREATE TABLE parts USING parquet AS SELECT 8L AS id"], 8),
    ]:
        for sql in changes:
            run(sql)
        for sql in ("SELECT (SELECT sum(id) FROM parts) FROM one", "SELECT total() FROM one"):
            is_new(sql, [[wanted]])


@long_only
def external_and_shared_directory_writes_invalidate_results():
    run("CREATE TABLE host USING parquet AS SELECT 1L AS id")
    run("CREATE TABLE guest (id BIGINT, p INT) USING parquet PARTITIONED BY (p)")
    run(f"ALTER TABLE guest ADD PARTITION (p = 1) LOCATION '{directory_of('host')}'")
    queries = [f"SELECT sum(id) FROM {it}" for it in ("host", "guest WHERE p = 1", f"parquet.`{directory_of('host')}`")]

    def write_from_outside():
        pyarrow.parquet.write_table(pyarrow.table({"id": [4]}), f"{directory_of('host')}/outside.parquet")
        run("REFRESH TABLE host")

    for change, wanted in [(lambda: None, 1), (lambda: run("INSERT INTO host VALUES (2)"), 3), (write_from_outside, 7)]:
        change()
        for sql in queries:
            is_new(sql, [[wanted]])


def a_write_to_an_unread_partition_keeps_the_cached_result():
    run("CREATE TABLE days (id BIGINT, day INT) USING parquet PARTITIONED BY (day)")
    with tempfile.TemporaryDirectory() as directory:
        run(f"ALTER TABLE days ADD PARTITION (day = 1) PARTITION (day = 2) LOCATION '{directory}'")
        is_new("SELECT count(*) FROM days WHERE day = 1", [[0]])
        pyarrow.parquet.write_table(pyarrow.table({"id": [4]}), f"{directory}/outside.parquet")
        assert run("SELECT count(*) FROM days WHERE day = 1")["cache"]["hit"]


def the_cache_key_includes_views_variables_parameters_and_settings():
    for body, wanted in [("(x + 1e16) - 1e16", 0.0), ("x + (1e16 - 1e16)", 1.0)]:
        run(f"CREATE OR REPLACE VIEW brackets AS SELECT {body} AS x FROM (SELECT double(id) AS x FROM one)")
        is_new("TABLE brackets", [[wanted]])
    for value in (0, 9):
        run(f"DECLARE OR REPLACE number = {value}")
        is_new("SELECT number FROM one", [[value]])
        is_new("SELECT :n FROM one", [[value]], parameters={"n": value})
    for value, zone in [(0, "UTC"), (9, "Asia/Tokyo")]:
        run(f"SET TIME ZONE '{zone}'")
        is_new("SELECT hour(timestamp_seconds(id)) FROM one", [[value]])
    run("RESET spark.sql.session.timeZone")


@long_only
def the_cache_key_ignores_comments_and_unused_variables():
    sql = "SELECT id + 5 AS n, '-- a' FROM one"
    is_new(f"-- Metabase:: userID: 1\n{sql}", [[6, "-- a"]], "alice")
    for setting in ("viewer = 2", "hivevar:other = 2"):
        run(f"SET {setting}", "bob")
    run("DECLARE unused = 2", "bob")
    assert run(f"/* userID: 2 */ {sql} -- end", "bob")["cache"]["hit"]
    is_new(sql.replace("-- a", "-- b"), [[6, "-- b"]], "bob")
    # Spark replaces variables before it reads the comments.
    for value in (1, 2):
        run(f"SET viewer = {value}", "bob")
        is_new("SELECT ${viewer} + id FROM one", [[value + 1]], "bob")
        run(f"SET viewer = `*/ + {value} /*`", "bob")
        is_new("SELECT id /* ${viewer} */ FROM one", [[value + 1]], "bob")
    run("RESET", "bob")


@long_only
def the_miss_reason_names_differing_hints_and_settings():
    sql = "SELECT id + 6 FROM one"
    run(sql)
    for hint in ("COALESCE(1)", "UNKNOWN"):
        assert "other hints" in run(sql.replace("SELECT", f"SELECT /*+ {hint} */"))["cache"]["missReason"]
    sql = "SELECT id + 7 FROM one"
    run(sql)
    run("SET parquet.filter.stats.enabled = false", "bob")
    assert "another value of parquet.filter.stats.enabled" in run(sql, "bob")["cache"]["missReason"]
    hit = run(sql, "bob")
    assert hit["cache"]["hit"] and "missReason" not in hit["cache"], hit
    # The value becomes `${later}`. Hadoop replaces that when it reads the setting.
    run("SET dollar = $", "bob")
    set_reference = "SET parquet.filter.stats.enabled = ${dollar}{later}"
    assert "needs the privilege CODE" in ended(submit(set_reference, "bob"))["error"]["message"]
    run("GRANT CODE TO bob")
    run(set_reference, "bob")
    for value in ("true", "false"):
        run(f"SET later = {value}", "bob")
        is_new(sql, [[8]], "bob")
    run("RESET", "bob")
    run("REVOKE CODE FROM bob")


def nondeterministic_queries_are_not_cached():
    is_refused("SELECT * FROM one TABLESAMPLE (50 PERCENT)", "TABLESAMPLE")
    is_refused("SELECT 1", "no table")
    assert rows(run("SELECT TIMESTAMP'now' FROM one")) != rows(run("SELECT TIMESTAMP'now' FROM one"))
    run("CACHE TABLE one")
    is_refused("TABLE one", "Spark's cache")
    run("UNCACHE TABLE one")


def caching_skips_scripts_and_does_not_change_errors():
    run("CREATE TABLE log (id BIGINT) USING parquet")
    for sql in 2 * ["BEGIN INSERT INTO log TABLE one; TABLE one; END", "FROM one INSERT INTO log SELECT id"]:
        assert not run(sql)["cache"]["hit"]
    is_new("SELECT count(*) FROM log", [[4]])
    for sql in ("SELECT nothing FROM one", "TABLE missing", "SELECT id / (id - 1) FROM one"):
        found, wanted = (ended(submit(sql, cache=it))["error"] for it in (True, False))
        for error in (found, wanted):
            error["message"] = error["message"].splitlines()[0]
        assert found == wanted, (found, wanted)


def each_user_gets_only_their_own_rows():
    run("CREATE VIEW mine AS SELECT current_user() AS name FROM one")
    run("GRANT SELECT ON mine TO alice, bob")
    for sql in [
        "TABLE mine",
        "SELECT (SELECT current_user()) FROM one",
        "WITH me AS (SELECT session_user() AS name) SELECT name FROM me, one",
        "SELECT col1 FROM one, VALUES (current_user())",
    ]:
        for user in ("alice", "bob"):
            is_new(sql, [[user]], user)
        again = run(sql, "alice")
        assert again["cache"]["hit"] and rows(again) == [["alice"]], again


def privileges_are_checked_for_each_hit():
    run("CREATE TABLE secret USING parquet AS SELECT 42 AS id")
    source = run("TABLE secret")
    assert ended(submit("TABLE secret", "bob"))["error"]["errorClass"] == DENIED
    run("GRANT SELECT ON secret TO bob")
    hit = run("TABLE secret", "bob")
    assert hit["cache"]["hit"] and "sourceJobId" not in hit["cache"] and current(hit)["cache"]["sourceJobId"] == source["jobId"], hit
    assert "an identical query" in api("bob").page(f"/statements/{hit['jobId']}")
    run("REVOKE SELECT ON secret FROM bob")
    assert ended(submit("TABLE secret", "bob"))["error"]["errorClass"] == DENIED
    assert wait_until("the hit has its tables", lambda: current(hit).get("reads")) == ["spark_catalog.default.secret"]


def a_crafted_column_name_cannot_fake_a_cache_hit():
    run("CREATE VIEW crafted AS SELECT id + 1 AS id FROM one")
    is_new("TABLE crafted", [[2]])
    call("admin", "PATCH", "pools/low-priority", {"maxRunning": 1})
    with CoresTaken():
        waiting("core", "TABLE one", pool="low-priority", cache=False)
        # Without this change, the next query would be a hit before it waits.
        run("CREATE OR REPLACE VIEW crafted AS SELECT id + 2 AS id FROM one")
        statement = waiting("pool-limit", "TABLE crafted", pool="low-priority")
        run(f"CREATE OR REPLACE VIEW crafted AS SELECT id AS `libra-skipped-{statement['operationId']}` FROM one")
    assert rows(ended(statement)) == [[1]]
    call("admin", "PATCH", "pools/low-priority", {"maxRunning": None})


def identical_concurrent_queries_run_once_but_fail_independently():
    sql, failing = "SELECT id + 1 FROM one", "SELECT raise_error(string(id)) FROM one"
    run("TABLE one")
    with CoresTaken():
        assert run("TABLE one")["cache"]["hit"]
        first = waiting("core", sql)
        followers = [waiting("equal-query", sql, user) for user in 6 * ["alice", "bob"]]
        assert "reconnecting" not in current(followers[0])
        cancel(followers.pop())
        assert ended(submit(sql, timeoutSeconds=1))["error"]["errorClass"] == "LIBRA_TIMEOUT"
        cancel(first)
        failed = [waiting("core", failing), waiting("equal-query", failing, "bob")]
        waiting("core", "SELECT id + 2 FROM one", pool="low-priority")
        assert not run("SELECT id + 2 FROM one", pool="interactive")["cache"]["hit"]
    followers = [ended(it) for it in followers]
    assert all(rows(it) == [[2]] for it in followers) and sum(not it["cache"]["hit"] for it in followers) == 1, followers
    assert all(ended(it)["state"] == "failed" for it in failed)
    assert current(failed[1])["operationId"] != failed[1]["operationId"], "the follower has an error of its own"
    with ThreadPoolExecutor(8) as threads:
        at_once = list(threads.map(lambda user: run("SELECT id + 3 FROM one", user), 4 * ["alice", "bob"]))
    assert sum(not it["cache"]["hit"] for it in at_once) == 1, at_once


def a_result_is_not_cached_if_its_inputs_change_during_execution():
    run("CREATE TABLE growing USING parquet AS TABLE one")
    sql = "SELECT count(*) FROM growing"
    with CoresTaken():
        before = waiting("core", sql)
        run("INSERT INTO growing VALUES (2)", pool="interactive")
        after = waiting("core", sql)
    assert "while it ran" in ended(before)["cache"]["missReason"] and rows(ended(after)) == [[2]]
    assert run(sql)["cache"]["sourceJobId"] == after["jobId"]
    with CoresTaken():
        statement = waiting("core", "TABLE growing")
        run("SET spark.sql.ansi.enabled = false")
        run("RESET spark.sql.ansi.enabled")
    assert "while it ran" in ended(statement)["cache"]["missReason"]
    with CoresTaken():
        # The last run of this query has left no result, so nobody waits for the next one.
        for _ in range(2):
            waiting("core", "TABLE growing")


def flight_sql_gets_cache_hits_except_for_results_beyond_the_limit():
    sql = "SELECT r.id FROM one, range(3000) r"

    def by_flight(**headers):
        with flight_connection("alice") as connection, connection.cursor() as cursor:
            cursor.adbc_statement.set_options(**{f"adbc.flight.sql.rpc.call_header.x-libra-{k}": v for k, v in headers.items()})
            cursor.execute(sql)
            assert sorted(cursor.fetch_arrow_table()["id"].to_pylist()) == list(range(3000))
        return ended(call("alice", "GET", "statements?limit=1")["statements"][0])

    run(sql)
    assert by_flight()["cache"]["hit"]
    assert "switched" in by_flight(cache="false")["cache"]["missReason"]
    call("admin", "PATCH", "settings", {"results.max-rows": "100"})
    is_refused(sql, "results.max-rows", maxRows=1000)
    assert "results.max-rows" in by_flight()["cache"]["missReason"]
    call("admin", "PATCH", "settings", {"results.max-rows": None})


def caching_can_be_switched_off():
    run("TABLE one")
    is_refused("TABLE one", "switched", cache=False)
    assert "allowed: true or false" in ended(submit("SET spark.libra.resultCache.enabled = no"))["error"]["message"]
    run("SET spark.libra.resultCache.enabled = false")
    is_refused("TABLE one", "spark.libra.resultCache.enabled")
    run("SET spark.libra.resultCache.enabled = true")
    for value in ("false", "true"):
        call("admin", "PATCH", "settings", {"results.cache": value})
        assert run("TABLE one")["cache"]["hit"] == (value == "true")


def cache_hits_appear_in_usage_reports_and_metrics():
    wait_until("the usage shows it", lambda: any(it["savedCoreSeconds"] > 0 < it["cacheHits"] for it in call("bob", "GET", "usage")["usage"]))
    assert "TABLESAMPLE can give" in api("admin").page("/usage") and "TABLESAMPLE" not in api("bob").page("/usage")
    metrics = api("admin").page("/actuator/prometheus").splitlines()
    hits = next(it for it in metrics if it.startswith('libra_result_cache_lookups_total{outcome="hit"}'))
    assert int(hits.split()[1]) > 30, hits


def an_expired_result_is_computed_again():
    source, older, hit = map(run, ["SELECT id + 4 FROM one", "SELECT 1", "SELECT id + 4 FROM one"])
    call("admin", "PATCH", "settings", {"results.retention-statements": "1"})
    wait_until("older results are deleted", lambda: rows(current(older)) == [])
    assert rows(current(hit)) == [[5]]
    run("SELECT 1")
    wait_until("the result is deleted", lambda: rows(current(source)) == [])
    call("admin", "PATCH", "settings", {"results.retention-statements": None})
    is_new("SELECT id + 4 FROM one", [[5]])


def cases():
    run("CREATE TABLE one USING parquet AS SELECT 1L AS id")
    run("GRANT SELECT ON one TO alice, bob")
    # A text such as '12:00' means today, in any time zone. So its result lasts only until the next minute.
    time_of_day = "SELECT concat(id, ':00') BETWEEN TIMESTAMP'2020-01-01' AND TIMESTAMP'2030-01-01' FROM one"
    wait_until("a hit within one minute", lambda: run(time_of_day)["cache"]["hit"])
    this_minute = "SELECT date_trunc('minute', now()) FROM one"
    earlier = wait_until("a hit of the rounded clock", lambda: (it := run(this_minute))["cache"]["hit"] and it)
    minute = time.time() // 60
    yield from [
        writes_invalidate_results_that_read_through_subqueries_or_functions,
        external_and_shared_directory_writes_invalidate_results,
        a_write_to_an_unread_partition_keeps_the_cached_result,
        the_cache_key_includes_views_variables_parameters_and_settings,
        the_cache_key_ignores_comments_and_unused_variables,
        the_miss_reason_names_differing_hints_and_settings,
        nondeterministic_queries_are_not_cached,
        caching_skips_scripts_and_does_not_change_errors,
        each_user_gets_only_their_own_rows,
        privileges_are_checked_for_each_hit,
    ]
    # These cases hold queries at their first task. A small query would borrow the reserved core.
    for user in ("admin", "alice", "bob"):
        run("SET spark.libra.smallQueries.enabled = false", user)
    yield from [
        a_crafted_column_name_cannot_fake_a_cache_hit,
        identical_concurrent_queries_run_once_but_fail_independently,
        a_result_is_not_cached_if_its_inputs_change_during_execution,
    ]
    for user in ("admin", "alice", "bob"):
        run("RESET spark.libra.smallQueries.enabled", user)
    yield from [
        flight_sql_gets_cache_hits_except_for_results_beyond_the_limit,
        caching_can_be_switched_off,
        cache_hits_appear_in_usage_reports_and_metrics,
    ]
    wait_until("the next minute", lambda: time.time() // 60 > minute)
    assert not run(time_of_day)["cache"]["hit"] and rows(run(this_minute)) > rows(earlier)
    yield an_expired_result_is_computed_again


run_cases(cases())
