"""PyHive and impyla on Libra's Thrift port. The arguments after those of `libra_kit.users`: the port, and the file of the CA."""

import base64
import re
import ssl
import sys
import uuid
import zipfile
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from importlib.util import find_spec
from pathlib import Path

from impala import dbapi as impyla
from libra_kit import eventually, fails
from libra_kit.users import TOKENS, add_user, call, shell
from pyhive import hive
from TCLIService import ttypes
from thrift.transport.THttpClient import THttpClient

PORT, CA = int(sys.argv[5]), sys.argv[6]
SLOW = "SELECT reflect('java.lang.Thread', 'sleep', 100L) FROM range(0, 1200, 1, 1)"
State = ttypes.TOperationState


def binary(user, name=None, **options):
    return hive.connect("127.0.0.1", PORT, username=name or user, password=TOKENS.get(user, "no"), auth="LDAP", **options).cursor()


def http(user, scheme="http", query="", headers=None, **options):
    url = f"{scheme}://127.0.0.1:{PORT}/cliservice{query}"
    transport = THttpClient(url, ssl_context=ssl.create_default_context(cafile=CA))
    login = base64.b64encode(f"{user}:{TOKENS[user]}".encode()).decode()
    transport.setCustomHeaders({"Authorization": f"Basic {login}", **(headers or {})})
    return hive.connect(thrift_transport=transport, **options).cursor()


def rows(cursor, sql):
    cursor.execute(sql)
    return cursor.fetchall()


def statement_of(cursor):
    job = int.from_bytes(cursor._operationHandle.operationId.guid[8:])
    return call("admin", "GET", f"statements/job-{job}")


def final_state(cursor):
    """The loop of PyHive's README."""
    while (state := cursor.poll().operationState) in (State.INITIALIZED_STATE, State.RUNNING_STATE):
        pass
    return state


def each_transport_knows_its_user(user):
    login = {"user": user, "password": TOKENS[user], "auth_mechanism": "PLAIN"}
    cursors = [binary(user), http(user), http(user, "https")]
    cursors.append(impyla.connect("127.0.0.1", PORT, use_ssl=True, ca_cert=CA, **login).cursor())
    cursors.append(impyla.connect("127.0.0.1", PORT, use_http_transport=True, http_path="any", **login).cursor())
    for number, cursor in enumerate(cursors):
        cursor.execute(f"CREATE TEMPORARY VIEW mine AS SELECT {number}, current_user()")
    for number, cursor in enumerate(cursors):
        assert rows(cursor, "FROM mine") == [(number, user)]


def a_wrong_login_is_refused():
    fails(lambda: binary("mallory"), "token")
    fails(lambda: hive.connect("127.0.0.1", PORT, auth="NOSASL"), "28000")


def settings_name_the_pool_and_the_tags():
    settings = {"libra.pool": "low-priority", "libra.tags": "a, b", "spark.sql.ansi.enabled": "false", "set:hivevar:n": "7"}
    cursor = binary("alice", configuration=settings)
    assert rows(cursor, "SELECT 1 / 0, ${hivevar:n}") == [(None, 7)]
    statement = statement_of(cursor)
    assert [statement[it] for it in ("pool", "tags", "source")] == ["low-priority", ["a", "b"], "thrift"], statement
    cursor.execute("SET libra.pool = none")
    fails(lambda: rows(cursor, "SELECT 1"), "none")
    cursor.execute("/* a tool's comment */ SET libra.pool = high-priority")
    rows(cursor, "SELECT 1")
    assert "in the pool high-priority: succeeded" in str(cursor.fetch_logs())
    fails(lambda: binary("alice", configuration={"libra.pool": "none"}), "none")
    fails(lambda: binary("alice", configuration={"use:database": "none"}), "SCHEMA_NOT_FOUND")


def every_proxy_user_option_sets_the_session_user():
    add_user("hue")
    for account, name in ("admin", "admins"), ("hue", "hue"):
        keys = ["hive.server2.proxy.user", "set:hiveconf:kyuubi.session.proxy.user", "set:hiveconf:doAs"]
        cursors = [binary(account, configuration={key: "bob"}) for key in keys]
        cursors += [http(account, query="?doAs=bob"), http(account, headers={"X-Libra-User": "bob"})]
        for cursor in cursors:
            assert rows(cursor, "SELECT current_user()") == [("bob",)]
            assert statement_of(cursor)["proxy"] == name
        fails(lambda: cursors[0].execute("SET hive.server2.proxy.user=alice"), "after the session opens")
        fails(lambda: http(account, query="?doAs=bob", configuration={keys[0]: "alice"}), "two users")
        fails(lambda: binary(account, configuration={keys[0]: ""}), keys[0])
        fails(lambda: http(account, query="?proxyUser=bob"), "proxyUser")
        fails(lambda: http(account, headers={"X-Forwarded-User": "bob"}), "x-forwarded-user")
        fails(lambda: binary(account, "bob"), "names another user")
        fails(lambda: http(account, username="bob"), "`username` names another user")
        fails(lambda: binary(account, configuration={"set:hiveconf:DOAS": "bob"}), "DOAS")
        fails(lambda: binary(account, configuration={keys[0]: "bob", keys[1]: "alice"}), "two users")
        fails(lambda: http(account, query="?doAs=bob&do%41s=alice"), "names too")
        fails(lambda: with_overlay(cursors[0], "SELECT 1", {keys[1]: "alice"}), "after the session opens")
    assert rows(binary("alice", "bob"), "SELECT current_user()") == [("alice",)]
    fails(lambda: binary("hue", configuration={keys[0]: "admins"}), "administrator")
    fails(lambda: binary("alice", configuration={keys[0]: "bob"}), "forbidden")
    fails(lambda: http("alice", query="?doAs=bob"), "forbidden")


def with_overlay(cursor, sql, overlay):
    answer = cursor._connection.client.ExecuteStatement(ttypes.TExecuteStatementReq(cursor._connection.sessionHandle, sql, overlay))
    assert not answer.status.errorMessage, answer.status.errorMessage
    cursor._operationHandle = answer.operationHandle
    return statement_of(cursor)


def kyuubi_and_thrift_server_settings_are_applied():
    settings = {"spark.sql.thriftserver.scheduler.pool": "low-priority", "kyuubi.client.version": "1"}
    cursor = binary("alice", configuration=settings | {"set:hivevar:x": "var", "set:hiveconf:x": "conf", "set:hivevar:größe": "9"})
    assert rows(cursor, "SELECT '${x}', ${größe}") == [("var", 9)]
    assert statement_of(cursor)["pool"] == "low-priority"
    assert with_overlay(cursor, "SELECT 1", {"kyuubi.operation.scheduler.pool": "interactive"})["pool"] == "interactive"
    cursor.execute("SET spark.job.description=every night")
    for name, pool in ("high-priority", "high-priority"), ("unknown", "default"):
        cursor.execute(f"SET spark.scheduler.pool={name}")
        rows(cursor, "SELECT 1")
        statement = statement_of(cursor)
        assert (statement["pool"], statement["description"]) == (pool, "every night"), statement
    cursor.execute("SET spark.sql.thriftServer.queryTimeout=2")
    fails(lambda: cursor.execute(SLOW), "LIBRA_TIMEOUT")


def a_setting_that_libra_cannot_obey_is_refused():
    key, cursor = "kyuubi.operation.plan.only.mode", binary("bob")
    for name in key, "kyuubi.of.next.year":
        fails(lambda: binary("bob", configuration={f"set:hiveconf:{name}": "analyze"}), name)
        fails(lambda: with_overlay(cursor, "SELECT 1", {name: "analyze"}), name)
        fails(lambda: cursor.execute(f"-- a comment\nSET {name}=analyze"), name)
    fails(lambda: with_overlay(cursor, "SELECT 1", {"spark.sql.sources.partitionOverwriteMode": "dynamic"}), "partitionOverwriteMode")
    # Only Spark sees which key this sets.
    cursor.execute(f"SET name={key}")
    cursor.execute("SET ${name}=analyze")
    fails(lambda: cursor.execute("SELECT 1"), "RESET")
    cursor.execute(f"RESET `{key}`")
    assert rows(cursor, "SELECT 1") == [(1,)]


def every_thrift_server_setting_has_a_rule():
    """A key that a new Spark adds fails this case until it has a rule."""
    keys, jars = set(), Path(find_spec("pyspark").origin).with_name("jars")
    for name in "hive-common", "hive-jdbc", "spark-catalyst", "spark-hive":
        for jar in map(zipfile.ZipFile, jars.glob(f"{name}*.jar")):
            for entry in filter(re.compile(r"HiveConf|SQLConf\$\.|HiveUtils|jdbc/Hive|thriftserver/|hive/service").search, jar.namelist()):
                # A whole constant of a class: its length comes before it, and the tag of the next one after it.
                key_constant = rb"(?s)\x01\0.((?:hive\.server2|spark\.sql\.(?:hive\.)?thrift[Ss]erver)\.[\w.-]*\w)(?=[\x01-\x13])"
                keys.update(re.findall(key_constant, jar.read(entry)))
    text = (Path(__file__).parents[4] / "coordinator/ports/middleware/src/gateway_keys.txt").read_text()
    rules = [line for line in text.split("[unknown]")[0].splitlines() if re.match(r"[a-z][^=]*$", line)]
    missing = [key for key in map(bytes.decode, keys) if not any(fnmatchcase(key, rule) for rule in rules)]
    assert len(keys) > 100 and not missing, (len(keys), missing)


def a_queued_statement_is_polled_to_its_end():
    shell("libra admin pools set waiting && libra admin pools pause waiting")
    cursor = binary("bob")
    cursor.execute("SET libra.pool=waiting")
    cursor.execute("SELECT 1", async_=True)
    assert cursor.poll().operationState == State.RUNNING_STATE
    assert statement_of(cursor)["state"] == "queued"
    shell("libra admin pools resume waiting")
    assert final_state(cursor) == State.FINISHED_STATE


def get_tables_accepts_thrift_server_name_patterns():
    cursor, schema = binary("admin"), f"s{uuid.uuid4().hex}"
    client, session = cursor._connection.client, cursor._connection.sessionHandle
    cursor.execute(f"CREATE SCHEMA {schema}")
    cursor.execute(f"CREATE VIEW {schema}.v AS SELECT 1 AS a")
    for catalog, pattern in ("hive", schema), (schema, schema), (None, f"none|{schema}"):
        handle = client.GetTables(ttypes.TGetTablesReq(session, catalog, pattern)).operationHandle
        names = client.FetchResults(ttypes.TFetchResultsReq(handle, maxRows=9)).results.columns[2].stringVal.values
        assert names == ["v"], (catalog, pattern, names)
    cursor.execute(f"DROP SCHEMA {schema} CASCADE")


def statements_stop():
    cursor = binary("bob")
    cursor.execute(SLOW, async_=True)
    cursor.cancel()
    assert final_state(cursor) == State.CANCELED_STATE
    request = ttypes.TExecuteStatementReq(cursor._connection.sessionHandle, SLOW, runAsync=True, queryTimeout=1)
    cursor._operationHandle = cursor._connection.client.ExecuteStatement(request).operationHandle
    assert final_state(cursor) == State.TIMEDOUT_STATE


def the_statements_of_a_client_that_has_left_are_cancelled():
    query, table = binary("bob"), f"t{uuid.uuid4().hex}"
    query.execute(f"CREATE TABLE {table} (id BIGINT) USING parquet")
    # This write gets its commit grant, because the connection is open.
    query.execute(f"INSERT INTO {table} VALUES (1)")
    write = query._connection.cursor()
    query.execute(SLOW, async_=True)
    write.execute(f"INSERT INTO {table} SELECT max(hash(id)) FROM range(0, 1000000000000, 1, 1)", async_=True)
    eventually(lambda: statement_of(write)["state"], "running", "the state of the write", seconds=120)
    query._connection._transport.close()
    eventually(lambda: [statement_of(it)["state"] for it in (query, write)], 2 * ["cancelled"], "the states", seconds=120)
    assert statement_of(write)["written"] == "no"
    assert rows(binary("bob"), f"TABLE {table}") == [(1,)]


def a_metadata_call_whose_client_stops_waiting_is_cancelled():
    def states():
        return [it["state"] for it in call("admin", "GET", "statements?pool=lists")["statements"]]

    shell("libra admin pools set lists")
    connection = http("bob", configuration={"libra.pool": "lists"})._connection
    shell("libra admin pools pause lists")
    connection._transport.setTimeout(1_000)
    fails(lambda: connection.client.GetTables(ttypes.TGetTablesReq(connection.sessionHandle)), "timed out")
    eventually(lambda: states().count("queued"), 1, "the waiting call")
    connection._transport.close()
    eventually(lambda: states().count("cancelled"), 1, "the cancelled call")


def a_repeated_call_has_one_effect():
    cursor, table = http("alice"), f"t{uuid.uuid4().hex}"
    client = cursor._connection.client
    cursor.execute(f"CREATE TABLE {table} (id BIGINT) USING parquet")
    # PyHive gives all calls the number 0. JDBC counts them.
    for client._seqid in (0, 0, 5, 5, 6):
        cursor.execute(f"INSERT INTO {table} VALUES ({client._seqid})")
    cursor.execute(f"SELECT id FROM {table} ORDER BY id")

    def page(number, orientation=ttypes.TFetchOrientation.FETCH_NEXT):
        client._seqid = number
        answer = client.FetchResults(ttypes.TFetchResultsReq(cursor._operationHandle, orientation, 3))
        return answer.results.columns[0].i64Val.values, answer.hasMoreRows

    assert [page(it) for it in (7, 7, 8, 8, 9)] == 2 * [([0, 0, 5], True)] + 2 * [([6], False)] + [([], False)]
    assert page(10, ttypes.TFetchOrientation.FETCH_PRIOR) == ([0, 5, 6], False)
    assert page(11, ttypes.TFetchOrientation.FETCH_FIRST) == ([0, 0, 5], True)
    cursor.execute(f"DROP TABLE {table}")


def a_result_over_the_row_limit_is_never_silently_truncated():
    for cursor in binary("alice"), http("bob"):
        assert rows(cursor, "FROM range(30000)") == [(it,) for it in range(30000)]
        again = ttypes.TFetchResultsReq(cursor._operationHandle, ttypes.TFetchOrientation.FETCH_FIRST, 1)
        assert "only once" in cursor._connection.client.FetchResults(again).status.errorMessage
        fails(lambda: rows(cursor, "SELECT 1 / (29999 - id) FROM range(0, 30000, 1, 3)"), "DIVIDE_BY_ZERO")


with ThreadPoolExecutor(3) as threads:
    cases = [
        the_statements_of_a_client_that_has_left_are_cancelled,
        lambda: each_transport_knows_its_user("alice"),
        lambda: each_transport_knows_its_user("bob"),
        a_wrong_login_is_refused,
        settings_name_the_pool_and_the_tags,
        every_proxy_user_option_sets_the_session_user,
        kyuubi_and_thrift_server_settings_are_applied,
        a_setting_that_libra_cannot_obey_is_refused,
        every_thrift_server_setting_has_a_rule,
        a_queued_statement_is_polled_to_its_end,
        get_tables_accepts_thrift_server_name_patterns,
        statements_stop,
        a_metadata_call_whose_client_stops_waiting_is_cancelled,
        a_repeated_call_has_one_effect,
        a_result_over_the_row_limit_is_never_silently_truncated,
    ]
    errors = [error for it in list(map(threads.submit, cases)) if (error := it.exception())]
if errors:
    raise ExceptionGroup("cases have failed", errors)
