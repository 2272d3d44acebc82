"""A reader cannot change what another user's view means. The plug-in's own tests have more cases; these use the ports.

The coordinator has `spark.sql.columnNameOfCorruptRecord: bad` and `spark.sql.catalog.unused.sesame: MARKED` in `spark.config`.
"""

import pyspark
from libra_kit import DENIED, fails, run_cases, wait_until
from libra_kit.users import call, remote, session, shell, through_all_ports
from pyspark.sql import SparkSession
from pyspark.sql.connect import plan, proto
from pyspark.sql.connect.dataframe import DataFrame

USERS = through_all_ports()
ADMIN, ALICE, BOB = (USERS[name][0] for name in ("admin", "alice", "bob"))
CORRUPT = "spark.sql.columnNameOfCorruptRecord"
METRIC_VIEW = """CREATE VIEW crm.heads WITH METRICS LANGUAGE YAML AS $$
version: 0.1
source: crm.pay
dimensions:
  - name: k
    expr: who
measures:
  - name: n
    expr: count(1)
$$"""


def locked_settings_are_denied_through_every_interface():
    spark = session("bob")
    for key in (CORRUPT, "spark.sql.catalog.other", "spark.sql.path.enabled", "spark.sql.legacy.useCurrentConfigsForView", "fs.defaultFS"):
        for run in USERS["bob"]:
            fails(lambda: run(f"SET {key} = true"), DENIED, key)
        fails(lambda: BOB(f"EXECUTE IMMEDIATE 'SET {key} = true'"), DENIED, key)
        fails(lambda: spark.conf.set(key, "true"), DENIED, key)
        fails(lambda: call("bob", "POST", "sessions", {"conf": {key: "true"}}), DENIED, key)
    session("admin").sql("SET spark.sql.catalog.other = x")


def a_session_builder_with_static_settings_is_accepted():
    builder = SparkSession.builder.remote(remote("bob")).enableHiveSupport().config(CORRUPT, "bad")
    assert builder.config("spark.sql.warehouse.dir", "/none").create().table("crm.names").count() == 1


def a_jdbc_table_accepts_only_tuning_options():
    ADMIN("CREATE TABLE crm.remote USING jdbc OPTIONS (url 'jdbc:derby:memory:crm;create=true', dbtable '(VALUES 1) AS t(a)')")
    ADMIN("GRANT SELECT ON crm.remote TO bob")
    assert BOB("SELECT * FROM crm.remote WITH ('fetchsize' = '5')") == [(1,)]
    fails(lambda: BOB("SELECT * FROM crm.remote WITH ('sessionInitStatement' = 'VALUES 1')"), DENIED, "option")


def the_options_of_a_catalog_are_hidden():
    key = "spark.sql.catalog.unused.sesame"
    assert session("admin").conf.get(key) == "MARKED"
    spark = session("bob")
    by_prefix = proto.ConfigRequest.Operation(get_all=proto.ConfigRequest.GetAll(prefix="spark.sql.catalog.unused."))
    shown = [spark.conf.get(key), spark.conf.get(key, None), spark.conf.get(key, "x"), spark.conf.getAll[key]]
    shown += [spark.client.config(by_prefix).pairs[0][1]] + [dict(run("SET"))[key] for run in USERS["bob"]]
    assert set(shown) == {"*********(redacted)"}, shown


def clear_cache_leaves_the_entries_of_others():
    alice, bob = session("alice"), session("bob")
    alice.catalog.cacheTable("crm.pay")
    own = bob.range(7).cache()
    bob.catalog.clearCache()
    nested = DataFrame(plan.ClearCache(), bob).limit(1)
    fails(nested.collect, DENIED, "clearCache")
    assert alice.catalog.isCached("crm.pay") and not own.storageLevel.useMemory
    alice.catalog.clearCache()
    assert not alice.catalog.isCached("crm.pay")


def users_cannot_change_or_unset_a_locked_default():
    fails(lambda: session("bob").conf.unset(CORRUPT), DENIED, f"unset {CORRUPT}")
    for run in USERS["bob"]:
        run(f"RESET {CORRUPT}")
        fails(lambda: run(f"SET {CORRUPT} = _corrupt_record"), DENIED, CORRUPT)
        assert run(f"SET {CORRUPT}") == [(CORRUPT, "bad")]
        assert run("SELECT * FROM crm.names") == [(1, "ann")]


def a_setting_from_before_authorization_was_on_is_refused():
    run = USERS["bob"][1]
    shell("libra admin settings set authorization report")
    run(f"SET {CORRUPT} = who")
    run("SET spark.sql.csv.parser.columnPruning.enabled = false")
    assert "MARKED" in str(run("SELECT * FROM crm.names"))
    said = " ".join(shell("libra admin doctor || true").split())
    assert f"bob may not set {CORRUPT}" in said, said
    shell("libra admin settings set authorization on")
    fails(lambda: run("SELECT * FROM crm.names"), DENIED, CORRUPT, "RESET")
    run(f"RESET {CORRUPT}")
    assert run("SELECT * FROM crm.names") == [(1, "ann")]


def a_metric_view_has_the_privileges_of_a_view():
    ALICE(METRIC_VIEW)
    query = "SELECT k, measure(n) FROM crm.heads GROUP BY k"
    fails(lambda: BOB(query), DENIED, "crm.heads")
    ALICE("GRANT SELECT ON crm.heads TO bob")
    for run in USERS["bob"]:
        assert run(query) == [("ann", 1)]
    # A DataFrame keeps its analyzed plan, in which the source's columns are within reach.
    frame = session("bob").sql(query)
    assert frame.collect()[0].k == "ann"
    fails(lambda: frame.where("max(ssn) > 'A'").collect())
    history = lambda: call("admin", "GET", "statements?table=heads")["statements"]
    wait_until("the history names the view", lambda: any(it["state"] == "succeeded" and it["code"] == query for it in history()))


def a_global_temporary_view_belongs_to_its_creator():
    alice, bob = session("alice"), session("bob")
    alice.createDataFrame([("secret",)]).createGlobalTempView("shared")
    fails(lambda: bob.table("global_temp.shared").count(), "TABLE_OR_VIEW_NOT_FOUND")
    assert not bob.catalog.tableExists("global_temp.shared")
    bob.range(2).createGlobalTempView("shared")
    assert bob.catalog.dropGlobalTempView("shared")
    assert not bob.catalog.dropGlobalTempView("shared")
    assert alice.table("global_temp.shared").count() == 1
    assert alice.catalog.dropGlobalTempView("shared")


def explain_of_execute_immediate_is_rejected():
    for run in USERS["bob"]:
        fails(lambda: run("EXPLAIN EXECUTE IMMEDIATE 'SELECT 1'"), "EXPLAIN does not support")


def cases():
    ADMIN("GRANT CREATE ON CATALOG spark_catalog TO alice")
    ALICE("CREATE SCHEMA IDENTIFIER('c' || 'rm')")
    ALICE("CREATE TABLE crm.pay USING csv AS SELECT 1 AS id, 'ann' AS who, 'MARKED' AS ssn")
    ALICE("CREATE VIEW crm.names AS SELECT id, who FROM crm.pay")
    ALICE("GRANT SELECT ON crm.names TO bob")
    yield from [
        locked_settings_are_denied_through_every_interface,
        a_session_builder_with_static_settings_is_accepted,
        a_jdbc_table_accepts_only_tuning_options,
        the_options_of_a_catalog_are_hidden,
        clear_cache_leaves_the_entries_of_others,
        users_cannot_change_or_unset_a_locked_default,
        a_global_temporary_view_belongs_to_its_creator,
        a_setting_from_before_authorization_was_on_is_refused,
        explain_of_execute_immediate_is_rejected,
    ]
    # Metric views came with Spark 4.2.
    if not pyspark.__version__.startswith("4.1."):
        yield a_metric_view_has_the_privileges_of_a_view


run_cases(cases())
