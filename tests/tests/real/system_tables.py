"""System tables for an administrator, a viewer, an owner (Alice) and a user whom a policy binds (Bob). The cluster has one slot.

The arguments after those of `libra_kit.users`: the Thrift port and Livy's.
"""

import sys
import uuid
from datetime import datetime

from libra_kit import DENIED, equal, eventually, fails, ports, run_cases, wait_until
from libra_kit.users import FLIGHT, TOKENS, add_user, api, connect, flight_connection, rest, session, shell, tool

# Other tests use the same Spark.
SCHEMA = f"seen_{uuid.uuid4().hex}"
STATEMENTS = "libra.system.statements"
SLEEPING = "SELECT reflect('java.lang.Thread', 'sleep', 600000L) FROM range(0, 1, 1, 1)"
READERS = ["admin", "alice", "bob", "reader", "admin_as_reader"]
admin, alice, bob = api("admin"), api("alice"), api("bob")


def millis(time):
    return time and round(datetime.fromisoformat(time).timestamp() * 1000)


def in_ms(seconds):
    return None if seconds is None else round(seconds * 1000)


# Each expression of SQL, and how to get its value from an entry of REST.
USAGE = {
    "total_task_duration_ms": lambda it: in_ms(it.get("coreSeconds")),
    **{name: lambda it, key=key: it.get(key) for name, key in [
        ("read_bytes", "readBytes"), ("written_bytes", "writtenBytes"), ("written_files", "writtenFiles"), ("shuffle_bytes", "shuffleBytes"),
        ("spilled_local_bytes", "spillBytes"), ("tasks", "tasks"), ("failed_tasks", "failedTasks"),
    ]},
}
OF_STATEMENTS = {
    **{name: lambda it, key=key: it.get(key) for name, key in [
        ("statement_id", "jobId"), ("session_id", "sessionId"), ("execution_status", "state"), ("executed_as", "user"), ("pool", "pool"),
        ("client_application", "source"), ("statement_text", "code"), ("description", "description"), ("written", "written"),
        ("attempts", "attempts"), ("waiting_at_capacity_duration_ms", "queueTimeMs"), ("execution_duration_ms", "executionTimeMs"),
    ]},
    **{name: lambda it, key=key: it.get(key, []) for name, key in [
        ("query_tags", "tags"), ("tables_read", "reads"), ("tables_written", "writes"), ("policies", "policies"),
    ]},
    "executed_by": lambda it: it.get("proxy", it["user"]),
    "unix_millis(start_time)": lambda it: millis(it["submittedAt"]),
    "unix_millis(end_time)": lambda it: millis(it.get("completedAt")),
    "error_class": lambda it: it.get("error", {}).get("errorClass"),
    "error_message": lambda it: it.get("error", {}).get("message"),
    "produced_rows": lambda it: it.get("result", {}).get("rowCount"),
    "from_result_cache": lambda it: it["cache"]["hit"],
    "cache_origin_statement_id": lambda it: it["cache"].get("sourceJobId"),
    "small_query": lambda it: it.get("smallQuery", False),
    **{name: lambda it, value=value: value(it.get("usage", {})) for name, value in USAGE.items()},
}
OF_SESSIONS = {
    "session_id": lambda it: it["sessionId"], "user_name": lambda it: it["user"], "mode": lambda it: it["mode"], "server": lambda it: it["server"],
    "owner_node_id": lambda it: it["owner"]["nodeId"], "unix_millis(create_time)": lambda it: millis(it["createdAt"]),
}
OF_POOLS = {name: lambda it, key=key: it.get(key) for name, key in [
    ("pool", "name"), ("state", "state"), ("scheduling_mode", "schedulingMode"), ("weight", "weight"), ("min_share", "minShare"),
    ("max_running", "maxRunning"), ("max_core_seconds_per_day", "maxCoreSecondsPerDay"), ("core_seconds_today", "coreSecondsToday"),
]}
OF_USAGE = {"user_name": lambda it: it["user"], "statements": lambda it: it["statements"], **USAGE}


def differences(run, table, columns, entries):
    """The rows that only SQL has, and those that only REST has."""
    ours = {str(list(row)) for row in run(f"SELECT {', '.join(columns)} FROM {table}")}
    theirs = {str([value(it) for value in columns.values()]) for it in entries()}
    return sorted(ours - theirs), sorted(theirs - ours)


def users_do_some_work_in_a_pool():
    TOKENS["admin_as_reader"] = shell(f"libra admin tokens create --user {admin.call('GET', 'me')['user']} --role reader").split()[-1]
    add_user("auditor", "--role viewer")
    pool = {"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxRunning": 5, "maxCoreSecondsPerDay": 100000}
    admin.call("PUT", "pools/work", pool | {"users": ["alice", "bob"]})
    admin.sql(f"CREATE SCHEMA {SCHEMA}")
    admin.sql(f"GRANT CREATE ON SCHEMA {SCHEMA} TO alice")
    for sql in [
        f"CREATE TABLE {SCHEMA}.pay USING parquet AS SELECT id, 'SECRET' || id AS name FROM range(0, 10, 1, 2)",
        f"CREATE VIEW {SCHEMA}.work AS TABLE {STATEMENTS}",
        f"GRANT SELECT ON {SCHEMA}.pay TO bob",
        f"GRANT SELECT ON {SCHEMA}.work TO bob",
        f"CREATE POLICY one ON {SCHEMA}.pay ROW FILTER (id = 1) TO bob",
    ]:
        alice.sql(sql, pool="work", tags=["setup"], description="for SECRET")
    for user in (alice, alice, bob):
        user.sql(f"SELECT sum(id) FROM {SCHEMA}.pay", pool="work")
    failed = bob.run("CREATE TABLE nowhere.t USING jdbc OPTIONS (url 'jdbc:none', password 'hunter2')", pool="work")
    equal(failed["state"], "failed")
    admin.sql("SELECT 'for Bob'", pool="work", user="bob")


def the_rows_equal_those_of_rest():
    """The usage of a statement arrives some seconds after its end, so the two can differ until then."""
    for user in READERS:
        for run in (rest(user), connect(user)):
            def listed(path, key, user=user):
                return api(user).call("GET", path)[key]

            for table, columns, entries in [
                (f"{STATEMENTS} WHERE pool = 'work'", OF_STATEMENTS, lambda: listed("statements?pool=work", "statements")),
                ("libra.system.sessions", OF_SESSIONS, lambda: listed("sessions", "sessions")),
                ("libra.system.pools", OF_POOLS, lambda: listed("pools", "pools")),
                ("libra.system.daily_usage WHERE pool = 'work'", OF_USAGE,
                 lambda: [it for it in listed("usage?by=pool,user", "usage") if it["pool"] == "work"]),
            ]:
                eventually(lambda: differences(run, table, columns, entries), ([], []), f"{user}: {table}")
    equal(admin.sql(f"SELECT count(*), count(DISTINCT executed_as) FROM {STATEMENTS} WHERE pool = 'work'"), [[10, 2]])
    fails(lambda: api("auditor").sql(f"TABLE {STATEMENTS}"), "viewer")


def every_column_can_be_read_and_none_has_a_secret():
    for table in ("statements", "sessions", "pools", "daily_usage"):
        assert "hunter2" not in str(admin.sql(f"TABLE libra.system.{table}"))
        assert "SECRET" not in str(bob.sql(f"TABLE libra.system.{table}"))
    bound = f"SELECT read_bytes, tasks, small_query, total_task_duration_ms >= 0 FROM {STATEMENTS} WHERE cardinality(policies) > 0"
    eventually(lambda: bob.sql(bound), [[0, 0, False, True]], "the counts under a policy")


def a_view_and_the_result_cache_give_each_reader_their_own_rows():
    sql = f"SELECT DISTINCT executed_as FROM {SCHEMA}.work"
    for user, name in [(alice, "alice"), (bob, "bob"), (bob, "bob")]:
        statement = user.run(sql)
        equal((user.rows_of(statement), statement["cache"]), ([[name]], {"hit": False, "missReason": "it reads a system table"}))
    fails(lambda: session("alice").table(f"{SCHEMA}.work").cache(), "LIBRA_UNSUPPORTED_ON_SYSTEM_TABLE")
    fails(lambda: bob.sql(f"CREATE TABLE {SCHEMA}.stolen AS TABLE {STATEMENTS}"), DENIED)
    refused = alice.run(f"DELETE FROM {STATEMENTS}")
    equal((refused["error"]["errorClass"], refused["written"]), ("LIBRA_UNSUPPORTED_ON_SYSTEM_TABLE", "no"))


def many_rows_can_be_joined_and_stored():
    for number in range(4):
        alice.sql(f"SELECT {number} -- " + "x" * 800_000, tags=["wide"])
    wide = f"FROM {STATEMENTS} JOIN {SCHEMA}.pay ON id = attempts WHERE array_contains(query_tags, 'wide')"
    statement = alice.run(f"SELECT count(*), min(length(statement_text)) > 800000 {wide}")
    equal(alice.rows_of(statement), [[4, True]])
    path = alice.path_of(statement)
    assert "too many rows of a system table" in path["reason"], path
    alice.sql(f"CREATE TABLE {SCHEMA}.copied USING parquet AS SELECT statement_text {wide}")
    equal(alice.sql(f"SELECT count(DISTINCT statement_text) FROM {SCHEMA}.copied"), [[4]])


def dataframes_can_use_them():
    spark = session("alice")
    statements, pools = spark.table(STATEMENTS), spark.table("libra.system.pools")
    joined = statements.join(pools, statements["pool"] == pools["pool"]).filter("max_running = 5")
    equal(joined.count(), 7)
    assert "pay" in spark.table("information_schema.tables").filter(f"table_schema = '{SCHEMA}'")._show_string()
    assert "work" in statements.groupBy().pivot("pool").count().columns
    assert "statement_id" in [it.name for it in spark.catalog.listColumns(STATEMENTS)]


def drivers_and_agents_list_them():
    with flight_connection("bob") as connection:
        listed = str(connection.adbc_get_objects(table_name_filter="%s").read_all().to_pylist())
    assert "'min_share'" in listed and "'ordinal_position'" in listed, listed
    assert "libra,system,daily_usage,TABLE" in tool("bob", "tables", schema="libra.system")
    assert "spark_catalog,information_schema,columns,TABLE" in tool("bob", "tables", schema="information_schema")
    assert "executed_as,string" in tool("bob", "describe", table=STATEMENTS)
    for user, count in [("admin", 2), ("admin_as_reader", 0), ("bob", 1)]:
        text = tool(user, "query", sql=f"SELECT count(DISTINCT executed_as) AS n FROM {STATEMENTS} WHERE pool = 'work'")
        equal(text.split()[-1], str(count), text)


def the_response_with_the_rows_has_the_path_and_the_usage():
    """The coordinator waits only a second for Spark's report, so a busy machine may miss one."""
    responses = [bob.run("SELECT count(*) FROM range(9)", cache=False) for _ in range(3)]
    assert sum(it.get("smallQuery", False) and it.get("usage", {}).get("tasks") == 1 for it in responses) >= 2, responses


def selective_queries_answer_on_every_port_of_a_full_cluster():
    admin.sql("GRANT CODE TO bob")
    # With a slot of his own, Bob gets no express slot for a first statement. So only a probe lets him pass.
    long_ones = [bob.submit(SLEEPING) for _ in range(2)]
    wait_until("one statement runs", lambda: len(bob.statements("running")) == 1)
    waiting = f"SELECT waiting_for FROM {STATEMENTS} WHERE statement_id = '{long_ones[1]['jobId']}' AND execution_status = 'queued'"
    columns = f"SELECT max(column_name) FROM information_schema.columns WHERE table_schema = '{SCHEMA}' AND table_name = 'pay'"
    names = f"SELECT min(table_name) FROM information_schema.tables WHERE table_schema = '{SCHEMA}'"
    for sql, expected in [(waiting, "slot"), (columns, "name"), (names, "pay")]:
        equal(bob.small_query(sql), [[expected]])
        equal(connect("bob")(sql), [(expected,)])
    for client, address in [(ports.Adbc, FLIGHT), (ports.PyHive, f"127.0.0.1:{sys.argv[5]}"), (ports.Livy, f"127.0.0.1:{sys.argv[6]}")]:
        connection = client(address, "bob", TOKENS["bob"], pool="default")
        equal(connection.run(waiting), "slot", connection.name)
        connection.close()
    for statement in reversed(long_ones):
        bob.cancel(statement)
        bob.ended(statement)
    admin.sql(f"DROP SCHEMA {SCHEMA} CASCADE")


run_cases([
    users_do_some_work_in_a_pool,
    the_rows_equal_those_of_rest,
    every_column_can_be_read_and_none_has_a_secret,
    a_view_and_the_result_cache_give_each_reader_their_own_rows,
    many_rows_can_be_joined_and_stored,
    dataframes_can_use_them,
    drivers_and_agents_list_them,
    the_response_with_the_rows_has_the_path_and_the_usage,
    selective_queries_answer_on_every_port_of_a_full_cluster,
])
