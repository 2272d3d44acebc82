"""PyHive and impyla on Libra's Thrift port. The arguments after those of `users.py`: the port, and the file of the CA."""

import base64
import ssl
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from impala import dbapi as impyla
from pyhive import hive
from TCLIService import ttypes
from thrift.transport.THttpClient import THttpClient

sys.path.append(str(Path(__file__).parents[1] / "rights"))
from users import TOKENS, call

PORT, CA = int(sys.argv[5]), sys.argv[6]
SLOW = "SELECT reflect('java.lang.Thread', 'sleep', 100L) FROM range(0, 1200, 1, 1)"
State = ttypes.TOperationState


def binary(user, **options):
    return hive.connect("127.0.0.1", PORT, username=user, password=TOKENS.get(user, "no"), auth="LDAP", **options).cursor()


def http(user, scheme="http"):
    transport = THttpClient(f"{scheme}://127.0.0.1:{PORT}/cliservice", ssl_context=ssl.create_default_context(cafile=CA))
    login = base64.b64encode(f"{user}:{TOKENS[user]}".encode()).decode()
    transport.setCustomHeaders({"Authorization": f"Basic {login}"})
    return hive.connect(thrift_transport=transport).cursor()


def rows(cursor, sql):
    cursor.execute(sql)
    return cursor.fetchall()


def fails(words, action, *arguments, **options):
    try:
        outcome = action(*arguments, **options)
    except Exception as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"no error with {words}: {outcome}")


def statement_of(cursor):
    job = int.from_bytes(cursor._operationHandle.operationId.guid[8:])
    return call("admin", "GET", f"statements/job-{job}")


def final_state(cursor):
    while (state := cursor.poll().operationState) in (State.PENDING_STATE, State.RUNNING_STATE):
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
    fails("token", binary, "mallory")
    fails("28000", hive.connect, "127.0.0.1", PORT, auth="NOSASL")


def settings_name_the_pool_and_the_tags():
    settings = {"libra.pool": "low-priority", "libra.tags": "a, b", "spark.sql.ansi.enabled": "false", "set:hivevar:n": "7"}
    cursor = binary("alice", configuration=settings)
    assert rows(cursor, "SELECT 1 / 0, ${hivevar:n}") == [(None, 7)]
    statement = statement_of(cursor)
    assert [statement[it] for it in ("pool", "tags", "source")] == ["low-priority", ["a", "b"], "thrift"], statement
    cursor.execute("SET libra.pool = none")
    fails("none", rows, cursor, "SELECT 1")
    cursor.execute("SET libra.pool = high-priority")
    rows(cursor, "SELECT 1")
    assert "in the pool high-priority: succeeded" in str(cursor.fetch_logs())
    fails("none", binary, "alice", configuration={"libra.pool": "none"})
    fails("SCHEMA_NOT_FOUND", binary, "alice", configuration={"use:database": "none"})


def settings_of_other_gateways_count():
    settings = {"hive.server2.proxy.user": "bob", "spark.sql.thriftserver.scheduler.pool": "low-priority", "kyuubi.any": "1"}
    cursor = binary("admin", configuration=settings)
    assert rows(cursor, "SELECT current_user()") == [("bob",)]
    assert statement_of(cursor)["pool"] == "low-priority"
    fails("forbidden", binary, "alice", configuration=settings)


def statements_stop():
    cursor = binary("bob")
    cursor.execute(SLOW, async_=True)
    cursor.cancel()
    assert final_state(cursor) == State.CANCELED_STATE
    request = ttypes.TExecuteStatementReq(cursor._connection.sessionHandle, SLOW, runAsync=True, queryTimeout=1)
    cursor._operationHandle = cursor._connection.client.ExecuteStatement(request).operationHandle
    assert final_state(cursor) == State.TIMEDOUT_STATE


def the_query_of_a_client_that_has_left_is_cancelled():
    cursor = binary("bob")
    cursor.execute(SLOW, async_=True)
    cursor._connection._transport.close()
    while (state := statement_of(cursor)["state"]) in ("queued", "running"):
        time.sleep(1)
    assert state == "cancelled", state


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
    assert page(10, ttypes.TFetchOrientation.FETCH_FIRST) == ([0, 0, 5], True)
    cursor.execute(f"DROP TABLE {table}")


def a_result_beyond_the_limit_is_whole_or_an_error():
    for cursor in binary("alice"), http("bob"):
        assert rows(cursor, "FROM range(30000)") == [(it,) for it in range(30000)]
        again = ttypes.TFetchResultsReq(cursor._operationHandle, ttypes.TFetchOrientation.FETCH_FIRST, 1)
        assert "only once" in cursor._connection.client.FetchResults(again).status.errorMessage
        fails("DIVIDE_BY_ZERO", rows, cursor, "SELECT 1 / (29999 - id) FROM range(0, 30000, 1, 3)")


with ThreadPoolExecutor(3) as threads:
    cases = [
        the_query_of_a_client_that_has_left_is_cancelled,
        lambda: each_transport_knows_its_user("alice"),
        lambda: each_transport_knows_its_user("bob"),
        a_wrong_login_is_refused,
        settings_name_the_pool_and_the_tags,
        settings_of_other_gateways_count,
        statements_stop,
        a_repeated_call_has_one_effect,
        a_result_beyond_the_limit_is_whole_or_an_error,
    ]
    errors = [error for it in list(map(threads.submit, cases)) if (error := it.exception())]
if errors:
    raise ExceptionGroup("cases have failed", errors)
